//! The modes that measure time and traffic.

pub(crate) mod broadcast;
mod cycle;
pub(crate) mod idle;
pub(crate) mod measure;
pub(crate) mod traffic;
