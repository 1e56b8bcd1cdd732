//! [`Draft`]: the next version of an entity, and the answers that wait for it.

use std::time::Duration;

use bytes::Bytes;

use super::behaviour::{SaveWaiter, TurnChanges};
use super::call_log::CallLog;
use super::protocol::{Answer, Caller, DeliveryReport};
use crate::sabotage::{Rule, is_broken};
use crate::store::MAX_VALUE;
use crate::time::Stamp;
use crate::values::ReplicaShareRows;
use crate::values::entity_state::pending_effects::{Due, OutboxEntry, RetryState};
use crate::values::entity_state::saved::{Ballot, SavedVersion, ranked_versions};
use crate::wire;

/// Maximum size of an encoded state and its outbox. The rest of a row is for its header and the shortest log of calls.
pub(super) const MAX_STATE_BYTES: usize = MAX_VALUE - (2 << 10);
/// The room in a row that the state and the log of calls share.
const STATE_AND_LOG_BYTES: usize = MAX_VALUE - (1 << 10);
/// Maximum size of the log of calls.
const MAX_LOG_BYTES: usize = 16 << 10;
/// How many takeovers a version names. A version from before them may be taken for a conflict.
const MAX_TAKEOVERS: usize = 3;

pub(super) type WaitingAnswers = Vec<(Caller, Answer)>;

/// What the task of an entity and its saver share.
#[derive(Default)]
pub(super) struct Draft {
    /// `None` if the rows must be read first.
    pub(super) content: Option<DraftContent>,
    /// Counts how often the content was discarded. A call that began before that is repeated.
    pub(super) generation: u64,
    /// The answers that may be sent when the content is safe.
    pub(super) waiting: WaitingAnswers,
    /// Whether the saver holds answers.
    pub(super) is_saving: bool,
    /// Whether the task takes no more calls.
    pub(super) is_closed: bool,
}

pub(super) struct DraftContent {
    /// The rows that this entity has read or written last. A save replaces these and no others.
    pub(super) rows: ReplicaShareRows,
    /// The last takeover after which the key had these rows.
    takeover: Ballot,
    /// Its `calls` and `writer` are set when it is written.
    pub(super) version: SavedVersion,
    pub(super) calls: CallLog,
    /// The versions in `rows` that must be kept before they are replaced.
    pub(super) losers: Vec<SavedVersion>,
    /// Whether the type has made the state of several versions in `rows`.
    pub(super) is_resolved: bool,
    /// Whether it differs from `rows`.
    pub(super) is_changed: bool,
    /// Whether it was inherited, and no witness may hold it. It then counts as changed.
    pub(super) is_only_copy: bool,
    /// Of the turns since the last write.
    pub(super) needs_recent_grant: bool,
    pub(super) save_waiters: Vec<SaveWaiter>,
}

impl Draft {
    /// Drops all that is not written. The callers that wait repeat their calls.
    pub(super) fn discard(&mut self) {
        self.content = None;
        self.generation += 1;
        self.waiting.clear();
    }

    pub(super) fn content_of(&mut self, generation: u64) -> Option<&mut DraftContent> {
        if self.generation == generation { self.content.as_mut() } else { None }
    }

    pub(super) fn is_changed(&self) -> bool {
        self.content.as_ref().is_some_and(|content| content.is_changed)
    }
}

impl DraftContent {
    /// Goes on from the first of the ranked versions in `rows`.
    pub(super) fn new(
        rows: ReplicaShareRows,
        takeover: Ballot,
        versions: Vec<SavedVersion>,
        is_only_copy: bool,
        now: Stamp,
    ) -> Self {
        let version = SavedVersion::after(&versions, Some(takeover.token.replica));
        let mut calls = CallLog::decode(&version.calls, now);
        let mut losers = versions;
        if !losers.is_empty() {
            let winner = losers.remove(0);
            losers.retain(|other| !winner.rules_out(other));
            for yielding in losers.extract_if(.., |other| other.yields_to(&winner)) {
                calls.merge(CallLog::decode(&yielding.calls, now));
            }
            losers.retain(|other| !is_same_outcome(&winner, other));
        }
        Self {
            is_changed: rows.len() > 1 || is_only_copy,
            is_only_copy,
            rows,
            takeover,
            version,
            calls,
            losers,
            is_resolved: false,
            needs_recent_grant: false,
            save_waiters: Vec::new(),
        }
    }

    /// Whether this content may go on although the key has these rows now.
    ///
    /// The last save of a former host may arrive after the takeover. If that has ruled it out, it is replaced unread:
    /// to begin again from it would repeat the call or the alarm that has just run.
    pub(super) fn follow_rows(&mut self, rows: &ReplicaShareRows, takeover: Ballot) -> bool {
        if *rows == self.rows {
            self.takeover = takeover;
            return true;
        }
        let mut arrived = rows.clone();
        arrived.retain(|key, value| self.rows.get(key) != Some(value));
        let arrived = ranked_versions(&arrived).unwrap_or_default();
        let are_late_saves = !arrived.is_empty() && arrived.iter().all(|version| takeover.rules_out(version));
        let goes_on = are_late_saves && self.is_changed && self.takeover == takeover;
        if goes_on {
            self.rows.clone_from(rows);
        }
        goes_on
    }

    /// Takes the changes of a call or an alarm, unless they do not fit.
    pub(super) fn apply(&mut self, state: Option<Bytes>, changes: TurnChanges, now: Stamp) -> Result<(), Answer> {
        let bytes = content_bytes(state.as_ref(), &self.version.outbox) + content_bytes(None, &changes.outbox);
        if bytes > MAX_STATE_BYTES {
            return Err(Answer::StateTooLarge(bytes as u64));
        }
        self.needs_recent_grant |= changes.needs_recent_grant;
        self.save_waiters.extend(changes.save_waiter);
        if changes.confirms_state {
            self.version.origins.state = None;
        }
        self.version.set_state(state);
        if changes.is_alarm_turn {
            self.version.note_alarm_fired(changes.alarm.as_ref());
        }
        self.version.set_alarm(changes.alarm);
        self.version.post(changes.outbox, Due::after(now, Duration::ZERO));
        self.is_changed = true;
        Ok(())
    }

    pub(super) fn postpone_alarm(&mut self, now: Stamp, error: &str) {
        if is_broken(Rule::FailedAlarmDropped) {
            self.version.pending_effects.alarm = None;
        }
        if let Some(alarm) = &mut self.version.pending_effects.alarm {
            alarm.postpone(now, error);
        }
        self.is_changed = true;
    }

    pub(super) fn note_delivery(&mut self, report: &DeliveryReport, now: Stamp) {
        let version = &mut self.version;
        version.outbox.retain(|entry| !report.arrived.contains(&entry.id));
        match (&mut version.pending_effects.delivery, &report.error) {
            _ if version.outbox.is_empty() => version.pending_effects.delivery = None,
            (Some(delivery), Some(error)) => {
                delivery.postpone(now, error);
                // The queue recognizes an entry of an outbox only for a while.
                if report.is_uncertain {
                    delivery.due = Due::after(now, Duration::from_secs(1));
                }
            }
            (delivery, _) => *delivery = Some(RetryState::new(Due::after(now, Duration::ZERO))),
        }
        self.is_changed = true;
    }

    /// Completes the version for a write.
    pub(super) fn finish_version(&mut self, takeover: Ballot, writer: Ballot, now: Stamp) {
        let version = &mut self.version;
        version.writer = Some(writer);
        // An earlier takeover among the same members rules out nothing more.
        version.takeovers.retain(|earlier| earlier.members != takeover.members);
        version.takeovers.insert(0, takeover);
        version.takeovers.truncate(MAX_TAKEOVERS);
        let room = STATE_AND_LOG_BYTES.saturating_sub(content_bytes(version.state.as_ref(), &version.outbox));
        version.calls = self.calls.encode_within(room.min(MAX_LOG_BYTES), now);
    }
}

fn content_bytes(state: Option<&Bytes>, outbox: &[OutboxEntry]) -> usize {
    state.map_or(0, Bytes::len) + outbox.iter().map(wire::encoded_len).sum::<usize>()
}

/// Equal states are not enough: each side of a split may have made an equal deposit.
fn is_same_outcome(one: &SavedVersion, other: &SavedVersion) -> bool {
    one.state == other.state && (one.calls == other.calls || one.state.is_none())
}
