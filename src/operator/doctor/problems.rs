//! Findings about the problems that a node knows of without probes.

use std::time::Duration;

use super::finding::{Check, Finding, Severity};
use crate::engine::{Event, Liveness, Member, Status};
use crate::time::WallTime;

/// How long a second slot of a timer may be due. Short work that catches up after a takeover is no problem.
const MAX_TIMER_BACKLOG: Duration = Duration::from_secs(10);

/// The finding for a problem that lasts. Those of single roles are left to [`diagnose_roles`](super::diagnose_roles).
pub(crate) fn problem_finding(event: &Event) -> Option<Finding> {
    let (check, severity) = match event {
        Event::Unready { .. } => (Check::Unready, Severity::Warning),
        Event::BalanceDiffers { .. } => (Check::SettingDiffers, Severity::Warning),
        Event::SchemaDiffers { .. } => (Check::SchemaDiffers, Severity::Error),
        Event::KeyFileIgnored { .. } => (Check::KeyFile, Severity::Warning),
        // The correction that is due.
        Event::TimeCorrected { from, to } => {
            let problem = format!("cluster time is {from}, but the clocks of most members show {to}");
            let remedy = "wait a minute for cluster time to adjust to the members' clocks";
            return Some(Check::ClusterTime.finding(Severity::Warning, problem, remedy));
        }
        // That is right for the first node of a cluster.
        Event::FoundedAfterEmptyLookup { .. } => (Check::EmptyLookup, Severity::Note),
        Event::EvictedStillCount { .. } => (Check::EvictedStillCount, Severity::Error),
        Event::DisksAwaited { within: Some(_), .. } => (Check::DisksAwaited, Severity::Warning),
        Event::DisksAwaited { within: None, .. } | Event::RestartWaits { .. } => (Check::DisksAwaited, Severity::Error),
        Event::RolesUndeclared { ends: true, .. } => (Check::RoleUndeclared, Severity::Note),
        Event::RolesUndeclared { ends: false, .. } => (Check::RoleUndeclared, Severity::Warning),
        Event::MajorityLost { .. } => (Check::MajorityLost, Severity::Error),
        Event::DiskReplaced { .. } => (Check::DiskReplaced, Severity::Warning),
        Event::VotersWithoutDisk { .. } => (Check::UnwantedVoters, Severity::Warning),
        Event::HostDiskFails { .. } => (Check::DiskFails, Severity::Warning),
        Event::ServerDown { restarts: true, .. } => (Check::ServerDown, Severity::Warning),
        Event::ServerDown { restarts: false, .. } => (Check::ServerDown, Severity::Error),
        Event::TablesDiffer { .. } => (Check::TablesDiffer, Severity::Warning),
        Event::EntityShardsDiffer { .. } => (Check::SettingDiffers, Severity::Warning),
        Event::NoCommonProtocol { .. } | Event::MemberTooOld { .. } => (Check::NoCommonProtocol, Severity::Error),
        Event::AddressLost { .. } => (Check::Subnet, Severity::Error),
        _ => return None,
    };
    Some(check.finding_from_event(severity, event))
}

/// `probed` are the findings of the probes. They say more about a member that is Down, but may have left it out.
pub(crate) fn diagnose_members(status: &Status, problems: &[Event], probed: &[Finding]) -> Vec<Finding> {
    let is_stalled = |member: &&Member| member.stalled && member.liveness != Liveness::Down;
    let stalled = status.members.iter().filter(is_stalled).map(|Member { node, replica, .. }| {
        let event = Event::Stalled { node: node.clone(), replica: *replica };
        Check::Stalled.finding_from_event(Severity::Warning, &event)
    });
    let is_named = |address| probed.iter().any(|it| it.severity > Severity::Note && it.is_about_peer(address));
    let down = problems.iter().filter_map(|event| {
        let Event::Down { node, replica, .. } = event else { return None };
        let listed = status.members.iter().find(|member| member.replica == *replica);
        let remedy = event.remedy()?;
        (!listed.is_some_and(|member| is_named(member.address)))
            .then(|| Check::Unreachable.finding(Severity::Warning, format!("{node} is Down"), remedy))
    });
    let unconfirmed = status.unconfirmed.then(|| {
        let problem = "this node may have missed a running cluster, so it fails its readiness probe";
        let remedy = "fix discovery, and do not stop any other node until this node passes its readiness probe";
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
        let problem = format!("timer {name} of role {role} is {:.0?} behind schedule", now.since(first));
        let remedy = "look for work that hangs, takes longer than the timer's period, or never calls `done`";
        Check::TimerOverdue.finding(Severity::Warning, problem, remedy)
    })
}

pub(crate) fn presence_full_finding(name: &str, (bytes, quota): (u64, u64)) -> Option<Finding> {
    (bytes >= quota - quota / 10).then(|| {
        let problem = format!("presence {name} uses {bytes} bytes of its quota of {quota} bytes");
        let remedy = "raise its `quota`, track smaller values, or look for entries that leak because their guards are \
                      never dropped";
        Check::PresenceFull.finding(Severity::Warning, problem, remedy)
    })
}
