//! Findings about the problems that a node knows of without probes.

use std::collections::BTreeSet;
use std::time::Duration;

use super::finding::{Check, Finding, Severity};
use crate::engine::{Event, Liveness, Member, Status};
use crate::time::WallTime;

/// How long a second slot of a timer may be due. Short work that catches up after a takeover is no problem.
const MAX_TIMER_BACKLOG: Duration = Duration::from_secs(10);

/// The finding for a problem that lasts. Those of single roles are left to [`diagnose_roles`](super::diagnose_roles).
pub(crate) fn problem_finding(event: &Event) -> Option<Finding> {
    let text = event.to_string();
    let with_remedy = |check: Check, severity, remedy: &str| check.finding(severity, &text, remedy);
    let from_text = |check: Check, severity| check.finding_from_message(severity, &text);
    Some(match event {
        Event::Unready { .. } => {
            with_remedy(Check::Unready, Severity::Warning, "check the load of this host, and its link")
        }
        Event::BalanceDiffers { .. } => {
            with_remedy(Check::SettingDiffers, Severity::Warning, "give all nodes the same `balance`")
        }
        Event::SchemaDiffers { .. } => with_remedy(
            Check::SchemaDiffers,
            Severity::Error,
            "finish or undo the upgrade, or give the new types a table of their own",
        ),
        Event::KeyFileIgnored { .. } => {
            with_remedy(Check::KeyFile, Severity::Warning, "correct the key file, or the next start fails")
        }
        // The correction that is due.
        Event::TimeCorrected { from, to } => Check::ClusterTime.finding(
            Severity::Warning,
            format!("the time of the cluster is {from}, and the clocks of most members show {to}"),
            "wait a minute: the cluster follows these clocks once all members run release 0.1.2 or later",
        ),
        // That is right for the first node of a cluster.
        Event::FoundedAfterEmptyLookup { .. } => from_text(Check::EmptyLookup, Severity::Note),
        Event::EvictedStillCount { .. } => from_text(Check::EvictedStillCount, Severity::Error),
        Event::DisksAwaited { within: Some(_), .. } => from_text(Check::DisksAwaited, Severity::Warning),
        Event::DisksAwaited { within: None, .. } => from_text(Check::DisksAwaited, Severity::Error),
        Event::RolesUndeclared { ends: true, .. } => from_text(Check::RoleUndeclared, Severity::Note),
        Event::RolesUndeclared { ends: false, .. } => from_text(Check::RoleUndeclared, Severity::Warning),
        Event::MajorityLost { .. } => from_text(Check::MajorityLost, Severity::Error),
        Event::DiskReplaced { .. } => from_text(Check::DiskReplaced, Severity::Warning),
        Event::VotersWithoutDisk { .. } | Event::NonVotersVote { .. } => {
            from_text(Check::UnwantedVoters, Severity::Warning)
        }
        Event::HostDiskFails { .. } => from_text(Check::DiskFails, Severity::Warning),
        Event::TablesDiffer { .. } => from_text(Check::TablesDiffer, Severity::Warning),
        Event::EntityShardsDiffer { .. } => from_text(Check::SettingDiffers, Severity::Warning),
        Event::NoCommonProtocol { .. } => from_text(Check::NoCommonProtocol, Severity::Error),
        Event::AddressLost { .. } => from_text(Check::Subnet, Severity::Error),
        _ => return None,
    })
}

/// `probed` are the findings of the probes. They say more about a member that is Down, but may have left it out.
pub(crate) fn diagnose_members(status: &Status, problems: &[Event], probed: &[Finding]) -> Vec<Finding> {
    let is_stalled = |member: &&Member| member.stalled && member.liveness != Liveness::Down;
    let stalled = status.members.iter().filter(is_stalled).map(|Member { node, replica, .. }| {
        let event = Event::Stalled { node: node.clone(), replica: *replica };
        Check::Stalled.finding_from_message(Severity::Warning, &event.to_string())
    });
    let named = probed.iter().filter(|finding| finding.severity > Severity::Note);
    let words: BTreeSet<_> = named.flat_map(|finding| finding.problem.split([' ', '(', ')', ','])).collect();
    let down = problems.iter().filter_map(|event| {
        let Event::Down { node, replica, .. } = event else { return None };
        let listed = status.members.iter().find(|member| member.replica == *replica);
        let remedy = "start it, or check its host and the network; if it will not come back, forget it";
        (!listed.is_some_and(|member| words.contains(&*member.address.to_string())))
            .then(|| Check::Unreachable.finding(Severity::Warning, format!("{node} is Down"), remedy))
    });
    let unconfirmed = status.unconfirmed.then(|| {
        let problem = "this node may have missed a running cluster, so it fails its readiness probe";
        let remedy = "repair the lookup, and stop no other node before this one is confirmed";
        Check::Unconfirmed.finding(Severity::Warning, problem, remedy)
    });
    stalled.chain(down).chain(unconfirmed).collect()
}

/// `owed` are the first two slots that are not done.
pub(crate) fn overdue_timer_finding(
    (role, name): &(String, String),
    owed: [Option<WallTime>; 2],
    now: WallTime,
) -> Option<Finding> {
    let [Some(first), Some(second)] = owed else { return None };
    (now.since(second) >= MAX_TIMER_BACKLOG).then(|| {
        let problem = format!("the timer {name} of role {role} is {:.0?} behind its schedule", now.since(first));
        let remedy = "look for work that hangs, takes longer than the period, or does not call `done`";
        Check::TimerOverdue.finding(Severity::Warning, problem, remedy)
    })
}

pub(crate) fn presence_full_finding(name: &str, (bytes, quota): (u64, u64)) -> Option<Finding> {
    (bytes >= quota - quota / 10).then(|| {
        let problem = format!("the presence {name} holds {bytes} bytes, and takes no more than {quota}");
        let remedy = "raise its `quota`, track smaller values, or look for guards that are never dropped";
        Check::PresenceFull.finding(Severity::Warning, problem, remedy)
    })
}
