//! Asks the other members for their verdict on a term of this node.

use tokio::time::Instant;

use super::Cluster;
use super::save_batches::SaveBatches;
use crate::engine::{Command, PendingReply, Quorum, Reply, Term, Verdict, WitnessGoal};
use crate::persistence::DiskRound;
use crate::roles::FencingToken;

/// What a host asks the witnesses of its term.
pub(crate) struct WitnessRequest<'a> {
    pub(crate) role: &'a str,
    pub(crate) token: FencingToken,
    pub(crate) goal: WitnessGoal,
    pub(crate) quorum: Quorum,
    /// The replies that may travel with the query.
    pub(crate) replies: Vec<PendingReply>,
}

/// When the engine receives a request to the witnesses.
#[derive(Clone, Copy)]
pub(crate) enum QueryTiming<'a> {
    Immediate,
    /// With the next of these batches, once this round of the disk has ended.
    Batched(&'a SaveBatches, Option<DiskRound>),
}

impl Cluster {
    /// Waits for the verdict, without a limit. Also returns a time before which no witness was asked. `None` if the
    /// node is gone. Cancel safe.
    pub(crate) async fn ask_witnesses(
        &self,
        WitnessRequest { role, token, goal, quorum, replies }: WitnessRequest<'_>,
        timing: QueryTiming<'_>,
    ) -> Option<(Verdict, Instant)> {
        let began = Instant::now();
        let term = Term { role: role.to_owned(), token };
        let command = |request| Command::AskWitnesses { request, term, goal, quorum, replies };
        let (request, answer) = self.node.commander.prepare(command);
        let submitted_at = match timing {
            QueryTiming::Immediate => self.node.commander.submit(request).await.map(|()| None).ok()?,
            QueryTiming::Batched(batches, after) => Some(batches.add(self, after, request).await),
        };
        let Reply::Verdict(verdict) = answer.last().await? else { return None };
        // The node's runtime has taken that time, and the application may have advanced the clock of its own.
        Some((verdict, submitted_at.and_then(|it| it.get().copied()).map_or(began, |it| it.max(began))))
    }
}
