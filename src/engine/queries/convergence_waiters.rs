//! Callers that wait for convergence, and what prevents it.

use std::time::Duration;

use crate::engine::admission::NameOwnership;
use crate::engine::context::Context;
use crate::engine::lifecycle::bootstrap_barrier::bootstrap_barrier_reason;
use crate::engine::members::Members;
use crate::engine::messaging::Messaging;
use crate::engine::net_context::NetContext;
use crate::engine::placement::{ClusterState, PlacementController};
use crate::engine::queries::Queries;
use crate::engine::queries::write_barrier::{EQUALITY_TIMEOUT, WriteBarrier};
use crate::engine::replication::Replication;
use crate::engine::timers::EngineTimer;
use crate::engine::transport::Transport;
use crate::engine::{Blocker, MemberLag, NotReady, Reply, RequestId};
use crate::id::ReplicaId;
use crate::membership::Identity;
use crate::time::Instant;

/// How often the other members are asked while a caller waits.
const CONVERGENCE_QUERY_INTERVAL: Duration = Duration::from_millis(20);

/// The minimum of that interval for each member of a large cluster, so that the answers arrive before the next round.
const CONVERGENCE_QUERY_INTERVAL_PER_MEMBER: Duration = Duration::from_micros(500);

/// All callers that wait for convergence.
#[derive(Debug, Default)]
pub(in crate::engine) struct ConvergenceWaiters {
    waiters: Vec<ConvergenceWaiter>,
    /// When the last caller began to wait. Only digests that were asked for since then count.
    since: Instant,
    /// What blocked the tables and the roles at the last check. While that stays, only new callers need a check.
    checked_blockers: (Option<Blocker>, Option<Blocker>),
    /// The position in the view of the member whose tables differed at the last check. The next check of a large
    /// cluster begins there. Otherwise each answer would make this node compare all members that answered before.
    last_differing: usize,
    barrier: WriteBarrier,
}

/// A waiting caller.
#[derive(Debug)]
struct ConvergenceWaiter {
    request: RequestId,
    /// Whether it waits for roles, too.
    roles: bool,
    since: Instant,
    last_blocker: Option<Blocker>,
}

/// Why a node that belongs to no cluster is not ready yet.
pub(in crate::engine) fn reason_node_not_ready(
    cx: &Context,
    members: &Members,
    transport: &Transport,
    names: &NameOwnership,
) -> Blocker {
    if cx.has_joined_or_founded_cluster() {
        return Blocker::NotReady { why: bootstrap_barrier_reason(cx, members) };
    }
    let known = members.live_peers_incl_unadmitted().len();
    let why = names.join_refusal_reason(cx, transport).or_else(|| transport.key_refusal_reason(cx, members));
    let why = why.or_else(|| cx.founding.reason_not_to_bootstrap(cx.now.instant, known));
    Blocker::NotReady { why: why.unwrap_or(NotReady::NotAdmitted { known }) }
}

/// What keeps this node from agreeing with the other members.
fn membership_blocker(
    net: &NetContext<'_>,
    placement: &PlacementController,
    cluster: ClusterState<'_>,
    names: &NameOwnership,
) -> Option<Blocker> {
    if net.cx.has_left_or_been_replaced()
        && let Some(Identity { node, address, .. }) = names.name_taken_by(net.cx)
    {
        return Some(Blocker::NameTaken { node: node.clone(), address: *address });
    }
    if !net.cx.is_ready() {
        return Some(reason_node_not_ready(net.cx, net.members, net.transport, names));
    }
    placement.agreement_blocker(cluster.system)
}

impl Queries {
    pub(in crate::engine) fn add_convergence_waiter(&mut self, cx: &mut Context, request: RequestId, roles: bool) {
        self.convergence.waiters.push(ConvergenceWaiter { request, roles, since: cx.now.instant, last_blocker: None });
        self.convergence.since = cx.now.instant;
        cx.timers.set_if_earlier(EngineTimer::QueryMembers, cx.now.instant);
    }

    /// Drops a request whose caller no longer waits.
    pub(in crate::engine) fn cancel_request(&mut self, request: RequestId) {
        self.convergence.waiters.retain(|waiter| waiter.request != request);
        self.remove_replication_waiter(request);
    }

    /// Asks the members whose state the waiting callers need.
    pub(in crate::engine) fn request_digests_for_waiters(
        &mut self,
        net: &mut NetContext<'_>,
        placement: &mut PlacementController,
        cluster: ClusterState<'_>,
        replication: &mut Replication,
        messaging: &mut Messaging,
    ) {
        self.query_replication_progress(net, replication);
        let ConvergenceWaiters { waiters, barrier, .. } = &mut self.convergence;
        let is_busy =
            waiters.first().is_some_and(|first| barrier.is_needed(net.cx, cluster.view, replication, first.since));
        replication.gossip.has_write_barrier = is_busy;
        if waiters.is_empty() {
            return;
        }
        let now = net.cx.now.instant;
        if net.members.is_large_cluster() && !placement.is_converged() {
            // The reports that agreement needs change every digest, so the answers would be useless.
            self.convergence.since = now;
            return net.cx.timers.set_if_earlier(EngineTimer::QueryMembers, now + CONVERGENCE_QUERY_INTERVAL);
        }
        let own = replication.own_digest_summary(net.cx, net.members);
        let behind: Vec<ReplicaId> = cluster
            .view
            .members()
            .filter(|member| *member != net.cx.own_id)
            .filter(|member| is_busy || self.fresh_digest_of(replication, *member) != Some(own))
            .collect();
        for member in behind {
            // An answer has either reports or the digests of tables.
            replication.poll_digest(net, member, !is_busy);
            if !self.has_answered_recently(net.cx, replication, member) {
                messaging.probe_link(net, member);
            }
        }
        let interval = net
            .cx
            .coalescer
            .scale_delay_by_cluster_size(CONVERGENCE_QUERY_INTERVAL, CONVERGENCE_QUERY_INTERVAL_PER_MEMBER);
        net.cx.timers.set_if_earlier(EngineTimer::QueryMembers, now + interval);
    }

    /// Whether a member has answered since the wait began, or the wait is too short to tell.
    fn has_answered_recently(&self, cx: &Context, replication: &Replication, member: ReplicaId) -> bool {
        let since = self.convergence.since;
        let answered = replication
            .peers
            .get(member)
            .and_then(|peer| peer.last_answer.as_ref())
            .is_some_and(|(at, _)| *at >= since);
        answered || cx.now.instant.since(since) < cx.config.timing.membership.suspicion
    }

    fn fresh_digest_of(
        &self,
        replication: &Replication,
        member: ReplicaId,
    ) -> Option<crate::replication::StateDigests> {
        let (heard, last) = replication.peers.get(member)?.last_answer.as_ref()?;
        (*heard >= self.convergence.since)
            .then_some(crate::replication::StateDigests { digest: last.digest, roster: last.roster_fingerprint })
    }

    /// Answers the waiting callers if they can be answered, or if the reason for the wait has changed.
    pub(in crate::engine) fn answer_convergence_waiters(
        &mut self,
        net: &mut NetContext<'_>,
        placement: &mut PlacementController,
        cluster: ClusterState<'_>,
        replication: &Replication,
        messaging: &Messaging,
        names: &NameOwnership,
    ) {
        self.answer_replication_waiters(net.cx, net.members, replication);
        let is_behind = !net.cx.coalescer.can_process_now() && cluster.system.has_unprocessed_changes();
        if self.convergence.waiters.is_empty() || !net.cx.coalescer.can_publish_now() || is_behind {
            return;
        }
        self.answer_earlier_waiters(net, placement, cluster, replication, messaging, names);
        if let Some(passed) = self.convergence.barrier.take_passed(net.cx, cluster.view, replication)
            && membership_blocker(net, placement, cluster, names).is_none()
        {
            let until = passed.min(net.cx.now.instant - EQUALITY_TIMEOUT);
            self.answer_waiters_until(net.cx, placement, cluster, until);
        }
        let blocker = self.convergence_blocker(net, placement, cluster, replication, messaging, names);
        let role =
            if blocker.is_none() { placement.unsettled_role_blocker(cluster.system, cluster.view) } else { None };
        // An unconfirmed node holds roles back, so its lookup is the cause.
        let role = role.map(|role| net.cx.founding.wait_reason_if_unconfirmed().unwrap_or(role));
        let ConvergenceWaiters { waiters, checked_blockers, .. } = &mut self.convergence;
        let blockers = (blocker, role);
        let last_checked =
            waiters.iter().rposition(|waiter| waiter.last_blocker.is_some()).filter(|_| *checked_blockers == blockers);
        *checked_blockers = blockers;
        let (blocker, role) = &*checked_blockers;
        let mut unchecked = waiters.split_off(last_checked.map_or(0, |last| last + 1));
        unchecked.retain_mut(|ConvergenceWaiter { request, roles, last_blocker: told, .. }| {
            match blocker.as_ref().or(role.as_ref().filter(|_| *roles)) {
                None => {
                    net.cx.reply_to_command(*request, Reply::Converged);
                    false
                }
                Some(blocker) => {
                    if told.as_ref() != Some(blocker) {
                        *told = Some(blocker.clone());
                        net.cx.reply_to_command(*request, Reply::Waiting(blocker.clone()));
                    }
                    true
                }
            }
        });
        waiters.append(&mut unchecked);
    }

    /// Answers the callers for whom older digests suffice. Otherwise none would be answered while new ones come more
    /// often than the digests of the slowest member.
    fn answer_earlier_waiters(
        &mut self,
        net: &mut NetContext<'_>,
        placement: &mut PlacementController,
        cluster: ClusterState<'_>,
        replication: &Replication,
        messaging: &Messaging,
        names: &NameOwnership,
    ) {
        let last_since = self.convergence.since;
        let Some(first) = self.convergence.waiters.first().filter(|first| first.since < last_since) else { return };
        if net.members.is_large_cluster() {
            return;
        }
        let asked_at = |member| Some(replication.peers.get(member)?.last_answer.as_ref()?.0);
        let oldest = cluster.view.members().filter(|member| *member != net.cx.own_id).map(asked_at).min().flatten();
        let Some(oldest) = oldest.filter(|oldest| (first.since..last_since).contains(oldest)) else { return };
        self.convergence.since = oldest;
        let blocker = self.convergence_blocker(net, placement, cluster, replication, messaging, names);
        self.convergence.since = last_since;
        if blocker.is_none() {
            self.answer_waiters_until(net.cx, placement, cluster, oldest);
        }
    }

    /// Answers the callers that began to wait up to this time, unless they still wait for roles.
    fn answer_waiters_until(
        &mut self,
        cx: &mut Context,
        placement: &mut PlacementController,
        cluster: ClusterState<'_>,
        until: Instant,
    ) {
        let are_roles_settled = placement.unsettled_role_blocker(cluster.system, cluster.view).is_none();
        let is_done = |waiter: &mut ConvergenceWaiter| waiter.since <= until && (are_roles_settled || !waiter.roles);
        for waiter in self.convergence.waiters.extract_if(.., is_done) {
            cx.reply_to_command(waiter.request, Reply::Converged);
        }
    }

    /// What prevents convergence, apart from roles: membership, then tables. `None` if nothing does.
    fn convergence_blocker(
        &mut self,
        net: &NetContext<'_>,
        placement: &PlacementController,
        cluster: ClusterState<'_>,
        replication: &Replication,
        messaging: &Messaging,
        names: &NameOwnership,
    ) -> Option<Blocker> {
        if let Some(blocker) = membership_blocker(net, placement, cluster, names) {
            return Some(blocker);
        }
        let view = &placement.assignment_input().candidates;
        let first = if net.members.is_large_cluster() { self.convergence.last_differing.min(view.len()) } else { 0 };
        let mut others = (first..view.len()).chain(0..first).filter(|at| view[*at].replica != net.cx.own_id);
        let (at, lag) = others.find_map(|at| {
            Some((at, self.member_table_divergence(net.cx, net.members, replication, messaging, view[at].replica)?))
        })?;
        self.convergence.last_differing = at;
        Some(Blocker::Member { node: view[at].node.clone(), lag })
    }

    fn member_table_divergence(
        &self,
        cx: &Context,
        members: &Members,
        replication: &Replication,
        messaging: &Messaging,
        member: ReplicaId,
    ) -> Option<MemberLag> {
        let own = replication.own_digest_summary(cx, members);
        let last = replication.peers.get(member).and_then(|peer| peer.last_answer.as_ref());
        let Some((_, last)) = last.filter(|(heard, _)| *heard >= self.convergence.since) else {
            return Some(messaging.broken_link_wait_reason(members, member).unwrap_or(MemberLag::Silent));
        };
        if last.roster_fingerprint != own.roster {
            return Some(MemberLag::OtherRoster { theirs: last.roster_fingerprint, ours: own.roster });
        }
        if (last.digest.root, last.digest.owners) == (own.digest.root, own.digest.owners) {
            return (last.digest.context != own.digest.context).then_some(MemberLag::OtherWrites);
        }
        let ours = cx.store.table_digests();
        let differs = last.tables.iter().find(|(table, theirs)| {
            ours.binary_search_by(|(own, _)| own.cmp(table)).is_ok_and(|at| ours[at].1 != *theirs)
        });
        Some(match differs {
            Some((table, digest)) => MemberLag::Table { table: table.as_str().to_owned(), digest: *digest },
            None => MemberLag::OtherTables { digest: last.digest.root },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::protocol::message::DigestMessage;
    use crate::engine::tests::{EngineParts, NOW, OWN, PEER, engine_parts};
    use crate::store::TableName;
    use crate::wire::Versions;

    /// What a member answers, as a change of the answer of an equal one, and how it lags then.
    type Case = (fn(&mut DigestMessage), Option<MemberLag>);

    #[test]
    fn a_member_that_differs_is_reported_with_what_differs() {
        let EngineParts { cx, members, mut replication, messaging, .. } = engine_parts();
        cx.store.put(NOW, &TableName::new("cars").unwrap(), b"B-AB 123", b"417").unwrap();
        let queries = Queries::default();
        let lag =
            |replication: &Replication| queries.member_table_divergence(&cx, &members, replication, &messaging, PEER);
        assert_eq!(lag(&replication), Some(MemberLag::Silent));
        let own = replication.own_digest_summary(&cx, &members);
        let equal = DigestMessage {
            sent: NOW.instant,
            in_reply_to: Some((OWN, NOW.instant)),
            wall_ms: NOW.wall_ms,
            digest: own.digest,
            known_writes: 0,
            roster_fingerprint: own.roster,
            members_fingerprint: 0,
            contiguous_seq_of_receiver: None,
            reports: Vec::new(),
            tables: vec![(TableName::new("cars").unwrap(), 8)],
            wants_table_digests: false,
            common_versions: Versions::OURS,
        };
        let cases: [Case; 5] = [
            (|_| {}, None),
            (|theirs| theirs.roster_fingerprint = 7, Some(MemberLag::OtherRoster { theirs: 7, ours: own.roster })),
            (|theirs| theirs.digest.context ^= 1, Some(MemberLag::OtherWrites)),
            (|theirs| theirs.digest.root = 7, Some(MemberLag::Table { table: "cars".to_owned(), digest: 8 })),
            (
                |theirs| (theirs.digest.root, theirs.tables) = (7, Vec::new()),
                Some(MemberLag::OtherTables { digest: 7 }),
            ),
        ];
        for (change, expected) in cases {
            let mut digest = equal.clone();
            change(&mut digest);
            replication.peers.record_digest(NOW, PEER, OWN, false, digest);
            assert_eq!(lag(&replication), expected);
        }
    }
}
