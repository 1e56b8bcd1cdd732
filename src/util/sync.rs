//! Locks: how the library treats a poisoned one, and the types that `tests/handoffs` replaces with those of `loom`.

mod poison;

pub(crate) use std::sync::atomic::AtomicBool;
pub(crate) use std::sync::{Mutex, MutexGuard, RwLock, RwLockReadGuard};

pub(crate) use poison::IgnorePoison;
