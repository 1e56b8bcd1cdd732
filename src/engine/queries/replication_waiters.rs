//! Callers that wait until other members hold the writes of this node.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::net_context::NetContext;
use crate::engine::placement::View;
use crate::engine::queries::Queries;
use crate::engine::replication::Replication;
use crate::engine::timers::EngineTimer;
use crate::engine::{Blocker, ReplicateTo, Reply, RequestId};
use crate::id::{NodeId, ReplicaId};
use crate::time::Instant;

/// How soon the other members are asked again. The pause doubles each time, up to [`MAX_REPLICATION_POLL_INTERVAL`].
const MIN_REPLICATION_POLL_INTERVAL: Duration = Duration::from_millis(5);
const MAX_REPLICATION_POLL_INTERVAL: Duration = Duration::from_millis(640);

/// All callers that wait for the replication of writes.
#[derive(Debug, Default)]
pub(in crate::engine) struct ReplicationWaiters {
    waiters: Vec<ReplicationWaiter>,
    /// The number of writes that this node made again when it took a new replica id.
    rewritten_count: u64,
    /// What the live members had acknowledged at the last check. While that stays, only new callers need a check.
    checked_acks: Option<Vec<MemberAck>>,
}

/// A member, and how many writes of this node it holds; see `PeerSyncStates::writes_acked_by`.
type MemberAck = (ReplicaId, Option<Option<u64>>);

#[derive(Debug)]
struct ReplicationWaiter {
    request: RequestId,
    /// The first `until` writes of this node have to be replicated.
    until: u64,
    required: RequiredAcks,
    last_blocker: Option<Blocker>,
    next_query_at: Instant,
    query_interval: Duration,
}

#[derive(Debug)]
enum RequiredAcks {
    Members { waits_for: BTreeSet<ReplicaId>, gone: Vec<NodeId> },
    Count(usize),
}

impl Queries {
    /// Answers a request once other members hold the first `until` writes of this node.
    pub(in crate::engine) fn add_replication_waiter(
        &mut self,
        cx: &mut Context,
        members: &Members,
        view: &View,
        request: RequestId,
        until: u64,
        who: ReplicateTo,
    ) {
        // A caller may have counted writes under a former replica id. Those that others may lack have new numbers.
        let until = until.max(self.replicated.rewritten_count).min(cx.store.contiguous_seq(cx.own_id));
        let needs = match who {
            ReplicateTo::All => {
                // The view may still contain a member that is Down.
                let others = view.members().filter(|member| members.live_roster_peers().contains(member));
                RequiredAcks::Members { waits_for: others.collect(), gone: Vec::new() }
            }
            ReplicateTo::Count(count) => RequiredAcks::Count(count),
        };
        let (ask_at, pause) = (cx.now.instant, MIN_REPLICATION_POLL_INTERVAL);
        self.replicated.waiters.push(ReplicationWaiter {
            request,
            until,
            required: needs,
            last_blocker: None,
            next_query_at: ask_at,
            query_interval: pause,
        });
        cx.timers.set_if_earlier(EngineTimer::QueryMembers, cx.now.instant);
    }

    /// This node has a new replica id. Callers now wait for all writes that it has repeated under that id.
    pub(in crate::engine) fn on_replica_id_changed(&mut self, cx: &Context) {
        self.replicated.rewritten_count = cx.store.contiguous_seq(cx.own_id);
        let ReplicationWaiters { waiters, rewritten_count: renewed, checked_acks } = &mut self.replicated;
        *checked_acks = None;
        waiters.iter_mut().for_each(|waiter| waiter.until = *renewed);
    }

    /// Drops a request whose caller no longer waits.
    pub(in crate::engine) fn remove_replication_waiter(&mut self, request: RequestId) {
        self.replicated.waiters.retain(|waiter| waiter.request != request);
    }

    /// Asks the members that are not known to hold the awaited writes.
    pub(in crate::engine) fn query_replication_progress(
        &mut self,
        net: &mut NetContext<'_>,
        replication: &mut Replication,
    ) {
        let now = net.cx.now.instant;
        let mut waiters = std::mem::take(&mut self.replicated.waiters);
        let mut lacking = BTreeSet::new();
        for waiter in waiters.iter_mut().filter(|waiter| waiter.next_query_at <= now) {
            lacking.extend(self.members_lacking_writes(net.members, replication, waiter));
            waiter.next_query_at = now + waiter.query_interval;
            waiter.query_interval = (waiter.query_interval * 2).min(MAX_REPLICATION_POLL_INTERVAL);
        }
        for member in lacking {
            replication.request_digest(net, member, false);
        }
        if let Some(next) = waiters.iter().map(|waiter| waiter.next_query_at).min() {
            net.cx.timers.set_if_earlier(EngineTimer::QueryMembers, next);
        }
        self.replicated.waiters = waiters;
    }

    /// Answers the waiting callers if they can be answered, or if the reason for the wait has changed.
    pub(in crate::engine) fn answer_replication_waiters(
        &mut self,
        cx: &mut Context,
        members: &Members,
        replication: &Replication,
    ) {
        if self.replicated.waiters.is_empty() {
            return;
        }
        let ack_of = |member: &ReplicaId| (*member, replication.peers.writes_acked_by(*member, Instant::ZERO));
        let acks = members.live_roster_peers().iter().map(ack_of);
        let ReplicationWaiters { waiters, checked_acks, .. } = &mut self.replicated;
        let mut last_affected_write = u64::MAX;
        let first_to_check = if checked_acks.as_ref().is_some_and(|checked| acks.clone().eq(checked.iter().copied())) {
            waiters.iter().rposition(|waiter| waiter.last_blocker.is_some()).map_or(0, |checked| checked + 1)
        } else {
            let acks: Vec<_> = acks.collect();
            if let Some(checked) = checked_acks {
                last_affected_write = last_write_affected(checked, &acks);
            }
            *checked_acks = Some(acks);
            0
        };
        let mut waiters = waiters.split_off(first_to_check);
        waiters.retain_mut(|waiter| {
            if waiter.last_blocker.is_some() && waiter.until > last_affected_write {
                return true;
            }
            let Some(reply) = self.reply_for_replication_waiter(members, replication, waiter) else { return true };
            let is_last = !matches!(reply, Reply::Waiting(_));
            if matches!(&reply, Reply::ReplicateTo { gone } if !gone.is_empty()) {
                cx.reply_after_status(waiter.request, reply);
            } else {
                cx.reply_to_command(waiter.request, reply);
            }
            !is_last
        });
        self.replicated.waiters.append(&mut waiters);
    }

    fn reply_for_replication_waiter(
        &self,
        members: &Members,
        replication: &Replication,
        waiter: &mut ReplicationWaiter,
    ) -> Option<Reply> {
        let until = waiter.until;
        let blocker = match &mut waiter.required {
            RequiredAcks::Members { waits_for, gone } => {
                waits_for.retain(|member| !replication.has_acknowledged_writes(*member, until));
                waits_for.retain(|member| {
                    let stays = members.live_roster_peers().contains(member) && !replication.is_peer_leaving(*member);
                    gone.extend((!stays).then(|| members.node_id_of_replica(*member)).flatten());
                    stays
                });
                if waits_for.is_empty() {
                    return Some(Reply::ReplicateTo { gone: std::mem::take(gone) });
                }
                Blocker::Unconfirmed {
                    nodes: waits_for.iter().filter_map(|member| members.node_id_of_replica(*member)).collect(),
                }
            }
            RequiredAcks::Count(count) => {
                let holders = members
                    .live_roster_peers()
                    .iter()
                    .filter(|member| replication.has_acknowledged_writes(**member, until))
                    .count();
                if holders >= *count {
                    return Some(Reply::ReplicateTo { gone: Vec::new() });
                }
                Blocker::TooFewHolders { holders, wanted: *count, alive: members.live_roster_peers().len() }
            }
        };
        (waiter.last_blocker.as_ref() != Some(&blocker)).then(|| {
            waiter.last_blocker = Some(blocker.clone());
            Reply::Waiting(blocker)
        })
    }

    /// The members whose answer this caller needs.
    fn members_lacking_writes(
        &self,
        members: &Members,
        replication: &Replication,
        waiter: &ReplicationWaiter,
    ) -> Vec<ReplicaId> {
        let lacks = |member: &ReplicaId| !replication.has_acknowledged_writes(*member, waiter.until);
        match &waiter.required {
            RequiredAcks::Members { waits_for, .. } => waits_for.iter().copied().filter(lacks).collect(),
            RequiredAcks::Count(_) => members.live_roster_peers().iter().copied().filter(lacks).collect(),
        }
    }
}

/// For a later write, both lists show the same holders and the same members.
fn last_write_affected(before: &[MemberAck], after: &[MemberAck]) -> u64 {
    let mut last = if before.len() == after.len() { 0 } else { u64::MAX };
    for (before, after) in before.iter().zip(after).filter(|(before, after)| before != after) {
        match (before.1, after.1) {
            (Some(Some(held)), Some(Some(holds))) if before.0 == after.0 => last = last.max(held).max(holds),
            _ => return u64::MAX,
        }
    }
    last
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::tests::{EngineParts, NOW, OUTSIDER, engine_parts};
    use crate::store::TableName;

    #[test]
    fn only_a_change_of_the_members_affects_writes_that_none_holds() {
        let holds = |member, writes| (ReplicaId(member), Some(Some(writes)));
        let before = [holds(1, 5), holds(2, 9)];
        assert_eq!(last_write_affected(&before, &[holds(1, 7), holds(2, 9)]), 7);
        let leaves = (ReplicaId(2), Some(None));
        for after in [&[holds(1, 5)][..], &[holds(1, 5), holds(3, 9)], &[holds(1, 5), leaves]] {
            assert_eq!(last_write_affected(&before, after), u64::MAX);
        }
    }

    /// The write that a caller waits for may have any of the new numbers.
    #[test]
    fn callers_wait_for_writes_repeated_under_a_new_replica_id() {
        let EngineParts { mut cx, members, view, .. } = engine_parts();
        let mut queries = Queries::default();
        for key in [b"a", b"b", b"c"] {
            cx.store.put(NOW, &TableName::new("cars").unwrap(), key, b"").unwrap();
        }
        queries.add_replication_waiter(&mut cx, &members, &view, RequestId(1), 1, ReplicateTo::All);
        cx.store.take_new_id(NOW, OUTSIDER, 0);
        cx.own_id = OUTSIDER;
        queries.on_replica_id_changed(&cx);
        queries.add_replication_waiter(&mut cx, &members, &view, RequestId(2), 1, ReplicateTo::All);
        let until = queries.replicated.waiters.iter().map(|waiter| waiter.until);
        assert_eq!(until.collect::<Vec<_>>(), [3, 3]);
    }
}
