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
    let problem = format!("{reader} cannot decode {subject} that {writer} wrote, {count} or more: {error}");
    let remedy = match error.cause {
        DecodeCause::NeedsNames => "let the writer use `.named()`, or `const NAMED: bool = true` in its protocol",
        DecodeCause::OtherPositions(_) => {
            "finish or undo the update; before a type changes, give it names with `.named()` or `NAMED`"
        }
        DecodeCause::OtherNames(_) => {
            "finish or undo the update; give a new field `#[serde(default)]`, and send a new variant when all know it"
        }
        DecodeCause::OtherLocalType => "use the same types for the sender and the receiver",
    };
    Check::UndecodableMessages.finding(Severity::Error, problem, remedy)
}
