//! A watch channel: one side sets a value, the other side reads the newest one or waits for a certain one.
//!
//! ```text
//!   WatchSender::set ─▶ value ─▶ WatchReceiver::get
//!                         └────▶ WatchReceiver::wait_for, woken in the order in which the tasks began to wait
//! ```
//!
//! It replaces `tokio::sync::watch`, which puts each waiting task into a random one of eight lists and wakes list after
//! list. On a simulated network the same seed must wake the same tasks in the same order.

use std::pin::pin;
use std::sync::Arc;

use tokio::sync::Notify;

use crate::util::sync::{IgnorePoison as _, RwLock, RwLockReadGuard};

/// Sets the value. Dropping it closes the channel; the last value stays readable.
#[derive(Debug)]
pub struct WatchSender<T> {
    shared: Arc<WatchChannel<T>>,
}

/// Reads the value. Cheap to clone.
#[derive(Debug)]
pub struct WatchReceiver<T> {
    shared: Arc<WatchChannel<T>>,
}

#[derive(Debug)]
struct WatchChannel<T> {
    /// A reader that is preempted holds up no other reader.
    state: RwLock<WatchValue<T>>,
    changed: Notify,
}

#[derive(Debug)]
struct WatchValue<T> {
    value: T,
    open: bool,
}

impl<T: Clone> WatchSender<T> {
    /// Creates a channel with its first value.
    pub fn new(value: T) -> Self {
        let state = RwLock::new(WatchValue { value, open: true });
        Self { shared: Arc::new(WatchChannel { state, changed: Notify::new() }) }
    }

    /// Creates a receiver.
    pub fn subscribe(&self) -> WatchReceiver<T> {
        WatchReceiver { shared: Arc::clone(&self.shared) }
    }

    /// Replaces the value and wakes all waiting tasks.
    pub fn set(&self, value: T) {
        let _old = self.replace_without_waking(value);
        self.wake();
    }

    /// Replaces the value, and returns the old one. Waiting tasks see the new one after [`Self::wake`].
    pub(crate) fn replace_without_waking(&self, value: T) -> T {
        std::mem::replace(&mut self.shared.state.write().ignore_poison().value, value)
    }

    pub(crate) fn wake(&self) {
        self.shared.changed.notify_waiters();
    }

    /// The value.
    pub fn get(&self) -> T {
        self.shared.read().value.clone()
    }
}

impl<T> Drop for WatchSender<T> {
    fn drop(&mut self) {
        self.shared.state.write().ignore_poison().open = false;
        self.shared.changed.notify_waiters();
    }
}

impl<T: Clone> WatchReceiver<T> {
    /// The newest value. It stays readable after the sender is gone.
    pub fn get(&self) -> T {
        self.shared.read().value.clone()
    }

    /// The newest value; `None` once the sender is gone.
    pub(crate) fn get_if_open(&self) -> Option<T> {
        let state = self.shared.read();
        state.open.then(|| state.value.clone())
    }

    /// Whether the sender still exists.
    pub fn is_open(&self) -> bool {
        self.shared.read().open
    }

    /// Waits until `wanted` accepts the value, and returns it; `None` if the sender is gone before that. Skips values
    /// that are replaced before this task runs. Cancel safe.
    pub async fn wait_for(&self, mut wanted: impl FnMut(&T) -> bool) -> Option<T> {
        loop {
            let mut changed = pin!(self.shared.changed.notified());
            // From here on no change is missed.
            changed.as_mut().enable();
            let (value, open) = {
                let state = self.shared.read();
                (state.value.clone(), state.open)
            };
            if wanted(&value) {
                return Some(value);
            }
            if !open {
                return None;
            }
            changed.await;
        }
    }
}

impl<T> Clone for WatchReceiver<T> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared) }
    }
}

impl<T> WatchChannel<T> {
    fn read(&self) -> RwLockReadGuard<'_, WatchValue<T>> {
        self.state.read().ignore_poison()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Mutex;

    #[tokio::test]
    async fn waiting_tasks_are_woken_in_order() {
        let latest = WatchSender::new(0);
        let woken = Arc::new(Mutex::new(Vec::new()));
        let wait = |number: usize| {
            let (reader, woken) = (latest.subscribe(), Arc::clone(&woken));
            tokio::spawn(async move {
                let value = reader.wait_for(|value| *value > 1).await;
                woken.lock().unwrap().push((number, value));
            })
        };
        // More tasks than the eight lists of tokio's watch, so that the test cannot pass by chance.
        let waiting: Vec<_> = (0..32).map(wait).collect();
        tokio::task::yield_now().await;
        latest.set(1);
        tokio::task::yield_now().await;
        assert!(woken.lock().unwrap().is_empty());
        latest.set(2);
        for task in waiting {
            task.await.unwrap();
        }
        assert_eq!(*woken.lock().unwrap(), (0..32).map(|number| (number, Some(2))).collect::<Vec<_>>());
    }

    #[tokio::test]
    async fn the_last_value_outlives_the_sender() {
        let latest = WatchSender::new(1);
        let reader = latest.subscribe();
        let waiting = tokio::spawn({
            let reader = reader.clone();
            async move { reader.wait_for(|value| *value == 3).await }
        });
        tokio::task::yield_now().await;
        latest.set(2);
        assert!(reader.is_open());
        drop(latest);
        assert_eq!(waiting.await.unwrap(), None);
        assert_eq!((reader.get(), reader.is_open()), (2, false));
        assert_eq!(reader.wait_for(|value| *value == 2).await, Some(2));
    }
}
