//! Succession of names: checks whether the replica that has a name still lives, before another replica takes the name.
//!
//! ```text
//!   another replica wants the name ── the holder left, is Down, or another process listens at its address ──▶ free
//!        │ else: liveness probes in datagrams, direct and over other members, and a probe stream
//!        ├── the holder answers ──▶ taken (or, while the holder leaves, not free yet)
//!        └── silence for 500 ms, or its host refuses the stream and 200 ms pass in silence ──▶ free
//! ```
//!
//! Two kinds of nodes start a check: a contact node, if the name of a joining node is in use, and a node that receives
//! news of a replica that superseded it. The result is a proof, and is part of the admission. A superseded node yields
//! its name only after its rival has answered, since everything else can be forged.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;

use crate::crdt::{DepartureProof, Roster, RosterEntry};
use crate::engine::StreamId;
use crate::engine::admission::NameOwnership;
use crate::engine::context::Context;
use crate::engine::members::FormerNameHolder;
use crate::engine::members::Members;
use crate::engine::net_context::NetContext;
use crate::engine::protocol::message::{DatagramMessage, Hello, HelloRefusal, StreamPurpose};
use crate::engine::timers::EngineTimer;
use crate::id::ReplicaId;
use crate::membership::{Identity, MemberRecord, SwimState};
use crate::time::Instant;

/// A replica that does not answer for this long has lost its name to the replica that wants it.
const NAME_HOLDER_SILENCE_TIMEOUT: Duration = Duration::from_millis(500);

/// The shorter timeout if the holder's host refuses connections. It is not zero, because a firewall may be what
/// refuses them; then other members still reach the holder.
const NAME_HOLDER_CONN_REFUSED_TIMEOUT: Duration = Duration::from_millis(200);

/// The interval between liveness probes.
const LIVENESS_PROBE_INTERVAL: Duration = Duration::from_millis(100);

/// Number of other members that are asked to relay each liveness probe.
const INDIRECT_PROBE_FANOUT: usize = 3;

/// Maximum number of joining nodes that wait for the check of one replica. Further ones are refused as busy.
const MAX_JOINERS_AWAITING_NAME: usize = 16;

/// Maximum number of replicas that are checked because rosters give them this node's name. One or two are usual. Each
/// costs datagrams, and forged rosters can name any number.
const MAX_NAME_RIVAL_LIVENESS_CHECKS: usize = 16;

/// The hello of the other end of a stream.
#[derive(Debug)]
pub(in crate::engine) struct ReceivedHello {
    pub(in crate::engine) stream: StreamId,
    pub(in crate::engine) hello: Hello,
    /// The protocol version of the answer.
    pub(in crate::engine) version: u8,
}

/// A check in progress: does the replica that holds a name still live?
#[derive(Debug)]
struct NameHolderLivenessCheck {
    since: Instant,
    next_probe_at: Instant,
    connection_refused: bool,
    verdict: Option<NameHolderLiveness>,
    stream: Option<StreamId>,
    joiners: Vec<ReceivedHello>,
    /// Roster entries that give this node's name to the replica. They are not joined before the check is over.
    withheld: Roster,
}

/// The result of a check.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::engine) enum NameHolderLiveness {
    /// It answered.
    Alive,
    /// It answered, and is about to leave.
    Leaving,
    /// It is gone, with this proof.
    Gone(DepartureProof),
}

/// A replica that was checked, and the result.
pub(in crate::engine) type NameHolderCheckResult = (ReplicaId, NameHolderLiveness);

/// What waited for the check of a replica.
pub(in crate::engine) struct FinishedNameHolderCheck {
    pub(in crate::engine) withheld: RivalRosterEntriesVerdict,
    pub(in crate::engine) joiners: Vec<ReceivedHello>,
}

/// What to do with the roster entries that give this node's name to another replica.
pub(in crate::engine) enum RivalRosterEntriesVerdict {
    Nothing,
    /// The other replica has the name.
    Confirmed(Roster),
    /// The other replica is gone, with this proof.
    Refuted(Roster, DepartureProof),
}

/// The holder checks in progress, by the replica that is checked.
#[derive(Debug, Default)]
pub(in crate::engine) struct NameHolderLivenessChecks {
    open: BTreeMap<ReplicaId, NameHolderLivenessCheck>,
    /// The replica that took this node's name, and that answered the check.
    confirmed_rival: Option<ReplicaId>,
}

impl NameHolderLivenessChecks {
    pub(in crate::engine) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }
}

/// Whether a joining node may have the name that it brings.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::engine) enum NameAvailability {
    /// It may: no replica had the name, or the one that had it is gone, with this proof.
    Free(Option<FormerNameHolder>),
    /// This replica has the name, and lives.
    Taken(Box<Identity>),
    /// The replica that has the name is about to leave.
    HolderLeaving,
    /// This replica has the name, and must be checked.
    NeedsCheck(ReplicaId),
}

/// Whether a joining node may have its name, by what this node knows and by the result of a check.
pub(in crate::engine) fn name_availability(
    cx: &Context,
    members: &Members,
    joiner: &Identity,
    looked: Option<NameHolderCheckResult>,
) -> NameAvailability {
    let holder = members.roster.replica_holding_node_name(&joiner.node).filter(|holder| *holder != joiner.replica);
    let Some(holder) = holder else { return NameAvailability::Free(None) };
    if holder == cx.own_id && members.roster.is_admitted(holder) {
        return NameAvailability::Taken(Box::new(members.swim.identity().clone()));
    }
    let member = members.swim.member(holder).map(|(identity, _)| identity);
    // A common address proves nothing: the joining node's message may have waited, and may be older than the holder.
    if let Some(proof) = members.proof_of_departure(cx, holder) {
        return NameAvailability::Free(Some((holder, proof)));
    }
    match (looked.filter(|(run, _)| *run == holder), member) {
        (None, _) => NameAvailability::NeedsCheck(holder),
        (Some((run, NameHolderLiveness::Gone(proof))), _) => NameAvailability::Free(Some((run, proof))),
        (Some((_, NameHolderLiveness::Alive)), Some(member)) => NameAvailability::Taken(Box::new(member.clone())),
        (Some((_, NameHolderLiveness::Alive | NameHolderLiveness::Leaving)), _) => NameAvailability::HolderLeaving,
    }
}

impl NameOwnership {
    /// Whether one more joining node may wait for the check of a replica.
    pub(in crate::engine) fn can_queue_joiner(&self, run: ReplicaId) -> bool {
        self.holder_checks.open.get(&run).is_none_or(|check| check.joiners.len() < MAX_JOINERS_AWAITING_NAME)
    }

    /// Checks the replica that has the name of a joining node. The joining node gets its answer after the check.
    pub(in crate::engine) fn queue_joiner_for_holder_check(
        &mut self,
        net: &mut NetContext<'_>,
        run: ReplicaId,
        joiner: ReceivedHello,
    ) {
        self.get_or_start_holder_check(net, run).joiners.push(joiner);
    }

    /// Withholds the part of a roster that gives this node's name to another replica, and returns the
    /// rest. That part is joined once the other replica has answered. That other members consider it alive
    /// is not enough: it may have died a moment ago.
    pub(in crate::engine) fn withhold_rival_roster_entries(
        &mut self,
        net: &mut NetContext<'_>,
        other: &Roster,
    ) -> Option<Roster> {
        let own = net
            .members
            .roster
            .get(net.cx.own_id)
            .filter(|_| net.members.roster.is_admitted(net.cx.own_id) && !net.cx.has_announced_own_departure())?;
        let told = other.get(net.cx.own_id).map_or(own.name_right, |told| told.name_right);
        // Two forged rosters may give the name away only together. So the entries count as they are after the join.
        let has_own_name = |entry: &RosterEntry| entry.node == own.node;
        let namesakes = other.iter().filter(|(replica, theirs)| {
            has_own_name(theirs) || net.members.roster.get(*replica).is_some_and(has_own_name)
        });
        let namesakes: Vec<ReplicaId> = namesakes.map(|(replica, _)| replica).collect();
        let mut joined = net.members.roster.subset_for_replicas(namesakes.iter().copied());
        joined.join(&other.subset_for_replicas(namesakes));
        let ahead = joined.entries_outranking_replica(net.cx.own_id, &own.node, &own.name_right.max(told));
        let holder = ahead.replica_holding_node_name(&own.node).filter(|holder| ahead.is_admitted(*holder))?;
        if self.holder_checks.confirmed_rival == Some(holder) {
            return None;
        }
        let rest = other.without_replicas_in(&ahead);
        let rivals =
            self.holder_checks.open.iter().filter(|(run, check)| **run != holder && !check.withheld.is_empty());
        // What is left out here arrives again.
        if rivals.count() < MAX_NAME_RIVAL_LIVENESS_CHECKS {
            let check = self.get_or_start_holder_check(net, holder);
            check.withheld.join(&ahead);
            check.withheld.prune_former_members(&ahead);
        }
        Some(rest)
    }

    /// The check of a replica that is in progress, or a new one.
    fn get_or_start_holder_check(&mut self, net: &mut NetContext<'_>, run: ReplicaId) -> &mut NameHolderLivenessCheck {
        let now = net.cx.now.instant;
        let is_new = !self.holder_checks.open.contains_key(&run);
        let address = net.members.address_of(run).filter(|_| is_new);
        let stream = address.map(|address| net.open_stream(run, address, StreamPurpose::LivenessProbe));
        self.holder_checks.open.entry(run).or_insert_with(|| NameHolderLivenessCheck {
            since: now,
            next_probe_at: now,
            connection_refused: false,
            verdict: None,
            stream,
            joiners: Vec::new(),
            withheld: Roster::default(),
        })
    }

    fn send_liveness_probes(&mut self, net: &mut NetContext<'_>, run: ReplicaId) {
        let now = net.cx.now.instant;
        let Some(check) = self.holder_checks.open.get_mut(&run) else { return };
        check.next_probe_at = now + LIVENESS_PROBE_INTERVAL;
        let liveness_probe =
            DatagramMessage::LivenessProbe { target: run, requester: net.cx.own_id, sent: check.since };
        net.send_to_member(run, &liveness_probe);
        let mut others: Vec<ReplicaId> =
            net.members.live_roster_peers().iter().copied().filter(|other| *other != run).collect();
        for _ in 0..INDIRECT_PROBE_FANOUT.min(others.len()) {
            let other = others.swap_remove(net.cx.random.random_range(0..others.len()));
            net.send_to_member(other, &liveness_probe);
        }
    }

    /// The result of a check, if it is over.
    fn holder_liveness_verdict(&self, cx: &Context, members: &Members, run: ReplicaId) -> Option<NameHolderLiveness> {
        let check = self.holder_checks.open.get(&run)?;
        let member = members.swim.member(run).map(|(_, liveness)| liveness);
        let has_rival = !check.withheld.is_empty();
        let known = if has_rival {
            (member == Some(SwimState::Down)).then_some(DepartureProof::Down)
        } else {
            members.proof_of_departure(cx, run)
        };
        if let Some(proof) = known {
            return Some(NameHolderLiveness::Gone(proof));
        }
        if check.verdict.is_some() {
            return check.verdict;
        }
        if member.is_some() && has_rival {
            // The members find out whether it is dead. If only the path to it is cut, they pass on its
            // answer. A node that is gone waits for neither.
            return cx.has_left_or_been_replaced().then_some(NameHolderLiveness::Alive);
        }
        let silent = cx.now.instant.since(check.since);
        let alone = !members.live_roster_peers().iter().any(|other| *other != run);
        if check.connection_refused && (alone || silent >= NAME_HOLDER_CONN_REFUSED_TIMEOUT) {
            return Some(NameHolderLiveness::Gone(DepartureProof::Refused));
        }
        (silent >= NAME_HOLDER_SILENCE_TIMEOUT).then_some(NameHolderLiveness::Gone(DepartureProof::Silent))
    }

    /// Handles the answer to a liveness probe, or relays it if another node sent the probe.
    pub(in crate::engine) fn on_liveness_ack(
        &mut self,
        net: &mut NetContext<'_>,
        sender: ReplicaId,
        message: DatagramMessage,
    ) {
        let DatagramMessage::LivenessAck { target: who, requester: by, sent, stays } = &message else { return };
        if *by != net.cx.own_id {
            if sender == who.replica {
                net.send_to_member(*by, &message);
            }
        } else if self.holder_checks.open.get(&who.replica).is_some_and(|check| check.since == *sent) {
            let run = who.replica;
            if net.members.swim.member(run).is_none() {
                let identity = Identity::clone(who);
                net.members.swim.apply_records(
                    net.cx.now.instant,
                    vec![MemberRecord { identity, incarnation: 0, state: SwimState::Alive }],
                );
            }
            self.record_holder_liveness(
                run,
                if *stays { NameHolderLiveness::Alive } else { NameHolderLiveness::Leaving },
            );
        }
    }

    /// Handles the welcome on the probe stream to `run`: the process at that address is the replica `by`.
    pub(in crate::engine) fn on_probe_stream_welcome(&mut self, run: ReplicaId, by: ReplicaId) {
        self.record_holder_liveness(
            run,
            if run == by { NameHolderLiveness::Alive } else { NameHolderLiveness::Gone(DepartureProof::Replaced) },
        );
    }

    /// The stream to a replica failed. Its host refused it, a process of another cluster now listens there, or the
    /// replica refused it because it is about to leave.
    pub(in crate::engine) fn on_probe_stream_failed(
        &mut self,
        run: ReplicaId,
        refused: bool,
        refusal: Option<&HelloRefusal>,
    ) {
        match refusal {
            Some(HelloRefusal::Cluster(_)) => {
                return self.record_holder_liveness(run, NameHolderLiveness::Gone(DepartureProof::Replaced));
            }
            Some(_) => return self.record_holder_liveness(run, NameHolderLiveness::Leaving),
            None => {}
        }
        if let Some(check) = self.holder_checks.open.get_mut(&run) {
            check.connection_refused |= refused;
            check.stream = None;
        }
    }

    fn record_holder_liveness(&mut self, run: ReplicaId, found: NameHolderLiveness) {
        if let Some(check) = self.holder_checks.open.get_mut(&run) {
            check.verdict.get_or_insert(found);
        }
    }

    /// Repeats the liveness probes that are due. Returns the checks that are over.
    pub(in crate::engine) fn poll_holder_checks(&mut self, net: &mut NetContext<'_>) -> Vec<NameHolderCheckResult> {
        let now = net.cx.now.instant;
        let due = self.holder_checks.open.iter().filter(|(_, check)| check.next_probe_at <= now).map(|(run, _)| *run);
        due.collect::<Vec<_>>().into_iter().for_each(|run| self.send_liveness_probes(net, run));
        self.holder_checks
            .open
            .keys()
            .filter_map(|run| Some((*run, self.holder_liveness_verdict(net.cx, net.members, *run)?)))
            .collect()
    }

    /// Sets the timer for the next step of the checks.
    pub(in crate::engine) fn schedule_holder_checks(&self, cx: &mut Context) {
        match self.holder_checks.open.values().map(|check| check.next_deadline(cx.now.instant)).min() {
            Some(next) => cx.timers.set(EngineTimer::HolderCheck, next),
            None => cx.timers.stop(EngineTimer::HolderCheck),
        }
    }

    /// Ends the check of a replica. Returns what waited for it.
    pub(in crate::engine) fn finish_holder_check(
        &mut self,
        net: &mut NetContext<'_>,
        (run, found): NameHolderCheckResult,
    ) -> Option<FinishedNameHolderCheck> {
        let check = self.holder_checks.open.remove(&run)?;
        if let Some(stream) = check.stream {
            net.streams.close_probe_stream(net.cx, stream);
        }
        let withheld = match found {
            _ if check.withheld.is_empty() => RivalRosterEntriesVerdict::Nothing,
            NameHolderLiveness::Gone(proof) => RivalRosterEntriesVerdict::Refuted(check.withheld, proof),
            NameHolderLiveness::Alive | NameHolderLiveness::Leaving if net.members.swim.member(run).is_some() => {
                self.holder_checks.confirmed_rival = Some(run);
                RivalRosterEntriesVerdict::Confirmed(check.withheld)
            }
            // The roster entries will arrive again.
            NameHolderLiveness::Alive | NameHolderLiveness::Leaving => RivalRosterEntriesVerdict::Nothing,
        };
        Some(FinishedNameHolderCheck { withheld, joiners: check.joiners })
    }
}

impl NameHolderLivenessCheck {
    /// When the check has its next step: another liveness probe, or the timeout.
    fn next_deadline(&self, now: Instant) -> Instant {
        let ends = self.since
            + if self.connection_refused { NAME_HOLDER_CONN_REFUSED_TIMEOUT } else { NAME_HOLDER_SILENCE_TIMEOUT };
        if ends > now { self.next_probe_at.min(ends) } else { self.next_probe_at }
    }
}
