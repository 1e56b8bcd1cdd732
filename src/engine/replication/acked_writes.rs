//! How many writes of this node all members had acknowledged at least a minute ago. If another process uses the replica
//! id of this node, it began later than that, so the dots of these writes are still unique.

use std::collections::VecDeque;
use std::time::Duration;

use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::replication::{Replication, push};
use crate::id::ReplicaId;
use crate::time::Instant;

/// The interval between checkpoints, and so the minimum age of the one that counts. Two processes with one
/// replica id find each other much sooner. Too short: writes are lost that both made. Too long: more rows are
/// sent again after a change of the id.
const ACK_CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);

/// How many seconds with writes are remembered. A longer replication lag cannot be measured.
const MAX_WRITE_HISTORY_SECONDS: usize = 600;

/// The number of this node's writes that all members had acknowledged at the last two checkpoints.
#[derive(Debug, Default)]
pub(in crate::engine) struct AckedWriteCheckpoints {
    checkpoint_at: Option<Instant>,
    latest_checkpoint: u64,
    previous_checkpoint: u64,
    /// The number of writes of this node, for each second in which it grew.
    write_history: VecDeque<(Instant, u64)>,
}

impl AckedWriteCheckpoints {
    fn checkpoint_if_due(&mut self, now: Instant, held: impl FnOnce() -> u64) {
        if self.checkpoint_at.is_none_or(|checked| now.since(checked) >= ACK_CHECKPOINT_INTERVAL) {
            self.checkpoint_at = Some(now);
            self.previous_checkpoint = std::mem::replace(&mut self.latest_checkpoint, held());
        }
    }
}

impl Replication {
    /// The age of the oldest write of this node that a member lacked at its last answer.
    pub(in crate::engine) fn replication_lag_of(&self, peer: &super::peers::PeerSyncState) -> Option<Duration> {
        let (asked, answer) = peer.last_answer.as_ref()?;
        let (held, written) = (answer.contiguous_seq_of_receiver?, &self.acked_writes.write_history);
        written.get(written.partition_point(|(_, writes)| *writes <= held)).map(|(at, _)| asked.since(*at))
    }

    /// Notes how many writes of this node all other members hold, as far as they said. Call this periodically.
    ///
    /// Down members count, too: another process with this id may live beyond a partition, and write there.
    pub(in crate::engine) fn record_acked_writes(&mut self, cx: &Context, members: &Members) {
        let Self { acked_writes: held, peers, .. } = self;
        let written = cx.store.contiguous_seq(cx.own_id);
        if held.write_history.back().is_none_or(|(_, before)| *before < written) {
            held.write_history.drain(..held.write_history.len().saturating_sub(MAX_WRITE_HISTORY_SECONDS));
            held.write_history.push_back((cx.now.instant, written));
        }
        held.checkpoint_if_due(cx.now.instant, || {
            // A member that holds more writes than this node made holds those of another process.
            let is_sure = |held: &u64| *held <= written;
            let held_by =
                |peer: ReplicaId| peers.writes_acked_by(peer, Instant::ZERO).flatten().filter(is_sure).unwrap_or(0);
            members.roster.members().filter(|member| *member != cx.own_id).map(held_by).min().unwrap_or(0)
        });
    }

    /// This node takes a new replica id, of which no member holds any write. Returns how many writes under the former
    /// id keep their dots.
    pub(in crate::engine) fn on_replica_id_changed(&mut self, now: Instant) -> u64 {
        self.peers.reset_acked_writes();
        self.pushing = push::RowPushState::new(now);
        std::mem::take(&mut self.acked_writes).previous_checkpoint
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::crdt::DepartureProof;
    use crate::engine::protocol::message::DigestMessage;
    use crate::engine::tests::{
        EngineParts, NOW, OUTSIDER, OWN, PEER, digest_message, engine_parts, identity, now_plus_millis,
    };
    use crate::store::TableName;

    #[test]
    fn only_what_was_held_a_minute_ago_counts() {
        let mut held = AckedWriteCheckpoints::default();
        let mut before = |second: u64, writes: u64| {
            held.checkpoint_if_due(Instant::ZERO + Duration::from_secs(second), || writes);
            held.previous_checkpoint
        };
        assert_eq!([before(1, 5), before(60, 9), before(61, 10), before(120, 20)], [0, 0, 5, 5]);
        assert_eq!(before(121, 30), 10);
    }

    #[test]
    fn the_writes_of_another_process_are_not_held() {
        for (answer, has_silent_member, held) in [(2, false, 2), (3, false, 0), (2, true, 0)] {
            let EngineParts { mut cx, mut members, mut replication, .. } = engine_parts();
            if has_silent_member {
                let admission = members.admission_delta(&cx, &identity("harry", OUTSIDER, 4_873), DepartureProof::Left);
                members.merge_roster(&cx, &admission);
            }
            for key in [b"a", b"b"] {
                cx.store.put(NOW, &TableName::new("cars").unwrap(), key, b"").unwrap();
            }
            let answers = Some((OWN, NOW.instant));
            let digest =
                DigestMessage { in_reply_to: answers, contiguous_seq_of_receiver: Some(answer), ..digest_message() };
            replication.peers.record_digest(NOW, PEER, OWN, true, digest);
            for millis in [0, 60_000] {
                cx.now = now_plus_millis(millis);
                replication.record_acked_writes(&cx, &members);
            }
            assert_eq!(
                replication.on_replica_id_changed(cx.now.instant),
                held,
                "of two writes, the member says {answer}"
            );
        }
    }
}
