//! Asks the other members for their verdict on a term of this node.

use super::Cluster;
use crate::engine::{Command, PendingReply, Quorum, Reply, Term, Verdict, WitnessGoal};
use crate::roles::FencingToken;

impl Cluster {
    /// Waits for the verdict, without a limit. `None` if the node is gone. Cancel safe.
    pub(crate) async fn ask_witnesses(
        &self,
        role: &str,
        token: FencingToken,
        goal: WitnessGoal,
        quorum: Quorum,
        replies: Vec<PendingReply>,
    ) -> Option<Verdict> {
        let term = Term { role: role.to_owned(), token };
        let command = |request| Command::AskWitnesses { request, term, goal, quorum, replies };
        match self.node.commander.request(command).await.ok()?.last().await? {
            Reply::Verdict(verdict) => Some(verdict),
            _ => None,
        }
    }
}
