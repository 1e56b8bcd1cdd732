//! Audits find rows that differ although their dots are known, while other rows are in flight all the time.
//!
//! ```text
//!   no equal digest for 5 s ─▶ bucket sums ─▶ a second later, again ─▶ rows of some buckets that differed both times
//!                                                                      └─ one of them is news ─▶ a full bucket repair
//! ```
//!
//! Rows in flight make other buckets differ each time, or by other amounts. So the responder first serves the buckets
//! that differ by the same amount again, and then random ones: a key that is written all the time hides its neighbours.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::seq::SliceRandom;

use crate::engine::Event;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::net_context::NetContext;
use crate::engine::protocol::message::StreamPurpose;
use crate::engine::replication::Replication;
use crate::engine::transport::stream_table::{PullMode, Stream};
use crate::id::ReplicaId;
use crate::sabotage::{Rule, is_broken};
use crate::store::{Bucket, BucketHashes, RepairSnapshot};
use crate::time::Instant;

/// For how long digests must differ before an audit. A node also begins at most one audit in this time.
const AUDIT_INTERVAL: Duration = Duration::from_secs(5);

/// How many digests in a row must differ. Members of a large cluster compare so seldom that two may differ by chance.
const MIN_UNEQUAL_DIGESTS: u32 = 5;

/// A member is not audited for this many times as long as its last answer took, so that a thin link stays free.
const AUDIT_PAUSE_FACTOR: u32 = 20;

/// About how many bytes of rows an audit brings at most.
const MAX_AUDIT_BYTES: u64 = 32 << 10;

/// A difference of this age is a problem.
const LASTING_DIFFERENCE: Duration = Duration::from_secs(30);

/// The audits that this node requests and serves.
#[derive(Debug, Default)]
pub(in crate::engine) struct Audits {
    /// The live members whose last digests differed.
    peers: BTreeMap<ReplicaId, UnequalPeer>,
    /// The member that has got the sums once.
    second_round: Option<ReplicaId>,
    paused_until: Instant,
}

#[derive(Debug)]
struct UnequalPeer {
    /// Since its last audit.
    unequal_digests: u32,
    due_at: Instant,
    /// By the last sums that it has sent.
    differences: BTreeMap<Bucket, BucketDifference>,
    /// For how long the oldest of them had stayed the same.
    difference_age: Duration,
}

#[derive(Clone, Copy, Debug)]
struct BucketDifference {
    amount: u64,
    since: Instant,
}

impl Audits {
    pub(super) fn on_digest(&mut self, now: Instant, peer: ReplicaId, is_equal: bool) {
        if is_equal {
            self.peers.remove(&peer);
        } else {
            let state = self.unequal_peer(now, peer);
            state.unequal_digests = state.unequal_digests.saturating_add(1);
        }
    }

    fn unequal_peer(&mut self, now: Instant, peer: ReplicaId) -> &mut UnequalPeer {
        self.peers.entry(peer).or_insert_with(|| UnequalPeer {
            unequal_digests: 0,
            due_at: now + AUDIT_INTERVAL,
            differences: BTreeMap::new(),
            difference_age: Duration::ZERO,
        })
    }

    pub(super) fn on_session_ended(&mut self, now: Instant, peer: ReplicaId, requested_at: Instant) {
        if let Some(state) = self.peers.get_mut(&peer) {
            state.due_at = state.due_at.max(now + now.since(requested_at) * AUDIT_PAUSE_FACTOR);
        }
    }

    /// Begins an audit of the member that has waited longest, if one is due.
    fn take_due(&mut self, now: Instant, is_eligible: impl Fn(ReplicaId) -> bool) -> Option<ReplicaId> {
        if now < self.paused_until {
            return None;
        }
        let is_due = |state: &UnequalPeer| state.due_at <= now && state.unequal_digests >= MIN_UNEQUAL_DIGESTS;
        let due = self.peers.iter_mut().filter(|(peer, state)| is_due(state) && is_eligible(**peer));
        let (peer, state) = due.min_by_key(|(_, state)| state.due_at)?;
        state.unequal_digests = 0;
        state.due_at = now + AUDIT_INTERVAL;
        self.paused_until = state.due_at;
        Some(*peer)
    }

    /// Takes the sums of a requester, and returns the rows to send, if any.
    pub(super) fn serve(&mut self, cx: &mut Context, peer: ReplicaId, theirs: &BucketHashes) -> Option<RepairSnapshot> {
        let now = cx.now.instant;
        let state = self.unequal_peer(now, peer);
        let earlier = std::mem::take(&mut state.differences);
        state.difference_age = Duration::ZERO;
        let mut steady = Vec::new();
        let mut changing = Vec::new();
        for (bucket, amount) in cx.store.bucket_hashes().differences(theirs) {
            let mut difference = BucketDifference { amount, since: now };
            match earlier.get(&bucket) {
                Some(before) if before.amount == amount => {
                    difference = *before;
                    steady.push(bucket);
                }
                Some(_) => changing.push(bucket),
                None => {}
            }
            state.difference_age = state.difference_age.max(now.since(difference.since));
            state.differences.insert(bucket, difference);
        }
        steady.shuffle(&mut cx.random);
        changing.shuffle(&mut cx.random);
        let buckets = [steady, changing].concat();
        (!buckets.is_empty()).then(|| cx.store.snapshot_for_audit(buckets, MAX_AUDIT_BYTES))
    }

    /// For how long the audits of a member have shown the same difference.
    pub(in crate::engine) fn difference_age(&self, peer: ReplicaId) -> Duration {
        self.peers.get(&peer).map_or(Duration::ZERO, |state| state.difference_age)
    }

    /// The differences that last, for the doctor.
    pub(in crate::engine) fn problems(&self, members: &Members) -> Vec<Event> {
        let mut problems = Vec::new();
        for (peer, state) in self.peers.iter().filter(|(_, state)| state.difference_age >= LASTING_DIFFERENCE) {
            if let Some(node) = members.node_id_of_replica(*peer) {
                problems.push(Event::TablesDiffer { node, lasted: state.difference_age });
            }
        }
        problems
    }
}

impl Replication {
    /// Requests the next audit, if one is due. Call this once a second.
    pub(in crate::engine) fn request_audit(&mut self, net: &mut NetContext<'_>) {
        let now = net.cx.now.instant;
        self.audits.peers.retain(|peer, _| net.members.live_roster_peers().contains(peer));
        if is_broken(Rule::NoAudits) || net.cx.is_leaving() || net.cx.coalescer.join_burst_end(now).is_some() {
            return;
        }
        // A member that is being audited, or at the other end of a full link, has to wait.
        let is_busy = |stream: &Stream| {
            stream.mode == PullMode::Audit || stream.slow_frame_at.is_some_and(|at| now.since(at) < AUDIT_INTERVAL)
        };
        let is_free = |peer| !net.streams.open.values().any(|stream| stream.peer == Some(peer) && is_busy(stream));
        if let Some(peer) = self.audits.second_round.take_if(|peer| is_free(*peer))
            && self.audits.peers.contains_key(&peer)
        {
            return open_audit_stream(net, peer);
        }
        let Some(peer) = self.audits.take_due(now, is_free) else { return };
        self.audits.second_round = Some(peer);
        open_audit_stream(net, peer);
    }
}

fn open_audit_stream(net: &mut NetContext<'_>, peer: ReplicaId) {
    let Some(address) = net.members.address_of(peer) else { return };
    let stream = net.open_stream(peer, address, StreamPurpose::Repair);
    if let Some(state) = net.streams.open.get_mut(&stream) {
        state.mode = PullMode::Audit;
    }
}
