//! The finding about mailboxes that shed calls.

use super::finding::{Check, Finding, Severity};
use crate::cluster::handle::Cluster;

const MAX_NAMED_MAILBOXES: usize = 5;

pub(crate) fn diagnose_overload(cluster: &Cluster) -> Option<Finding> {
    let mut names = cluster.node.router.overloads.lasting();
    if names.is_empty() {
        return None;
    }
    let count = names.len();
    names.truncate(MAX_NAMED_MAILBOXES);
    let problem = format!(
        "overloaded mailboxes are shedding calls that they cannot answer in time ({count} in total): {}",
        names.join(", ")
    );
    let remedy = "make the calls cheaper, spread them over more keys or instances, or have callers back off after a \
                  `Full` error";
    Some(Check::MailboxOverload.finding(Severity::Warning, problem, remedy))
}
