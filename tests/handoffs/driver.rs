//! From the threads of the application to the event loop, and back.

#[path = "../../src/driver/channels/app_messages.rs"]
mod app_messages;
#[path = "../../src/driver/channels/dropped_casts.rs"]
mod dropped_casts;
#[path = "../../src/driver/channels/ordered_watch.rs"]
mod ordered_watch;
#[path = "../../src/driver/channels/wake_flag.rs"]
mod wake_flag;

use std::future::poll_fn;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};

use app_messages::{AppMessages, IncomingMessageHandler};
use loom::sync::Mutex;
use loom::sync::atomic::AtomicUsize;
use loom::thread::spawn;
pub(crate) use ordered_watch::{WatchReceiver, WatchSender};
use wake_flag::WakeFlag;

use crate::block_on;
use crate::engine::{AppMessage, CastDropReason, Event, MessageEvent};

pub(crate) const MODELS: &[(&str, fn())] = &[
    ("the event loop sees each write", the_event_loop_sees_each_write),
    ("messages are taken once and in order", messages_are_taken_once_and_in_order),
    ("requested pulls happen", requested_pulls_happen),
    ("dropped casts are reported", dropped_casts_are_reported),
    ("a watcher sees the last value or the end", a_watcher_sees_the_last_value_or_the_end),
];

/// Polls a source as the event loop does, until that returns true: only when its flag is raised.
fn take_turns(flag: &WakeFlag, mut poll: impl FnMut(&mut Context<'_>) -> bool) {
    let any = WakeFlag::default();
    block_on(poll_fn(|task| {
        any.set_task(task.waker());
        flag.set_task(any.waker());
        any.raise();
        if flag.take().is_some_and(|mut source| poll(&mut source)) {
            return Poll::Ready(());
        }
        any.take();
        if flag.is_woken() {
            task.waker().wake_by_ref();
        }
        Poll::Pending
    }));
}

fn message(number: u64) -> AppMessage {
    AppMessage { number, bytes: Vec::new() }
}

/// The counter stands for the outbox of the store. It has no ordering of its own.
fn the_event_loop_sees_each_write() {
    let flag = WakeFlag::default();
    let written = Arc::new(AtomicUsize::new(0));
    for _ in 0..2 {
        let wake = flag.callback();
        let written = Arc::clone(&written);
        spawn(move || {
            written.fetch_add(1, Ordering::Relaxed);
            wake();
        });
    }
    take_turns(&flag, |_| written.load(Ordering::Relaxed) == 2);
}

fn messages_are_taken_once_and_in_order() {
    let messages = Arc::new(AppMessages::new());
    for numbers in [&[1, 2][..], &[3]] {
        let messages = Arc::clone(&messages);
        spawn(move || {
            for number in numbers {
                messages.send(message(*number)).unwrap();
            }
        });
    }
    let mut taken = Vec::new();
    take_turns(&WakeFlag::default(), |context| {
        if let Poll::Ready(batch) = messages.poll_take_outgoing(context) {
            taken.extend(batch.iter().map(|message| message.number));
        }
        taken.len() >= 3
    });
    assert!(matches!(taken[..], [1, 2, 3] | [1, 3, 2] | [3, 1, 2]), "{taken:?}");
}

/// Stands for the hub of topics.
struct Backlog(Mutex<Vec<AppMessage>>);

impl IncomingMessageHandler for Backlog {
    fn on_message(self: Arc<Self>, _: MessageEvent) {}

    fn pull_outgoing(&self, messages: &mut Vec<AppMessage>) {
        messages.append(&mut self.0.lock().unwrap());
    }

    fn on_closed(self: Arc<Self>) {}
}

fn requested_pulls_happen() {
    let messages = Arc::new(AppMessages::new());
    let backlog = Arc::new(Backlog(Mutex::new(Vec::new())));
    let recipient: Weak<Backlog> = Arc::downgrade(&backlog);
    messages.set_recipient(recipient);
    for number in 0..2 {
        let messages = Arc::clone(&messages);
        let backlog = Arc::clone(&backlog);
        spawn(move || {
            backlog.0.lock().unwrap().push(message(number));
            messages.request_pull();
        });
    }
    let mut taken = 0;
    take_turns(&WakeFlag::default(), |context| {
        if let Poll::Ready(batch) = messages.poll_take_outgoing(context) {
            taken += batch.len();
        }
        taken == 2
    });
}

fn dropped_casts_are_reported() {
    let messages = Arc::new(AppMessages::new());
    for _ in 0..2 {
        let messages = Arc::clone(&messages);
        spawn(move || messages.count_dropped_casts("gate", CastDropReason, 1));
    }
    let mut reported = 0;
    take_turns(&WakeFlag::default(), |context| {
        assert!(messages.poll_take_outgoing(context).is_pending());
        if messages.dropped.has_unreported() {
            for Event::CastsDropped { count, .. } in messages.dropped.take_events() {
                reported += count;
            }
        }
        reported == 2
    });
}

fn a_watcher_sees_the_last_value_or_the_end() {
    let sender = WatchSender::new(0);
    let receiver = sender.subscribe();
    let setting = spawn(move || {
        sender.set(1);
        sender.set(2);
        sender
    });
    assert_eq!(block_on(receiver.wait_for(|value| *value == 2)), Some(2));
    let sender = setting.join().unwrap();
    spawn(move || drop(sender));
    assert_eq!(block_on(receiver.wait_for(|value| *value == 3)), None);
}
