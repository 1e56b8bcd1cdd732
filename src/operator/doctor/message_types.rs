//! Findings about messages and presence entries that do not fit the types of this program.

use super::finding::{Check, Finding, Severity};
use crate::cluster::handle::Cluster;
use crate::cluster::messaging::{DecodeCause, DecodeFailure, DroppedFields};
use crate::id::NodeId;

pub(crate) fn diagnose_message_types(cluster: &Cluster) -> Vec<Finding> {
    let mut failures = cluster.node.router.undecoded.recent();
    for presence in cluster.open_presences() {
        failures.extend(presence.decode_failures());
    }
    let mut findings: Vec<_> = failures.iter().map(|failure| undecodable_finding(cluster.node(), failure)).collect();
    let dropped = cluster.node.router.dropped_fields.recent();
    findings.extend(dropped.iter().map(|dropped| dropped_fields_finding(cluster.node(), dropped)));
    findings
}

fn dropped_fields_finding(reader: &NodeId, dropped: &DecodeFailure<DroppedFields>) -> Finding {
    let DecodeFailure { subject, writer, error: fields, count } = dropped;
    let problem = format!(
        "{reader} dropped fields that its types do not have from {subject} that {writer} wrote (messages: at least {count}): {fields}"
    );
    let remedy = "if these fields matter, finish the upgrade before you send them, or give a renamed field an alias";
    Check::DroppedFields.finding(Severity::Note, problem, remedy)
}

fn undecodable_finding(reader: &NodeId, failure: &DecodeFailure) -> Finding {
    let DecodeFailure { subject, writer, error, count } = failure;
    let problem =
        format!("{reader} failed to deserialize {subject} that {writer} wrote (failures: at least {count}): {error}");
    let remedy = match error.cause {
        DecodeCause::NeedsNames => {
            "remove `.positional()` from the writer, or `const NAMED: bool = false` from its protocol"
        }
        DecodeCause::OtherPositions(_) => {
            "finish or roll back the upgrade; before changing a type, send it with names, which is the default"
        }
        DecodeCause::UnknownField(_) => "finish or roll back the upgrade; fill a new field only once all nodes know it",
        DecodeCause::OtherNames(_) => {
            "finish or roll back the upgrade; give new fields `#[serde(default)]`, and send a new variant only once \
             all nodes know it"
        }
        DecodeCause::OtherLocalType => "use the same types for the sender and the receiver",
    };
    Check::UndecodableMessages.finding(Severity::Error, problem, remedy)
}
