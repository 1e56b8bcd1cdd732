//! [`LoadedState`]: the state of a saved entity as a value, and its encoding.

use bytes::Bytes;

use super::behaviour::SavedEntity;
use super::draft::{DraftContent, MAX_STATE_BYTES};
use super::protocol::Answer;
use crate::driver::panic_guard::catch_panic;
use crate::store::Store;
use crate::values::entity_state::origins::Origins;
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
    pub(super) fn decode(generation: u64, stored: Option<Bytes>, store: &Store) -> Result<Self, Answer> {
        let value = decode_state::<E>(stored.as_ref()).map_err(|why| state_not_understood(&why))?;
        // A new field may have made it too large. A call can still shrink or delete it.
        let encoded = encode(&value, store).unwrap_or_default();
        Ok(Self { generation, value, stored, encoded })
    }

    /// Brings `stored` up to date, and returns whether it has changed. With `must_exist`, `Default` is stored too.
    pub(super) fn encode_changes(&mut self, must_exist: bool, store: &Store) -> Result<bool, Answer> {
        let encoded = encode(&self.value, store).map_err(state_not_saved)?;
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
pub(super) fn resolve<E: SavedEntity>(content: &mut DraftContent, store: &Store, on_panic: impl FnOnce(String)) {
    let Ok(Some(state)) = catch_panic(|| resolved_state::<E>(content, store)).map_err(on_panic) else { return };
    let timeline = store.timeline();
    let version = &mut content.version;
    let alarms =
        content.losers.drain(..).map(|loser| loser.pending_effects.alarm).chain([version.pending_effects.alarm.take()]);
    let earliest = alarms.flatten().min_by_key(|alarm| {
        let time = alarm.due.time(&timeline);
        (time.is_none(), time)
    });
    version.pending_effects.alarm = earliest.filter(|_| state.is_some());
    version.origins = Origins::default();
    version.state = state;
    content.is_resolved = true;
}

/// `Some(None)` if the entity stays deleted.
fn resolved_state<E: SavedEntity>(content: &DraftContent, store: &Store) -> Option<Option<Bytes>> {
    let states = || [&content.version].into_iter().chain(&content.losers).map(|version| version.state.as_ref());
    let versions: Result<Vec<E>, _> = states().map(decode_state).collect();
    let resolved = E::resolve(versions.ok()?)?;
    let encoded = encode(&resolved, store).ok()?;
    if states().any(|state| state.is_none()) && encoded == encode(&E::default(), store).ok()? {
        return Some(None);
    }
    let complete = content.version.state.as_ref().map(|stored| with_unknown_fields::<E>(stored, &encoded));
    Some(complete.unwrap_or(encoded)).filter(|state| state.len() <= MAX_STATE_BYTES).map(Some)
}

fn decode_state<E: SavedEntity>(stored: Option<&Bytes>) -> Result<E, RowError> {
    stored.map_or_else(|| Ok(E::default()), |stored| Named::value(stored))
}

fn encode<E: SavedEntity>(state: &E, store: &Store) -> Result<Bytes, RowError> {
    encode_state(state, store.are_members_upgraded()).map(|bytes| Bytes::copy_from_slice(&bytes))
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
