//! Scenarios of membership on virtual time.

mod dissemination;
mod down_confirmation;
mod hostile;
mod lossy;
mod member_changes;
mod network;
mod partition;
mod probes;
mod swim;
mod watch_streams;
