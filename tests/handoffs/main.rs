//! Checks the hand-offs between threads with `loom`, which tries each order of their steps with up to three
//! preemptions.
//!
//! ```text
//! cargo run --locked --manifest-path tests/handoffs/Cargo.toml
//! ```
//!
//! The files of the library are compiled here with another `crate::util::sync`. A lost wake-up fails as a deadlock.

#![allow(dead_code, reason = "the models use a part of each file")]

mod cluster;
mod driver;
mod engine;

#[path = "../../src/util/sync/poison.rs"]
mod poison;

mod util {
    pub(crate) use crate::sync;
}

mod sync {
    pub(crate) use crate::poison::IgnorePoison;
    pub(crate) use loom::sync::atomic::AtomicBool;
    pub(crate) use loom::sync::{Mutex, MutexGuard, RwLock, RwLockReadGuard};
}

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// The waker of `loom` takes steps when it is cloned, which tokio does under a lock that `loom` does not know.
struct Unpark(loom::sync::Notify);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.notify();
    }
}

fn block_on<F: Future>(future: F) -> F::Output {
    let unpark = Arc::new(Unpark(loom::sync::Notify::new()));
    let waker = Waker::from(Arc::clone(&unpark));
    let mut future = pin!(future);
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return output;
        }
        unpark.0.wait();
    }
}

fn main() {
    for (name, model) in driver::MODELS.iter().chain(cluster::table::MODELS).copied() {
        let orders = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&orders);
        let mut checker = loom::model::Builder::new();
        checker.preemption_bound = Some(3);
        checker.check(move || {
            counted.fetch_add(1, Ordering::Relaxed);
            model();
        });
        println!("{name}: {orders:?} orders");
    }
}
