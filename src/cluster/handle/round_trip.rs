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

/// The error returned by [`Cluster::round_trip`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RoundTripError {
    /// No member has this name.
    #[error("no node {} belongs to the cluster; use a name from the member list", Escaped(.0))]
    Unknown(NodeId),
    /// This member is Down.
    #[error("node {} is Down; start it, or run the doctor to see why it is not responding", Escaped(.0))]
    Down(NodeId),
    /// No measurement arrived in time: datagrams are being lost between the two nodes, or between this node and `from`.
    #[error(
        "no round-trip time from {from} to {to} was reported within 4 s; run the doctor on {from}",
        from = Escaped(.from), to = Escaped(.to)
    )]
    NoAnswer {
        /// The node that was asked to measure the round-trip time.
        from: NodeId,
        /// The node that `from` was asked to ping.
        to: NodeId,
    },
    /// This node has stopped.
    #[error("this node has stopped: {0}; use another node")]
    Gone(Ended),
}

/// # Network latency
impl Cluster {
    /// Measures the UDP round-trip time between two members. Neither member has to be this node.
    ///
    /// `from` measures with its own clock. The result is the shortest of up to three round trips, and includes both
    /// nodes' processing time. The round-trip time from a node to itself is zero. The call normally takes 0.3 s, and at
    /// most 5 s.
    ///
    /// # Errors
    ///
    /// Returns a [`RoundTripError`] if either member is unknown, is Down or does not respond, or if this node has
    /// stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let time = cluster.round_trip(cluster.node(), cluster.node()).await?;
    /// assert!(time.is_zero());
    /// # Ok(()) }).unwrap();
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
