//! Events as sentences for people, and what the log needs to know about them.
//!
//! ```text
//!   Event ─┬─ Display ──────────────────▶ the message: "gary joined"
//!          ├─ level ────────────────────▶ warn, info or debug
//!          └─ member, role, down_cause ─▶ the fields of the message
//! ```

use std::fmt;
use std::time::Duration;

use tracing::Level;

use super::event::Event;
use super::reasons::{EvictionReason, StopReason};
use super::status::Unplaced;
use super::{entity_text, key_text};
use crate::id::{NodeId, ReplicaId};
use crate::roles::RoleOrigin;
use crate::seal::RekeyReason;
use crate::text::fmt_escaped;

/// Planned moves and restarts cause shorter gaps. Only longer ones are logged as information.
const MIN_ROLE_GAP_FOR_INFO_LOG: Duration = Duration::from_secs(10);

/// The way out of a wait for disks.
pub(crate) const AWAITED_DISKS_REMEDY: &str =
    "start these nodes, or run `unisono forget NAME` for each that is gone for good";

/// One sentence, without a period at its end.
impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt_escaped(f, |f| match self {
            Self::Joined { node, .. } => write!(f, "{node} joined"),
            Self::Suspected { node, .. } => write!(f, "{node} does not answer"),
            Self::Down { node, cause, .. } => write!(f, "{node} went down: {cause}"),
            Self::Left { node, .. } => write!(f, "{node} left"),
            Self::Rejoined { node, .. } => write!(f, "{node} came back"),
            Self::Stalled { node, .. } => {
                write!(f, "the application on {node} is stalled; look for code that blocks where it should await")
            }
            Self::Resumed { node, .. } => write!(f, "the application on {node} responds again"),
            Self::Ready => f.write_str("this node is ready"),
            Self::Unready { wait } => {
                write!(f, "this node takes no roles for {wait:?}, because other members repeatedly found it Down")
            }
            Self::Converged { view } => write!(f, "all members agree: {}", format_node_name_list(view)),
            Self::BucketsRepaired { replica, rows } => {
                write!(f, "buckets were repaired with {rows} rows of replica {replica}")
            }
            Self::IslandsMerged { resurrected } => {
                write!(f, "two parts of the cluster merged, and {resurrected} removed rows came back")
            }
            Self::Evicted { replica, why, .. } => write!(f, "replica {replica} was evicted: {why}"),
            Self::MachineTaken { why, left: Some(left) } => {
                write!(f, "the provider takes this machine away in {left:.0?}, so this node leaves: {why}")
            }
            Self::MachineTaken { why, .. } => {
                write!(f, "the provider takes this machine away, so this node leaves: {why}")
            }
            other => fmt_founding_event(f, other),
        })
    }
}

/// The events about the beginning and the end of a cluster.
fn fmt_founding_event(f: &mut fmt::Formatter<'_>, event: &Event) -> fmt::Result {
    match event {
        Event::Unconfirmed { strategy, error } => {
            f.write_str("this node may have missed a running cluster, so it fails its readiness probe ")?;
            f.write_str("and starts no role that needs a majority: ")?;
            match (strategy, error) {
                (Some(strategy), Some(why)) => write!(f, "the strategy {strategy} fails: {why}"),
                (Some(strategy), None) => write!(f, "the strategy {strategy} has not answered yet"),
                (None, _) => f.write_str("it is still asking the nodes that it has found"),
            }
        }
        Event::Confirmed => f.write_str("this node is confirmed, and passes its readiness probe"),
        Event::FoundedAfterEmptyLookup { strategy } => {
            write!(f, "this node founded a cluster, because the strategy {strategy} names no node; ")?;
            f.write_str("if other nodes run, correct that strategy")
        }
        Event::StorageFailed { why } => {
            write!(f, "this node cannot write to its data directory: {why}; free space on that disk, or replace it")
        }
        Event::StoredTypesDiffer { table, stored, ours } => {
            write!(f, "the rows of table {table:?} were stored as {stored:?}, and this node reads them as {ours:?}; ")?;
            f.write_str("use the former types and copy the rows to a new table, or, if the bytes mean the same, ")?;
            f.write_str("pass the former text to `TableConfig::accept_stored_types`")
        }
        Event::StorageResumed => f.write_str("the data directory has all rows again"),
        Event::DataSetAside { path, reason } => {
            write!(f, "the data file is not used, because {reason}; it is kept as {path:?}")
        }
        Event::TimeCorrected { from, to } => write!(f, "the time of the cluster has stepped from {from} to {to}"),
        Event::TimerRewound { role, name, until } => {
            write!(f, "the timer {name} of role {role} may repeat its slots up to {until}, because the time went back")
        }
        Event::DirectoryCopied { node } => write!(
            f,
            "this node ends, because it and the live member {node} have copies of one data directory; set \
             `storage.detach` to run a copy by itself, or join with an empty directory"
        ),
        Event::DisksAwaited { nodes, within } => {
            match within {
                Some(within) => write!(f, "saved entities and jobs wait up to {within:?} for the disks of ")?,
                None => f.write_str("roles, entities and jobs that need a majority wait for the disks of ")?,
            }
            write!(f, "{}; {AWAITED_DISKS_REMEDY}", format_node_name_list(nodes))
        }
        Event::DisksGivenUp { nodes, waited } => write!(
            f,
            "saved entities and jobs go on without the disks of {}, which did not come within {waited:?}; expect kept \
             versions and repeated jobs if they return, and raise `founding.wait_for_disks` to wait longer",
            format_node_name_list(nodes)
        ),
        Event::DiskListLags { waited } => {
            write!(f, "the disk of this node has not stored a new member within {waited:?}; check its load")
        }
        Event::HostDiskFails { node, entity } => write!(
            f,
            "the disk of {node} fails or hangs, so it leaves the shards of {entity} to members whose disks work; \
             free room on that disk, or repair it"
        ),
        Event::RowsLost { rows } => {
            write!(f, "this node has left with {rows} rows that no other node is known to hold")
        }
        other => fmt_role_event(f, other),
    }
}

pub(crate) fn format_node_name_list(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ")
}

/// The events about roles.
fn fmt_role_event(f: &mut fmt::Formatter<'_>, event: &Event) -> fmt::Result {
    match event {
        Event::RoleStarted { role, .. } => write!(f, "role {role} started on this node"),
        Event::RoleTokenRaised { role, token } => write!(f, "role {role} has a higher fencing token: {token}"),
        Event::RoleMoves { role, to } => write!(f, "role {role} moves from this node to {}", format_node_name_list(to)),
        Event::RoleStopped { role, why } => write!(f, "role {role} stopped on this node: {why}"),
        Event::RoleAborted { role, after } => {
            write!(f, "role {role} was aborted on this node, because it did not end within {after:.1?}")
        }
        Event::RoleSpecDiffers { role, standing, declared, .. } if standing.revision == declared.revision => {
            let revision = declared.revision;
            write!(f, "role {role} runs by another spec than this node declares, and both have revision {revision}")
        }
        Event::RoleSpecDiffers { role, standing, declared, .. } => {
            let (standing, declared) = (standing.revision, declared.revision);
            write!(f, "role {role} runs by revision {standing} of its spec, and this node declares revision {declared}")
        }
        Event::RoleRemoved { role, revision, .. } => {
            write!(f, "role {role} does not run although this node declares it: revision {revision} removed it")
        }
        Event::BalanceDiffers { standing, declared } => {
            write!(f, "the cluster uses the balance `{standing}`, and this node is configured with `{declared}`")
        }
        Event::RoleUnplaced { role, kind, why } => write!(f, "role {role} of kind {kind} has no place: {why}"),
        Event::RoleStartSlow { role, lasted } => {
            write!(f, "role {role} has been starting on this node for {lasted:.0?}; look at what its task waits for")
        }
        Event::RolePlaced { role } => write!(f, "role {role} has a place again"),
        Event::RoleGaveUp { role, node, why, .. } => {
            write!(f, "{node} gave up role {role}, because it failed too often: {why}")
        }
        Event::RoleExclusionOver { role, node, .. } => write!(f, "{node} may run role {role} again"),
        Event::RoleOverlap { role, instances, lasted, over } => {
            let runs = if *over { "ran" } else { "has run" };
            write!(f, "role {role} {runs} {instances} times at once for {lasted:.1?}, more than its spec asks for")
        }
        Event::RoleGap { role, missing, lasted, over } => {
            let lacks = if *over { "lacked" } else { "has lacked" };
            let instances = if *missing == 1 { "instance" } else { "instances" };
            write!(f, "role {role} {lacks} {missing} {instances} for {lasted:.1?}")
        }
        Event::EvictedStillCount { nodes } => write!(
            f,
            "this side has no majority, because evicted nodes still count: {}; forget those that will not come back",
            format_node_name_list(nodes)
        ),
        Event::HandoverIncomplete { role, replica, waited } => {
            write!(
                f,
                "role {role} starts after {waited:.1?}, although writes of its previous host {replica} may be missing"
            )
        }
        other => entity_text::fmt_entity_event(f, other).unwrap_or_else(|| fmt_network_event(f, other)),
    }
}

/// The events about addresses, links and nodes that do not understand each other.
fn fmt_network_event(f: &mut fmt::Formatter<'_>, event: &Event) -> fmt::Result {
    match event {
        Event::LinkBroken { from, to, over: Some(over), .. } => {
            write!(f, "{from} and {to} do not reach each other; messages go over {over}")
        }
        Event::LinkBroken { from, to, .. } => {
            write!(f, "{from} and {to} do not reach each other, and no member relays their messages")
        }
        Event::LinkRestored { from, to, lasted, .. } => {
            write!(f, "{from} and {to} reach each other again, after {lasted:.1?}")
        }
        Event::CastsDropped { to, why, count } => write!(f, "{count} casts were dropped, the last for {to:?}: {why}"),
        Event::ClockAhead { replica, ahead } => {
            write!(f, "the clock of replica {replica} is {ahead:.1?} ahead; set the clock of its host")
        }
        Event::LookedUp { strategy, error: Some(why), .. } => write!(f, "the strategy {strategy} failed: {why}"),
        Event::LookedUp { strategy, found, took, .. } => {
            write!(f, "the strategy {strategy} found {found} addresses in {took:.1?}")
        }
        Event::OtherCluster { address, name: Some(name) } => {
            write!(f, "the node at {address} belongs to the cluster {name} and is ignored")
        }
        Event::OtherCluster { address, .. } => {
            write!(f, "the node at {address} belongs to another cluster and is ignored")
        }
        Event::Unanswered { address, answers: false } => {
            write!(f, "the node at {address} sends beacons but does not answer; let UDP and TCP through to its port")
        }
        Event::Unanswered { address, .. } => {
            write!(f, "the node at {address} answers small datagrams only; let UDP datagrams of 1,200 bytes through")
        }
        Event::CannotJoin { address, why } => write!(f, "the node at {address} answers, but cannot be joined: {why}"),
        Event::AddressLost { address } => {
            write!(f, "this host lost {address}, where this node listens; give the host an address in the subnets")
        }
        Event::AddressChanged { old, new } => write!(f, "this node listens at {new} now, because its host lost {old}"),
        other => fmt_conflict_event(f, other),
    }
}

/// The events about nodes that contradict each other.
fn fmt_conflict_event(f: &mut fmt::Formatter<'_>, event: &Event) -> fmt::Result {
    match event {
        Event::NameTaken { node, address, keeps: true, .. } => {
            write!(f, "{node} at {address} uses the name or the address of this node and is not admitted")
        }
        Event::NameTaken { node, address, .. } => {
            write!(f, "{node} at {address} has the name or the address of this node; give this node its own")
        }
        Event::EntityShardsDiffer { entity, standing, declared } => {
            write!(f, "entity type {entity} keeps its {standing} shards, although this node has {declared}; ")?;
            f.write_str("correct this node, or stop all nodes to change the number")
        }
        Event::SchemaDiffers { table, node, ours, theirs, .. } => {
            write!(f, "{node} uses the types {theirs} for table {table}, not {ours}; neither reads the other's rows")
        }
        Event::NoCommonProtocol { address, theirs, ours } => {
            write!(
                f,
                "the node at {address} speaks protocol {theirs} and this node speaks {ours}; update the older one"
            )
        }
        Event::NotAuthentic { address, why } => key_text::fmt_not_authentic_event(f, *address, *why),
        Event::KeyRefused { address, keys } => key_text::fmt_key_refused_event(f, *address, keys),
        Event::KeysChanged { keys, mode } => key_text::fmt_keys_changed_event(f, keys, *mode),
        Event::KeyFileIgnored { why } => write!(f, "this node keeps its keys: {why}"),
        Event::Rekeyed { why } => key_text::fmt_rekeyed_event(f, *why),
        Event::ReplicaChanged { old, new } => {
            write!(
                f,
                "another process used the replica id {old}, so this node goes on as {new}; \
                 was this machine cloned or restored?"
            )
        }
        // `Event::log_level` names every variant, so the compiler points a new one to this file.
        other => fmt::Debug::fmt(other, f),
    }
}

impl Event {
    /// The level at which the event is logged.
    ///
    /// A warning needs a person. What a person planned, and what the cluster repairs by itself, is information.
    pub(crate) fn log_level(&self) -> Level {
        match self {
            // `Event::Left` reports a member that left.
            Self::Evicted { why: EvictionReason::Leaves | EvictionReason::Left, .. } => Level::DEBUG,
            Self::RoleGap { lasted, .. } if *lasted < MIN_ROLE_GAP_FOR_INFO_LOG => Level::DEBUG,
            Self::RoleOverlap { over: false, .. }
            | Self::RoleGap { over: false, .. }
            | Self::RoleStopped { why: StopReason::Failed { .. }, .. } => Level::WARN,
            // Of two specs with one revision, the order of arrival decides which one is in force.
            Self::RoleSpecDiffers { standing, declared, origin: RoleOrigin::Configuration, .. }
                if standing.revision == declared.revision =>
            {
                Level::WARN
            }
            // While a cluster starts, it is smaller than the partition policy of some roles asks for.
            Self::RoleUnplaced { why: Unplaced::Partition, .. } => Level::INFO,
            Self::EntityConflicts { kept: 0, .. } | Self::DisksAwaited { within: Some(_), .. } => Level::INFO,
            Self::Down { .. }
            | Self::EntityConflicts { .. }
            | Self::EntityStartSlow { .. }
            | Self::EntityAborted { .. }
            | Self::EntityRetries { .. }
            | Self::JobFailed { .. }
            | Self::JobsMayRepeat { .. }
            | Self::Stalled { .. }
            | Self::RoleGaveUp { .. }
            | Self::RoleStartSlow { .. }
            | Self::RoleRemoved { .. }
            | Self::BalanceDiffers { .. }
            | Self::Unready { .. }
            | Self::RoleAborted { .. }
            | Self::RoleUnplaced { .. }
            | Self::EvictedStillCount { .. }
            | Self::DisksAwaited { .. }
            | Self::DisksGivenUp { .. }
            | Self::DiskListLags { .. }
            | Self::HostDiskFails { .. }
            | Self::HandoverIncomplete { .. }
            | Self::LinkBroken { .. }
            | Self::ClockAhead { .. }
            | Self::TimeCorrected { .. }
            | Self::TimerRewound { .. }
            | Self::DirectoryCopied { .. }
            | Self::CastsDropped { .. }
            | Self::Unanswered { .. }
            | Self::CannotJoin { .. }
            | Self::Unconfirmed { .. }
            | Self::FoundedAfterEmptyLookup { .. }
            | Self::RowsLost { .. }
            | Self::StorageFailed { .. }
            | Self::DataSetAside { .. }
            | Self::AddressLost { .. }
            | Self::NameTaken { .. }
            | Self::SchemaDiffers { .. }
            | Self::StoredTypesDiffer { .. }
            | Self::EntityShardsDiffer { .. }
            | Self::NoCommonProtocol { .. }
            | Self::NotAuthentic { .. }
            | Self::KeyRefused { .. }
            | Self::KeyFileIgnored { .. }
            | Self::Rekeyed { why: RekeyReason::Restored }
            | Self::ReplicaChanged { .. } => Level::WARN,
            Self::Joined { .. }
            | Self::Left { .. }
            | Self::Rejoined { .. }
            | Self::Resumed { .. }
            | Self::Ready
            | Self::StorageResumed
            | Self::RoleStarted { .. }
            | Self::RoleMoves { .. }
            | Self::RoleStays { .. }
            | Self::BucketsRepaired { .. }
            | Self::RoleStopped { .. }
            | Self::RoleSpecDiffers { .. }
            | Self::RolePlaced { .. }
            | Self::RoleOverlap { .. }
            | Self::RoleGap { .. }
            | Self::LinkRestored { .. }
            | Self::IslandsMerged { .. }
            | Self::Evicted { .. }
            | Self::MachineTaken { .. }
            | Self::Confirmed
            | Self::OtherCluster { .. }
            | Self::KeysChanged { .. }
            | Self::Rekeyed { .. }
            | Self::AddressChanged { .. } => Level::INFO,
            Self::Suspected { .. }
            | Self::Converged { .. }
            | Self::RoleTokenRaised { .. }
            | Self::RoleExclusionOver { .. }
            | Self::LookedUp { .. } => Level::DEBUG,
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
    fn an_eviction_is_information_unless_the_member_left() {
        let evicted = |why| Event::Evicted { replica: REPLICA, why };
        let text = "replica 0000000000000bee was evicted: it was Down for too long";
        assert_logged(&evicted(EvictionReason::DownTooLong), Level::INFO, text);
        let left = [EvictionReason::Leaves, EvictionReason::Left];
        assert_eq!(left.map(|why| evicted(why).log_level()), [Level::DEBUG; 2]);
    }

    #[test]
    fn only_a_gap_that_lasts_is_a_warning() {
        let gap = |lasted, over| Event::RoleGap { role: "gate".to_owned(), missing: 1, lasted, over };
        let short = gap(Duration::from_millis(1_250), true);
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
