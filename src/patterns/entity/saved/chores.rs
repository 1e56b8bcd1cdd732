//! The workers of the lanes: an alarm, the delivery of an outbox, a conflict, and the row of a deleted entity.

use std::collections::BTreeSet;
use std::pin::pin;

use tokio::time::timeout;

use super::due_key::DueKey;
use super::protocol::Request;
use crate::patterns::entity::hosted::SLOW_START;
use crate::typed::agenda::Posting;
use crate::wire;

/// An alarm that hangs gives up its turn, as a start does.
pub(crate) async fn run_alarm(mut due: DueKey) {
    let permit = due.permit.take();
    let mut alarm = pin!(due.request(|| Request::Alarm));
    if timeout(SLOW_START, &mut alarm).await.is_err() {
        drop(permit);
        alarm.await;
    }
}

pub(super) async fn settle_conflict(due: DueKey) {
    due.request(|| Request::Settle).await;
}

pub(super) async fn remove_row(due: DueKey) {
    due.request(|| Request::Remove).await;
}

/// The entity goes on with its calls meanwhile.
pub(super) async fn deliver_outbox(due: DueKey) {
    let Some(outbox) = due.request(|| Request::ReadOutbox).await else { return };
    // The successor of a replaced host may have delivered them long ago.
    if !due.shard.confirm_term().await {
        return;
    }
    let mut arrived = Vec::new();
    let mut error = None;
    let mut failed_types = BTreeSet::new();
    for posting in wire::decode::<Vec<Posting>>(&outbox).unwrap_or_default() {
        if due.context().is_stopped() {
            break;
        }
        if failed_types.contains(&posting.entity) {
            continue;
        }
        let delivered = tokio::select! {
            biased;
            delivered = due.context().cluster().deliver(&posting) => delivered,
            () = due.shard.last_save_timeout() => break,
        };
        match delivered {
            Ok(()) => arrived.push(posting.id),
            Err(why) => {
                error = Some(format!("{} has not taken a job: {why}", posting.entity));
                failed_types.insert(posting.entity);
            }
        }
    }
    if let Some(error) = &error {
        due.shard.report_retry(error.clone());
    }
    due.request(|| Request::Delivered(arrived.clone(), error.clone())).await;
}
