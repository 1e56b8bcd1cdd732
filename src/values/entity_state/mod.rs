//! The stored form of a saved entity: its versions, its pending effects and its conflicting versions.

#[cfg_attr(not(feature = "inspector"), allow(dead_code, reason = "only the inspector encodes JSON"))]
pub(super) mod job_edit;
pub(crate) mod kept_row;
pub(crate) mod origins;
pub(crate) mod pending_effects;
pub(crate) mod saved;
