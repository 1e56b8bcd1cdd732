//! [`Events`]: the stream of what happens in the cluster.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_core::Stream;
use tokio::sync::broadcast;
use tokio_stream::wrappers::BroadcastStream;
use tokio_stream::wrappers::errors::BroadcastStreamRecvError;

use crate::cluster::table::Lagged;
use crate::engine::Event;

/// A subscription to cluster events, returned by [`Cluster::events`](crate::Cluster::events).
///
/// It yields the events that occur after that call, and implements [`futures_core::Stream`].
#[derive(Debug)]
pub struct Events {
    received: BroadcastStream<Event>,
}

impl Events {
    pub(super) fn new(receiver: broadcast::Receiver<Event>) -> Self {
        Self { received: BroadcastStream::new(receiver) }
    }

    /// Waits for the next event. Returns `None` once the node has stopped.
    ///
    /// # Errors
    ///
    /// Yields [`Lagged`] if this subscriber fell behind and events were dropped. The next call continues with the
    /// oldest retained event.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: no event is lost if the future is dropped.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn f(cluster: unisono::Cluster) {
    /// use unisono::Event;
    ///
    /// let mut events = cluster.events();
    /// while let Some(event) = events.next().await {
    ///     match event {
    ///         Ok(Event::Down { node, cause, .. }) => println!("{node} is considered dead: {cause}"),
    ///         Ok(_) => {}
    ///         Err(lagged) => println!("{lagged}; members now: {:?}", cluster.members()),
    ///     }
    /// }
    /// # }
    /// ```
    pub async fn next(&mut self) -> Option<Result<Event, Lagged>> {
        poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }
}

impl Stream for Events {
    type Item = Result<Event, Lagged>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let received = Pin::new(&mut self.received).poll_next(context);
        received.map_err(|BroadcastStreamRecvError::Lagged(missed)| Lagged { missed })
    }
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    #[tokio::test]
    async fn a_slow_reader_learns_how_many_events_it_missed() {
        let (sender, receiver) = broadcast::channel(2);
        let mut events = Events::new(receiver);
        for resurrected in 0..5 {
            sender.send(Event::IslandsMerged { resurrected }).unwrap();
        }
        drop(sender);
        assert_eq!(events.next().await, Some(Err(Lagged { missed: 3 })));
        assert_eq!(events.next().await, Some(Ok(Event::IslandsMerged { resurrected: 3 })));
        assert_eq!(events.next().await, Some(Ok(Event::IslandsMerged { resurrected: 4 })));
        assert_eq!(events.next().await, None);
    }

    #[test]
    fn events_are_a_stream() {
        let (sender, receiver) = broadcast::channel(1);
        let mut events = Events::new(receiver);
        let mut context = Context::from_waker(Waker::noop());
        let mut poll = || Pin::new(&mut events).poll_next(&mut context);
        assert_eq!(poll(), Poll::Pending);
        for resurrected in 0..2 {
            sender.send(Event::IslandsMerged { resurrected }).unwrap();
        }
        assert_eq!(poll(), Poll::Ready(Some(Err(Lagged { missed: 1 }))));
        assert_eq!(poll(), Poll::Ready(Some(Ok(Event::IslandsMerged { resurrected: 1 }))));
        drop(sender);
        assert_eq!(poll(), Poll::Ready(None));
    }
}
