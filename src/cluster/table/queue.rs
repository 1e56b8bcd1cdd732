//! A lossy channel for the items that the reader of a stream has not read yet. It grows with their number, up to a
//! bound, and takes almost no memory while it is empty. The writer never waits.
//!
//! ```text
//!   LossySender::push ─▶ [ oldest … newest ] ─▶ LossyReceiver::poll_next
//!                          └ dropped when the queue is full; the reader receives the number of dropped items
//! ```

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use super::lagged::Lagged;
use crate::driver::WatchReceiver;
use crate::util::sync::{IgnorePoison as _, Mutex, MutexGuard};

/// Once it is empty, a queue with a capacity above this number of items frees its memory.
const MAX_EMPTY_QUEUE_CAPACITY: usize = 32;

struct LossyQueue<T> {
    state: Mutex<LossyQueueState<T>>,
}

struct LossyQueueState<T> {
    items: VecDeque<T>,
    capacity: usize,
    missed: u64,
    /// Whether both ends exist.
    open: bool,
    /// The task that waits for an item. It is woken and dropped after the lock is released.
    reader: Option<Waker>,
}

/// Completes when the node is gone.
type NodeGoneFuture = Pin<Box<dyn Future<Output = Option<bool>> + Send + Sync>>;

/// The end that the store holds.
pub(crate) struct LossySender<T>(Arc<LossyQueue<T>>);

/// The end that the reader holds.
pub(crate) struct LossyReceiver<T> {
    queue: Arc<LossyQueue<T>>,
    /// `None` after it completed.
    gone: Option<NodeGoneFuture>,
}

/// A queue that holds up to `capacity` unread items. It also ends when `gone` turns true.
pub(crate) fn lossy_channel<T>(capacity: usize, gone: WatchReceiver<bool>) -> (LossySender<T>, LossyReceiver<T>) {
    let state = LossyQueueState { items: VecDeque::new(), capacity, missed: 0, open: true, reader: None };
    let queue = Arc::new(LossyQueue { state: Mutex::new(state) });
    let gone: NodeGoneFuture = Box::pin(async move { gone.wait_for(|gone| *gone).await });
    (LossySender(Arc::clone(&queue)), LossyReceiver { queue, gone: Some(gone) })
}

impl<T> LossyQueue<T> {
    /// Takes the lock even if it is poisoned: items are added and removed only as a whole.
    fn lock(&self) -> MutexGuard<'_, LossyQueueState<T>> {
        self.state.lock().ignore_poison()
    }
}

impl<T> LossyQueueState<T> {
    /// The next item, or how many were dropped before it. `Some(None)` at the end; `None` if the reader has to wait.
    fn pop_next(&mut self) -> Option<Option<Result<T, Lagged>>> {
        let missed = std::mem::take(&mut self.missed);
        if missed > 0 {
            return Some(Some(Err(Lagged { missed })));
        }
        let next = self.items.pop_front();
        if self.items.is_empty() && self.items.capacity() > MAX_EMPTY_QUEUE_CAPACITY {
            self.items = VecDeque::new();
        }
        match next {
            Some(item) => Some(Some(Ok(item))),
            None if self.open => None,
            None => Some(None),
        }
    }
}

impl<T> LossySender<T> {
    /// Adds an item; returns whether there is still a reader.
    pub(crate) fn push(&self, item: T) -> bool {
        let (oldest, reader) = {
            let mut state = self.0.lock();
            if !state.open {
                return false;
            }
            let oldest = if state.items.len() >= state.capacity { state.items.pop_front() } else { None };
            state.missed += u64::from(oldest.is_some());
            state.items.push_back(item);
            (oldest, state.reader.take())
        };
        drop(oldest);
        if let Some(reader) = reader {
            reader.wake();
        }
        true
    }

    /// Whether there is still a reader.
    pub(super) fn has_receiver(&self) -> bool {
        self.0.lock().open
    }
}

impl<T> LossyReceiver<T> {
    /// The next item, or how many were dropped before it; `None` after the last item, when no more can arrive. Wakes
    /// the task that polled last.
    pub(crate) fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<T, Lagged>>> {
        let former = {
            let mut state = self.queue.lock();
            if let Some(next) = state.pop_next() {
                return Poll::Ready(next);
            }
            state.reader.replace(context.waker().clone())
        };
        drop(former);
        if self.gone.as_mut().is_some_and(|gone| gone.as_mut().poll(context).is_pending()) {
            return Poll::Pending;
        }
        self.gone = None;
        // An item may have arrived between the first check and the end of the node.
        Poll::Ready(self.queue.lock().pop_next().flatten())
    }

    /// Sets the maximum number of unread items; surplus items are dropped, the oldest first.
    pub(super) fn set_capacity(&self, capacity: usize) {
        let too_many = {
            let mut state = self.queue.lock();
            state.capacity = capacity.max(1);
            let surplus = state.items.len().saturating_sub(state.capacity);
            state.missed += surplus as u64;
            state.items.drain(..surplus).collect::<Vec<_>>()
        };
        drop(too_many);
    }

    /// Drops the unread items. Returns their number, with those that the reader has missed.
    pub(super) fn discard(&self) -> u64 {
        let (unread, missed) = {
            let mut state = self.queue.lock();
            (std::mem::take(&mut state.items), std::mem::take(&mut state.missed))
        };
        unread.len() as u64 + missed
    }

    /// How many items are unread.
    pub(super) fn len(&self) -> usize {
        self.queue.lock().items.len()
    }

    /// Accepts no more items, and drops the unread ones.
    pub(super) fn close(&self) {
        let unread = {
            let mut state = self.queue.lock();
            state.open = false;
            (std::mem::take(&mut state.items), state.reader.take())
        };
        drop(unread);
    }
}

impl<T> Drop for LossySender<T> {
    fn drop(&mut self) {
        let reader = {
            let mut state = self.0.lock();
            // The reader can still read the remaining items.
            state.open = false;
            state.reader.take()
        };
        reader.into_iter().for_each(Waker::wake);
    }
}

impl<T> Drop for LossyReceiver<T> {
    fn drop(&mut self) {
        self.close();
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;
    use crate::driver::WatchSender;

    impl<T> LossyReceiver<T> {
        async fn next(&mut self) -> Option<Result<T, Lagged>> {
            poll_fn(|context| self.poll_next(context)).await
        }
    }

    /// A queue of a node that lives as long as the sender.
    fn channel_with_running_node<T>(capacity: usize) -> (LossySender<T>, LossyReceiver<T>, WatchSender<bool>) {
        let gone = WatchSender::new(false);
        let (inlet, outlet) = lossy_channel(capacity, gone.subscribe());
        (inlet, outlet, gone)
    }

    #[tokio::test]
    async fn a_full_queue_drops_the_oldest_items_and_tells_the_reader() {
        let (inlet, mut outlet, _gone) = channel_with_running_node(3);
        assert!((0..5).all(|number| inlet.push(number)));
        assert_eq!(outlet.next().await, Some(Err(Lagged { missed: 2 })));
        assert_eq!(outlet.next().await, Some(Ok(2)));
        outlet.set_capacity(1);
        assert_eq!(outlet.next().await, Some(Err(Lagged { missed: 1 })));
        drop(inlet);
        assert_eq!((outlet.next().await, outlet.next().await), (Some(Ok(4)), None), "what was put in is read");
    }

    #[tokio::test]
    async fn only_unread_items_take_memory() {
        let (inlet, mut outlet, _gone) = channel_with_running_node(10_000);
        let capacity = |outlet: &LossyReceiver<u64>| outlet.queue.lock().items.capacity();
        assert_eq!(capacity(&outlet), 0);
        let waits = size_of_val(&**outlet.gone.as_ref().unwrap());
        assert!(size_of::<LossyQueue<u64>>() + waits < 512, "an idle queue takes {waits} bytes to wait for the end");
        (0..5_000).for_each(|number| _ = inlet.push(number));
        for _ in 0..5_000 {
            outlet.next().await;
        }
        assert_eq!(capacity(&outlet), 0);
        let rest = Arc::clone(&outlet.queue);
        inlet.push(1);
        drop(outlet);
        assert!(!inlet.push(2) && !inlet.has_receiver() && rest.lock().items.is_empty());
    }

    #[tokio::test]
    async fn an_item_wakes_the_reader_and_a_cancelled_wait_loses_none() {
        let (inlet, mut outlet, _gone) = channel_with_running_node(10);
        for number in 0..100 {
            let mut waits = Box::pin(outlet.next());
            assert!(poll_fn(|context| Poll::Ready(waits.as_mut().poll(context).is_pending())).await);
            inlet.push(number);
            if number % 2 == 0 {
                assert_eq!(waits.await, Some(Ok(number)));
            } else {
                drop(waits);
                assert_eq!(outlet.next().await, Some(Ok(number)), "the first wait was given up");
            }
        }
    }

    #[tokio::test]
    async fn items_and_the_end_of_the_node_wake_a_reader_on_another_task() {
        let (inlet, mut outlet, gone) = channel_with_running_node::<u64>(10);
        let reader = tokio::spawn(async move { [outlet.next().await, outlet.next().await, outlet.next().await] });
        tokio::task::yield_now().await;
        inlet.push(7);
        tokio::task::yield_now().await;
        gone.set(true);
        assert_eq!(reader.await.unwrap(), [Some(Ok(7)), None, None]);
    }

    #[tokio::test]
    async fn dropping_the_inlet_wakes_a_reader_on_another_task() {
        let (inlet, mut outlet, _gone) = channel_with_running_node::<u64>(10);
        let reader = tokio::spawn(async move { outlet.next().await });
        tokio::task::yield_now().await;
        drop(inlet);
        assert_eq!(reader.await.unwrap(), None);
    }
}
