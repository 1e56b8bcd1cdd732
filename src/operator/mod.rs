//! The tools with which an operator looks at a node. Nothing else in the library knows of them.

pub(crate) mod doctor;
#[cfg(feature = "inspector")]
pub(crate) mod inspector;
#[cfg(feature = "metrics-data")]
pub(crate) mod metrics;
