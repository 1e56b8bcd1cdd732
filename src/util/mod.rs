//! Small helpers that import no layer.

pub(crate) mod blocking;
pub(crate) mod caught_panic;
pub(crate) mod deferred_log;
pub(crate) mod directory_sync;
pub(crate) mod log;
pub(crate) mod log_scope;
pub(crate) mod no_sigpipe;
pub(crate) mod poll_when_woken;
#[cfg(feature = "shutdown")]
pub(crate) mod shutdown;
pub(crate) mod suggest;
pub(crate) mod sync;
pub(crate) mod tasks;
pub(crate) mod text;
pub(crate) mod trace_context;
pub(crate) mod trial_assert;
