//! The locks and atomics of the hand-offs between threads. `tests/handoffs` replaces them with those of `loom`.

pub(crate) use std::sync::atomic::AtomicBool;
pub(crate) use std::sync::{Mutex, MutexGuard};
