//! Events as sentences for people, and what the log needs to know about them.
//!
//! ```text
//!   Event ─┬─ level_and_text ───────────▶ warn, info or debug, and the message: "gary joined"
//!          └─ member, role, down_cause ─▶ the fields of the message
//! ```

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use tracing::Level;

use super::event::Event;
use super::reasons::{EvictionReason, StopReason};
use super::status::Unplaced;
use crate::id::{NodeId, ReplicaId};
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

/// One sentence, without a period at its end.
impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (_, text) = self.level_and_text();
        write!(f, "{}", Escaped(text))
    }
}

impl Event {
    /// The level at which the event is logged.
    pub(crate) fn log_level(&self) -> Level {
        let (level, _) = self.level_and_text();
        level
    }

    /// The text is not escaped yet.
    ///
    /// A warning needs a person. What a person planned, and what the cluster repairs by itself, is information. Each
    /// warning is named in `docs/operations.md`: `tests/operations/guide.rs` reads these arms to check that.
    fn level_and_text(&self) -> (Level, String) {
        match self {
            // Members
            Self::Joined { node, .. } => (INFO, format!("{node} joined")),
            Self::Suspected { node, .. } => (DEBUG, format!("{node} does not answer")),
            Self::Down { node, cause, .. } => (WARN, format!("{node} went down: {cause}")),
            Self::Left { node, .. } => (INFO, format!("{node} left")),
            Self::Rejoined { node, .. } => (INFO, format!("{node} came back")),
            Self::Stalled { node, .. } => {
                (WARN, format!("the application on {node} is stalled; look for code that blocks where it should await"))
            }
            Self::Resumed { node, .. } => (INFO, format!("the application on {node} responds again")),
            Self::Ready => (INFO, "this node is ready".to_owned()),
            Self::Unready { wait } => {
                (WARN, format!("this node takes no roles for {wait:?}, because other members repeatedly found it Down"))
            }
            Self::Converged { view } => (DEBUG, format!("all members agree: {}", format_node_name_list(view))),
            Self::BucketsRepaired { replica, rows } => {
                (INFO, format!("buckets were repaired with {rows} rows of replica {replica}"))
            }
            Self::IslandsMerged { resurrected } => {
                (INFO, format!("two parts of the cluster merged, and {resurrected} removed rows came back"))
            }
            Self::TableCreatedTwice { table } => {
                let text = format!(
                    "nodes that were apart have both created the table {table:?}; check its rows, and set \
                     `founding.min_nodes` or `founding.join_only` so that no node begins alone"
                );
                (WARN, text)
            }
            Self::TablesDiffer { node, lasted } => {
                let text = format!(
                    "some rows have differed between this node and {node} for {} s; check that TCP passes in both \
                     directions, and that the link carries all writes",
                    lasted.as_secs()
                );
                (WARN, text)
            }
            Self::Evicted { replica, why: why @ EvictionReason::Quota } => {
                (WARN, format!("replica {replica} was evicted early: {why}; restart that node before it returns"))
            }
            Self::Evicted { replica, why } => {
                // `Event::Left` reports a member that left.
                let level = if matches!(why, EvictionReason::Leaves | EvictionReason::Left) { DEBUG } else { INFO };
                (level, format!("replica {replica} was evicted: {why}"))
            }

            // The start and the end of this node
            Self::Unconfirmed { strategy, error } => {
                let why = match (strategy, error) {
                    (Some(strategy), Some(why)) => format!("the strategy {strategy} fails: {why}"),
                    (Some(strategy), None) => format!("the strategy {strategy} has not answered yet"),
                    (None, _) => "it is still asking the nodes that it has found".to_owned(),
                };
                let text = format!(
                    "this node may have missed a running cluster, so it fails its readiness probe and starts no role \
                     that needs a majority: {why}"
                );
                (WARN, text)
            }
            Self::Confirmed => (INFO, "this node is confirmed, and passes its readiness probe".to_owned()),
            Self::FoundedWithoutCarrier { interface } => {
                let remedy = "if other hosts run, set `founding.min_nodes` to a majority of the voters";
                (WARN, format!("this node bootstrapped a cluster while {interface} had no carrier; {remedy}"))
            }
            Self::FoundedAfterEmptyLookup { strategy } => {
                let remedy = "if other nodes run, correct that strategy";
                (WARN, format!("this node founded a cluster, because the strategy {strategy} names no node; {remedy}"))
            }
            Self::MachineTaken { why, left: Some(left) } => {
                (INFO, format!("the provider takes this machine away in {left:.0?}, so this node leaves: {why}"))
            }
            Self::MachineTaken { why, .. } => {
                (INFO, format!("the provider takes this machine away, so this node leaves: {why}"))
            }
            Self::RowsLost { rows } => {
                (WARN, format!("this node has left with {rows} rows that no other node is known to hold"))
            }

            // Disks
            Self::StorageFailed { why } => {
                let remedy = "free space on that disk, or replace it";
                (WARN, format!("this node cannot write to its data directory: {why}; {remedy}"))
            }
            Self::StorageResumed => (INFO, "the data directory has all rows again".to_owned()),
            Self::StoredTypesDiffer { table, stored, ours } => {
                let text = format!(
                    "the rows of table {table:?} were stored as {stored:?}, and this node reads them as {ours:?}; use \
                     the former types and copy the rows to a new table, or, if the bytes mean the same, pass the \
                     former text to `TableConfig::accept_stored_types`"
                );
                (WARN, text)
            }
            Self::DataSetAside { path, reason } => {
                (WARN, format!("the data file is not used, because {reason}; it is kept as {path:?}"))
            }
            Self::DirectoryCopied { node } => {
                let text = format!(
                    "this node ends, because it and the live member {node} have copies of one data directory; set \
                     `storage.detach` to run a copy by itself, or join with an empty directory"
                );
                (WARN, text)
            }
            Self::DisksAwaited { nodes, within } => {
                let (level, wait) = match within {
                    Some(within) => (INFO, format!("saved entities and jobs wait up to {within:?}")),
                    None => (WARN, "roles, entities and jobs that need a majority wait".to_owned()),
                };
                (level, format!("{wait} for the disks of {}; {AWAITED_DISKS_REMEDY}", format_node_name_list(nodes)))
            }
            Self::DisksGivenUp { nodes, waited } => {
                let text = format!(
                    "saved entities and jobs go on without the disks of {}, which did not come within {waited:?}; \
                     expect kept versions and repeated jobs if they return, and raise `founding.wait_for_disks` to \
                     wait longer",
                    format_node_name_list(nodes)
                );
                (WARN, text)
            }
            Self::RolesUndeclared { roles, ends } => {
                let (level, remedy) = if *ends {
                    (INFO, "wait up to five minutes for its end")
                } else {
                    (WARN, "set `declarative_roles` on all nodes")
                };
                let (named, others) = roles.split_at(roles.len().min(MAX_NAMED_ROLES));
                let more = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
                let text = format!(
                    "no member declares the spec in force of {}{more}; run `unisono reset-role NAME`, or {remedy}",
                    named.join(", ")
                );
                (level, text)
            }
            Self::MajorityLost { nodes } => {
                let nodes = format_node_name_list(nodes);
                (WARN, format!("this side has no majority without {nodes}; {AWAITED_DISKS_REMEDY}"))
            }
            Self::DiskReplaced { node } => {
                let text = format!(
                    "{node} is back without the disk that was awaited, so the last saves may be missing; if its \
                     volume is not mounted, restart it with that volume, and look for kept versions"
                );
                (WARN, text)
            }
            Self::VotersWithoutDisk { nodes, entity } => {
                let text = format!(
                    "members without a disk vote, so {entity} can get a second history after a stop of all; set \
                     `founding.non_voting` or `storage.data_dir` on {}",
                    format_node_name_list(nodes)
                );
                (WARN, text)
            }
            Self::NonVotersVote { released } => {
                let text = format!(
                    "non-voting members vote as long as a node has a release before 0.1.4; upgrade {}",
                    format_node_name_list(released)
                );
                (WARN, text)
            }
            Self::DiskListLags { waited } => {
                (WARN, format!("the disk of this node has not stored a new member within {waited:?}; check its load"))
            }
            Self::HostDiskFails { node, entity } => {
                let text = format!(
                    "the disk of {node} fails or hangs, so it leaves the shards of {entity} to members whose disks \
                     work; free room on that disk, or repair it"
                );
                (WARN, text)
            }

            // Time
            Self::ClockAhead { replica, ahead } => {
                (WARN, format!("the clock of replica {replica} is {ahead:.1?} ahead; set the clock of its host"))
            }
            Self::TimeCorrected { from, to } => {
                (WARN, format!("the time of the cluster has stepped from {from} to {to}"))
            }
            Self::TimerRewound { role, name, until } => {
                let why = "the time went back";
                (WARN, format!("the timer {name} of role {role} may repeat its slots up to {until}, because {why}"))
            }

            // Roles
            Self::RoleStarted { role, .. } => (INFO, format!("role {role} started on this node")),
            Self::RoleTokenRaised { role, token } => {
                (DEBUG, format!("role {role} has a higher fencing token: {token}"))
            }
            Self::RoleMoves { role, to } => {
                (INFO, format!("role {role} moves from this node to {}", format_node_name_list(to)))
            }
            Self::RoleStays { role } => {
                (INFO, format!("role {role} stays on this node, because a long call or a job runs"))
            }
            Self::RoleStopped { role, why } => {
                let level = if matches!(why, StopReason::Failed { .. }) { WARN } else { INFO };
                (level, format!("role {role} stopped on this node: {why}"))
            }
            Self::RoleCleanupFailed { role, why } => (WARN, format!("role {role} failed while it was stopping: {why}")),
            Self::HandoverTimedOut { role, after } => {
                let text = format!(
                    "role {role} is stopping although its successor is not up after {after:.1?}; set `leave_timeout`, \
                     and any deadline of the leave, to more than twice its start time"
                );
                (WARN, text)
            }
            Self::RoleAborted { role, after } => {
                (WARN, format!("role {role} was aborted on this node, because it did not end within {after:.1?}"))
            }
            Self::RoleSpecDiffers { role, standing, declared, origin } if standing.revision == declared.revision => {
                // Of two specs with one revision, the order of arrival decides which one is in force.
                let level = if matches!(origin, RoleOrigin::Configuration) { WARN } else { INFO };
                let text = format!(
                    "role {role} runs by another spec than this node declares, and both have revision {}",
                    declared.revision
                );
                (level, text)
            }
            Self::RoleSpecDiffers { role, standing, declared, .. } => {
                let text = format!(
                    "role {role} runs by revision {} of its spec, and this node declares revision {}",
                    standing.revision, declared.revision
                );
                (INFO, text)
            }
            Self::RoleRemoved { role, revision, .. } => (
                WARN,
                format!("role {role} does not run although this node declares it: revision {revision} removed it"),
            ),
            Self::BalanceDiffers { standing, declared } => (
                WARN,
                format!("the cluster uses the balance `{standing}`, and this node is configured with `{declared}`"),
            ),
            Self::RoleUnplaced { role, kind, why } => {
                // While a cluster starts, it is smaller than the partition policy of some roles asks for.
                let level = if matches!(why, Unplaced::Partition) { INFO } else { WARN };
                (level, format!("role {role} of kind {kind} has no place: {why}"))
            }
            Self::RolePlaced { role } => (INFO, format!("role {role} has a place again")),
            Self::RoleStartSlow { role, lasted } => {
                let remedy = "look at what its task waits for";
                (WARN, format!("role {role} has been starting on this node for {lasted:.0?}; {remedy}"))
            }
            Self::RoleGaveUp { role, node, why, .. } => {
                (WARN, format!("{node} gave up role {role}, because it failed too often: {why}"))
            }
            Self::RoleExclusionOver { role, node, .. } => (DEBUG, format!("{node} may run role {role} again")),
            Self::RoleOverlap { role, instances, lasted, over } => {
                let (level, runs) = if *over { (INFO, "ran") } else { (WARN, "has run") };
                let text = format!(
                    "role {role} {runs} {instances} times at once for {lasted:.1?}, more than its spec asks for"
                );
                (level, text)
            }
            Self::RoleGap { role, missing, lasted, over } => {
                let (level, lacks) = if *over { (INFO, "lacked") } else { (WARN, "has lacked") };
                let level = if *lasted < MIN_ROLE_GAP_FOR_INFO_LOG { DEBUG } else { level };
                let instances = if *missing == 1 { "instance" } else { "instances" };
                (level, format!("role {role} {lacks} {missing} {instances} for {lasted:.1?}"))
            }
            Self::EvictedStillCount { nodes } => {
                let nodes = format_node_name_list(nodes);
                let remedy = "forget those that will not come back";
                (WARN, format!("this side has no majority, because evicted nodes still count: {nodes}; {remedy}"))
            }
            Self::HandoverIncomplete { role, replica, waited } => {
                let text = format!(
                    "role {role} starts after {waited:.1?}, although writes of its previous host {replica} may be \
                     missing"
                );
                (WARN, text)
            }

            // Entities and jobs
            Self::EntityConflicts { entity, resolved, kept } => {
                let level = if *kept == 0 { INFO } else { WARN };
                let text = format!(
                    "saved entities of type {entity} had several versions: {resolved} resolved, {kept} kept in the \
                     table entity:{entity}/kept"
                );
                (level, text)
            }
            Self::EntityStartSlow { entity, lasted } => {
                (WARN, format!("an entity of type {entity} has been starting for {lasted:.0?}; the doctor names it"))
            }
            Self::EntityAborted { entity, after } => {
                (WARN, format!("an entity of type {entity} was aborted, because it did not end within {after:.1?}"))
            }
            Self::EntityRetries { entity, why } => {
                (WARN, format!("an entity of type {entity} has to try again: {why}"))
            }
            Self::JobFailed { queue, why } => (WARN, format!("a job of the queue {queue} has failed for good: {why}")),
            Self::JobsMayRepeat { queue } => {
                (WARN, format!("an evicted member is back, so finished jobs of the queue {queue} may run again"))
            }

            // Addresses and links
            Self::LinkBroken { from, to, over: Some(over), .. } => {
                (WARN, format!("{from} and {to} do not reach each other; messages go over {over}"))
            }
            Self::LinkBroken { from, to, .. } => {
                (WARN, format!("{from} and {to} do not reach each other, and no member relays their messages"))
            }
            Self::LinkRestored { from, to, lasted, .. } => {
                (INFO, format!("{from} and {to} reach each other again, after {lasted:.1?}"))
            }
            Self::CastsDropped { to, why, count } => {
                (WARN, format!("{count} casts were dropped, the last for {to:?}: {why}"))
            }
            Self::LookedUp { strategy, error: Some(why), .. } => {
                (DEBUG, format!("the strategy {strategy} failed: {why}"))
            }
            Self::LookedUp { strategy, found, took, .. } => {
                (DEBUG, format!("the strategy {strategy} found {found} addresses in {took:.1?}"))
            }
            Self::OtherCluster { address, name: Some(name) } => {
                (INFO, format!("the node at {address} belongs to the cluster {name} and is ignored"))
            }
            Self::OtherCluster { address, .. } => {
                (INFO, format!("the node at {address} belongs to another cluster and is ignored"))
            }
            Self::Unanswered { address, answers: false } => {
                let remedy = "let UDP and TCP through to its port";
                (WARN, format!("the node at {address} sends beacons but does not answer; {remedy}"))
            }
            Self::Unanswered { address, .. } => {
                let remedy = "let UDP datagrams of 1,200 bytes through";
                (WARN, format!("the node at {address} answers small datagrams only; {remedy}"))
            }
            Self::CannotJoin { address, why } => {
                (WARN, format!("the node at {address} answers, but cannot be joined: {why}"))
            }
            Self::LoopbackOnly { peer } => {
                let remedy = "set `net` to the subnet that the nodes share";
                (WARN, format!("this node listens on loopback, so it cannot reach {peer}; {remedy}"))
            }
            Self::AddressLost { address } => {
                let remedy = "give the host an address in the subnets";
                (WARN, format!("this host lost {address}, where this node listens; {remedy}"))
            }
            Self::AddressChanged { old, new } => (INFO, format!("this node listens at {new} now, instead of {old}")),

            // Nodes that contradict each other
            Self::NameTaken { node, address, keeps: true, .. } => {
                (WARN, format!("{node} at {address} uses the name or the address of this node and is not admitted"))
            }
            Self::NameTaken { node, address, .. } => {
                (WARN, format!("{node} at {address} has the name or the address of this node; give this node its own"))
            }
            Self::ReplicaChanged { old, new } => {
                let hint = "was this machine cloned or restored?";
                (WARN, format!("another process used the replica id {old}, so this node goes on as {new}; {hint}"))
            }
            Self::EntityShardsDiffer { entity, standing, declared } => {
                let text = format!(
                    "entity type {entity} keeps its {standing} shards, although this node has {declared}; correct \
                     this node, or stop all nodes to change the number"
                );
                (WARN, text)
            }
            Self::SchemaDiffers { table, node, ours, theirs, .. } => {
                let effect = "neither reads the other's rows";
                (WARN, format!("{node} uses the types {theirs} for table {table}, not {ours}; {effect}"))
            }
            Self::NoCommonProtocol { address, theirs, ours } => {
                let remedy = "update the older one";
                (WARN, format!("the node at {address} speaks protocol {theirs} and this node speaks {ours}; {remedy}"))
            }

            // Keys
            Self::NotAuthentic { address, why } => (WARN, describe_not_authentic(*address, *why)),
            Self::KeyRefused { address, keys } => (WARN, describe_key_refusal(*address, keys)),
            Self::KeysChanged { keys, mode } => {
                let plain = if *mode == Mode::Require && !keys.is_empty() { "refuses" } else { "accepts" };
                (INFO, format!("this node holds {} now, and {plain} plain traffic", KeyId::format_list(keys)))
            }
            Self::KeyFileIgnored { why } => (WARN, format!("this node keeps its keys: {why}")),
            Self::Rekeyed { why } => {
                let level = if matches!(why, RekeyReason::Restored) { WARN } else { INFO };
                let why = match why {
                    RekeyReason::CounterExhausted => "a counter of datagrams was used up",
                    RekeyReason::TooManySenders => "it had to remember too many former senders",
                    RekeyReason::KeyRemoved => "a datagram looked like a replay after a key was removed",
                    RekeyReason::Restored => "it has repeated counters; do not restore a machine with a running node",
                };
                (level, format!("this node has derived new secrets, because {why}"))
            }
        }
    }

    /// The member that the event is about.
    pub(crate) fn member(&self) -> Option<(&NodeId, ReplicaId)> {
        match self {
            Self::Joined { node, replica, .. }
            | Self::Suspected { node, replica, .. }
            | Self::Down { node, replica, .. }
            | Self::Left { node, replica, .. }
            | Self::Rejoined { node, replica, .. }
            | Self::Stalled { node, replica, .. }
            | Self::Resumed { node, replica, .. }
            | Self::RoleGaveUp { node, replica, .. }
            | Self::RoleExclusionOver { node, replica, .. }
            | Self::SchemaDiffers { node, replica, .. }
            | Self::LinkBroken { to: node, replica, .. }
            | Self::LinkRestored { to: node, replica, .. } => Some((node, *replica)),
            _ => None,
        }
    }

    /// Why a member is Down, as one word.
    pub(crate) fn down_cause(&self) -> Option<&'static str> {
        match self {
            Self::Down { cause, .. } => Some(cause.name()),
            _ => None,
        }
    }

    /// The role that the event is about.
    pub(crate) fn role(&self) -> Option<&str> {
        match self {
            Self::RoleStarted { role, .. }
            | Self::RoleTokenRaised { role, .. }
            | Self::RoleMoves { role, .. }
            | Self::RoleStays { role }
            | Self::RoleStopped { role, .. }
            | Self::RoleAborted { role, .. }
            | Self::RoleCleanupFailed { role, .. }
            | Self::HandoverTimedOut { role, .. }
            | Self::RoleStartSlow { role, .. }
            | Self::RoleSpecDiffers { role, .. }
            | Self::RoleRemoved { role, .. }
            | Self::RoleUnplaced { role, .. }
            | Self::RolePlaced { role, .. }
            | Self::RoleGaveUp { role, .. }
            | Self::RoleExclusionOver { role, .. }
            | Self::HandoverIncomplete { role, .. }
            | Self::RoleOverlap { role, .. }
            | Self::RoleGap { role, .. } => Some(role),
            _ => None,
        }
    }
}

fn describe_not_authentic(address: SocketAddr, why: NotAuthentic) -> String {
    let (what, remedy) = match why {
        NotAuthentic::UnknownKey(key) => (format!("uses key {key}, which this node lacks"), "give both a common key"),
        NotAuthentic::BadTag => ("sends what does not open".to_owned(), "give both the same cluster name"),
        NotAuthentic::PlainHere => ("uses no key".to_owned(), "give it a key of this node"),
        NotAuthentic::NoKeyHere => ("uses a key, and this node has none".to_owned(), "give this node that key"),
    };
    format!("the process at {address} {what}; if it belongs to this cluster, {remedy}")
}

pub(super) fn describe_key_refusal(address: SocketAddr, keys: &[KeyId]) -> String {
    if keys.is_empty() {
        format!("the node at {address} requires a key, and this node has none; give it a key of the cluster")
    } else {
        format!("no node at {address} answers with {}; give both nodes a common key", KeyId::format_list(keys))
    }
}

pub(crate) fn format_node_name_list(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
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
        let down = Event::Down { node: gary.clone(), replica, cause: DownCause::ToldBy(node("larry")) };
        assert_logged(&down, Level::WARN, "gary went down: larry says so");
        assert_eq!(down.down_cause(), Some("told_by"));
        let view = vec![gary.clone(), node("mary")];
        assert_logged(&Event::Converged { view }, Level::DEBUG, "all members agree: gary, mary");
        let broken = Event::LinkBroken { from: node("larry"), to: gary.clone(), replica, over: Some(node("mary")) };
        let text = "larry and gary do not reach each other; messages go over mary";
        assert_logged(&broken, Level::WARN, text);
        assert_eq!(broken.member(), Some((&gary, replica)));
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
        assert_logged(&gap(MIN_ROLE_GAP_FOR_INFO_LOG, false), Level::WARN, "role gate has lacked 1 instance for 10.0s");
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
        let text = "role gate runs by revision 3 of its spec, and this node declares revision 2";
        assert_logged(&newer, Level::INFO, text);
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
