//! The files of `cluster` are visible only within a module of that name.

pub(crate) mod table;
