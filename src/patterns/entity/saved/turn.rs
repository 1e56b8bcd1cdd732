//! [`TurnRunner`]: runs a call or the alarm of the application, and puts what it has changed into the draft.

use std::future::poll_fn;
use std::pin::{Pin, pin};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_64;

use super::behaviour::{SavedContext, SavedEntity, TurnChanges};
use super::draft::DraftContent;
use super::protocol::{Answer, CallId};
use super::saver::Saver;
use super::state::{LoadedState, Resolver, resolve, resolved};
use crate::cluster::messaging::{EndpointKind, KeyReceiver};
use crate::cluster::role::{RoleError, format_error_chain};
use crate::driver::panic_guard::CatchPanic;
use crate::engine::MAX_APP_MESSAGE;
use crate::id::ReplicaId;
use crate::roles::QUEUE_PREFIX;
use crate::store::Store;
use crate::time::Stamp;
use crate::values::ValueUsage;
use crate::values::codec::dropped_fields::DroppedFields;
use crate::values::codec::lost_values::find_dropped_fields;
use crate::values::codec::message::{DecodeCause, DecodeError, decode_by_name};
use crate::values::codec::message_encoder::MessageEncoder;
use crate::values::entity_state::pending_effects::OutboxEntry;
use crate::wire;

/// Leaves room for the headers of a message.
const MAX_REPLY_BYTES: usize = MAX_APP_MESSAGE - 1_024;

#[derive(Clone, Copy)]
pub(super) enum Turn<'a> {
    /// With the encoded call, and its sender.
    Call(&'a [u8], ReplicaId),
    Alarm,
}

/// Runs the turns of one entity. It knows no types of the application, so it is compiled once.
pub(super) struct TurnRunner(Box<dyn EntityBehaviour>);

/// What [`TurnRunner`] needs from a [`TypedEntity`].
trait EntityBehaviour: Send {
    fn changes(&mut self) -> &mut TurnChanges;

    /// The next turn decodes the state again.
    fn unload(&mut self);

    fn run<'a>(
        &'a mut self,
        generation: u64,
        stored: Option<Bytes>,
        turn: Turn<'a>,
        is_awaited: bool,
    ) -> BoxFuture<'a, Result<FinishedTurn, Answer>>;

    fn resolver(&self) -> Resolver;
}

/// The application's part of an entity.
struct TypedEntity<E: SavedEntity> {
    context: SavedContext<E>,
    receiver: KeyReceiver,
    /// `None` after a turn has failed: it may have left half of its changes.
    loaded: Option<LoadedState<E>>,
}

/// A turn that has succeeded.
struct FinishedTurn {
    reply: Bytes,
    /// The state to save, if there is anything to save.
    saves: Option<Option<Bytes>>,
}

impl TurnRunner {
    pub(super) fn new<E: SavedEntity>(context: SavedContext<E>, receiver: KeyReceiver) -> Self {
        Self(Box::new(TypedEntity { context, receiver, loaded: None }))
    }

    /// Lets the application merge the conflicting versions of a draft.
    pub(super) fn resolve(&self, content: &mut DraftContent, store: &Store, on_panic: &dyn Fn(String)) {
        resolve(content, store, self.0.resolver(), on_panic);
    }

    /// Returns the answer. A call with an id is remembered. Fails if the draft was discarded meanwhile, or if a
    /// change cannot be committed.
    pub(super) async fn take(
        &mut self,
        saver: &Saver,
        generation: u64,
        turn: Turn<'_>,
        id: Option<&CallId>,
    ) -> Result<Answer, Answer> {
        let (stored, alarm) = saver.with_content(generation, |content| {
            (content.version.state.clone(), content.version.pending_effects.alarm.clone())
        })?;
        let cluster = saver.shard.context().cluster();
        *self.0.changes() = TurnChanges { alarm, is_alarm_turn: matches!(turn, Turn::Alarm), ..TurnChanges::default() };
        let outcome = CatchPanic::new(self.0.run(generation, stored, turn, id.is_some())).await;
        if let Err(panic) = &outcome {
            cluster.node.router.failures.note("entity", saver.shard.entity(), panic);
        }
        let outcome = outcome.unwrap_or_else(|panic| Err(Answer::Failed(panic)));
        if let Err(Answer::StateNotUnderstood(why)) = &outcome {
            saver.shard.saved.states.note_undecodable(why);
        }
        let mut changes = std::mem::take(self.0.changes());
        // The first attempt of a repeated call may have been executed, so only a new call can be refused.
        if id.is_some_and(|id| !id.is_repeat)
            && matches!(outcome, Ok(FinishedTurn { saves: Some(_), .. }))
            && let Some(why) = saver.shard.saved.overdue_disk_error(cluster)
        {
            self.0.unload();
            return Err(Answer::Failed(format!("the state was not saved, because the host's disk is failing: {why}")));
        }
        if let Some(id) = id {
            derive_entry_ids(&mut changes.outbox, id);
        }
        // The clock takes the lock of the store.
        let now = if changes.outbox.is_empty() { Stamp::default() } else { saver.now() };
        let answer = saver.with_content(generation, |content| record(content, outcome, changes, id, now))?;
        if !matches!(answer, Answer::Reply(_)) {
            self.0.unload();
        }
        Ok(answer)
    }
}

impl<E: SavedEntity> EntityBehaviour for TypedEntity<E> {
    fn changes(&mut self) -> &mut TurnChanges {
        &mut self.context.changes
    }

    fn unload(&mut self) {
        self.loaded = None;
    }

    fn run<'a>(
        &'a mut self,
        generation: u64,
        stored: Option<Bytes>,
        turn: Turn<'a>,
        is_awaited: bool,
    ) -> BoxFuture<'a, Result<FinishedTurn, Answer>> {
        Box::pin(self.run_application(generation, stored, turn, is_awaited))
    }

    fn resolver(&self) -> Resolver {
        resolved::<E>
    }
}

impl<E: SavedEntity> TypedEntity<E> {
    /// A caller that waits is told if its value would be lost. The library's calls to a queue may always grow.
    fn decode_call(&self, bytes: &[u8], from: ReplicaId, is_awaited: bool) -> Result<E::Call, Answer> {
        let entity = &*self.context.entity;
        let decode = |dropped: &mut _| {
            let call = decode_by_name(bytes, &mut DroppedFields::default())?;
            let lost = if entity.starts_with(QUEUE_PREFIX) { None } else { find_dropped_fields(bytes, &call, dropped) };
            lost.filter(|_| is_awaited)
                .map_or(Ok(call), |field| Err(DecodeError::of::<E::Call>(DecodeCause::UnknownField(field))))
        };
        let router = &self.context.cluster.node.router;
        router
            .receive("calls to", || (EndpointKind::Entity.named(entity), from), decode)
            .map_err(Answer::CallNotUnderstood)
    }

    async fn run_application(
        &mut self,
        generation: u64,
        stored: Option<Bytes>,
        turn: Turn<'_>,
        is_awaited: bool,
    ) -> Result<FinishedTurn, Answer> {
        let call = match turn {
            Turn::Call(call, from) => Some(self.decode_call(call, from, is_awaited)?),
            Turn::Alarm => None,
        };
        let mut loaded = match self.loaded.take() {
            Some(loaded) if loaded.generation == generation => loaded,
            _ => LoadedState::decode(generation, stored)?,
        };
        let failed = |error: RoleError| Answer::Failed(format_error_chain(error.as_ref()));
        let reply = if let Some(call) = call {
            let reply = unless_aborted(&self.receiver, pin!(loaded.value.call(call, &mut self.context)))
                .await
                .map_err(failed)?;
            encode_reply(&reply).map_err(Answer::Failed)?
        } else {
            self.context.clear_alarm();
            unless_aborted(&self.receiver, pin!(loaded.value.alarm(&mut self.context))).await.map_err(failed)?;
            Bytes::new()
        };
        let changes = &mut self.context.changes;
        let must_save = changes.must_save || !changes.outbox.is_empty();
        if changes.is_deleted {
            changes.alarm = None;
            return Ok(FinishedTurn { reply, saves: (must_save || loaded.stored.is_some()).then_some(None) });
        }
        let has_changed = loaded.encode_changes(changes.alarm.is_some())?;
        let saves = (must_save || has_changed).then(|| loaded.stored.clone());
        self.loaded = Some(loaded);
        Ok(FinishedTurn { reply, saves })
    }
}

async fn unless_aborted<R>(
    receiver: &KeyReceiver,
    turn: Pin<&mut (dyn Future<Output = Result<R, RoleError>> + Send)>,
) -> Result<R, RoleError> {
    tokio::select! {
        biased;
        outcome = turn => outcome,
        () = poll_fn(|_| receiver.poll_aborted()) => Err("an operator stopped the entity".into()),
    }
}

/// Two hosts may both carry out a call, and both outboxes may be delivered. Equal jobs then count once.
fn derive_entry_ids(entries: &mut [OutboxEntry], call: &CallId) {
    for (place, entry) in entries.iter_mut().enumerate() {
        let origin = (call.caller, call.number, place);
        entry.id = xxh3_64(&wire::encode(&(origin, &entry.entity, &entry.key, &entry.call)));
    }
}

fn record(
    content: &mut DraftContent,
    outcome: Result<FinishedTurn, Answer>,
    changes: TurnChanges,
    id: Option<&CallId>,
    now: Stamp,
) -> Answer {
    let (answer, has_saved) = match outcome {
        Ok(FinishedTurn { reply, saves: None }) => (Answer::Reply(reply), false),
        Ok(FinishedTurn { reply, saves: Some(state) }) => match content.apply(state, changes, now) {
            Ok(()) => (Answer::Reply(reply), true),
            Err(answer) => (answer, false),
        },
        Err(answer) => (answer, false),
    };
    // The first attempt of a repeated call may still arrive, and must not change what this answer says.
    if let Some(id) = id.filter(|id| has_saved || id.is_repeat) {
        content.calls.record(id, if let Answer::Reply(reply) = &answer { Some(reply) } else { None });
        content.is_changed = true;
        if id.is_repeat {
            content.version.origins.state = None;
        }
    }
    answer
}

/// A reply that cannot reach its caller must fail its call before the state is saved.
fn encode_reply<R: Serialize + DeserializeOwned>(reply: &R) -> Result<Bytes, String> {
    let bytes = MessageEncoder::encode_unmarked(reply, ValueUsage::DecodedMessage)?;
    if bytes.len() > MAX_REPLY_BYTES {
        return Err(format!("the reply has {} bytes, which exceeds the limit of {MAX_REPLY_BYTES}", bytes.len()));
    }
    Ok(bytes.into())
}
