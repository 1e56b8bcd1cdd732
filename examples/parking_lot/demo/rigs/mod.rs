//! The modes that measure a load, and that try an upgrade.

mod histogram;
pub(crate) mod load;
pub(crate) mod upgrade;
