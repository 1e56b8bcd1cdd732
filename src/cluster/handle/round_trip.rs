//! Round trips between members.

use std::time::Duration;

use super::Cluster;
use super::engine_request::EngineRequestError;
use crate::driver::Ended;
use crate::engine::{Command, Liveness, Reply};
use crate::id::NodeId;
use crate::util::text::Escaped;

/// How long to wait for the engine, which probes for 4 s.
pub(crate) const PROBE_REPLY_TIMEOUT: Duration = Duration::from_secs(5);

/// Why [`Cluster::round_trip`] has no result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RoundTripError {
    /// No member has this name.
    #[error("no node {} belongs to the cluster; use a name from the member list", Escaped(.0))]
    Unknown(NodeId),
    /// This member is Down.
    #[error("node {} is Down; start it, or run the doctor to see why it is not responding", Escaped(.0))]
    Down(NodeId),
    /// Datagrams are lost between the two nodes, or between this node and `from`.
    #[error(
        "no round-trip time from {from} to {to} was reported within 4 s; run the doctor on {from}",
        from = Escaped(.from), to = Escaped(.to)
    )]
    NoAnswer {
        /// The node that was to measure.
        from: NodeId,
        /// The node that was to answer.
        to: NodeId,
    },
    /// The node does not run any more.
    #[error("this node has stopped: {0}; use another node")]
    Gone(Ended),
}

impl Cluster {
    /// Measures how long a datagram takes from one member to another and back. Neither has to be this node.
    ///
    /// `from` measures with its own clock. The result is the shortest of up to three trips, and includes the time that
    /// both nodes need to handle a datagram. It is zero from a node to itself. The call takes 0.3 s, and at most 5 s.
    ///
    /// # Errors
    ///
    /// See [`RoundTripError`]. Cancel safe.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-round-trip").port(0).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// for node in cluster.active_nodes() {
    ///     println!("{node}: {:?}", cluster.round_trip(cluster.node(), &node).await?);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[doc(alias("rtt", "ping"))]
    pub async fn round_trip(&self, from: &NodeId, to: &NodeId) -> Result<Duration, RoundTripError> {
        let status = self.status();
        let replica = |node: &NodeId| {
            let named = status.members.iter().filter(|member| member.node == *node);
            match named.min_by_key(|member| member.liveness) {
                Some(member) if member.liveness != Liveness::Down => Ok(member.replica),
                Some(_) => Err(RoundTripError::Down(node.clone())),
                None => Err(RoundTripError::Unknown(node.clone())),
            }
        };
        let one = replica(from)?;
        let other = replica(to)?;
        let answer = |reply| if let Reply::RoundTrip(took) = reply { Some(took) } else { None };
        match self
            .query_engine(PROBE_REPLY_TIMEOUT, |request| Command::RoundTrip { request, from: one, to: other }, answer)
            .await
        {
            Ok(Some(took)) => Ok(took),
            Err(EngineRequestError::Gone) => Err(RoundTripError::Gone(self.node.context.node_end_reason())),
            _ => Err(RoundTripError::NoAnswer { from: from.clone(), to: to.clone() }),
        }
    }
}
