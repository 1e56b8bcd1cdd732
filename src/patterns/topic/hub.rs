//! [`TopicHub`]: the lock around the state of all topics, and its connections to the event loop, presence and `leave`.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, Weak};
use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

use super::record::TopicPacket;
use super::state::TopicHubState;
use crate::cluster::handle::Cluster;
use crate::cluster::messaging::TopicTransport;
use crate::cluster::node::{Extension, LeaveFuture, LeaveLimits, Node};
use crate::cluster::table::{LossyReceiver, TableContext};
use crate::driver::{AppMessages, NodeSpawner, WatchReceiver};
use crate::engine::Status;
use crate::id::ReplicaId;
use crate::patterns::presence::{OpenPresence, OwnerChange};
use crate::util::log::log;
use crate::util::sync::IgnorePoison as _;
use crate::wire;

/// The presence whose groups are the topics.
const INTEREST_PRESENCE: &str = "_topics";

/// How often links with unacknowledged packets are probed.
const PROBE_INTERVAL: Duration = Duration::from_millis(100);

/// Maximum time to wait until other nodes have the messages of topics. At most an eighth of a deadline.
const MAX_TIME_TO_FLUSH_TOPICS: Duration = Duration::from_secs(2);

/// A task wakes the subscribers if they are more than this. So many of them would delay the publisher.
const MAX_SUBSCRIBERS_WOKEN_INLINE: usize = 256;

/// Wakes its tasks also if the task that was to do so ends with the node.
struct WakeOnDrop(Vec<Waker>);

impl Drop for WakeOnDrop {
    fn drop(&mut self) {
        for waker in self.0.drain(..) {
            waker.wake();
        }
    }
}

/// The topics of one node. Its lock is never held while the store's lock is taken.
pub(super) struct TopicHub {
    state: Mutex<TopicHubState>,
    /// Set by the first use of topics on this node. Until then there is no task.
    interests: OnceLock<Arc<OpenPresence>>,
    /// How many declarations of interest all members have confirmed.
    pub(super) confirmed_declarations: AtomicU64,
    /// Held by the caller of `ready` that waits on behalf of all.
    pub(super) confirmation_turn: tokio::sync::Mutex<()>,
    pub(super) context: Arc<TableContext>,
    pub(super) statuses: WatchReceiver<Arc<Status>>,
    messages: Arc<AppMessages>,
    tick_wanted: Notify,
    spawner: NodeSpawner,
    node: Weak<Node>,
}

/// Gives a new node its hub. Every node has one, because every node says goodbye when it leaves.
pub(crate) fn install_topic_hub(cluster: &Cluster) {
    cluster.node.router.topics.get_or_init(|| TopicHub::of(cluster));
}

impl TopicHub {
    pub(super) fn of(cluster: &Cluster) -> Arc<Self> {
        let node = &cluster.node;
        node.extensions.get_or_insert_with(|| Self {
            state: Mutex::default(),
            interests: OnceLock::new(),
            confirmed_declarations: AtomicU64::new(0),
            confirmation_turn: tokio::sync::Mutex::default(),
            context: Arc::clone(&node.context),
            statuses: node.status_receiver(),
            messages: Arc::clone(&node.router.messaging),
            tick_wanted: Notify::new(),
            spawner: node.spawner.clone(),
            node: Arc::downgrade(node),
        })
    }

    /// The presence of interests. The first call starts the task, and returns `None` within a write to a table.
    pub(super) fn open(self: &Arc<Self>, cluster: &Cluster) -> Option<Arc<OpenPresence>> {
        if let Some(interests) = self.interests.get() {
            return Some(Arc::clone(interests));
        }
        let interests = cluster.system_presence(INTEREST_PRESENCE).ok()?;
        self.interests.get_or_init(|| {
            let status = self.statuses.get();
            self.with_state(|state| state.on_status(&status));
            self.spawner.spawn(Arc::clone(self).run(status, Arc::clone(&interests), interests.owner_changes()));
            Arc::clone(&interests)
        });
        Some(interests)
    }

    /// Runs `act` under the lock, and then wakes what it asked for.
    pub(super) fn with_state<R>(&self, act: impl FnOnce(&mut TopicHubState) -> R) -> R {
        let mut state = self.state.lock().ignore_poison();
        let result = act(&mut state);
        self.unlock_and_wake(state);
        result
    }

    fn unlock_and_wake(&self, mut state: MutexGuard<'_, TopicHubState>) {
        let wakeups = state.take_wakeups();
        drop(state);
        if wakeups.event_loop {
            self.messages.request_pull();
        }
        let subscribers = WakeOnDrop(wakeups.subscribers);
        if subscribers.0.len() > MAX_SUBSCRIBERS_WOKEN_INLINE {
            self.spawner.spawn(async move { drop(subscribers) });
        } else {
            drop(subscribers);
        }
        wakeups.waiters.iter().for_each(|waiters| waiters.notify_waiters());
        if wakeups.task {
            self.tick_wanted.notify_one();
        }
    }

    /// Brings the flows of a topic in line with the interests that this node knows now.
    pub(super) fn update_flows(&self, state: &mut TopicHubState, interests: &OpenPresence, topic: &str) {
        let (own, mut peers) = (self.context.store.replica(), std::mem::take(&mut state.peers_buffer));
        peers.clear();
        interests.for_each_owner(topic.as_bytes(), |owner| peers.extend(Some(owner).filter(|it| *it != own)));
        state.set_interested_peers(topic, &peers);
        state.peers_buffer = peers;
    }

    /// A peer that gains interest must learn of skipped messages, even if no message follows.
    fn on_interest_changed(&self, interests: &OpenPresence, group: &[u8]) {
        let Ok(topic) = std::str::from_utf8(group) else { return };
        self.with_state(|state| {
            if state.has_published(topic) && !state.is_closed {
                self.update_flows(state, interests, topic);
            }
        });
    }

    fn on_any_interest_changed(&self, interests: &OpenPresence) {
        let known: Vec<_> = self.with_state(|state| state.topics.keys().cloned().collect());
        known.iter().for_each(|topic| self.on_interest_changed(interests, topic.as_bytes()));
        interests.groups().iter().for_each(|group| self.on_interest_changed(interests, group));
    }

    /// Follows members, interests and time until the node ends.
    async fn run(
        self: Arc<Self>,
        mut status: Arc<Status>,
        interests: Arc<OpenPresence>,
        mut changes: LossyReceiver<OwnerChange>,
    ) {
        let mut next_tick: Option<Instant> = None;
        loop {
            let seen = Arc::clone(&status);
            tokio::select! {
                biased;
                next = self.statuses.wait_for(|next| !Arc::ptr_eq(next, &seen)) => {
                    let Some(next) = next else { return };
                    status = next;
                    self.with_state(|state| {
                        if status.replica != seen.replica {
                            state.on_new_replica_id();
                        }
                        state.on_status(&status);
                    });
                }
                () = self.tick_wanted.notified(), if next_tick.is_none() => {
                    next_tick = Some(Instant::now() + PROBE_INTERVAL);
                }
                () = sleep_until(next_tick.unwrap_or_else(Instant::now)), if next_tick.is_some() => {
                    let (_ended, is_ticking) = self.with_state(|state| (state.on_tick(), state.is_ticking));
                    next_tick = is_ticking.then(|| Instant::now() + PROBE_INTERVAL);
                }
                change = poll_fn(|context| changes.poll_next(context)) => match change {
                    Some(Ok(change)) => self.on_interest_changed(&interests, &change.group),
                    Some(Err(_)) => self.on_any_interest_changed(&interests),
                    None => return,
                },
            }
        }
    }

    /// Sends each interested peer what waits for it and then a goodbye, and waits for their acknowledgements.
    ///
    /// Also a node that never published says goodbye: without one, subscribers could not know that they missed nothing.
    async fn say_goodbye(self: Arc<Self>) {
        let cluster = self.node.upgrade().map(Cluster::new_non_owning_handle);
        let Some(interests) = cluster.and_then(|cluster| self.open(&cluster)) else { return };
        self.on_any_interest_changed(&interests);
        let (own, mut peers) = (self.context.store.replica(), BTreeSet::new());
        for group in interests.groups() {
            interests.for_each_owner(&group, |owner| peers.extend(Some(owner).filter(|it| *it != own)));
        }
        self.with_state(|state| peers.iter().for_each(|peer| state.links.schedule(*peer).owes_goodbye = true));
        while let Some(progress) = self.with_state(|state| {
            let mut links = peers.iter().filter_map(|peer| state.links.by_peer.get(peer));
            let waits = !state.is_closed && links.any(|link| link.awaits_ack_of_goodbye());
            waits.then(|| Arc::clone(state.drained.get_or_insert_default()).notified_owned())
        }) {
            progress.await;
        }
    }
}

impl Extension for TopicHub {
    fn before_leave(self: Arc<Self>, limits: LeaveLimits) -> Option<LeaveFuture> {
        let limit = MAX_TIME_TO_FLUSH_TOPICS.min(limits.deadline / 8);
        Some(Box::pin(async move {
            // After a timeout, the subscribers that lack messages get a report of that.
            let _ = tokio::time::timeout(limit, self.say_goodbye()).await;
            Vec::new()
        }))
    }
}

impl TopicTransport for TopicHub {
    fn on_packet(&self, from: ReplicaId, packet: &[u8]) {
        let Ok((header, records)) = wire::decode_prefix::<TopicPacket<'_>>(packet) else {
            return log!(trace, %from, "an invalid topic packet was dropped");
        };
        self.with_state(|state| state.on_packet(from, header, records, &self.statuses));
    }

    fn send_packets(&self, send: &mut dyn FnMut(ReplicaId, Bytes)) {
        self.with_state(|state| state.send_packets(send));
    }

    fn close(&self) {
        drop(self.with_state(TopicHubState::close));
    }
}
