//! [`LoadedState`]: the state of a saved entity as a value, and its encoding.

use bytes::Bytes;

use super::behaviour::SavedEntity;
use super::draft::{DraftContent, MAX_STATE_BYTES};
use super::protocol::Answer;
use crate::driver::panic_guard::catch_panic;
use crate::store::Store;
use crate::time::WallTime;
use crate::values::entity_state::origins::{AlarmOrigin, Origins};
use crate::values::entity_state::pending_effects::{Due, RetryState};
use crate::values::{Encoding, Named, RowError, encode_state, update_state};

/// The state of a draft, decoded.
pub(super) struct LoadedState<E> {
    /// Of the draft.
    pub(super) generation: u64,
    pub(super) value: E,
    /// The bytes that it was decoded from.
    pub(super) stored: Option<Bytes>,
    /// Its own encoding, which shows whether a call has changed it. It lacks the fields that `E` does not know.
    encoded: Bytes,
}

impl<E: SavedEntity> LoadedState<E> {
    pub(super) fn decode(generation: u64, stored: Option<Bytes>) -> Result<Self, Answer> {
        let value = decode_state::<E>(stored.as_ref()).map_err(|why| state_not_understood(&why))?;
        // A new field may have made it too large. A call can still shrink or delete it.
        let encoded = encode(&value).unwrap_or_default();
        Ok(Self { generation, value, stored, encoded })
    }

    /// Brings `stored` up to date, and returns whether it has changed. With `must_exist`, `Default` is stored too.
    pub(super) fn encode_changes(&mut self, must_exist: bool) -> Result<bool, Answer> {
        let encoded = encode(&self.value).map_err(state_not_saved)?;
        if encoded == self.encoded && (self.stored.is_some() || !must_exist) {
            return Ok(false);
        }
        let stored = match &self.stored {
            Some(stored) if *stored != self.encoded => with_unknown_fields::<E>(stored, &encoded),
            _ => encoded.clone(),
        };
        self.encoded = encoded;
        self.stored = Some(stored);
        Ok(true)
    }
}

/// Lets the type make one state of the winner and the losers. If it cannot, they stay as they are.
pub(super) fn resolve(content: &mut DraftContent, store: &Store, resolved: Resolver, on_panic: &dyn Fn(String)) {
    let Ok(Some((state, alarm))) = catch_panic(|| resolved(content, store)).map_err(on_panic) else { return };
    content.losers.clear();
    let version = &mut content.version;
    version.origins = Origins::default();
    version.origins.alarm = AlarmOrigin::ChangedHere;
    version.pending_effects.alarm = alarm;
    version.state = state;
    content.is_resolved = true;
}

/// A merged state and its alarm. An entity that stays deleted has neither.
type Resolution = (Option<Bytes>, Option<RetryState>);

/// [`resolved`] for one type.
pub(super) type Resolver = fn(&DraftContent, &Store) -> Option<Resolution>;

pub(super) fn resolved<E: SavedEntity>(content: &DraftContent, store: &Store) -> Option<Resolution> {
    let versions = || [&content.version].into_iter().chain(&content.losers);
    let timeline = store.timeline();
    let time_of = |alarm: &RetryState| alarm.due.time(&timeline).unwrap_or(WallTime::from_millis(u64::MAX));
    let decoded = versions().map(|version| {
        Some((decode_state(version.state.as_ref()).ok()?, version.pending_effects.alarm.as_ref().map(time_of)))
    });
    let (state, time) = E::resolve_with_alarms(decoded.collect::<Option<_>>()?)?;
    let encoded = encode(&state).ok()?;
    if versions().any(|version| version.state.is_none()) && encoded == encode(&E::default()).ok()? {
        return Some((None, None));
    }
    // The alarm of a version keeps its failures, and stays a delay that clock corrections do not change.
    let alarms = || content.losers.iter().chain([&content.version]).filter_map(|it| it.pending_effects.alarm.as_ref());
    let alarm = time.map(|time| {
        alarms().find(|alarm| time_of(alarm) == time).cloned().unwrap_or_else(|| RetryState::new(Due::At(time)))
    });
    let complete = content.version.state.as_ref().map(|stored| with_unknown_fields::<E>(stored, &encoded));
    let state = complete.unwrap_or(encoded);
    (state.len() <= MAX_STATE_BYTES).then_some((Some(state), alarm))
}

fn decode_state<E: SavedEntity>(stored: Option<&Bytes>) -> Result<E, RowError> {
    stored.map_or_else(|| Ok(E::default()), |stored| Named::value(stored))
}

fn encode<E: SavedEntity>(state: &E) -> Result<Bytes, RowError> {
    encode_state(state).map(|bytes| Bytes::copy_from_slice(&bytes))
}

/// An encoded state together with the fields of `stored` that `E` does not know, unless they make it too large.
fn with_unknown_fields<E: SavedEntity>(stored: &[u8], encoded: &Bytes) -> Bytes {
    update_state::<E>(stored, encoded).map_or_else(|_| encoded.clone(), Bytes::from)
}

fn state_not_saved(why: RowError) -> Answer {
    match why {
        RowError::ValueTooLong { bytes } => Answer::StateTooLarge(bytes as u64),
        why => Answer::Failed(format!("the state was not saved: {why}")),
    }
}

pub(super) fn state_not_understood(why: &RowError) -> Answer {
    Answer::StateNotUnderstood(match why {
        RowError::Decode { why, .. } => why.clone(),
        other => other.to_string(),
    })
}
