//! A topic that has subscribers on this node, and the declaration of its interest.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::time::Instant;

use super::log::TopicLog;
use crate::engine::Status;
use crate::id::ReplicaId;
use crate::patterns::presence::PresenceEntryGuard;
use crate::time::WallTime;
use crate::util::sync::IgnorePoison as _;

/// How long an interest stays after its last subscriber. That spares tombstones when subscribers come and go.
pub(super) const INTEREST_LINGER: Duration = Duration::from_secs(5);

/// An interest that is older than this has reached all members that stayed in the view.
const MAX_INTEREST_DELAY: Duration = Duration::from_secs(10);

/// The log of a topic. Its lock is taken after that of the hub, never before.
#[derive(Clone, Default)]
pub(super) struct SharedTopicLog(Arc<Mutex<TopicLog>>);

impl SharedTopicLog {
    pub(super) fn lock(&self) -> MutexGuard<'_, TopicLog> {
        self.0.lock().ignore_poison()
    }
}

/// See the module.
pub(super) struct LocalTopic {
    pub(super) log: SharedTopicLog,
    /// The credit that the waiting publishers of this node use.
    pub(super) used_credit: usize,
    /// The presence entry, and its place in the order of all entries of this node. Dropping it takes the store's lock.
    pub(super) interest: Option<(PresenceEntryGuard, u64)>,
    /// When a subscriber last ended.
    pub(super) last_unsubscribed_at: Instant,
    declared_at: Instant,
    /// The last change of any member before the declaration.
    members_as_of: Option<WallTime>,
    /// The replica id of this node at the declaration, and its number of readmissions.
    admission: (ReplicaId, u32),
}

impl LocalTopic {
    pub(super) fn new(status: &Status) -> Self {
        let now = Instant::now();
        Self {
            log: SharedTopicLog::default(),
            used_credit: 0,
            interest: None,
            last_unsubscribed_at: now,
            declared_at: now,
            members_as_of: status.members.iter().map(|member| member.since).max(),
            admission: (status.replica, status.readmissions.0),
        }
    }

    /// Whether `Subscription::ready` waits for this member. If so, the messages that it published without knowing of
    /// the interest came before the subscription, and are no loss.
    ///
    /// That ends when this node drops out of the roster: members then delete an interest that they have confirmed.
    pub(super) fn is_awaited_by_ready(&self, peer: ReplicaId, status: &Status) -> bool {
        let member = status.members.iter().find(|member| member.replica == peer);
        self.declared_at.elapsed() < MAX_INTEREST_DELAY
            && self.admission == (status.replica, status.readmissions.0)
            && member.is_some_and(|member| member.in_view && Some(member.since) <= self.members_as_of)
    }

    /// Whether an interest without subscribers has to end.
    pub(super) fn has_lingered(&self) -> bool {
        self.last_unsubscribed_at.elapsed() >= INTEREST_LINGER
    }
}
