//! Facts about a trial that the simulation does not show.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::plan::Plan;
use super::settled::{ConvergedNodeGroup, SettledPlacementChange};
use super::tally::CheckTally;
use crate::roles::{Balance, RoleSpec};
use crate::store::TableName;
use crate::testkit::NodeIndex;

/// Time after which all nodes of a component know a requested role.
const ROLE_PROPAGATION_DELAY: Duration = Duration::from_secs(3);

/// Time without changes after which every role runs where it should.
const PLACEMENT_SETTLE_DELAY: Duration = Duration::from_secs(5);

/// The facts that invariants may read.
#[derive(Clone, Debug)]
pub(crate) struct TrialGroundTruth {
    pub(crate) plan: Plan,
    /// Maximum error of the clocks, in milliseconds.
    pub(crate) max_skew_ms: u64,
    /// Nodes that were asked to leave and still run.
    pub(crate) leaving: Vec<NodeIndex>,
    /// Since when all nodes have known each other, with no severe rule in force and no node paused.
    pub(crate) healthy_since: Option<Duration>,
    /// Since when no severe rule has applied between two nodes, and neither was paused.
    pub(super) undisturbed_since: BTreeMap<(NodeIndex, NodeIndex), Duration>,
    /// Pairs of nodes that hold each other as Alive after they were undisturbed for one probe timeout. By then, all
    /// probes that began during a disturbance have ended. A pair stays in the set until it is disturbed again.
    pub(crate) healthy_pairs: BTreeSet<(NodeIndex, NodeIndex)>,
    /// The pairs that have been in `healthy_pairs` since the last tick of the invariants. Events between the two nodes
    /// since then have no cause outside these nodes.
    pub(crate) pairs_healthy_since_tick: BTreeSet<(NodeIndex, NodeIndex)>,
    /// Number of nodes at the start.
    pub(crate) initial_nodes: usize,
    /// All role specs that any node ever requested, with the time of the last request.
    requested_specs: BTreeMap<RoleSpec, Duration>,
    /// Roles that may be unknown at the end. They were removed at some time, or requested only at run time. Such a
    /// request may have been refused, or lost with its node.
    pub(crate) optional_roles: BTreeSet<String>,
    /// Number of requests for roles, and of their removals.
    pub(crate) changes: u64,
    /// Maximum time that a role's task takes to end.
    pub(crate) stop_grace: Duration,
    pub(crate) balance: Balance,
    pub(crate) has_keys: bool,
    /// The converged components.
    pub(crate) components: Vec<ConvergedNodeGroup>,
    /// Components that settled at this tick, with their states before and now.
    pub(crate) settled_transitions: Vec<SettledPlacementChange>,
    /// Total number of such transitions: with one member lost in between, and with none.
    pub(crate) transition_counts: (u64, u64),
    /// How many processes were started.
    pub(crate) processes: u64,
    /// At some time, parts of the cluster did not know each other.
    pub(crate) islands: bool,
    pub(super) has_evicted_live_member: bool,
    pub(crate) tally: RefCell<CheckTally>,
    /// Nodes that founded their own cluster since the last tick of the invariants, and when.
    pub(crate) founded: Vec<(NodeIndex, Duration)>,
    /// The keys of rows that nothing replaces and that no operation may lose, and their table.
    pub(crate) durable_keys: Vec<String>,
    pub(crate) durable_table: TableName,
    /// When each node was last paused.
    pub(crate) last_paused: BTreeMap<NodeIndex, Duration>,
    /// When a rule last applied between two nodes, or one of them was paused.
    pub(super) last_disturbed: BTreeMap<(NodeIndex, NodeIndex), Duration>,
}

impl TrialGroundTruth {
    pub(super) fn new(plan: Plan, first_nodes: usize, most_skew_ms: u64) -> Self {
        Self {
            plan,
            max_skew_ms: most_skew_ms,
            leaving: Vec::new(),
            healthy_since: None,
            undisturbed_since: BTreeMap::new(),
            healthy_pairs: BTreeSet::new(),
            pairs_healthy_since_tick: BTreeSet::new(),
            initial_nodes: first_nodes,
            requested_specs: BTreeMap::new(),
            optional_roles: BTreeSet::new(),
            changes: 0,
            stop_grace: Duration::ZERO,
            balance: Balance::default(),
            has_keys: false,
            components: Vec::new(),
            settled_transitions: Vec::new(),
            transition_counts: (0, 0),
            processes: 0,
            islands: false,
            has_evicted_live_member: false,
            tally: RefCell::new(CheckTally::of_one_trial()),
            founded: Vec::new(),
            durable_keys: Vec::new(),
            durable_table: TableName::new("kept").expect("a table may have this name"),
            last_paused: BTreeMap::new(),
            last_disturbed: BTreeMap::new(),
        }
    }

    /// Starts a new interval after a tick of the invariants.
    pub(super) fn start_tick_interval(&mut self) {
        self.founded.clear();
        self.pairs_healthy_since_tick.clone_from(&self.healthy_pairs);
    }

    /// Whether a rule or a pause affected the two nodes at or after `since`, even between two ticks.
    pub(crate) fn had_fault_between_nodes_since(&self, one: NodeIndex, other: NodeIndex, since: Duration) -> bool {
        self.last_disturbed.get(&(one.min(other), one.max(other))).is_some_and(|at| *at >= since)
    }

    /// Why a node may hold a row that another one has removed and collected, if there is a reason.
    pub(crate) fn excuse_for_returned_row(&self) -> Option<&'static str> {
        if self.islands {
            Some("islands-meet")
        } else {
            self.has_evicted_live_member.then_some("evicted-member-returns")
        }
    }

    /// Runs a check that is told whether removals are final. They are not only if it fails otherwise, with an excuse.
    pub(crate) fn check_with_removals(&self, check: impl Fn(bool) -> Result<(), String>) -> Result<(), String> {
        let Err(why) = check(true) else { return Ok(()) };
        let excuse = self.excuse_for_returned_row().ok_or(why)?;
        self.tally.borrow_mut().note_excuse(excuse);
        check(false)
    }

    /// Records the request for a role.
    pub(super) fn record_role_request(&mut self, spec: &RoleSpec, now: Duration) {
        self.requested_specs.insert(spec.clone(), now);
    }

    /// The names of all roles that were ever requested.
    pub(crate) fn requested_role_names(&self) -> BTreeSet<&str> {
        self.requested_specs.keys().map(|spec| spec.name.as_str()).collect()
    }

    /// Whether a node requested exactly this spec.
    pub(crate) fn was_role_spec_requested(&self, spec: &RoleSpec) -> bool {
        self.requested_specs.contains_key(spec)
    }

    /// Whether the last request under this role's name is so old that all nodes know it.
    pub(crate) fn has_spec_propagated(&self, spec: &RoleSpec, now: Duration) -> bool {
        let of_name = self.requested_specs.iter().filter(|(other, _)| other.name == spec.name);
        of_name.map(|(_, at)| *at).max().is_some_and(|at| now > at + ROLE_PROPAGATION_DELAY)
    }

    /// Whether a component cannot be judged. A node that was paused since then could neither stop nor start tasks,
    /// and a leaving node is still handing over.
    pub(crate) fn has_paused_or_leaving_node(&self, component: &ConvergedNodeGroup, since: Duration) -> bool {
        component.nodes.iter().any(|node| self.leaving.contains(node) || self.was_paused_since(*node, since))
    }

    /// Whether a component has been converged on one state for so long that all due moves are done.
    pub(crate) fn is_placement_settled(&self, component: &ConvergedNodeGroup, now: Duration) -> bool {
        now > component.since + PLACEMENT_SETTLE_DELAY && !self.has_paused_or_leaving_node(component, component.since)
    }

    /// Whether a node was paused at or after `since`.
    pub(crate) fn was_paused_since(&self, node: NodeIndex, since: Duration) -> bool {
        self.last_paused.get(&node).is_some_and(|last| *last >= since)
    }
}
