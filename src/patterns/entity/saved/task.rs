//! The task of a saved entity: it loads the state, carries out the calls, and hands the results to its saver.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::behaviour::{SavedContext, SavedEntity};
use super::call_log::Recall;
use super::draft::{DraftContent, MAX_STATE_BYTES};
use super::protocol::{Answer, CallId, Caller, Request, SavedProtocol};
use super::saved_type::SavedTypes;
use super::saver::Saver;
use super::terms::SavedShard;
use crate::cluster::messaging::{KeyedInbox, Message, decode_message_body, encode_message_to_vec};
use crate::cluster::role::{RoleContext, RoleResult, format_error_chain};
use crate::driver::panic_guard::{catch_future_panic, catch_panic};
use crate::engine::MAX_APP_MESSAGE;
use crate::patterns::entity::shard::run_shard;
use crate::patterns::entity::{EntityContext, EntityMailbox, EntitySpec};
use crate::typed::saved::{SAVED_LAYOUT, ranked_versions};
use crate::typed::{Encoding, Named, RowError, encode_key_for_layout};

/// Leaves room for the headers of a message.
const MAX_REPLY_BYTES: usize = MAX_APP_MESSAGE - 1_024;

/// Runs a shard of saved entities until it is asked to end.
pub(crate) async fn run_saved_shard<E: SavedEntity>(spec: Arc<EntitySpec>, context: RoleContext) -> RoleResult {
    let saved =
        SavedTypes::of(&context.cluster().node).get(&spec.name).ok_or("the tables of this type are not open")?;
    let shard = Arc::new(SavedShard::new(&spec, saved, context.clone()));
    let gated = Arc::clone(&shard);
    let gate = |inbox: Arc<KeyedInbox>| async move { gated.hold_terms(&inbox).await };
    let factory = move |entity| run_entity::<E>(Arc::clone(&shard), entity);
    run_shard(spec, Arc::new(factory), context, gate).await
}

async fn run_entity<E: SavedEntity>(shard: Arc<SavedShard>, entity: EntityContext<E::Key>) -> RoleResult {
    let mailbox = entity.mailbox::<SavedProtocol>();
    let EntityContext { key, token, cluster, .. } = entity;
    let table_key = encode_key_for_layout(&key, Some(SAVED_LAYOUT))?.to_vec();
    let saver = Saver::new(shard, table_key, Named::bytes(&key, false)?.to_vec());
    let context = SavedContext { key, token, cluster, is_deleted: false };
    let task = EntityTask::<E> { saver: &saver, context, loaded: None };
    tokio::join!(task.run(mailbox), saver.run());
    Ok(())
}

struct EntityTask<'a, E: SavedEntity> {
    saver: &'a Saver,
    context: SavedContext<E>,
    /// `None` after a call has failed: it may have left half of its changes.
    loaded: Option<LoadedState<E>>,
}

/// The state of the draft, decoded.
struct LoadedState<E> {
    generation: u64,
    value: E,
    /// The bytes that it was decoded from.
    stored: Option<Bytes>,
    /// Its own encoding, which shows whether a call has changed it. It lacks the fields that `E` does not know.
    encoded: Bytes,
}

/// What a call has done to the state.
enum Effect {
    None,
    Saves(Option<Bytes>),
    /// It was carried out before.
    Recalled,
}

impl<E: SavedEntity> EntityTask<'_, E> {
    async fn run(mut self, mut mailbox: EntityMailbox<SavedProtocol>) {
        let mut has_callers = false;
        while let Some(Message::Call(request, responder)) = mailbox.next().await {
            let caller = Caller::new(responder);
            match request {
                Request::Call(id, call) => {
                    has_callers = true;
                    self.answer_call(id, &call, caller).await;
                }
                Request::Settle => self.settle(caller),
            }
            if !has_callers {
                break;
            }
            self.saver.wait_for_room().await;
            // The saver runs in this task.
            tokio::task::coop::consume_budget().await;
        }
        self.saver.close();
    }

    async fn answer_call(&mut self, id: CallId, call: &[u8], caller: Caller) {
        let generation = match self.refresh_draft() {
            Ok(generation) => generation,
            Err(answer) => return caller.answer(answer),
        };
        let now = self.saver.now();
        let Some(recall) = self.saver.draft().content_of(generation).map(|it| it.calls.recall(&id, now)) else {
            return;
        };
        let (answer, effect) = match recall {
            Recall::New => self.carry_out(generation, call).await,
            Recall::Answered(reply) => (Answer::Reply(reply), Effect::Recalled),
            Recall::Forgotten => return caller.answer(Answer::Forgotten),
        };
        if matches!(effect, Effect::Recalled) {
            self.saver.shard.saved.counters.repeats.fetch_add(1, Ordering::Relaxed);
        }
        let mut draft = self.saver.draft();
        let Some(content) = draft.content_of(generation) else { return };
        record_call(content, &id, &answer, effect);
        self.saver.answer_when_safe(&mut draft, caller, answer);
    }

    /// Lets the saver replace several versions by one. Removes the row of a deleted entity once no call needs it.
    fn settle(&mut self, caller: Caller) {
        let Ok(generation) = self.refresh_draft() else { return };
        let now = self.saver.now();
        let mut draft = self.saver.draft();
        let is_idle = !draft.is_saving && !draft.is_changed();
        let Some(content) = draft.content_of(generation) else { return };
        if is_idle && content.version.state.is_none() && content.calls.is_expired(now) {
            // After an error, the next round of the caretaker tries again.
            let _ = self.saver.shard.saved.states.remove(&self.saver.key, &content.rows);
        }
        self.saver.answer_when_safe(&mut draft, caller, Answer::Reply(Bytes::new()));
    }

    /// Reads the rows, unless the draft has them. Returns the generation of the draft.
    fn refresh_draft(&self) -> Result<u64, Answer> {
        let Saver { shard, key, .. } = self.saver;
        if shard.takeover().is_none() {
            return Err(Answer::Repeat);
        }
        let mut draft = self.saver.draft();
        if draft.content.as_ref().is_some_and(|content| !shard.saved.states.is_unchanged(key, &content.rows)) {
            draft.discard();
        }
        if draft.content.is_none() {
            let rows = shard.saved.states.read(key);
            let versions = ranked_versions(&rows).map_err(|why| state_not_understood(&why))?;
            let is_by_operator = versions.first().is_some_and(|winner| winner.writer.is_none());
            let mut content = DraftContent::new(rows, versions, self.saver.now());
            if !content.losers.is_empty() && !is_by_operator {
                resolve::<E>(&mut content);
            }
            draft.content = Some(content);
        }
        Ok(draft.generation)
    }

    async fn carry_out(&mut self, generation: u64, call: &[u8]) -> (Answer, Effect) {
        let outcome = catch_future_panic(self.call_application(generation, call)).await;
        match outcome.unwrap_or_else(|panic| Err(Answer::Failed(panic))) {
            Ok((reply, effect)) => (Answer::Reply(reply), effect),
            Err(answer) => (answer, Effect::None),
        }
    }

    /// Puts the state back only if all went well.
    async fn call_application(&mut self, generation: u64, call: &[u8]) -> Result<(Bytes, Effect), Answer> {
        let call = decode_message_body(call).map_err(Answer::CallNotUnderstood)?;
        let mut loaded = match self.loaded.take() {
            Some(loaded) if loaded.generation == generation => loaded,
            _ => self.load(generation)?,
        };
        self.context.is_deleted = false;
        let reply = loaded.value.call(call, &mut self.context).await;
        let reply = reply.map_err(|error| Answer::Failed(format_error_chain(error.as_ref())))?;
        let reply = encode_reply(&reply).map_err(Answer::Failed)?;
        if self.context.is_deleted {
            return Ok((reply, if loaded.stored.is_some() { Effect::Saves(None) } else { Effect::None }));
        }
        let effect = loaded.encode_changes()?;
        self.loaded = Some(loaded);
        Ok((reply, effect))
    }

    fn load(&self, generation: u64) -> Result<LoadedState<E>, Answer> {
        let stored = self.saver.draft().content_of(generation).ok_or(Answer::Repeat)?.version.state.clone();
        let value = decode_state::<E>(stored.as_ref()).map_err(|why| state_not_understood(&why))?;
        // A new field may have made it too large. A call can still shrink or delete it.
        let encoded = encode_state(&value).unwrap_or_default();
        Ok(LoadedState { generation, encoded, value, stored })
    }
}

impl<E: SavedEntity> LoadedState<E> {
    fn encode_changes(&mut self) -> Result<Effect, Answer> {
        let encoded = encode_state(&self.value).map_err(state_not_saved)?;
        if encoded == self.encoded {
            return Ok(Effect::None);
        }
        let stored = match &self.stored {
            Some(stored) if *stored != self.encoded => {
                with_unknown_fields(stored, &self.value).unwrap_or(encoded.clone())
            }
            _ => encoded.clone(),
        };
        if stored.len() > MAX_STATE_BYTES {
            return Err(Answer::StateTooLarge(stored.len() as u64));
        }
        self.encoded = encoded;
        self.stored = Some(stored);
        Ok(Effect::Saves(self.stored.clone()))
    }
}

fn record_call(content: &mut DraftContent, id: &CallId, answer: &Answer, effect: Effect) {
    match effect {
        Effect::Saves(state) => content.version.state = state,
        // The first attempt may still arrive, and must not change what this answer says.
        Effect::None if id.is_repeat => {}
        Effect::None => return,
        Effect::Recalled => {
            // The version that has the reply may never have been confirmed.
            content.is_changed = true;
            return;
        }
    }
    content.calls.record(id, if let Answer::Reply(reply) = answer { Some(reply) } else { None });
    content.is_changed = true;
}

/// Lets the type make one state of the winner and the losers. If it cannot, they stay as they are.
fn resolve<E: SavedEntity>(content: &mut DraftContent) {
    let resolved = catch_panic(|| {
        let states = [&content.version.state].into_iter().chain(content.losers.iter().map(|loser| &loser.state));
        let versions: Result<Vec<E>, _> = states.map(|state| decode_state(state.as_ref())).collect();
        let resolved = E::resolve(versions.ok()?)?;
        let complete = content.version.state.as_ref().and_then(|stored| with_unknown_fields(stored, &resolved));
        complete.or_else(|| encode_state(&resolved).ok()).filter(|state| state.len() <= MAX_STATE_BYTES)
    });
    if let Ok(Some(state)) = resolved {
        content.version.state = Some(state);
        content.losers.clear();
        content.is_resolved = true;
    }
}

fn decode_state<E: SavedEntity>(stored: Option<&Bytes>) -> Result<E, RowError> {
    stored.map_or_else(|| Ok(E::default()), |stored| Named::value(stored))
}

fn encode_state<E: SavedEntity>(state: &E) -> Result<Bytes, RowError> {
    Named::bytes(state, false).map(|bytes| Bytes::copy_from_slice(&bytes))
}

/// Encodes a state together with the fields of `stored` that `E` does not know. `None` if they have no place in it.
fn with_unknown_fields<E: SavedEntity>(stored: &[u8], state: &E) -> Option<Bytes> {
    Named::update(stored, state).ok().map(Bytes::from)
}

/// A reply that cannot reach its caller must fail its call before the state is saved.
fn encode_reply<R: Serialize + DeserializeOwned>(reply: &R) -> Result<Bytes, String> {
    let bytes = encode_message_to_vec(reply)?;
    if bytes.len() > MAX_REPLY_BYTES {
        return Err(format!("the answer has {} bytes, and {MAX_REPLY_BYTES} fit", bytes.len()));
    }
    decode_message_body::<R>(&bytes)?;
    Ok(bytes.into())
}

fn state_not_saved(why: RowError) -> Answer {
    match why {
        RowError::ValueTooLong { bytes } => Answer::StateTooLarge(bytes as u64),
        why => Answer::Failed(format!("the state was not saved: {why}")),
    }
}

fn state_not_understood(why: &RowError) -> Answer {
    Answer::StateNotUnderstood(match why {
        RowError::Decode { why, .. } => why.clone(),
        other => other.to_string(),
    })
}
