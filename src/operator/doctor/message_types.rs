//! Findings about messages and presence entries that do not fit the types of this program.

use super::finding::{Check, Finding, Severity};
use crate::cluster::handle::Cluster;
use crate::cluster::messaging::{DecodeCause, DecodeFailure};
use crate::id::NodeId;

pub(crate) fn diagnose_message_types(cluster: &Cluster) -> Vec<Finding> {
    let mut failures = cluster.node.router.undecoded.recent();
    for presence in cluster.open_presences() {
        failures.extend(presence.decode_failures());
    }
    failures.iter().map(|failure| undecodable_finding(cluster.node(), failure)).collect()
}

fn undecodable_finding(reader: &NodeId, failure: &DecodeFailure) -> Finding {
    let DecodeFailure { subject, writer, error, count } = failure;
    let problem =
        format!("{reader} failed to deserialize {subject} that {writer} wrote (failures: at least {count}): {error}");
    let remedy = match error.cause {
        DecodeCause::NeedsNames => "make the writer use `.named()`, or set `const NAMED: bool = true` in its protocol",
        DecodeCause::OtherPositions(_) => {
            "finish or roll back the upgrade; before changing a type, switch it to the self-describing encoding with \
             `.named()` or `NAMED`"
        }
        DecodeCause::OtherNames(_) => {
            "finish or roll back the upgrade; give new fields `#[serde(default)]`, and send a new variant only once \
             all nodes know it"
        }
        DecodeCause::OtherLocalType => "use the same types for the sender and the receiver",
    };
    Check::UndecodableMessages.finding(Severity::Error, problem, remedy)
}
