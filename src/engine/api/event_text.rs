//! Events as text for people.
//!
//! ```text
//!   Event ─▶ EventText ─┬─ level ───▶ warn, info or debug in the log
//!                       ├─ problem ─┬▶ "problem; remedy" in the log, and the two texts of a finding
//!                       └─ remedy ──┘
//! ```

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use tracing::Level;

use super::event::Event;
use super::reasons::{EvictionReason, StopReason};
use super::status::Unplaced;
use crate::id::NodeId;
use crate::roles::RoleOrigin;
use crate::seal::{KeyId, Mode, NotAuthentic, RekeyReason};
use crate::util::text::Escaped;

const WARN: Level = Level::WARN;
const INFO: Level = Level::INFO;
const DEBUG: Level = Level::DEBUG;

/// Planned moves and restarts cause shorter gaps. Only longer ones are logged as information.
const MIN_ROLE_GAP_FOR_INFO_LOG: Duration = Duration::from_secs(10);

const MAX_NAMED_ROLES: usize = 5;

/// The way out of a wait for disks or voters.
pub(crate) const AWAITED_DISKS_REMEDY: &str =
    "start these nodes, or run `unisono forget NAME` for each that is gone for good";

const ROLE_COUNT_REMEDY: &str = "see what it waits for with `unisono explain`";
const ROLE_SPEC_REMEDY: &str = "make the configurations equal, and give a changed spec a higher `revision`";

/// The log level and the texts of an event. The texts are not escaped yet.
struct EventText {
    level: Level,
    problem: String,
    remedy: Option<String>,
}

impl EventText {
    fn new(level: Level, problem: impl Into<String>) -> Self {
        Self { level, problem: problem.into(), remedy: None }
    }

    fn with_remedy(self, remedy: impl Into<String>) -> Self {
        Self { remedy: Some(remedy.into()), ..self }
    }
}

/// One line: `problem; remedy`, or only the problem if there is no remedy. Without a final period.
impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let EventText { problem, remedy, .. } = self.text();
        match remedy {
            Some(remedy) => write!(f, "{}; {}", Escaped(problem), Escaped(remedy)),
            None => write!(f, "{}", Escaped(problem)),
        }
    }
}

impl Event {
    /// What happened or what is wrong: the event's message without its [remedy](Self::remedy).
    ///
    /// The text is for people, and may change in any version. It is one line without a final period. Control and
    /// direction characters are escaped, as in `Display`.
    pub fn problem(&self) -> String {
        Escaped(self.text().problem).to_string()
    }

    /// What an operator can do about the event, or `None` if the event suggests no action.
    ///
    /// The text is formatted and escaped like the [problem](Self::problem). `Display` prints `problem; remedy`.
    pub fn remedy(&self) -> Option<String> {
        self.text().remedy.map(|remedy| Escaped(remedy).to_string())
    }

    /// The level at which the event is logged.
    pub(crate) fn log_level(&self) -> Level {
        self.text().level
    }

    /// A warning needs a person, and names a remedy. What a person planned, and what the cluster repairs by itself, is
    /// information. Each warning is named in `docs/operations.md`: `tests/operations/guide.rs` reads these arms to
    /// check that.
    ///
    /// The event log splits a line into what happened and its cause, at the first `: ` or `, because `. And
    /// `EventLines` replaces the words `role NAME` for a shard.
    fn text(&self) -> EventText {
        match self {
            // Members
            Self::Joined { node, .. } => EventText::new(INFO, format!("{node} joined")),
            Self::Suspected { node, .. } => EventText::new(DEBUG, format!("{node} does not answer")),
            Self::Down { node, cause, .. } => {
                let remedy = "restart the node or check its host and the network, and run `unisono forget NAME` only \
                              if it is permanently gone";
                EventText::new(WARN, format!("{node} went down: {cause}")).with_remedy(remedy)
            }
            Self::Left { node, .. } => EventText::new(INFO, format!("{node} left")),
            Self::Rejoined { node, .. } => EventText::new(INFO, format!("{node} came back")),
            Self::Stalled { node, .. } => {
                let remedy = "look for code that blocks where it should await";
                EventText::new(WARN, format!("the application on {node} is stalled")).with_remedy(remedy)
            }
            Self::Resumed { node, .. } => EventText::new(INFO, format!("the application on {node} responds again")),
            Self::Ready => EventText::new(INFO, "this node is ready"),
            Self::Unready { wait } => {
                let problem =
                    format!("this node takes no roles for {wait:?}, because other members repeatedly found it Down");
                let remedy = "check the load of this host, and its link";
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::Converged { view } => {
                EventText::new(DEBUG, format!("all members agree: {}", format_node_name_list(view)))
            }
            Self::BucketsRepaired { replica, rows } => {
                EventText::new(INFO, format!("buckets were repaired with {rows} rows of replica {replica}"))
            }
            Self::IslandsMerged { resurrected } => {
                let problem = format!("two parts of the cluster merged, and {resurrected} removed rows came back");
                EventText::new(INFO, problem)
            }
            Self::TableCreatedTwice { table } => {
                let problem = format!("nodes that were apart have both created the table {table:?}");
                let remedy =
                    "check its rows, and set `founding.min_nodes` or `founding.join_only` so that no node begins alone";
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::TablesDiffer { node, lasted } => {
                let problem =
                    format!("some rows have differed between this node and {node} for {} s", lasted.as_secs());
                let remedy = "check that TCP passes in both directions, and that the link carries all writes";
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::Evicted { replica, why: why @ EvictionReason::Quota } => {
                let remedy = "restart that node before it returns";
                EventText::new(WARN, format!("replica {replica} was evicted early: {why}")).with_remedy(remedy)
            }
            Self::Evicted { replica, why } => {
                // `Event::Left` reports a member that left.
                let level = if matches!(why, EvictionReason::Leaves | EvictionReason::Left) { DEBUG } else { INFO };
                EventText::new(level, format!("replica {replica} was evicted: {why}"))
            }

            // The start and the end of this node
            Self::Unconfirmed { strategy, error } => {
                let why = match (strategy, error) {
                    (Some(strategy), Some(why)) => format!("the strategy {strategy} fails: {why}"),
                    (Some(strategy), None) => format!("the strategy {strategy} has not answered yet"),
                    (None, _) => "it is still asking the nodes that it has found".to_owned(),
                };
                let problem = format!(
                    "this node may have missed a running cluster, so it fails its readiness probe and starts no role \
                     that needs a majority: {why}"
                );
                let remedy = "fix discovery, and stop no other node until this one is confirmed";
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::Confirmed => EventText::new(INFO, "this node is confirmed, and passes its readiness probe"),
            Self::FoundedWithoutCarrier { interface } => {
                let problem = format!("this node bootstrapped a cluster while {interface} had no carrier");
                let remedy = "if other hosts run, set `founding.min_nodes` to a majority of the voters";
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::FoundedAfterEmptyLookup { strategy } => {
                let problem = format!("this node founded a cluster, because the strategy {strategy} names no node");
                let remedy = "if other nodes run, correct that strategy";
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::MachineTaken { why, left: Some(left) } => {
                let problem = format!("the provider takes this machine away in {left:.0?}, so this node leaves: {why}");
                EventText::new(INFO, problem)
            }
            Self::MachineTaken { why, .. } => {
                let problem = format!("the provider takes this machine away, so this node leaves: {why}");
                EventText::new(INFO, problem)
            }
            Self::RowsLost { rows } => {
                let problem = format!("this node has left with {rows} rows that no other node is known to hold");
                let remedy = "write these rows again, and in future keep one node running or make the table durable";
                EventText::new(WARN, problem).with_remedy(remedy)
            }

            // Disks
            Self::StorageFailed { why } => {
                let remedy = "free space on that disk, or replace it";
                EventText::new(WARN, format!("this node cannot write to its data directory: {why}")).with_remedy(remedy)
            }
            Self::StorageResumed => EventText::new(INFO, "the data directory has all rows again"),
            Self::StoredTypesDiffer { table, stored, ours } => {
                let problem = format!(
                    "the rows of table {table:?} were stored as {stored:?}, and this node reads them as {ours:?}"
                );
                let remedy = "use the former types and copy the rows to a new table, or, if the bytes mean the same, \
                              pass the former text to `TableConfig::accept_stored_types`";
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::DataSetAside { path, reason } => {
                let problem = format!("the data file is not used, because {reason}; it is kept as {path:?}");
                let remedy = "check the disk, and delete that file if no rows are missing";
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::DirectoryCopied { node } => {
                let problem =
                    format!("this node ends, because it and the live member {node} have copies of one data directory");
                let remedy = "set `storage.detach` to run a copy by itself, or join with an empty directory";
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::DisksAwaited { nodes, within } => {
                let (level, wait) = match within {
                    Some(within) => (INFO, format!("saved entities and jobs wait up to {within:?}")),
                    None => (WARN, "roles, entities and jobs that need a majority wait".to_owned()),
                };
                let problem = format!("{wait} for the disks of {}", format_node_name_list(nodes));
                EventText::new(level, problem).with_remedy(AWAITED_DISKS_REMEDY)
            }
            Self::DisksGivenUp { nodes, waited } => {
                let nodes = format_node_name_list(nodes);
                let problem = format!(
                    "saved entities and jobs go on without the disks of {nodes}, which did not come within {waited:?}"
                );
                let remedy = "expect kept versions and repeated jobs if they return, and raise \
                              `founding.wait_for_disks` to wait longer";
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::RolesUndeclared { roles, ends } => {
                let (level, otherwise) = if *ends {
                    (INFO, "wait up to five minutes for its end")
                } else {
                    (WARN, "set `declarative_roles` on all nodes")
                };
                let (named, others) = roles.split_at(roles.len().min(MAX_NAMED_ROLES));
                let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
                let problem = format!("no member declares the spec in force of {}{more}", named.join(", "));
                EventText::new(level, problem).with_remedy(format!("run `unisono reset-role NAME`, or {otherwise}"))
            }
            Self::MajorityLost { nodes } => {
                let nodes = format_node_name_list(nodes);
                let problem = format!("this side has no majority without {nodes}");
                EventText::new(WARN, problem).with_remedy(AWAITED_DISKS_REMEDY)
            }
            Self::DiskReplaced { node } => {
                let problem =
                    format!("{node} is back without the disk that was awaited, so the last saves may be missing");
                let remedy = "if its volume is not mounted, restart it with that volume, and look for kept versions";
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::VotersWithoutDisk { nodes, entity } => {
                let nodes = format_node_name_list(nodes);
                let problem =
                    format!("members without a disk vote, so {entity} can get a second history after a stop of all");
                let remedy = format!("set `founding.non_voting` or `storage.data_dir` on {nodes}");
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::NonVotersVote { released } => {
                let problem = "non-voting members vote as long as a node has a release before 0.1.4";
                EventText::new(WARN, problem).with_remedy(format!("upgrade {}", format_node_name_list(released)))
            }
            Self::DiskListLags { waited } => {
                let problem = format!("the disk of this node has not stored a new member within {waited:?}");
                EventText::new(WARN, problem).with_remedy("check its load")
            }
            Self::HostDiskFails { node, entity } => {
                let problem = format!(
                    "the disk of {node} fails or hangs, so it leaves the shards of {entity} to members whose disks \
                     work"
                );
                EventText::new(WARN, problem).with_remedy("free room on that disk, or repair it")
            }

            // Time
            Self::ClockAhead { replica, ahead } => {
                let problem = format!("the clock of replica {replica} is {ahead:.1?} ahead");
                EventText::new(WARN, problem).with_remedy("set the clock of its host")
            }
            Self::TimeCorrected { from, to } => {
                let problem = format!("the time of the cluster has stepped from {from} to {to}");
                EventText::new(WARN, problem).with_remedy("check the clocks of all hosts")
            }
            Self::TimerRewound { role, name, until } => {
                let problem = format!(
                    "the timer {name} of role {role} may repeat its slots up to {until}, because the time went back"
                );
                EventText::new(WARN, problem).with_remedy("check the clocks of all hosts")
            }

            // Roles
            Self::RoleStarted { role, .. } => EventText::new(INFO, format!("role {role} started on this node")),
            Self::RoleTokenRaised { role, token } => {
                EventText::new(DEBUG, format!("role {role} has a higher fencing token: {token}"))
            }
            Self::RoleMoves { role, to } => {
                EventText::new(INFO, format!("role {role} moves from this node to {}", format_node_name_list(to)))
            }
            Self::RoleStays { role } => {
                EventText::new(INFO, format!("role {role} stays on this node, because a long call or a job runs"))
            }
            Self::RoleStopped { role, why } => {
                let problem = format!("role {role} stopped on this node: {why}");
                if matches!(why, StopReason::Failed { .. }) {
                    EventText::new(WARN, problem).with_remedy("fix the cause of this failure")
                } else {
                    EventText::new(INFO, problem)
                }
            }
            Self::RoleCleanupFailed { role, why } => {
                let remedy = "fix the cause of this failure, and check the role's last writes";
                EventText::new(WARN, format!("role {role} failed while it was stopping: {why}")).with_remedy(remedy)
            }
            Self::HandoverTimedOut { role, after } => {
                let problem = format!("role {role} is stopping although its successor is not up after {after:.1?}");
                let remedy = "set `leave_timeout`, and any deadline of the leave, to more than twice its start time";
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::RoleAborted { role, after } => {
                let problem =
                    format!("role {role} was aborted on this node, because it did not end within {after:.1?}");
                let remedy = "check `stopped()` more often, or raise `stop_grace` and any shutdown deadline";
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::RoleSpecDiffers { role, standing, declared, origin } if standing.revision == declared.revision => {
                // Of two specs with one revision, the order of arrival decides which one is in force.
                let level = if matches!(origin, RoleOrigin::Configuration) { WARN } else { INFO };
                let revision = declared.revision;
                let problem = format!(
                    "role {role} runs by another spec than this node declares, and both have revision {revision}"
                );
                EventText::new(level, problem).with_remedy(ROLE_SPEC_REMEDY)
            }
            Self::RoleSpecDiffers { role, standing, declared, .. } => {
                let problem = format!(
                    "role {role} runs by revision {} of its spec, and this node declares revision {}",
                    standing.revision, declared.revision
                );
                EventText::new(INFO, problem).with_remedy(ROLE_SPEC_REMEDY)
            }
            Self::RoleRemoved { role, revision, .. } => {
                let problem =
                    format!("role {role} does not run although this node declares it: revision {revision} removed it");
                let remedy = "take it out of the configuration, or raise its `revision` there";
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::BalanceDiffers { standing, declared } => {
                let problem =
                    format!("the cluster uses the balance `{standing}`, and this node is configured with `{declared}`");
                EventText::new(WARN, problem).with_remedy("give all nodes the same `balance`")
            }
            Self::RoleUnplaced { role, kind, why } => {
                // While a cluster starts, it is smaller than the partition policy of some roles asks for.
                let level = if matches!(why, Unplaced::Partition) { INFO } else { WARN };
                let problem = format!("role {role} of kind {kind} has no place: {why}");
                EventText::new(level, problem).with_remedy(why.remedy())
            }
            Self::RolePlaced { role } => EventText::new(INFO, format!("role {role} has a place again")),
            Self::RoleStartSlow { role, lasted } => {
                let problem = format!("role {role} has been starting on this node for {lasted:.0?}");
                EventText::new(WARN, problem).with_remedy("look at what its task waits for")
            }
            Self::RoleGaveUp { role, node, why, .. } => {
                let problem = format!("{node} gave up role {role}, because it failed too often: {why}");
                EventText::new(WARN, problem).with_remedy("fix the cause of these failures")
            }
            Self::RoleExclusionOver { role, node, .. } => {
                EventText::new(DEBUG, format!("{node} may run role {role} again"))
            }
            Self::RoleOverlap { role, instances, lasted, over } => {
                let runs = if *over { "ran" } else { "has run" };
                let problem = format!(
                    "role {role} {runs} {instances} times at once for {lasted:.1?}, more than its spec asks for"
                );
                if *over {
                    EventText::new(INFO, problem)
                } else {
                    EventText::new(WARN, problem).with_remedy(ROLE_COUNT_REMEDY)
                }
            }
            Self::RoleGap { role, missing, lasted, over } => {
                let (level, lacks) = if *over { (INFO, "lacked") } else { (WARN, "has lacked") };
                let level = if *lasted < MIN_ROLE_GAP_FOR_INFO_LOG { DEBUG } else { level };
                let instances = if *missing == 1 { "instance" } else { "instances" };
                let text = EventText::new(level, format!("role {role} {lacks} {missing} {instances} for {lasted:.1?}"));
                if *over { text } else { text.with_remedy(ROLE_COUNT_REMEDY) }
            }
            Self::EvictedStillCount { nodes } => {
                let nodes = format_node_name_list(nodes);
                let problem = format!("this side has no majority, because evicted nodes still count: {nodes}");
                let remedy = "forget those that will not come back";
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::HandoverIncomplete { role, replica, waited } => {
                let problem = format!(
                    "role {role} starts after {waited:.1?}, although writes of its previous host {replica} may be \
                     missing"
                );
                EventText::new(WARN, problem).with_remedy("check TCP connectivity between the members")
            }

            // Entities and jobs
            Self::EntityConflicts { entity, resolved, kept } => {
                let problem = format!(
                    "saved entities of type {entity} had several versions: {resolved} resolved, {kept} kept in the \
                     table entity:{entity}/kept"
                );
                let remedy = "reapply any lost updates from that table, then remove its rows";
                if *kept == 0 {
                    EventText::new(INFO, problem)
                } else {
                    EventText::new(WARN, problem).with_remedy(remedy)
                }
            }
            Self::EntityStartSlow { entity, lasted } => {
                let problem = format!("an entity of type {entity} has been starting for {lasted:.0?}");
                EventText::new(WARN, problem).with_remedy("the doctor names it")
            }
            Self::EntityAborted { entity, after } => {
                let problem =
                    format!("an entity of type {entity} was aborted, because it did not end within {after:.1?}");
                EventText::new(WARN, problem).with_remedy("return as soon as the mailbox closes, or raise `stop_grace`")
            }
            Self::EntityRetries { entity, why } => {
                let problem = format!("an entity of type {entity} has to try again: {why}");
                EventText::new(WARN, problem).with_remedy("fix the cause of this error")
            }
            Self::JobFailed { queue, why } => {
                let problem = format!("a job of the queue {queue} has failed for good: {why}");
                let remedy = "find it with `unisono jobs QUEUE`, then `retry` or `discard` it";
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::JobsMayRepeat { queue } => {
                let problem = format!("an evicted member is back, so finished jobs of the queue {queue} may run again");
                EventText::new(WARN, problem).with_remedy("check the effects of jobs that are not idempotent")
            }

            // Addresses and links
            Self::LinkBroken { from, to, over, .. } => {
                let problem = match over {
                    Some(over) => format!("{from} and {to} do not reach each other; messages go over {over}"),
                    None => format!("{from} and {to} do not reach each other, and no member relays their messages"),
                };
                EventText::new(WARN, problem).with_remedy("check the firewalls and routes between the two nodes")
            }
            Self::LinkRestored { from, to, lasted, .. } => {
                EventText::new(INFO, format!("{from} and {to} reach each other again, after {lasted:.1?}"))
            }
            Self::CastsDropped { to, why, count } => {
                let problem = format!("{count} casts were dropped, the last for {to:?}: {why}");
                EventText::new(WARN, problem).with_remedy(why.remedy())
            }
            Self::LookedUp { strategy, error: Some(why), .. } => {
                EventText::new(DEBUG, format!("the strategy {strategy} failed: {why}"))
            }
            Self::LookedUp { strategy, found, took, .. } => {
                EventText::new(DEBUG, format!("the strategy {strategy} found {found} addresses in {took:.1?}"))
            }
            Self::OtherCluster { address, name: Some(name) } => {
                EventText::new(INFO, format!("the node at {address} belongs to the cluster {name} and is ignored"))
            }
            Self::OtherCluster { address, .. } => {
                EventText::new(INFO, format!("the node at {address} belongs to another cluster and is ignored"))
            }
            Self::Unanswered { address, answers: false } => {
                let problem = format!("the node at {address} sends beacons but does not answer");
                EventText::new(WARN, problem).with_remedy("let UDP and TCP through to its port")
            }
            Self::Unanswered { address, .. } => {
                let remedy = "let UDP datagrams of 1,200 bytes through";
                EventText::new(WARN, format!("the node at {address} answers small datagrams only")).with_remedy(remedy)
            }
            Self::CannotJoin { address, why } => {
                let problem = format!("the node at {address} answers, but cannot be joined: {}", why.problem());
                EventText::new(WARN, problem).with_remedy(why.remedy())
            }
            Self::LoopbackOnly { peer } => {
                let remedy = "set `net` to the subnet that the nodes share";
                EventText::new(WARN, format!("this node listens on loopback, so it cannot reach {peer}"))
                    .with_remedy(remedy)
            }
            Self::AddressLost { address } => {
                let problem = format!("this host lost {address}, where this node listens");
                EventText::new(WARN, problem).with_remedy("give the host an address in the subnets")
            }
            Self::AddressChanged { old, new } => {
                EventText::new(INFO, format!("this node listens at {new} now, instead of {old}"))
            }

            // Nodes that contradict each other
            Self::NameTaken { node, address, keeps: true, .. } => {
                let problem =
                    format!("{node} at {address} uses the name or the address of this node and is not admitted");
                EventText::new(WARN, problem).with_remedy("give that node a unique name and address")
            }
            Self::NameTaken { node, address, .. } => {
                let problem = format!("{node} at {address} has the name or the address of this node");
                EventText::new(WARN, problem).with_remedy("give this node its own")
            }
            Self::ReplicaChanged { old, new } => {
                let problem = format!("another process used the replica id {old}, so this node goes on as {new}");
                EventText::new(WARN, problem).with_remedy("was this machine cloned or restored?")
            }
            Self::EntityShardsDiffer { entity, standing, declared } => {
                let problem =
                    format!("entity type {entity} keeps its {standing} shards, although this node has {declared}");
                let remedy = "correct this node, or stop all nodes to change the number";
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::SchemaDiffers { table, node, ours, theirs, .. } => {
                let problem = format!(
                    "{node} uses the types {theirs} for table {table}, not {ours}; neither reads the other's rows"
                );
                let remedy = "finish or undo the upgrade, or give the new types a table of their own";
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::NoCommonProtocol { address, theirs, ours } => {
                let problem = format!("the node at {address} speaks protocol {theirs} and this node speaks {ours}");
                EventText::new(WARN, problem).with_remedy("update the older one")
            }

            // Keys
            Self::NotAuthentic { address, why } => {
                let (problem, remedy) = describe_not_authentic(*address, *why);
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::KeyRefused { address, keys } => {
                let (problem, remedy) = describe_key_refusal(*address, keys);
                EventText::new(WARN, problem).with_remedy(remedy)
            }
            Self::KeysChanged { keys, mode } => {
                let plain = if *mode == Mode::Require && !keys.is_empty() { "refuses" } else { "accepts" };
                let keys = KeyId::format_list(keys);
                EventText::new(INFO, format!("this node holds {keys} now, and {plain} plain traffic"))
            }
            Self::KeyFileIgnored { why } => {
                let problem = format!("this node keeps its keys: {why}");
                EventText::new(WARN, problem).with_remedy("correct the key file, or the next start fails")
            }
            Self::Rekeyed { why } => {
                let cause = match why {
                    RekeyReason::CounterExhausted => "a counter of datagrams was used up",
                    RekeyReason::TooManySenders => "it had to remember too many former senders",
                    RekeyReason::KeyRemoved => "a datagram looked like a replay after a key was removed",
                    RekeyReason::Restored => "it has repeated counters",
                };
                let problem = format!("this node has derived new secrets, because {cause}");
                if matches!(why, RekeyReason::Restored) {
                    let remedy = "do not restore a machine with a running node";
                    EventText::new(WARN, problem).with_remedy(remedy)
                } else {
                    EventText::new(INFO, problem)
                }
            }
        }
    }
}

/// The problem and its remedy.
fn describe_not_authentic(address: SocketAddr, why: NotAuthentic) -> (String, String) {
    let (what, remedy) = match why {
        NotAuthentic::UnknownKey(key) => (format!("uses key {key}, which this node lacks"), "give both a common key"),
        NotAuthentic::BadTag => ("sends what does not open".to_owned(), "give both the same cluster name"),
        NotAuthentic::PlainHere => ("uses no key".to_owned(), "give it a key of this node"),
        NotAuthentic::NoKeyHere => ("uses a key, and this node has none".to_owned(), "give this node that key"),
    };
    (format!("the process at {address} {what}"), format!("if it belongs to this cluster, {remedy}"))
}

/// The problem and its remedy.
pub(super) fn describe_key_refusal(address: SocketAddr, keys: &[KeyId]) -> (String, &'static str) {
    if keys.is_empty() {
        let problem = format!("the node at {address} requires a key, and this node has none");
        (problem, "give it a key of the cluster")
    } else {
        (format!("no node at {address} answers with {}", KeyId::format_list(keys)), "give both nodes a common key")
    }
}

pub(crate) fn format_node_name_list(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::ReplicaId;
    use crate::membership::DownCause;
    use crate::roles::RoleSpec;

    const REPLICA: ReplicaId = ReplicaId(0xbee);

    fn node(name: &str) -> NodeId {
        NodeId::new(name).unwrap()
    }

    fn assert_logged(event: &Event, level: Level, text: &str) {
        assert_eq!((event.to_string().as_str(), event.log_level()), (text, level));
    }

    #[test]
    fn members_are_named() {
        let (gary, replica) = (node("gary"), REPLICA);
        assert_logged(&Event::Joined { node: gary.clone(), replica }, Level::INFO, "gary joined");
        let cause = DownCause::ToldBy(node("larry"));
        let problem = format!("gary went down: {cause}");
        let down = Event::Down { node: gary.clone(), replica, cause };
        assert_eq!((down.problem(), down.log_level()), (problem, Level::WARN));
        assert!(down.remedy().unwrap().contains("`unisono forget NAME`"));
        assert_eq!(down.down_cause(), Some("told_by"));
        let view = vec![gary.clone(), node("mary")];
        assert_logged(&Event::Converged { view }, Level::DEBUG, "all members agree: gary, mary");
        let broken = Event::LinkBroken { from: node("larry"), to: gary.clone(), replica, over: Some(node("mary")) };
        let text = "larry and gary do not reach each other; messages go over mary; check the firewalls and routes \
                    between the two nodes";
        assert_logged(&broken, Level::WARN, text);
        assert_eq!(broken.member(), Some((&gary, replica)));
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
    fn an_eviction_is_information_unless_it_is_early_or_the_member_left() {
        let evicted = |why| Event::Evicted { replica: REPLICA, why };
        let text = "replica 0000000000000bee was evicted: it was Down for too long";
        assert_logged(&evicted(EvictionReason::DownTooLong), Level::INFO, text);
        assert_eq!(evicted(EvictionReason::Quota).log_level(), Level::WARN);
        let left = [EvictionReason::Leaves, EvictionReason::Left];
        assert_eq!(left.map(|why| evicted(why).log_level()), [Level::DEBUG; 2]);
    }

    #[test]
    fn only_a_gap_that_lasts_is_a_warning() {
        let gap = |lasted, over| Event::RoleGap { role: "gate".to_owned(), missing: 1, lasted, over };
        let short = gap(Duration::from_millis(1_230), true);
        assert_logged(&short, Level::DEBUG, "role gate lacked 1 instance for 1.2s");
        let text = format!("role gate has lacked 1 instance for 10.0s; {ROLE_COUNT_REMEDY}");
        assert_logged(&gap(MIN_ROLE_GAP_FOR_INFO_LOG, false), Level::WARN, &text);
        assert_eq!((short.role(), short.member()), (Some("gate"), None));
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
        let problem = "role gate runs by revision 3 of its spec, and this node declares revision 2";
        assert_logged(&newer, Level::INFO, &format!("{problem}; {ROLE_SPEC_REMEDY}"));
        assert_eq!(differs(2, RoleOrigin::RunTime).log_level(), Level::INFO);
        assert_eq!(differs(2, RoleOrigin::Configuration).log_level(), Level::WARN);
    }

    #[test]
    fn a_new_replica_id_is_a_warning_that_names_both() {
        let changed = Event::ReplicaChanged { old: REPLICA, new: ReplicaId(0xcafe) };
        let text = "another process used the replica id 0000000000000bee, so this node goes on as 000000000000cafe; \
                    was this machine cloned or restored?";
        assert_logged(&changed, Level::WARN, text);
    }

    #[test]
    fn warnings_say_what_to_do() {
        let address = ([10, 0, 0, 5], 4_871).into();
        let taken = Event::NameTaken { node: node("gary"), other: REPLICA, address, keeps: false };
        let text = "gary at 10.0.0.5:4871 has the name or the address of this node; give this node its own";
        assert_logged(&taken, Level::WARN, text);
        let silent = Event::Unanswered { address, answers: false };
        let text = "the node at 10.0.0.5:4871 sends beacons but does not answer; let UDP and TCP through to its port";
        assert_logged(&silent, Level::WARN, text);
    }
}
