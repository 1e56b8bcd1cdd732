//! Each kind of work that comes due: an alarm, the delivery of an outbox, a conflict, and the row of a deleted entity.

use std::collections::BTreeSet;
use std::pin::pin;

use bytes::Bytes;
use tokio::time::timeout;

use super::due_key::DueKey;
use super::protocol::{DeliveryReport, Request};
use crate::cluster::messaging::MessageError;
use crate::patterns::entity::hosted::SLOW_START;
use crate::values::entity_state::pending_effects::OutboxEntry;
use crate::values::entity_state::saved::{SavedVersion, ranked_versions};
use crate::wire;

pub(super) async fn run_alarm(mut due: DueKey) {
    ask(&mut due, || Request::Alarm).await;
}

pub(super) async fn remove_row(mut due: DueKey) {
    ask(&mut due, || Request::Remove).await;
}

pub(super) async fn settle_conflict(mut due: DueKey) {
    if ask(&mut due, || Request::Settle).await.is_some() {
        return;
    }
    // The outboxes of all versions may not fit into one.
    let versions = ranked_versions(&due.shard.saved.states.read(due.key.encoded())).unwrap_or_default();
    if versions.len() > 1 && !versions.iter().any(|version| due.shard.may_have_only_copy(version)) {
        deliver(due, SavedVersion::after(&versions, None).outbox).await;
    }
}

/// The entity goes on with its calls meanwhile.
pub(super) async fn deliver_outbox(mut due: DueKey) {
    if let Some(outbox) = ask(&mut due, || Request::ReadOutbox).await {
        deliver(due, wire::decode(&outbox).unwrap_or_default()).await;
    }
}

async fn deliver(mut due: DueKey, outbox: Vec<OutboxEntry>) {
    // The successor of a replaced host may have delivered them long ago.
    if outbox.is_empty() || !due.shard.confirm_term().await {
        return;
    }
    let mut report = DeliveryReport::default();
    let mut failed_types = BTreeSet::new();
    for entry in outbox {
        if due.context().is_stopped() {
            break;
        }
        if failed_types.contains(&entry.entity) {
            continue;
        }
        let delivered = tokio::select! {
            biased;
            delivered = due.context().cluster().deliver(&entry) => delivered,
            () = due.shard.last_save_timeout() => break,
        };
        match delivered {
            Ok(()) => report.arrived.push(entry.id),
            Err(why) => {
                report.is_uncertain |= matches!(why, MessageError::Timeout { .. } | MessageError::Interrupted { .. });
                report.error = Some(format!("{} did not accept a job: {why}", entry.entity));
                failed_types.insert(entry.entity);
            }
        }
    }
    if let Some(error) = &report.error {
        due.shard.report_retry(error.clone());
    }
    ask(&mut due, || Request::Delivered(report.clone())).await;
}

/// An entity that hangs gives up its permit, as a start does.
async fn ask(due: &mut DueKey, request: impl Fn() -> Request) -> Option<Bytes> {
    let mut permit = due.permit.take();
    let reply = {
        let mut reply = pin!(due.shard.request(&due.key, request));
        if let Ok(reply) = timeout(SLOW_START, &mut reply).await {
            reply
        } else {
            permit = None;
            reply.await
        }
    };
    due.permit = permit;
    reply
}
