//! Why a member is considered dead, and which member reported it.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::id::NodeId;

/// Why a member was declared Down (dead), and which member reported it.
///
/// This node's own evidence takes precedence over a report, so only [`ToldBy`](Self::ToldBy) relies solely on another
/// member.
///
/// # Examples
///
/// ```
/// use unisono::NodeId;
/// use unisono::member::DownCause;
///
/// let cause = DownCause::ToldBy(NodeId::new("gary")?);
/// assert_eq!(cause.to_string(), "reported by gary");
/// # Ok::<(), unisono::error::NodeIdError>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum DownCause {
    /// The member did not answer this node's probes. Its host or the network may have failed, or its process may be
    /// suspended.
    NoAnswer {
        /// How long ago this node received the member's last datagram. `None` if it never received one.
        last_heard: Option<Duration>,
    },
    /// The member's process has exited: its host refused TCP connections from this node.
    Refused {
        /// The other members that had also reported refused connections to this node. The list may be empty in a
        /// cluster of two, or if another member declared the member Down first.
        others: Vec<NodeId>,
    },
    /// Another process is listening on the member's address, so the member's process has exited.
    Replaced,
    /// The named member reported the failure, and this node has no evidence of its own.
    ///
    /// In a large cluster, the named member may only be forwarding another member's report.
    #[doc(alias = "ReportedBy")]
    ToldBy(NodeId),
}

impl DownCause {
    /// The cause as one word, the same as in JSON. It is a field of the log, to filter and to count.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::NoAnswer { .. } => "no_answer",
            Self::Refused { .. } => "refused",
            Self::Replaced => "replaced",
            Self::ToldBy(_) => "told_by",
        }
    }
}

/// Formats the reason as a clause about the member, without a final period.
impl fmt::Display for DownCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoAnswer { last_heard: Some(ago) } => {
                write!(f, "it did not answer probes, and was last heard from {ago:.1?} ago")
            }
            Self::NoAnswer { .. } => f.write_str("it did not answer probes"),
            Self::Refused { others } => {
                f.write_str("its process exited: its host refused connections from ")?;
                if !others.is_empty() {
                    let names: Vec<&str> = others.iter().map(NodeId::as_str).collect();
                    write!(f, "{} and ", names.join(", "))?;
                }
                f.write_str("this node")
            }
            Self::Replaced => f.write_str("another process runs at its address"),
            Self::ToldBy(node) => write!(f, "reported by {node}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cause_has_a_text_and_the_same_name_as_in_json() {
        let [gary, harry] = ["gary", "harry"].map(|name| NodeId::new(name).unwrap());
        let refused = "its process exited: its host refused connections from";
        for (cause, name, text) in [
            (DownCause::NoAnswer { last_heard: None }, "no_answer", "it did not answer probes".to_owned()),
            (
                DownCause::NoAnswer { last_heard: Some(Duration::from_millis(1_400)) },
                "no_answer",
                "it did not answer probes, and was last heard from 1.4s ago".to_owned(),
            ),
            (DownCause::Refused { others: vec![] }, "refused", format!("{refused} this node")),
            (DownCause::Refused { others: vec![gary.clone()] }, "refused", format!("{refused} gary and this node")),
            (
                DownCause::Refused { others: vec![gary.clone(), harry] },
                "refused",
                format!("{refused} gary, harry and this node"),
            ),
            (DownCause::Replaced, "replaced", "another process runs at its address".to_owned()),
            (DownCause::ToldBy(gary), "told_by", "reported by gary".to_owned()),
        ] {
            assert_eq!((cause.name(), cause.to_string()), (name, text));
            let json = serde_json::to_string(&cause).unwrap();
            assert!(json.contains(&format!("\"{name}\"")), "{json}");
            assert_eq!(serde_json::from_str::<DownCause>(&json).unwrap(), cause);
        }
    }
}
