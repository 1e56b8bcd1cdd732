//! From the thread that changes a table to the task that watches it.

#[path = "../../../src/cluster/table/queue.rs"]
mod queue;

mod lagged {
    pub(crate) struct Lagged {
        pub(crate) missed: u64,
    }
}

use std::future::poll_fn;

use crate::block_on;
use crate::driver::WatchSender;

pub(crate) const MODELS: &[(&str, fn())] = &[("each change is read or counted", each_change_is_read_or_counted)];

/// The node ends right after its last change.
fn each_change_is_read_or_counted() {
    let gone = WatchSender::new(false);
    let (sender, mut receiver) = queue::lossy_channel(2, gone.subscribe());
    let node = loom::thread::spawn(move || {
        for change in 0..3 {
            sender.push(change);
        }
        gone.set(true);
        sender
    });
    let mut next = 0;
    while let Some(change) = block_on(poll_fn(|context| receiver.poll_next(context))) {
        match change {
            Ok(change) => {
                assert_eq!(change, next);
                next += 1;
            }
            Err(lagged) => next += lagged.missed,
        }
    }
    assert_eq!(next, 3);
    node.join().unwrap();
}
