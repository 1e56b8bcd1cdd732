//! Sends a command to the engine and awaits its reply, with a timeout.

use std::time::Duration;

use super::Cluster;
use crate::driver::NodeGone;
use crate::engine::{Blocker, Command, Reply, RequestId};

/// Why the engine gave no final reply.
pub(crate) enum EngineRequestError {
    /// The node is gone.
    Gone,
    /// The timeout passed. `blocker` is what the engine was waiting for last.
    Timeout { blocker: Blocker },
}

impl Cluster {
    /// Sends a command and waits for the reply that `answer` accepts. [`Reply::Waiting`] only sets the reason for a
    /// timeout. Any other reply means that the node is gone. Cancel safe.
    pub(crate) async fn query_engine<R>(
        &self,
        timeout: Duration,
        command: impl FnOnce(RequestId) -> Command,
        answer: impl Fn(Reply) -> Option<R>,
    ) -> Result<R, EngineRequestError> {
        let mut is_taken = false;
        let mut blocker = None;
        let gone = self.node.context.membership_end_signal();
        if gone.get() {
            return Err(EngineRequestError::Gone);
        }
        let wait = async {
            let mut replies =
                self.node.commander.request(command).await.map_err(|NodeGone| EngineRequestError::Gone)?;
            is_taken = true;
            loop {
                let reply = tokio::select! {
                    biased;
                    reply = replies.next() => reply,
                    _ = gone.wait_for(|gone| *gone) => None,
                };
                match reply {
                    Some(Reply::Waiting(now)) => blocker = Some(now),
                    Some(reply) => return answer(reply).ok_or(EngineRequestError::Gone),
                    None => return Err(EngineRequestError::Gone),
                }
            }
        };
        let outcome = tokio::time::timeout(timeout, wait).await;
        outcome.unwrap_or_else(|_| {
            let blocker = blocker.unwrap_or_else(|| self.engine_no_reply_reason(is_taken));
            Err(EngineRequestError::Timeout { blocker })
        })
    }

    /// Why the engine has not replied to a command at all. `is_taken`: whether the command queue accepted the command.
    pub(super) fn engine_no_reply_reason(&self, is_taken: bool) -> Blocker {
        let node = self.node().clone();
        if is_taken { Blocker::NoAnswer { node } } else { Blocker::TooManyCalls { node } }
    }
}
