//! The state of all topics of a node. It lies under one lock, and wakes no task while that is held.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::task::Waker;

use tokio::sync::Notify;
use tokio::time::Instant;

use super::flow::TopicFlow;
use super::link::TopicLink;
use super::local::LocalTopic;
use super::log::{PublisherNode, TopicLog};
use crate::id::ReplicaId;

/// One topic on this node.
#[derive(Default)]
pub(super) struct TopicEntry {
    pub(super) local: Option<LocalTopic>,
    /// Empty unless this node has published on the topic.
    pub(super) flows: BTreeMap<ReplicaId, TopicFlow>,
    /// What publishers wait for while there is no room.
    pub(super) room: Option<Arc<Notify>>,
}

/// What to wake after the lock is released.
#[derive(Default)]
pub(super) struct TopicWakeups {
    pub(super) subscribers: Vec<Waker>,
    pub(super) waiters: Vec<Arc<Notify>>,
    pub(super) event_loop: bool,
    pub(super) task: bool,
}

/// The totals of all topics of a node.
#[derive(Clone, Copy, Default)]
pub(crate) struct TopicCounters {
    pub(crate) published: u64,
    pub(crate) copies_taken: u64,
    pub(crate) copies_refused: u64,
    pub(crate) received: u64,
    pub(crate) retransmitted: u64,
    pub(crate) missed: u64,
    pub(crate) backlog_bytes: usize,
}

/// The links to all peers.
#[derive(Default)]
pub(super) struct TopicLinks {
    /// A link outlives the membership of its peer. Otherwise a peer that returns could deliver a packet twice.
    pub(super) by_peer: BTreeMap<ReplicaId, TopicLink>,
    /// The peers whose links may have something to send.
    pub(super) due: BTreeSet<ReplicaId>,
    /// The other members, and whether each is live.
    pub(super) members: BTreeMap<ReplicaId, bool>,
    /// The number of packets that all links have made.
    pub(super) packets: u64,
}

impl TopicLinks {
    /// The link to a peer, which the event loop then looks at.
    pub(super) fn schedule(&mut self, peer: ReplicaId) -> &mut TopicLink {
        self.due.insert(peer);
        self.get_or_create(peer)
    }

    pub(super) fn get_or_create(&mut self, peer: ReplicaId) -> &mut TopicLink {
        self.by_peer.entry(peer).or_insert_with(|| {
            let mut link = TopicLink::new(self.packets);
            link.is_suspended = self.members.get(&peer) == Some(&false);
            link
        })
    }

    /// Gives a flow that has records a turn on its link, unless it has one.
    pub(super) fn give_turn(&mut self, peer: ReplicaId, topic: &Arc<str>, flow: &mut TopicFlow) {
        if flow.has_records() && !flow.is_suspended && !std::mem::replace(&mut flow.has_turn, true) {
            self.schedule(peer).turns.push_back(Arc::clone(topic));
        }
    }

    /// A suspended link keeps no credit: the reset that it sends later returns all of it.
    pub(super) fn owe_credit(&mut self, peer: ReplicaId, topic: &str, credit: usize) {
        let link = self.schedule(peer);
        if link.is_suspended {
            link.owes_reset = true;
        } else if credit > 0 {
            *link.credits.entry(topic.into()).or_default() += credit;
        }
    }
}

/// See the module.
#[derive(Default)]
pub(super) struct TopicHubState {
    pub(super) topics: BTreeMap<Arc<str>, TopicEntry>,
    pub(super) links: TopicLinks,
    /// One bit for each hash of a topic on which this node has ever published. Empty before the first message.
    pub(super) published_topics: Vec<u64>,
    /// Memory that each publish uses again.
    pub(super) peers_buffer: Vec<ReplicaId>,
    /// The topics whose last subscriber has ended, with the time of that, oldest first.
    pub(super) lingering: VecDeque<(Instant, Arc<str>)>,
    /// The number of interests that this node has declared.
    pub(super) declarations: u64,
    /// What `leave` waits for.
    pub(super) drained: Option<Arc<Notify>>,
    pub(super) counters: TopicCounters,
    pub(super) wakeups: TopicWakeups,
    pub(super) is_event_loop_woken: bool,
    pub(super) is_ticking: bool,
    pub(super) is_closed: bool,
}

impl TopicHubState {
    /// Takes what has to be woken.
    pub(super) fn take_wakeups(&mut self) -> TopicWakeups {
        self.wakeups.event_loop = !self.links.due.is_empty() && !std::mem::replace(&mut self.is_event_loop_woken, true);
        std::mem::take(&mut self.wakeups)
    }

    /// Has the task tick until nothing is left that waits for time to pass.
    pub(super) fn start_ticking(&mut self) {
        self.wakeups.task |= !std::mem::replace(&mut self.is_ticking, true);
    }

    /// Appends to the log of a topic, and wakes its subscribers. Returns whether there is a log.
    pub(super) fn deliver(&mut self, topic: &str, append: impl FnOnce(&mut TopicLog)) -> bool {
        let Some(local) = self.topics.get(topic).and_then(|entry| entry.local.as_ref()) else { return false };
        let mut log = local.log.lock();
        append(&mut log);
        let (wakers, due) = (log.take_wakers(), std::mem::take(&mut log.due));
        drop(log);
        if self.wakeups.subscribers.is_empty() {
            self.wakeups.subscribers = wakers;
        } else {
            self.wakeups.subscribers.extend(wakers);
        }
        self.return_credit(topic, due);
        true
    }

    pub(super) fn return_credit(&mut self, topic: &str, due: Vec<(PublisherNode, usize)>) {
        for (publisher_node, credit) in due {
            if let PublisherNode::Peer(peer) = publisher_node {
                self.links.owe_credit(peer, topic, credit);
            } else if let Some(TopicEntry { local: Some(local), room, .. }) = self.topics.get_mut(topic) {
                local.used_credit = local.used_credit.saturating_sub(credit);
                self.wakeups.waiters.extend(room.take());
            }
        }
    }

    /// Removes the entry of a topic that has neither subscribers nor flows. Wakes its publishers in any case.
    pub(super) fn release_topic(&mut self, topic: &str) {
        let Some(entry) = self.topics.get_mut(topic) else { return };
        self.wakeups.waiters.extend(entry.room.take());
        if entry.local.is_none() && entry.flows.is_empty() {
            self.topics.remove(topic);
        }
    }

    /// Ends all subscriptions and waits. The caller drops the result after it has released the lock.
    pub(super) fn close(&mut self) -> BTreeMap<Arc<str>, TopicEntry> {
        self.is_closed = true;
        self.links = TopicLinks::default();
        self.wakeups.waiters.extend(self.drained.take());
        for entry in self.topics.values_mut() {
            self.wakeups.waiters.extend(entry.room.take());
            if let Some(local) = &entry.local {
                let mut log = local.log.lock();
                log.is_closed = true;
                self.wakeups.subscribers.extend(log.take_wakers());
            }
        }
        std::mem::take(&mut self.topics)
    }
}
