//! The task of a saved entity: it takes one request at a time, and hands the results to its saver.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures_util::future::BoxFuture;

use super::behaviour::{AppState, SavedContext, SavedEntity, TurnChanges};
use super::call_log::DedupLookup;
use super::draft::DraftContent;
use super::protocol::{Answer, CallId, Caller, Request, SavedProtocol};
use super::saved_type::SavedTypes;
use super::saver::Saver;
use super::scheduler::{AlarmWork, schedule_due_work};
use super::state::state_not_understood;
use super::terms::SavedShard;
use super::turn::{Turn, TurnRunner};
use crate::cluster::messaging::{KeyReceiver, Message, Receipt, ReceiverEnd};
use crate::cluster::role::{RoleContext, RoleResult, format_error_chain};
use crate::id::ReplicaId;
use crate::patterns::entity::shard::{EntityFactory, RunningShard};
use crate::patterns::entity::{EntityContext, EntityMailbox, EntitySpec};
use crate::sabotage::{Rule, is_broken};
use crate::values::entity_state::saved::{SAVED_LAYOUT, ranked_versions};
use crate::values::{Encoding, Named, RowError, encode_key_for_layout};
use crate::wire;

/// Runs a shard of saved entities until it is asked to end. `alarm_work` looks after the alarms.
pub(crate) fn run_saved_shard<E: SavedEntity>(
    spec: Arc<EntitySpec>,
    app_state: Option<AppState>,
    alarm_work: AlarmWork,
    context: RoleContext,
) -> BoxFuture<'static, RoleResult> {
    run_shard(spec, app_state, alarm_work, context, RunningShard::attach::<E::Key>, start_entity::<E>)
}

/// [`start_entity`] for one type.
type EntityStart = fn(
    Arc<SavedShard>,
    Option<AppState>,
    &RunningShard,
    KeyReceiver,
) -> Result<BoxFuture<'static, RoleResult>, ReceiverEnd>;

fn run_shard(
    spec: Arc<EntitySpec>,
    app_state: Option<AppState>,
    alarm_work: AlarmWork,
    context: RoleContext,
    attach: fn(Arc<EntitySpec>, RoleContext) -> Arc<RunningShard>,
    start: EntityStart,
) -> BoxFuture<'static, RoleResult> {
    Box::pin(async move {
        let saved = SavedTypes::of(&context.cluster().node).get(&spec.name);
        let saved = saved.ok_or("the tables of this entity type are not open")?;
        saved.states.admit_host()?;
        saved.configure_pending_effects(context.cluster());
        let running = attach(Arc::clone(&spec), context);
        let shard = Arc::new(SavedShard::new(&spec, saved, Arc::clone(&running)));
        let of_entities = Arc::clone(&shard);
        let factory: EntityFactory =
            Arc::new(move |running, receiver| start(Arc::clone(&of_entities), app_state.clone(), running, receiver));
        running.run(factory, Box::pin(shard.hold_terms()), Box::pin(schedule_due_work(&shard, alarm_work))).await
    })
}

fn start_entity<E: SavedEntity>(
    shard: Arc<SavedShard>,
    app_state: Option<AppState>,
    running: &RunningShard,
    receiver: KeyReceiver,
) -> Result<BoxFuture<'static, RoleResult>, ReceiverEnd> {
    let entity = running.context_for::<E::Key>(receiver)?;
    let mailbox = entity.mailbox::<SavedProtocol>();
    let EntityContext { key, token, cluster, receiver, .. } = entity;
    let failed = |error: RowError| ReceiverEnd::Failed(format_error_chain(&error));
    let table_key = encode_key_for_layout(&key, Some(SAVED_LAYOUT)).map_err(failed)?.to_vec();
    let named_key = Named::bytes(&key, false).map_err(failed)?.to_vec();
    let entity = Arc::clone(&shard.saved.name);
    let context = SavedContext { key, token, cluster, entity, app_state, changes: TurnChanges::default() };
    let turns = TurnRunner::new::<E>(context, receiver);
    Ok(run_entity(Saver::new(shard, table_key, named_key), turns, mailbox))
}

fn run_entity(
    saver: Saver,
    turns: TurnRunner,
    mailbox: EntityMailbox<SavedProtocol>,
) -> BoxFuture<'static, RoleResult> {
    Box::pin(async move {
        saver.run_beside(pin!(EntityTask { saver: &saver, turns }.run(mailbox))).await;
        Ok(())
    })
}

struct EntityTask<'a> {
    saver: &'a Saver,
    turns: TurnRunner,
}

impl EntityTask<'_> {
    async fn run(mut self, mut mailbox: EntityMailbox<SavedProtocol>) {
        let mut has_callers = false;
        while let Some((message, Receipt { from, span })) = mailbox.next_with_receipt().await {
            has_callers |= matches!(message, Message::Call(Request::Call(..), _) | Message::Cast(_));
            let (request, responder) = match message {
                Message::Call(request, responder) => (request, Some(responder)),
                Message::Cast(call) => (Request::Idempotent(call), None),
            };
            let needs_current_reply = responder.is_some() && matches!(request, Request::Idempotent(_));
            let caller = Caller::new(responder, span.clone());
            let mut served = span.instrument(self.serve(request, from)).await;
            // A save would confirm the term too.
            let is_unconfirmed = needs_current_reply && served.is_ok() && !self.saver.draft().is_changed();
            if is_unconfirmed && !self.saver.shard.confirm_term().await {
                served = Err(Answer::Repeat);
            }
            drop(span);
            match served {
                Ok(answer) => self.saver.answer_when_safe(caller, answer),
                Err(answer) => caller.answer(answer),
            }
            // An entity that waits for its alarm has no task.
            if !has_callers {
                break;
            }
            self.saver.wait_for_room().await;
        }
    }

    /// `Ok` is an answer that must wait until the draft is safe, and `Err` one that shows nothing of it.
    async fn serve(&mut self, request: Request, from: ReplicaId) -> Result<Answer, Answer> {
        let generation = self.refresh_draft()?;
        match request {
            Request::Call(id, call) => return self.answer_call(generation, &id, Turn::Call(&call, from)).await,
            Request::Idempotent(call) => {
                let answer = self.turns.take(self.saver, generation, Turn::Call(&call, from), None).await?;
                if is_broken(Rule::JobRunsBeforeSafe) {
                    self.saver.answer_when_safe(Caller::default(), Answer::Repeat);
                    return Err(answer);
                }
                return Ok(answer);
            }
            Request::Alarm => self.run_alarm(generation).await?,
            // The draft has settled the versions when it was read.
            Request::Settle => {}
            Request::Remove => self.saver.remove_row_if_deleted(generation)?,
            Request::ReadOutbox => {
                let outbox = self.saver.with_content(generation, |content| wire::encode(&content.version.outbox))?;
                return Ok(Answer::Reply(outbox.into()));
            }
            Request::Delivered(report) => {
                let now = self.saver.now();
                self.saver.with_content(generation, |content| content.note_delivery(&report, now))?;
            }
        }
        Ok(Answer::Reply(Bytes::new()))
    }

    async fn answer_call(&mut self, generation: u64, id: &CallId, call: Turn<'_>) -> Result<Answer, Answer> {
        let now = self.saver.now();
        match self.saver.with_content(generation, |content| content.calls.look_up(id, now))? {
            DedupLookup::New => self.turns.take(self.saver, generation, call, Some(id)).await,
            DedupLookup::Answered(reply) => {
                self.saver.shard.saved.counters.repeats.fetch_add(1, Ordering::Relaxed);
                // The version that has the reply may never have been confirmed.
                self.saver.with_content(generation, |content| content.is_changed = true)?;
                Ok(Answer::Reply(reply))
            }
            DedupLookup::Forgotten => Err(Answer::Forgotten),
        }
    }

    async fn run_alarm(&mut self, generation: u64) -> Result<(), Answer> {
        let shard = &self.saver.shard;
        if self.saver.with_content(generation, |content| content.is_only_copy)? {
            // The answer saves the version, and the alarm is still due then.
            return Ok(());
        }
        // Behind a save that waits for a failing disk, the end of the alarm would not reach the successor.
        if !self.saver.confirm_disk().await {
            return Err(Answer::Repeat);
        }
        // The successor of a replaced host may have cleared the alarm.
        if !is_broken(Rule::ReplacedHostRunsAlarm) && !shard.confirm_term().await {
            return Err(Answer::Repeat);
        }
        let node = &shard.context().cluster().node;
        let timeline = node.context.store.timeline();
        self.refresh_draft()?;
        let due =
            self.saver.with_content(generation, |content| Some(content.version.pending_effects.alarm.as_ref()?.due))?;
        if !due.is_some_and(|due| due.has_come(&timeline, node.stamp_time())) {
            return Ok(());
        }
        let answer = self.turns.take(self.saver, generation, Turn::Alarm, None).await?;
        if let Some(error) = answer.describe_failure() {
            shard.report_retry(format!("the entity's alarm failed: {error}"));
            let now = self.saver.now();
            self.saver.with_content(generation, |content| content.postpone_alarm(now, &error))?;
        }
        Ok(())
    }

    /// Reads the rows, unless the draft has them. Returns the generation of the draft.
    fn refresh_draft(&self) -> Result<u64, Answer> {
        let Saver { shard, key, .. } = self.saver;
        let takeover = shard.takeover().ok_or(Answer::Repeat)?;
        let mut draft = self.saver.draft();
        if let Some(content) = &mut draft.content
            && !content.follow_rows(&shard.saved.states.shares(key).live, takeover)
        {
            draft.discard();
        }
        if draft.content.is_none() {
            let rows = shard.saved.states.read(key);
            let versions = ranked_versions(&rows).map_err(|why| state_not_understood(&why))?;
            let is_by_operator = versions.first().is_some_and(|winner| winner.writer.is_none());
            let is_only_copy = versions.first().is_some_and(|winner| shard.may_have_only_copy(winner));
            let mut content = DraftContent::new(rows, takeover, versions, is_only_copy, self.saver.now());
            if !content.losers.is_empty() && !is_by_operator {
                let node = &shard.context().cluster().node;
                let on_panic = |why: String| node.router.failures.note("entity", shard.entity(), &why);
                self.turns.resolve(&mut content, &node.context.store, &on_panic);
            }
            draft.content = Some(content);
        }
        Ok(draft.generation)
    }
}
