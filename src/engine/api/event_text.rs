//! The level, the subject and the texts of each event.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use tracing::Level;

use super::disk::SetAsideReason;
use super::event::Event;
use super::event_description::EventDescription;
use super::reasons::{EvictionReason, StopReason};
use super::status::Unplaced;
use crate::encryption::{KeyId, Mode, NotAuthentic, RekeyReason};
use crate::id::NodeId;
use crate::membership::DownCause;
use crate::roles::RoleOrigin;

const WARN: Level = Level::WARN;
const INFO: Level = Level::INFO;
const DEBUG: Level = Level::DEBUG;

/// Planned moves and restarts cause shorter gaps. Only longer ones are logged as information.
const MIN_ROLE_GAP_FOR_INFO_LOG: Duration = Duration::from_secs(10);

const MAX_NAMED_ROLES: usize = 5;

/// The way out of a wait for disks or voters.
pub(crate) const AWAITED_DISKS_REMEDY: &str =
    "start these nodes, or run `unisono forget NAME` for each one that is permanently gone";

pub(super) const RESTART_REMEDY: &str = "start these nodes; to resume without their data, run `unisono forget NAME` \
                                         for each, or restart this node with `founding.wait_for_disks = \"10s\"`";

const ROLE_COUNT_REMEDY: &str = "run `unisono explain ROLE` to see what the role is waiting for";
const ROLE_SPEC_REMEDY: &str = "use the same spec on all nodes, and give a changed spec a higher `revision`";

/// One line: `problem; remedy`, or only the problem if there is no remedy. Without a final period.
impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.describe().fmt(f)
    }
}

impl Event {
    /// Returns a description of what happened or what is wrong: the event's message without its [remedy](Self::remedy).
    ///
    /// The text is for people, and may change in any version. It is one line without a final period. Control and
    /// direction characters are escaped, as in `Display`.
    pub fn problem(&self) -> String {
        self.describe().problem()
    }

    /// Returns what an operator can do about the event, or `None` if the event suggests no action.
    ///
    /// The text is formatted and escaped like the [problem](Self::problem). `Display` prints `problem; remedy`.
    ///
    /// # Examples
    ///
    /// ```
    /// use unisono::Event;
    ///
    /// let event = Event::StorageFailed { why: "no space left on device".into() };
    /// let remedy = event.remedy().unwrap();
    /// assert_eq!(event.to_string(), format!("{}; {remedy}", event.problem()));
    /// assert_eq!(Event::Ready.remedy(), None);
    /// ```
    pub fn remedy(&self) -> Option<String> {
        self.describe().remedy()
    }

    pub(crate) fn describe(&self) -> EventDescription<'_> {
        self.describe_with(|role| format!("role {role}"))
    }

    /// A warning needs a person, and names a remedy. What a person planned, and what the cluster repairs by itself, is
    /// information. Each warning is named in `docs/operations.md`: `tests/operations/guide.rs` reads these arms to
    /// check that.
    ///
    /// `subject` gives the words for the role that the event is about.
    pub(super) fn describe_with(&self, subject: fn(&str) -> String) -> EventDescription<'_> {
        match self {
            // Members
            Self::Joined { node, replica, .. } => {
                EventDescription::new(INFO, format!("{node} joined")).about_member(node, *replica)
            }
            Self::Suspected { node, replica, .. } => {
                EventDescription::new(DEBUG, format!("{node} is not responding")).about_member(node, *replica)
            }
            Self::Down { node, cause, replica, .. } => {
                let remedy = if matches!(cause, DownCause::Replaced) {
                    "unless the node was restarted on purpose, check why its process exited"
                } else {
                    "restart the node or check its host and the network, and run `unisono forget NAME` only if it is \
                     permanently gone"
                };
                EventDescription::new(WARN, format!("{node} went down"))
                    .with_cause(cause)
                    .about_member(node, *replica)
                    .with_remedy(remedy)
            }
            Self::Left { node, replica, .. } => {
                EventDescription::new(INFO, format!("{node} left")).about_member(node, *replica)
            }
            Self::Rejoined { node, replica, .. } => {
                EventDescription::new(INFO, format!("{node} rejoined")).about_member(node, *replica)
            }
            Self::Stalled { node, replica, .. } => {
                let remedy = "look for code that blocks the async runtime";
                EventDescription::new(WARN, format!("the application on {node} is stalled"))
                    .about_member(node, *replica)
                    .with_remedy(remedy)
            }
            Self::Resumed { node, replica, .. } => {
                EventDescription::new(INFO, format!("the application on {node} is responding again"))
                    .about_member(node, *replica)
            }
            Self::Ready => EventDescription::new(INFO, "this node is ready"),
            Self::Unready { wait } => {
                let what = format!("this node is flapping and accepts no roles for {wait:?}");
                let remedy = "check this host's load and network link";
                EventDescription::new(WARN, what).because("other members repeatedly marked it Down").with_remedy(remedy)
            }
            Self::Converged { view } => {
                EventDescription::new(DEBUG, format!("all members have converged: {}", format_node_name_list(view)))
            }
            Self::BucketsRepaired { replica, rows } => EventDescription::new(
                INFO,
                format!("anti-entropy repair fetched {rows} missing rows from replica {replica}"),
            ),
            Self::IslandsMerged { resurrected } => {
                let problem = format!(
                    "two parts of the cluster merged after running separately, and {resurrected} removed rows \
                     reappeared"
                );
                EventDescription::new(INFO, problem)
            }
            Self::TableCreatedTwice { table } => {
                let problem = format!("two nodes both initialized table {table:?} while disconnected from each other");
                let remedy = "check the table's rows, and set `founding.min_nodes` or `founding.join_only` so that no \
                              node bootstraps a cluster alone";
                EventDescription::new(WARN, problem).with_remedy(remedy)
            }
            Self::TablesDiffer { node, lasted } => {
                let problem =
                    format!("some rows have differed between this node and {node} for {} s", lasted.as_secs());
                let remedy = "check that TCP is allowed in both directions, and that the link has enough bandwidth for \
                              the write rate";
                EventDescription::new(WARN, problem).with_remedy(remedy)
            }
            Self::Evicted { replica, why: why @ EvictionReason::Quota } => {
                let remedy = "restart that node before it reconnects";
                EventDescription::new(WARN, format!("replica {replica} was evicted early"))
                    .with_cause(why)
                    .with_remedy(remedy)
            }
            Self::Evicted { replica, why } => {
                // `Event::Left` reports a member that left.
                let level = if matches!(why, EvictionReason::Leaves | EvictionReason::Left) { DEBUG } else { INFO };
                EventDescription::new(level, format!("replica {replica} was evicted")).with_cause(why)
            }

            // The start and the end of this node
            Self::Unconfirmed { strategy, error } => {
                let why = match (strategy, error) {
                    (Some(strategy), Some(why)) => format!("discovery strategy {strategy} is failing: {why}"),
                    (Some(strategy), None) => format!("discovery strategy {strategy} has not answered yet"),
                    (None, _) => "it is still contacting the discovered nodes".to_owned(),
                };
                let problem = format!(
                    "this node may have missed a running cluster, so it fails its readiness probe and starts no role \
                     that needs a majority: {why}"
                );
                let remedy = "fix discovery, and do not stop any other node until this node passes its readiness probe";
                EventDescription::new(WARN, problem).with_remedy(remedy)
            }
            Self::Confirmed => EventDescription::new(
                INFO,
                "this node has confirmed its cluster membership, and now passes its readiness probe",
            ),
            Self::FoundedWithoutCarrier { interface } => {
                let problem = format!(
                    "this node bootstrapped a cluster while network interface {interface} had no carrier (its link was \
                     down)"
                );
                let remedy = "if the cluster has other hosts, set `founding.min_nodes` to a majority of the voters";
                EventDescription::new(WARN, problem).with_remedy(remedy)
            }
            Self::FoundedAfterEmptyLookup { strategy } => {
                let what = "this node bootstrapped a new cluster";
                let remedy = "if other nodes are running, fix that strategy's settings";
                EventDescription::new(WARN, what)
                    .because(format_args!("discovery strategy {strategy} found no nodes"))
                    .with_remedy(remedy)
            }
            Self::MachineTaken { why, left: Some(left) } => {
                let what = format!(
                    "the cloud provider will reclaim this machine in {left:.0?}, so this node is leaving the \
                     cluster"
                );
                EventDescription::new(INFO, what).with_cause(why)
            }
            Self::MachineTaken { why, .. } => {
                let what = "the cloud provider will reclaim this machine, so this node is leaving the cluster";
                EventDescription::new(INFO, what).with_cause(why)
            }
            Self::RowsLost { rows } => {
                let problem = format!(
                    "this node has left with {rows} rows that are not known to be replicated to any other node"
                );
                let remedy = "write these rows again, and in future keep another member running and reachable until \
                              the node has left, or use durable tables";
                EventDescription::new(WARN, problem).with_remedy(remedy)
            }

            // Disks
            Self::StorageFailed { why } => {
                let remedy = "free space on that disk, or replace it";
                EventDescription::new(WARN, format!("this node cannot write to its data directory: {why}"))
                    .with_remedy(remedy)
            }
            Self::StorageResumed => EventDescription::new(INFO, "the data directory is writable and up to date again"),
            Self::StoredTypesDiffer { table, stored, ours } => {
                let problem = format!(
                    "the rows of table {table:?} were stored as {stored:?}, but this node reads them as {ours:?}"
                );
                let remedy = "read the rows with the old types and copy them to a new table, or, if the new types read \
                              the stored bytes correctly, pass the stored type string to \
                              `TableConfig::accept_stored_types`";
                EventDescription::new(WARN, problem).with_remedy(remedy)
            }
            Self::DataSetAside { path, reason } => {
                let what = format!("the data file was quarantined as {path:?}");
                let remedy = if matches!(reason, SetAsideReason::Stale { .. } | SetAsideReason::Replaced) {
                    "delete that file if no rows are missing, or run `unisono doctor` to see how to recover them"
                } else {
                    "check the disk, and delete that file if no rows are missing"
                };
                EventDescription::new(WARN, what).because(reason).with_remedy(remedy)
            }
            Self::DirectoryCopied { node } => {
                let what = "this node is shutting down";
                let remedy = "set `storage.detach` to run the copy on its own, or join with an empty directory";
                EventDescription::new(WARN, what)
                    .because(format_args!("it and live member {node} use copies of the same data directory"))
                    .with_remedy(remedy)
            }
            Self::RestartWaits { nodes } => {
                EventDescription::new(WARN, format!("this node {}", describe_restart_wait(nodes)))
                    .with_remedy(RESTART_REMEDY)
            }
            Self::DisksAwaited { nodes, within } => {
                let (level, wait) = match within {
                    Some(within) => {
                        (INFO, format!("after a full-cluster restart, saved entities and jobs wait up to {within:?}"))
                    }
                    None => (
                        WARN,
                        "after a full-cluster restart, roles, entities and jobs that need a majority wait".to_owned(),
                    ),
                };
                let problem = format!("{wait} for the disks of {}", format_node_name_list(nodes));
                EventDescription::new(level, problem).with_remedy(AWAITED_DISKS_REMEDY)
            }
            Self::DisksGivenUp { nodes, waited } => {
                let nodes = format_node_name_list(nodes);
                let problem =
                    format!("the cluster resumes without the disks of {nodes}, which did not rejoin within {waited:?}");
                let remedy = "expect conflicting versions of saved entities and repeated jobs if these nodes return, \
                              and raise `founding.wait_for_disks` to wait longer";
                EventDescription::new(WARN, problem).with_remedy(remedy)
            }
            Self::RolesUndeclared { roles, ends } => {
                let remedy = if *ends {
                    "such a role stops within five minutes; to keep it, declare it on a node that stays, or call \
                     `add_role`"
                } else {
                    "run `unisono reset-role NAME`, or set `declarative_roles` on all nodes"
                };
                let (named, others) = roles.split_at(roles.len().min(MAX_NAMED_ROLES));
                let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
                let problem = format!(
                    "no member's configuration declares the role spec that is still in effect for {}{more}",
                    named.join(", ")
                );
                EventDescription::new(WARN, problem).with_remedy(remedy)
            }
            Self::RoleKeepsOwnArguments { role, revision } => {
                let problem = format!(
                    "{} keeps this node's arguments here, although revision {revision} of its spec has others",
                    subject(role)
                );
                let remedy = "finish the deployment, or call `add_role` to change the arguments on all nodes";
                EventDescription::new(WARN, problem).about_role(role).with_remedy(remedy)
            }
            Self::MajorityLost { nodes } => {
                let nodes = format_node_name_list(nodes);
                let problem =
                    format!("quorum is lost: this node's side of the cluster has no majority without {nodes}");
                EventDescription::new(WARN, problem).with_remedy(AWAITED_DISKS_REMEDY)
            }
            Self::DiskReplaced { node } => {
                let problem = format!(
                    "{node} rejoined without its previous disk, so the latest saved entity states and jobs may be \
                     missing"
                );
                let remedy = "if its volume is not mounted, restart the node with that volume, and check for \
                              conflicting versions of saved entities";
                EventDescription::new(WARN, problem).with_remedy(remedy)
            }
            Self::VotersWithoutDisk { nodes, entity } => {
                let nodes = format_node_name_list(nodes);
                let problem = format!(
                    "members without a data directory count towards the majority, so the saved state of {entity} can \
                     diverge after a full-cluster restart"
                );
                let remedy = format!("set `founding.non_voting` or `storage.data_dir` on {nodes}");
                EventDescription::new(WARN, problem).with_remedy(remedy)
            }
            Self::MemberTooOld { node, ends } => {
                let problem = format!("member {node} runs a release older than 0.2.0");
                let description = if *ends {
                    EventDescription::new(WARN, "this node is shutting down").because(problem)
                } else {
                    EventDescription::new(WARN, problem)
                };
                description.with_remedy("upgrade all members to 0.2.0 first")
            }
            Self::DiskListLags { waited } => {
                let problem = format!(
                    "this node's disk is slow, and has not recorded a new member within {waited:?}, so a restart after \
                     a power failure would not wait for that member"
                );
                EventDescription::new(WARN, problem).with_remedy("check the disk's I/O load")
            }
            Self::HostDiskFails { node, entity } => {
                let problem = format!(
                    "the disk of {node} is failing or hanging, so its instances of {entity} move to members with \
                     healthy disks"
                );
                EventDescription::new(WARN, problem).with_remedy("free space on that disk, or repair it")
            }

            // Time
            Self::ClockAhead { replica, ahead } => {
                let problem = format!("the clock of replica {replica} is {ahead:.1?} ahead of cluster time");
                EventDescription::new(WARN, problem).with_remedy("synchronize its host's clock with NTP")
            }
            Self::TimeCorrected { from, to } => {
                let problem = format!("cluster time jumped from {from} to {to}");
                EventDescription::new(WARN, problem).with_remedy("check the clocks of all hosts")
            }
            Self::TimerRewound { role, name, until } => {
                let what = format!("timer {name} of role {role} may repeat its ticks scheduled up to {until}");
                EventDescription::new(WARN, what)
                    .because("cluster time jumped backwards")
                    .with_remedy("check the clocks of all hosts")
            }

            // Roles
            Self::RoleStarted { role, .. } => {
                EventDescription::new(INFO, format!("{} started on this node", subject(role))).about_role(role)
            }
            Self::RoleTokenRaised { role, token } => {
                EventDescription::new(DEBUG, format!("{} received a higher fencing token: {token}", subject(role)))
                    .about_role(role)
            }
            Self::RoleMoves { role, to } => EventDescription::new(
                INFO,
                format!("{} is moving from this node to {}", subject(role), format_node_name_list(to)),
            )
            .about_role(role),
            Self::RoleStays { role } => {
                EventDescription::new(INFO, format!("{} stays on this node instead of moving", subject(role)))
                    .because("a long call or a job is still running")
                    .about_role(role)
            }
            Self::RoleStopped { role, why } => {
                let what = format!("{} stopped on this node", subject(role));
                if matches!(why, StopReason::Failed { .. }) {
                    EventDescription::new(WARN, what)
                        .with_cause(why)
                        .about_role(role)
                        .with_remedy("fix the cause of this failure")
                } else {
                    EventDescription::new(INFO, what).with_cause(why).about_role(role)
                }
            }
            Self::RoleCleanupFailed { role, why } => {
                let remedy = "fix the cause of this failure, and check the role's last writes";
                EventDescription::new(WARN, format!("{} failed while it was stopping: {why}", subject(role)))
                    .about_role(role)
                    .with_remedy(remedy)
            }
            Self::ServerDown { table, why, restarts: true } => {
                EventDescription::new(WARN, format!("the server of table {table} has failed, and restarts: {why}"))
                    .with_remedy("fix the cause of this failure")
            }
            Self::ServerDown { table, why, restarts: false } => {
                EventDescription::new(WARN, format!("the server of table {table} has given up: {why}"))
                    .with_remedy("fix the cause of this failure, and call `serve` again")
            }
            Self::HandoverTimedOut { role, after } => {
                let problem = format!(
                    "{} is stopping although its replacement on another node is not up after {after:.1?}",
                    subject(role)
                );
                let remedy =
                    "set `leave_timeout`, and any shutdown deadline, to more than twice the role's startup time";
                EventDescription::new(WARN, problem).about_role(role).with_remedy(remedy)
            }
            Self::RoleAborted { role, after } => {
                let what = format!("{} was aborted on this node", subject(role));
                let remedy = "make the role's task check `stopped()` more often, or raise `stop_grace` and any \
                              shutdown deadline";
                EventDescription::new(WARN, what)
                    .because(format_args!("it did not stop within {after:.1?}"))
                    .about_role(role)
                    .with_remedy(remedy)
            }
            Self::RoleSpecDiffers { role, standing, declared, origin } if standing.revision == declared.revision => {
                // Of two specs with one revision, the order of arrival decides which one is in force.
                let level = if matches!(origin, RoleOrigin::Configuration) { WARN } else { INFO };
                let revision = declared.revision;
                let problem = format!(
                    "{} runs with a different spec than this node declares, although both have revision {revision}",
                    subject(role)
                );
                EventDescription::new(level, problem).about_role(role).with_remedy(ROLE_SPEC_REMEDY)
            }
            Self::RoleSpecDiffers { role, standing, declared, .. } => {
                let problem = format!(
                    "{} runs with revision {} of its spec, but this node declares revision {}",
                    subject(role),
                    standing.revision,
                    declared.revision
                );
                EventDescription::new(INFO, problem).about_role(role).with_remedy(ROLE_SPEC_REMEDY)
            }
            Self::RoleRemoved { role, revision, .. } => {
                let what = format!("{} is not running although this node declares it", subject(role));
                let remedy = "remove the role from the configuration, or raise its `revision` there";
                EventDescription::new(WARN, what)
                    .with_cause(format_args!("it was removed at revision {revision}"))
                    .about_role(role)
                    .with_remedy(remedy)
            }
            Self::BalanceDiffers { standing, declared } => {
                let problem = format!(
                    "the cluster uses the balancing mode `{standing}`, but this node is configured with `{declared}`"
                );
                EventDescription::new(WARN, problem).with_remedy("set the same `balance` on all nodes")
            }
            Self::RoleUnplaced { role, kind, why } => {
                // While a cluster starts, it is smaller than the partition policy of some roles asks for.
                let level = if matches!(why, Unplaced::Partition) { INFO } else { WARN };
                let what = format!("{} of kind {kind} cannot be placed on any node", subject(role));
                EventDescription::new(level, what).with_cause(why).about_role(role).with_remedy(why.remedy())
            }
            Self::RolePlaced { role } => {
                EventDescription::new(INFO, format!("{} is assigned to a node again", subject(role))).about_role(role)
            }
            Self::RoleStartSlow { role, lasted } => {
                let problem = format!("{} has been starting on this node for {lasted:.0?}", subject(role));
                EventDescription::new(WARN, problem).about_role(role).with_remedy("check what its task is waiting for")
            }
            Self::RoleGaveUp { role, node, why, replica, .. } => {
                let what = format!("{node} gave up {} after too many failures", subject(role));
                EventDescription::new(WARN, what)
                    .with_cause(why)
                    .about_member(node, *replica)
                    .about_role(role)
                    .with_remedy("fix the cause of these failures")
            }
            Self::RoleExclusionOver { role, node, replica, .. } => {
                EventDescription::new(DEBUG, format!("{node} is eligible to run {} again", subject(role)))
                    .about_member(node, *replica)
                    .about_role(role)
            }
            Self::RoleOverlap { role, instances, lasted, over } => {
                let runs = if *over { "ran" } else { "has run" };
                let problem = format!(
                    "{} {runs} {instances} instances at once for {lasted:.1?}, more than its spec allows",
                    subject(role)
                );
                if *over {
                    EventDescription::new(INFO, problem).about_role(role)
                } else {
                    EventDescription::new(WARN, problem).about_role(role).with_remedy(ROLE_COUNT_REMEDY)
                }
            }
            Self::RoleGap { role, missing, lasted, over } => {
                let (level, lacks) = if *over { (INFO, "was missing") } else { (WARN, "has been missing") };
                let level = if *lasted < MIN_ROLE_GAP_FOR_INFO_LOG { DEBUG } else { level };
                let instances = if *missing == 1 { "instance" } else { "instances" };
                let text = EventDescription::new(
                    level,
                    format!("{} {lacks} {missing} {instances} for {lasted:.1?}", subject(role)),
                )
                .about_role(role);
                if *over { text } else { text.with_remedy(ROLE_COUNT_REMEDY) }
            }
            Self::EvictedStillCount { nodes } => {
                let nodes = format_node_name_list(nodes);
                let what = "this node's side of the cluster has no majority";
                let remedy = "run `unisono forget NAME` for each one that is permanently gone";
                EventDescription::new(WARN, what)
                    .because(format_args!("evicted nodes still count as voters: {nodes}"))
                    .with_remedy(remedy)
            }
            Self::HandoverIncomplete { role, replica, waited } => {
                let problem = format!(
                    "{} is starting after a wait of {waited:.1?}, although writes from its previous host \
                     {replica} may be missing",
                    subject(role)
                );
                EventDescription::new(WARN, problem)
                    .about_role(role)
                    .with_remedy("check TCP connectivity between the members")
            }

            // Entities and jobs
            Self::EntityConflicts { entity, resolved, kept } => {
                let problem = format!(
                    "saved entities of type {entity} had conflicting versions: {resolved} resolved, {kept} kept in the \
                     table entity:{entity}/kept"
                );
                let remedy = "reapply any lost updates from that table, then remove its rows";
                if *kept == 0 {
                    EventDescription::new(INFO, problem)
                } else {
                    EventDescription::new(WARN, problem).with_remedy(remedy)
                }
            }
            Self::EntityStartSlow { entity, lasted } => {
                let problem = format!("an entity of type {entity} has been starting for {lasted:.0?}");
                EventDescription::new(WARN, problem).with_remedy("run `unisono doctor` to see the entity's key")
            }
            Self::EntityAborted { entity, after } => {
                let what = format!("an entity of type {entity} was aborted");
                let remedy = "make the entity return as soon as its mailbox closes, or raise `stop_grace`";
                EventDescription::new(WARN, what)
                    .because(format_args!("it did not stop within {after:.1?}"))
                    .with_remedy(remedy)
            }
            Self::EntityRetries { entity, why } => {
                let problem = format!(
                    "an alarm or outbox job delivery of entity type {entity} failed and will be retried: {why}"
                );
                EventDescription::new(WARN, problem).with_remedy("fix the cause of this error")
            }
            Self::JobFailed { queue, why } => {
                let problem = format!("a job in queue {queue} failed permanently and was dead-lettered: {why}");
                let remedy = "find it with `unisono jobs QUEUE`, then `retry` or `discard` it";
                EventDescription::new(WARN, problem).with_remedy(remedy)
            }
            Self::JobInterrupted { queue, id } => {
                EventDescription::new(WARN, format!("job {id} in queue {queue} was interrupted and will run again"))
                    .because("it outlasted the shutdown grace period")
                    .with_remedy("raise the queue's `stop_grace`, or make the job shorter")
            }
            Self::JobsMayRepeat { queue } => {
                let problem = format!("an evicted member rejoined, so finished jobs in queue {queue} may run again");
                EventDescription::new(WARN, problem).with_remedy("check the effects of jobs that are not idempotent")
            }

            // Addresses and links
            Self::LinkBroken { from, to, over, replica, .. } => {
                let problem = match over {
                    Some(over) => format!("{from} and {to} cannot reach each other, so {over} relays their messages"),
                    None => format!("{from} and {to} cannot reach each other, and no member relays their messages"),
                };
                EventDescription::new(WARN, problem)
                    .about_member(to, *replica)
                    .with_remedy("check the firewalls and routes between the two nodes")
            }
            Self::LinkRestored { from, to, lasted, replica, .. } => {
                EventDescription::new(INFO, format!("{from} and {to} can reach each other again after {lasted:.1?}"))
                    .about_member(to, *replica)
            }
            Self::CastsDropped { to, why, count } => {
                let problem =
                    format!("{count} casts (one-way messages) were dropped, the last one addressed to {to:?}: {why}");
                EventDescription::new(WARN, problem).with_remedy(why.remedy())
            }
            Self::LookedUp { strategy, error: Some(why), .. } => {
                EventDescription::new(DEBUG, format!("discovery strategy {strategy} failed")).with_cause(why)
            }
            Self::LookedUp { strategy, found, took, .. } => EventDescription::new(
                DEBUG,
                format!("discovery strategy {strategy} found {found} addresses in {took:.1?}"),
            ),
            Self::OtherCluster { address, name: Some(name) } => EventDescription::new(
                INFO,
                format!("the node at {address} belongs to the cluster {name} and is ignored"),
            ),
            Self::OtherCluster { address, .. } => {
                EventDescription::new(INFO, format!("the node at {address} belongs to another cluster and is ignored"))
            }
            Self::Unanswered { address, answers: false } => {
                let problem = format!("the node at {address} sends discovery beacons but does not answer");
                EventDescription::new(WARN, problem).with_remedy("open its port for UDP and TCP in the firewall")
            }
            Self::Unanswered { address, .. } => {
                let remedy = "make sure that the network path allows UDP datagrams of 1,200 bytes";
                let problem = format!(
                    "the node at {address} answers small datagrams only, so the network may be dropping larger ones"
                );
                EventDescription::new(WARN, problem).with_remedy(remedy)
            }
            Self::CannotJoin { address, why } => {
                let problem = format!("the node at {address} answers, but cannot be joined: {}", why.problem());
                EventDescription::new(WARN, problem).with_remedy(why.remedy())
            }
            Self::LoopbackOnly { peer } => {
                let remedy = "set `net` to the subnet that the nodes share";
                EventDescription::new(WARN, format!("this node listens on loopback, so it cannot reach {peer}"))
                    .with_remedy(remedy)
            }
            Self::OtherIpVersion { own, peer } => {
                let (version, subnet) = if own.is_ipv4() { ("IPv6", "::/0") } else { ("IPv4", "0.0.0.0/0") };
                let problem =
                    format!("this node listens at {own}, but discovery finds only {version} addresses, such as {peer}");
                EventDescription::new(WARN, problem)
                    .with_remedy(format!("set `net` to an {version} subnet alone, such as \"{subnet}\""))
            }
            Self::AddressLost { address } => {
                let problem = format!("this host lost the address {address}, on which this node listens");
                EventDescription::new(WARN, problem)
                    .with_remedy("give the host an address in one of the subnets in `net`")
            }
            Self::AddressChanged { old, new } => {
                EventDescription::new(INFO, format!("this node now listens on {new} instead of {old}"))
            }

            // Nodes that contradict each other
            Self::NameTaken { node, address, keeps: true, .. } => {
                let problem =
                    format!("{node} at {address} has the same name or address as this node, and is not admitted");
                EventDescription::new(WARN, problem).with_remedy("give that node a unique name and address")
            }
            Self::NameTaken { node, address, .. } => {
                let problem = format!("{node} at {address} has the same name or address as this node");
                EventDescription::new(WARN, problem).with_remedy("give this node a unique name and address")
            }
            Self::ReplicaChanged { old, new } => {
                let problem = format!("another process used the replica id {old}, so this node continues as {new}");
                EventDescription::new(WARN, problem)
                    .with_remedy("do not clone or restore a machine while a node is running on it")
            }
            Self::EntityShardsDiffer { entity, standing, declared } => {
                let problem = format!(
                    "entity type {entity} keeps its {standing} shards, although this node is configured with \
                     {declared}"
                );
                let remedy = "fix this node's shard count, or change the count with a full-cluster restart";
                EventDescription::new(WARN, problem).with_remedy(remedy)
            }
            Self::SchemaDiffers { table, node, ours, theirs, replica, .. } => {
                let problem = format!(
                    "{node} uses the types {theirs} for table {table}, not {ours}, so neither node reads the other's \
                     rows"
                );
                let remedy = "finish or roll back the upgrade, or use a new table for the new types";
                EventDescription::new(WARN, problem).about_member(node, *replica).with_remedy(remedy)
            }
            Self::NoCommonProtocol { address, theirs, ours } => {
                let problem = format!("the node at {address} speaks protocol {theirs}, but this node speaks {ours}");
                EventDescription::new(WARN, problem).with_remedy("upgrade the older node")
            }

            // Keys
            Self::NotAuthentic { address, why } => {
                let (problem, remedy) = describe_not_authentic(*address, *why);
                EventDescription::new(WARN, problem).with_remedy(remedy)
            }
            Self::KeyRefused { address, keys } => {
                let (problem, remedy) = describe_key_refusal(*address, keys);
                EventDescription::new(WARN, problem).with_remedy(remedy)
            }
            Self::KeysChanged { keys, mode } => {
                let plain = if *mode == Mode::Require && !keys.is_empty() { "rejects" } else { "accepts" };
                let keys = KeyId::format_list(keys);
                EventDescription::new(INFO, format!("this node now holds {keys}, and {plain} unencrypted traffic"))
            }
            Self::KeyFileIgnored { why } => {
                let what = "this node cannot reload its key file, and keeps its current keys";
                EventDescription::new(WARN, what)
                    .with_cause(why)
                    .with_remedy("fix the key file, or the next start will fail")
            }
            Self::Rekeyed { why } => {
                let cause = match why {
                    RekeyReason::CounterExhausted => "a datagram nonce counter was exhausted",
                    RekeyReason::TooManySenders => "its replay protection reached its limit of remembered past peers",
                    RekeyReason::KeyRemoved => {
                        "an authentic datagram was rejected as a replay, possibly through tampering by a holder of a \
                         removed cluster key"
                    }
                    RekeyReason::Restored => "it reused nonces after a restore from a memory snapshot",
                };
                let what = "this node derived new session keys";
                if matches!(why, RekeyReason::Restored) {
                    let remedy = "do not restore a machine from a snapshot that contains a running node";
                    EventDescription::new(WARN, what).because(cause).with_remedy(remedy)
                } else {
                    EventDescription::new(INFO, what).because(cause)
                }
            }
        }
    }
}

/// The problem and its remedy.
fn describe_not_authentic(address: SocketAddr, why: NotAuthentic) -> (String, String) {
    let (what, remedy) = match why {
        NotAuthentic::UnknownKey(key) => {
            (format!("uses key {key}, which this node lacks"), "give both nodes a common key")
        }
        NotAuthentic::BadTag => {
            ("sends datagrams that fail authentication".to_owned(), "give both nodes the same cluster name")
        }
        NotAuthentic::PlainHere => ("uses no cluster key".to_owned(), "give it one of this node's keys"),
        NotAuthentic::NoKeyHere => ("uses a cluster key, but this node has none".to_owned(), "give this node that key"),
    };
    (format!("the process at {address} {what}"), format!("if it belongs to this cluster, {remedy}"))
}

/// The problem and its remedy.
pub(super) fn describe_key_refusal(address: SocketAddr, keys: &[KeyId]) -> (String, &'static str) {
    if keys.is_empty() {
        let problem = format!("the node at {address} requires a cluster key, but this node has none");
        (problem, "give this node the cluster key")
    } else {
        (
            format!("the node at {address} does not accept this node's {}", KeyId::format_list(keys)),
            "give both nodes a common key",
        )
    }
}

pub(crate) fn format_node_name_list(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ")
}

/// A clause without its subject, which is the waiting node.
pub(super) fn describe_restart_wait(nodes: &[NodeId]) -> String {
    let nodes = format_node_name_list(nodes);
    format!("has found no running cluster, and waits for the disks of {nodes}, which may hold newer data")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::ReplicaId;
    use crate::roles::RoleSpec;

    const REPLICA: ReplicaId = ReplicaId(0xbee);

    fn node(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    fn assert_logged(event: &Event, level: Level, text: &str) {
        assert_eq!((event.to_string().as_str(), event.describe().level), (text, level));
    }

    #[test]
    fn members_are_named() {
        let (gary, replica) = (node("gary"), REPLICA);
        assert_logged(&Event::Joined { node: gary.clone(), replica }, Level::INFO, "gary joined");
        let cause = DownCause::ToldBy(node("larry"));
        let problem = format!("gary went down: {cause}");
        let down = Event::Down { node: gary.clone(), replica, cause };
        assert_eq!((down.problem(), down.describe().level), (problem, Level::WARN));
        assert!(down.remedy().unwrap().contains("`unisono forget NAME`"));
        let view = vec![gary.clone(), node("mary")];
        assert_logged(&Event::Converged { view }, Level::DEBUG, "all members have converged: gary, mary");
        let broken = Event::LinkBroken { from: node("larry"), to: gary.clone(), replica, over: Some(node("mary")) };
        let text = "larry and gary cannot reach each other, so mary relays their messages; check the firewalls and \
                    routes between the two nodes";
        assert_logged(&broken, Level::WARN, text);
        assert_eq!(broken.describe().member, Some((&gary, replica)));
    }

    #[test]
    fn a_semicolon_in_user_text_stays_in_the_problem() {
        let message = "no paper; call\nBob".to_owned();
        let failed = Event::RoleStopped { role: "gate".to_owned(), why: StopReason::Failed { message } };
        assert_eq!(failed.problem(), r"role gate stopped on this node: no paper; call\nBob");
        assert_eq!(failed.remedy().as_deref(), Some("fix the cause of this failure"));
        let text = r"role gate stopped on this node: no paper; call\nBob; fix the cause of this failure";
        assert_eq!(failed.to_string(), text);

        let placed = Event::RolePlaced { role: "a; b".to_owned() };
        assert_eq!((placed.problem(), placed.remedy()), (placed.to_string(), None));
    }

    #[test]
    fn the_cause_is_not_found_by_searching_user_text() {
        let why = "line 3, because of a tab".to_owned();
        assert_eq!(Event::StorageFailed { why }.describe().what_and_cause(), None);
        let aborted = Event::RoleAborted { role: "gate".to_owned(), after: Duration::from_secs(5) };
        let parts = ("role gate was aborted on this node".to_owned(), "it did not stop within 5.0s".to_owned());
        assert_eq!(aborted.describe().what_and_cause(), Some(parts));
    }

    #[test]
    fn an_eviction_is_information_unless_it_is_early_or_the_member_left() {
        let evicted = |why| Event::Evicted { replica: REPLICA, why };
        let text = "replica 0000000000000bee was evicted: it was Down for too long";
        assert_logged(&evicted(EvictionReason::DownTooLong), Level::INFO, text);
        assert_eq!(evicted(EvictionReason::Quota).describe().level, Level::WARN);
        let left = [EvictionReason::Leaves, EvictionReason::Left];
        assert_eq!(left.map(|why| evicted(why).describe().level), [Level::DEBUG; 2]);
    }

    #[test]
    fn only_a_gap_that_lasts_is_a_warning() {
        let gap = |lasted, over| Event::RoleGap { role: "gate".to_owned(), missing: 1, lasted, over };
        let short = gap(Duration::from_millis(1_230), true);
        assert_logged(&short, Level::DEBUG, "role gate was missing 1 instance for 1.2s");
        let text = format!("role gate has been missing 1 instance for 10.0s; {ROLE_COUNT_REMEDY}");
        assert_logged(&gap(MIN_ROLE_GAP_FOR_INFO_LOG, false), Level::WARN, &text);
        assert_eq!((short.describe().role, short.describe().member), (Some("gate"), None));
    }

    #[test]
    fn specs_that_differ_need_a_person_only_if_their_revisions_are_equal() {
        let differs = |standing: u64, origin| Event::RoleSpecDiffers {
            role: "gate".to_owned(),
            standing: Box::new(RoleSpec { revision: standing, ..RoleSpec::new("gate") }),
            origin,
            declared: Box::new(RoleSpec { revision: 2, ..RoleSpec::new("gate") }),
        };
        let newer = differs(3, RoleOrigin::Configuration);
        let problem = "role gate runs with revision 3 of its spec, but this node declares revision 2";
        assert_logged(&newer, Level::INFO, &format!("{problem}; {ROLE_SPEC_REMEDY}"));
        assert_eq!(differs(2, RoleOrigin::RunTime).describe().level, Level::INFO);
        assert_eq!(differs(2, RoleOrigin::Configuration).describe().level, Level::WARN);
    }

    #[test]
    fn a_new_replica_id_is_a_warning_that_names_both() {
        let changed = Event::ReplicaChanged { old: REPLICA, new: ReplicaId(0xcafe) };
        let text = "another process used the replica id 0000000000000bee, so this node continues as 000000000000cafe; \
                    do not clone or restore a machine while a node is running on it";
        assert_logged(&changed, Level::WARN, text);
    }

    #[test]
    fn warnings_say_what_to_do() {
        let address = ([10, 0, 0, 5], 4_871).into();
        let taken = Event::NameTaken { node: node("gary"), other: REPLICA, address, keeps: false };
        let text =
            "gary at 10.0.0.5:4871 has the same name or address as this node; give this node a unique name and address";
        assert_logged(&taken, Level::WARN, text);
        let silent = Event::Unanswered { address, answers: false };
        let text = "the node at 10.0.0.5:4871 sends discovery beacons but does not answer; open its port for UDP and \
                    TCP in the firewall";
        assert_logged(&silent, Level::WARN, text);
    }
}
