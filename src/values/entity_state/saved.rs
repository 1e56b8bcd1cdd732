//! The versions of a saved entity's state: which one wins, and which others may have been acknowledged.
//!
//! Each version is a share, as in a [`MultiValue`](crate::values::MultiValue). `src/patterns/entity/saved/DESIGN.md`
//! has the rules.

use std::cmp::Reverse;
use std::marker::PhantomData;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::origins::{AlarmOrigin, Origins, VersionId};
use super::pending_effects::{Due, OutboxEntry, PendingEffects, RetryState};
use crate::id::{MemberSetId, ReplicaId};
use crate::sabotage::{Rule, is_broken};
use crate::time::Stamp;
use crate::values::codec::encoding::{Encoding, Named};
use crate::values::codec::from_json::parse_value;
use crate::values::codec::row_codec::{RowError, check_value_len, decode_value};
use crate::values::codec::to_json::to_json;
use crate::values::shares::lineage::ReplicaShareLineage;
use crate::values::shares::share::{DecodedReplicaShare, ReplicaShareLayout, ReplicaShareRows, decode_replica_share};
use crate::values::value::{TableValue, sealed::SealedValue};
use crate::wire;

pub(crate) const SAVED_LAYOUT: ReplicaShareLayout =
    ReplicaShareLayout { table_suffix: "saved", has_lineage: true, extra_key_bytes: 0 };

/// How many ancestors a version names.
const MAX_ANCESTORS: usize = 3;
/// The room that most versions need beside their state and their calls.
const USUAL_HEADER_BYTES: usize = 192;

/// The form of a table of saved states of type `V`. A key reads as the state of its winning version.
pub(crate) struct Saved<V>(PhantomData<fn() -> V>);

/// A fencing token as a version stores it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) struct StoredToken {
    pub(crate) stamp: Stamp,
    pub(crate) replica: ReplicaId,
}

/// A fencing token, and the members among which its instance counted a quorum.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Ballot {
    pub(crate) token: StoredToken,
    pub(crate) members: MemberSetId,
}

impl Ballot {
    /// Whether a version was never acknowledged, given that this takeover did not find it. That is so if the takeover
    /// has asked the members that could have confirmed it: those that its writer counted, with or without the writer.
    pub(crate) fn rules_out(&self, version: &SavedVersion) -> bool {
        let Some(Self { token, members }) = version.writer else { return false };
        let has_asked_all = members == self.members || members == self.members.with(token.replica);
        token < self.token && (has_asked_all || is_broken(Rule::LowerTokensDropped))
    }
}

/// One version. Data directories and backups have these fields in this order.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SavedVersion {
    /// With field names. `None` if the entity is deleted.
    pub(crate) state: Option<Bytes>,
    pub(crate) pending_effects: PendingEffects,
    /// The calls to other entities that were saved with the state, and are not known to have arrived.
    pub(crate) outbox: Vec<OutboxEntry>,
    /// `None` if an operator has set or restored the state.
    pub(crate) writer: Option<Ballot>,
    /// The last takeovers that this version follows. It includes all that their members had confirmed.
    pub(crate) takeovers: Vec<Ballot>,
    /// The last version of other authors that this one was made from. The lineage of its share forgets them sooner, and
    /// an evicted member may still bring them back.
    pub(crate) ancestors: Vec<VersionId>,
    /// The calls that may be repeated, as the entity encodes them.
    pub(crate) calls: Bytes,
    /// Known when it is read from its row.
    #[serde(skip)]
    pub(crate) id: Option<VersionId>,
    /// They are stored among the ancestors.
    #[serde(skip)]
    pub(crate) origins: Origins,
}

impl SavedVersion {
    /// The version with which an operator replaces these shares. It wins over versions that are written meanwhile. The
    /// alarm stays, unless the entity is deleted.
    pub(crate) fn by_operator(replaced: &ReplicaShareRows, state: Option<Bytes>) -> Self {
        let replaced = ranked_versions(replaced).unwrap_or_default();
        let mut version = Self { state, writer: None, origins: Origins::default(), ..Self::after(&replaced, None) };
        if version.state.is_none() {
            version.pending_effects.alarm = None;
        }
        version
    }

    /// The same with the state, the alarm and the outbox of a backup.
    pub(in crate::values) fn restored(replaced: &ReplicaShareRows, backup: Self) -> Self {
        Self {
            pending_effects: backup.pending_effects,
            outbox: backup.outbox,
            ..Self::by_operator(replaced, backup.state)
        }
    }

    /// Adds the entries that it lacks to the outbox. That is `due` then, unless it is due already.
    pub(crate) fn post(&mut self, entries: impl IntoIterator<Item = OutboxEntry>, due: Due) {
        for entry in entries {
            if self.outbox.iter().any(|known| known.id == entry.id) {
                continue;
            }
            self.outbox.push(entry);
            let delivery = self.pending_effects.delivery.get_or_insert(RetryState::new(due));
            if delivery.failures > 0 {
                delivery.due = due;
            }
        }
    }

    /// A copy of the first of these ranked versions. All that may have been acknowledged are its ancestors. It gets
    /// their entries, and the alarm of one that yields to it.
    ///
    /// It does not name its own `author`, whose new row takes the place of the former one.
    pub(crate) fn after(versions: &[Self], author: Option<ReplicaId>) -> Self {
        let Some((winner, others)) = versions.split_first() else { return Self::default() };
        let mut next = winner.clone();
        // The author of a version that is ruled out may write its changes again, and acknowledge them.
        let losers = others.iter().filter(|other| !winner.rules_out(other));
        for id in losers.clone().rev().chain([winner]).filter_map(|version| version.id) {
            next.ancestors.retain(|(named, _)| *named != id.0);
            next.ancestors.insert(0, id);
        }
        next.ancestors.retain(|(named, _)| Some(*named) != author);
        next.ancestors.truncate(MAX_ANCESTORS);
        let Some(id) = winner.id else { return next };
        let recent = next.ancestors.iter().take(MAX_ANCESTORS - 1).map(|(named, _)| *named);
        next.origins.state.take_if(|origin| recent.chain(author).all(|named| named != origin.0));
        next.note_written_as(id);
        let yielding = losers.clone().filter(|loser| loser.yields_to(winner));
        let source = yielding.fold(winner, |source, loser| if source.takes_alarm_of(loser) { loser } else { source });
        next.pending_effects.alarm.clone_from(&source.pending_effects.alarm);
        next.origins.alarm = source.inherited_origins(source.id.unwrap_or(id)).alarm;
        for loser in losers {
            next.post(loser.outbox.iter().cloned(), Due::AT_ONCE);
        }
        next
    }

    /// This version is now the draft of the one that follows `id`.
    pub(crate) fn note_written_as(&mut self, id: VersionId) {
        self.origins = self.inherited_origins(id);
    }

    fn inherited_origins(&self, id: VersionId) -> Origins {
        self.origins.inherited_from(id, self.pending_effects.alarm.is_some())
    }

    pub(crate) fn set_alarm(&mut self, alarm: Option<RetryState>) {
        if alarm != self.pending_effects.alarm {
            self.origins.alarm = if alarm.is_some() { AlarmOrigin::Implied } else { AlarmOrigin::ChangedHere };
            self.pending_effects.alarm = alarm;
        }
    }

    pub(crate) fn set_state(&mut self, state: Option<Bytes>) {
        if state != self.state {
            self.origins.state = None;
            self.origins.deletions = self.origins.deletions.wrapping_add(state.is_none().into());
        }
        self.state = state;
    }

    /// Whether its state is one from which `other` has gone on, so that nothing is lost if `other` wins. But a moved
    /// alarm may have been meant to prevent a deletion.
    pub(crate) fn yields_to(&self, other: &Self) -> bool {
        let Some(origin) = self.origins.state.filter(|origin| other.includes_id(*origin)) else { return false };
        let is_deleted_by_other = other.state.is_none() || other.origins.deletions != self.origins.deletions;
        // `other` may no longer name the author of an old alarm.
        let has_moved_alarm = !self.has_alarm_of_ancestor(other) && self.alarm_changed_at() > Some(origin.1);
        other.writer.is_some() && !(self.state.is_some() && is_deleted_by_other && has_moved_alarm)
    }

    /// Whether `other` has the later change of the alarm. Stamps decide only where the ancestors do not.
    fn takes_alarm_of(&self, other: &Self) -> bool {
        self.state.is_some()
            && !other.has_alarm_of_ancestor(self)
            && (self.has_alarm_of_ancestor(other) || self.alarm_changed_at() < other.alarm_changed_at())
    }

    fn alarm_changed_at(&self) -> Option<Stamp> {
        let AlarmOrigin::Earlier((_, written)) = self.inherited_origins(self.id?).alarm else { return None };
        Some(written)
    }

    /// Whether its alarm was last set or cleared in a version that `other` includes.
    fn has_alarm_of_ancestor(&self, other: &Self) -> bool {
        match self.origins.alarm {
            AlarmOrigin::Implied => self.pending_effects.alarm.is_none(),
            AlarmOrigin::ChangedHere => false,
            AlarmOrigin::Earlier(origin) => other.includes_id(origin),
        }
    }

    /// An alarm that has fired is no change, even if it has set the `next` one: the other side of a split may have
    /// moved or cleared it. One that sets none has ended for this state only, so the call that set it now counts as a
    /// change of the state.
    pub(crate) fn note_alarm_fired(&mut self, next: Option<&RetryState>) {
        if next.is_none() {
            self.origins.count_alarm_as_state();
        }
        if matches!(self.origins.alarm, AlarmOrigin::Earlier(_)) {
            self.pending_effects.alarm = next.cloned();
        }
    }

    /// Any other writer has another token.
    fn writer_tag(&self) -> Option<Stamp> {
        self.writer.map(|Ballot { token, .. }| Stamp(token.stamp.0 ^ token.replica.0))
    }

    pub(crate) fn encode(&self) -> Result<Vec<u8>, RowError> {
        if let Some(tag) = self.writer_tag().filter(|_| self.origins != Origins::default()) {
            let mut plain = Self { origins: Origins::default(), ..self.clone() };
            self.origins.append_to(&mut plain.ancestors, tag);
            return plain.encode();
        }
        let content_bytes = self.state.as_ref().map_or(0, Bytes::len) + self.calls.len();
        let bytes = wire::encode_append(Vec::with_capacity(USUAL_HEADER_BYTES + content_bytes), self);
        check_value_len(&bytes)?;
        Ok(bytes)
    }

    /// Whether `other` has no acknowledged change that this version lacks.
    pub(crate) fn rules_out(&self, other: &Self) -> bool {
        self.descends_from(other) || self.takeovers.iter().any(|takeover| takeover.rules_out(other))
    }

    /// Whether `other` is known to be this version, or one that it was made from.
    pub(in crate::values) fn includes(&self, other: &Self) -> bool {
        other.id.is_some_and(|id| self.includes_id(id))
    }

    fn includes_id(&self, (author, written): VersionId) -> bool {
        self.id.iter().chain(&self.ancestors).any(|known| known.0 == author && written <= known.1)
    }

    fn descends_from(&self, other: &Self) -> bool {
        let Some((author, written)) = other.id else { return false };
        self.ancestors.iter().any(|ancestor| ancestor.0 == author && written <= ancestor.1)
    }

    /// A node that is alone because members are Down has missed no cluster, so its version is not fresh. The format has
    /// no field for that: it gets an ancestor that is older than any version.
    pub(crate) fn mark_as_survivor_of(&mut self, member: ReplicaId) {
        if self.ancestors.is_empty() && !is_broken(Rule::SurvivorIsFresh) {
            self.ancestors.push((member, Stamp::default()));
        }
    }

    /// Whether one process has made it from nothing, and was alone at its takeover. That process may have missed a
    /// running cluster.
    fn is_fresh(&self) -> bool {
        let is_alone = |takeover: &Ballot| takeover.members.has_only(takeover.token.replica);
        self.ancestors.is_empty() && self.takeovers.first().is_some_and(is_alone) && !is_broken(Rule::FreshVersionWins)
    }

    fn rank(&self, all: &[Self]) -> VersionRank {
        let Some(Ballot { token, .. }) = self.writer else { return VersionRank::ByOperator };
        let is_ruled_out = |version: &Self| all.iter().any(|other| other.id != version.id && other.rules_out(version));
        let others = || all.iter().filter(|other| other.id != self.id && !is_ruled_out(other));
        // A version that shares its history with an established one has missed no cluster.
        let is_fresh = self.is_fresh() && !others().any(|other| other.yields_to(self) && !other.is_fresh());
        if is_ruled_out(self) && !is_broken(Rule::RuledOutVersionRanks) {
            VersionRank::RuledOut(token)
        } else if is_fresh {
            VersionRank::Fresh(Reverse(token))
        } else if others().any(|other| self.yields_to(other)) {
            VersionRank::Unchanged(token)
        } else {
            VersionRank::Established(token)
        }
    }
}

/// The highest rank wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum VersionRank {
    RuledOut(StoredToken),
    /// The older one wins: the long history may have had only one host too.
    Fresh(Reverse<StoredToken>),
    Unchanged(StoredToken),
    Established(StoredToken),
    ByOperator,
}

/// The versions in the live shares of a key, the winner first.
pub(crate) fn ranked_versions(live: &ReplicaShareRows) -> Result<Vec<SavedVersion>, RowError> {
    let mut shares = Vec::with_capacity(live.len());
    for (key, value) in live {
        shares.push(ReplicaShareLineage::strip_from(decode_replica_share(key, value)?)?);
    }
    rank_shares(&shares)
}

/// The first of the [`ranked_versions`].
pub(crate) fn winning_version(live: &ReplicaShareRows) -> Option<SavedVersion> {
    ranked_versions(live).ok()?.into_iter().next()
}

fn rank_shares(shares: &[DecodedReplicaShare<'_>]) -> Result<Vec<SavedVersion>, RowError> {
    let mut versions = Vec::with_capacity(shares.len());
    for share in shares {
        let mut version =
            SavedVersion { id: Some((share.author.replica, share.version)), ..decode_value(share.payload)? };
        let tag = version.writer_tag();
        version.origins = Origins::take_from(&mut version.ancestors, tag);
        versions.push(version);
    }
    versions.sort_by_key(|version| Reverse(version.id.map(|(_, written)| written)));
    if versions.len() > 1 && !is_broken(Rule::LaterVersionWins) {
        let all = versions.clone();
        versions.sort_by_cached_key(|version| Reverse(version.rank(&all)));
    }
    // The version of an operator outranks all others, but not those that were made from it.
    if let Some(heir) = versions.iter().position(|version| version.descends_from(&versions[0])) {
        versions[..=heir].rotate_right(1);
    }
    Ok(versions)
}

/// The id of the only version in these rows.
pub(crate) fn sole_version_id(rows: &ReplicaShareRows) -> Option<VersionId> {
    let (key, value) = rows.first_key_value()?;
    let share = ReplicaShareLineage::strip_from(decode_replica_share(key, value).ok()?).ok()?;
    Some((share.author.replica, share.version))
}

/// What the pending effects needs of a version. It is read without a copy of the state.
pub(crate) struct VersionHead {
    pub(crate) written: Stamp,
    pub(crate) is_deleted: bool,
    pub(crate) pending_effects: PendingEffects,
}

impl VersionHead {
    pub(crate) fn decode(row_key: &[u8], row_value: &[u8]) -> Result<Self, RowError> {
        let share = ReplicaShareLineage::strip_from(decode_replica_share(row_key, row_value)?)?;
        let ((state, pending_effects), _) = postcard::take_from_bytes::<(Option<&[u8]>, PendingEffects)>(share.payload)
            .map_err(|why| RowError::Decode { what: "value", why: why.to_string() })?;
        Ok(Self { written: share.version, is_deleted: state.is_none(), pending_effects })
    }
}

impl<V> SealedValue for Saved<V> {}

impl<V: Serialize + DeserializeOwned + 'static> TableValue for Saved<V> {
    type Value = Option<V>;
    const SHARES: Option<ReplicaShareLayout> = Some(SAVED_LAYOUT);

    /// Without `V`: the state has field names, so its type may be renamed.
    fn type_name() -> &'static str {
        "Saved"
    }

    fn value_to_json(value: &Option<V>) -> Result<serde_json::Value, String> {
        to_json(value)
    }

    fn encode_json(text: &str) -> Result<Vec<Vec<u8>>, String> {
        Self::encode_value(&Some(parse_value(text)?))
    }

    fn encode_value(value: &Option<V>) -> Result<Vec<Vec<u8>>, String> {
        let state = value.as_ref().ok_or("the entity is deleted")?;
        Named::bytes(state, true).map(|bytes| vec![bytes.to_vec()]).map_err(|why| why.to_string())
    }

    fn fold(shares: &[DecodedReplicaShare<'_>]) -> Result<Option<V>, RowError> {
        let winner = rank_shares(shares)?.into_iter().next();
        winner.and_then(|winner| winner.state).map(|state| Named::value(&state)).transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::codec::row_codec::encode_value;

    /// Data directories and backups have these bytes. The hash is that of the members 1 and 2.
    #[test]
    fn the_stored_form_of_a_version_stays() {
        let members = MemberSetId::default().with(ReplicaId(1)).with(ReplicaId(2));
        let ballot = Ballot { token: StoredToken { stamp: Stamp(3), replica: ReplicaId(1) }, members };
        let version = SavedVersion {
            state: Some(Bytes::from_static(b"state")),
            pending_effects: PendingEffects {
                alarm: Some(RetryState::new(Due::At(crate::time::WallTime::from_millis(5)))),
                delivery: Some(RetryState {
                    due: Due::After { set: Stamp(6), until: Stamp(7) },
                    failures: 1,
                    error: "full".into(),
                }),
            },
            outbox: vec![OutboxEntry {
                id: 8,
                entity: "type".into(),
                key: "key".into(),
                call: Bytes::from_static(b"call"),
            }],
            writer: Some(ballot),
            takeovers: vec![ballot],
            ancestors: vec![(ReplicaId(2), Stamp(4))],
            calls: Bytes::from_static(b"calls"),
            id: None,
            origins: Origins::default(),
        };
        let hash = |member: u64| xxhash_rust::xxh3::xxh3_64(&member.to_be_bytes());
        let ballot = (3_u64, 1_u64, hash(1).wrapping_add(hash(2)));
        let pending_effects = (Some((0_u8, 5_u64, 0_u32, "")), Some((1_u8, 6_u64, 7_u64, 1_u32, "full")));
        let outbox = vec![(8_u64, "type", "key", "call")];
        let fields =
            (Some("state"), pending_effects, outbox, Some(ballot), vec![ballot], vec![(2_u64, 4_u64)], "calls");
        assert_eq!(version.encode(), encode_value(&fields));
    }
}
