//! The unread messages of one topic on this node. All its subscribers share them, each with its own cursor.
//!
//! ```text
//!   push ─▶ [ head … cursor … cursor … tail ]      an entry goes when all have read it, and frees its credit
//! ```
//!
//! So a message that arrives costs the event loop the same, whatever the number of subscribers.

use std::collections::{BTreeMap, VecDeque};
use std::task::{Poll, Waker};

use bytes::Bytes;

use super::error::Missed;
use super::flow::{CREDIT_WINDOW, credit_for};
use crate::id::ReplicaId;

/// Credit goes back to a publisher in steps of at least this size.
const CREDIT_STEP: usize = CREDIT_WINDOW / 4;

/// Maximum credit of the unread messages of all publishers. Above it, the oldest messages are dropped.
const MAX_UNREAD_CREDIT: usize = 256 * CREDIT_WINDOW;

/// Maximum number of unread reports of losses. Above it, the oldest entries are dropped.
const MAX_UNREAD_REPORTS: u64 = 4_096;

/// Once it is empty, a log with memory for more entries than this frees it.
const MAX_EMPTY_LOG_CAPACITY: usize = 64;

/// The node of a publisher.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum PublisherNode {
    Local,
    Peer(ReplicaId),
}

#[derive(Clone)]
pub(super) struct TopicMessage {
    pub(super) bytes: Bytes,
    pub(super) publisher: PublisherNode,
    pub(super) takes_credit: bool,
}

struct TopicLogEntry {
    item: Result<TopicMessage, Missed>,
    unread_by: usize,
}

/// A place in the log, as the sums of all that lies before it.
#[derive(Clone, Copy, Default)]
struct TopicLogPosition {
    entries: u64,
    /// The messages that count against the capacity of a subscriber.
    without_credit: u64,
    reports: u64,
    /// The messages, and the counts of reported losses. The sum wraps, because peers choose these counts.
    messages: u64,
    unknown_losses: u64,
}

impl TopicLogPosition {
    fn pass(&mut self, entry: &TopicLogEntry) {
        self.entries += 1;
        self.without_credit += u64::from(entry.item.as_ref().is_ok_and(|message| !message.takes_credit));
        self.reports += u64::from(entry.item.is_err());
        match entry.item {
            Err(Missed::Unknown) => self.unknown_losses += 1,
            Err(Missed::Count(count)) => self.messages = self.messages.wrapping_add(count),
            Ok(_) | Err(Missed::Undecodable) => self.messages = self.messages.wrapping_add(1),
        }
    }

    /// What a subscriber misses that jumps from `earlier` to here.
    fn missed_since(&self, earlier: &Self) -> Missed {
        if self.unknown_losses > earlier.unknown_losses {
            Missed::Unknown
        } else {
            Missed::Count(self.messages.wrapping_sub(earlier.messages))
        }
    }
}

/// The state of one subscriber.
pub(super) struct TopicCursor {
    position: TopicLogPosition,
    capacity: u64,
    /// The round of wake-ups in which it has stored a waker, and the index of that.
    waker_slot: Option<(u64, usize)>,
}

/// See the module.
#[derive(Default)]
pub(super) struct TopicLog {
    entries: VecDeque<TopicLogEntry>,
    head: TopicLogPosition,
    tail: TopicLogPosition,
    subscribers: usize,
    /// The largest capacity of a subscriber since there was none.
    capacity: u64,
    unread_credit: usize,
    /// Credit that is free, and below [`CREDIT_STEP`].
    freed: BTreeMap<PublisherNode, usize>,
    /// Credit that the caller has to take and return.
    pub(super) due: Vec<(PublisherNode, usize)>,
    wakers: Vec<Waker>,
    wake_round: u64,
    pub(super) is_closed: bool,
}

impl TopicLog {
    pub(super) fn subscribers(&self) -> usize {
        self.subscribers
    }

    #[cfg(feature = "metrics-data")]
    pub(super) fn unread(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn subscribe(&mut self, capacity: usize) -> TopicCursor {
        self.subscribers += 1;
        let mut cursor = TopicCursor { position: self.tail, capacity: 0, waker_slot: None };
        self.set_capacity(&mut cursor, capacity);
        cursor
    }

    pub(super) fn set_capacity(&mut self, cursor: &mut TopicCursor, capacity: usize) {
        cursor.capacity = capacity.max(1) as u64;
        self.capacity = self.capacity.max(cursor.capacity);
    }

    /// Returns wakers that the caller has to wake: that is how those of former subscribers are dropped.
    pub(super) fn unsubscribe(&mut self, cursor: &mut TopicCursor) -> Vec<Waker> {
        self.skip_dropped(cursor);
        while self.advance(cursor).is_some() {}
        self.subscribers -= 1;
        if self.subscribers == 0 {
            self.capacity = 0;
        }
        self.trim();
        if self.wakers.len() > 2 * self.subscribers { self.take_wakers() } else { Vec::new() }
    }

    /// Appends a message or a loss. The caller then wakes the subscribers.
    pub(super) fn push(&mut self, item: Result<TopicMessage, Missed>) {
        if let Ok(TopicMessage { bytes, takes_credit: true, .. }) = &item {
            self.unread_credit += credit_for(bytes.len());
        }
        let entry = TopicLogEntry { item, unread_by: self.subscribers };
        self.tail.pass(&entry);
        self.entries.push_back(entry);
        self.trim();
    }

    pub(super) fn take_wakers(&mut self) -> Vec<Waker> {
        self.wake_round += 1;
        std::mem::take(&mut self.wakers)
    }

    /// Takes all free credit, however little it is.
    pub(super) fn take_all_free_credit(&mut self) -> Vec<(PublisherNode, usize)> {
        self.due.drain(..).chain(std::mem::take(&mut self.freed)).collect()
    }

    /// The next item of a subscriber; `None` after the last item of a closed log.
    pub(super) fn poll_next(
        &mut self,
        cursor: &mut TopicCursor,
        waker: &Waker,
    ) -> Poll<Option<Result<TopicMessage, Missed>>> {
        let before = cursor.position;
        self.skip_dropped(cursor);
        while self.tail.without_credit - cursor.position.without_credit > cursor.capacity {
            self.advance(cursor);
        }
        let next = if cursor.position.entries > before.entries {
            Some(Err(cursor.position.missed_since(&before)))
        } else {
            self.advance(cursor).cloned()
        };
        self.trim();
        if next.is_some() || self.is_closed {
            return Poll::Ready(next);
        }
        match cursor.waker_slot {
            Some((round, slot)) if round == self.wake_round => self.wakers[slot].clone_from(waker),
            _ => {
                cursor.waker_slot = Some((self.wake_round, self.wakers.len()));
                self.wakers.push(waker.clone());
            }
        }
        if self.entries.is_empty() && self.entries.capacity() > MAX_EMPTY_LOG_CAPACITY {
            self.entries = VecDeque::new();
        }
        Poll::Pending
    }

    fn skip_dropped(&self, cursor: &mut TopicCursor) {
        if cursor.position.entries < self.head.entries {
            cursor.position = self.head;
        }
    }

    fn advance(&mut self, cursor: &mut TopicCursor) -> Option<&Result<TopicMessage, Missed>> {
        let entry = self.entries.get_mut(usize::try_from(cursor.position.entries - self.head.entries).ok()?)?;
        entry.unread_by -= 1;
        cursor.position.pass(entry);
        Some(&entry.item)
    }

    /// Drops the oldest entries that all have read, or that no subscriber has the capacity for.
    fn trim(&mut self) {
        while let Some(oldest) = self.entries.front()
            && (oldest.unread_by == 0
                || self.tail.without_credit - self.head.without_credit > self.capacity
                || self.tail.reports - self.head.reports > MAX_UNREAD_REPORTS
                || self.unread_credit > MAX_UNREAD_CREDIT)
        {
            self.head.pass(oldest);
            if let Ok(TopicMessage { ref bytes, publisher: publisher_node, takes_credit: true }) = oldest.item {
                let credit = credit_for(bytes.len());
                self.unread_credit -= credit;
                let freed = self.freed.entry(publisher_node).or_default();
                *freed += credit;
                if *freed >= CREDIT_STEP {
                    self.due.push((publisher_node, std::mem::take(freed)));
                }
            }
            self.entries.pop_front();
        }
    }

    /// Makes the free credit of former members due, so that none of it stays here.
    pub(super) fn retain_publisher_nodes(&mut self, is_member: impl Fn(ReplicaId) -> bool) {
        let due = &mut self.due;
        self.freed.retain(|publisher_node, freed| {
            let stays = !matches!(publisher_node, PublisherNode::Peer(peer) if !is_member(*peer));
            due.extend((!stays).then_some((*publisher_node, *freed)));
            stays
        });
    }
}
