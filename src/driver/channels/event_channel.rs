//! [`EventChannel`]: the events of a node, for any number of readers.

use std::sync::{OnceLock, Weak};

use tokio::sync::broadcast;

use crate::engine::Event;

/// How many events a receiver may be behind before it misses some.
const CAPACITY: usize = 1_024;

/// It closes when it is dropped. Its buffer is a third of the heap of an idle node, so only the first reader makes one.
#[derive(Debug, Default)]
pub(crate) struct EventChannel(OnceLock<broadcast::Sender<Event>>);

impl EventChannel {
    /// All events from now on; a closed channel if the node is gone.
    pub(crate) fn subscribe(channel: &Weak<Self>) -> broadcast::Receiver<Event> {
        match channel.upgrade() {
            Some(channel) => channel.0.get_or_init(|| broadcast::Sender::new(CAPACITY)).subscribe(),
            None => broadcast::channel(1).1,
        }
    }

    pub(in crate::driver) fn send(&self, event: Event) {
        if let Some(sender) = self.0.get() {
            // An error means that there is no receiver.
            let _ = sender.send(event);
        }
    }
}
