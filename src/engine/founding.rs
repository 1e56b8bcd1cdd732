//! What keeps a node from founding a cluster, and whether a cluster that it founded is unconfirmed.
//!
//! ```text
//!   start ─▶ lookups answer ─▶ addresses are tried ─▶ alone: members may find it ─▶ founds, confirmed
//!     └─ the wait is over before the lookups have answered ─▶ founds, unconfirmed ─▶ `lifecycle/confirmation.rs`
//! ```
//!
//! A lookup without an answer does not mean that there is no cluster. A node that founds too soon is ready and empty.
//! Its operator then stops the nodes that hold the rows.

use std::path::PathBuf;
use std::time::Duration;

use crate::engine::{Blocker, EngineConfig, Event, FoundingConfig, LookupProgress, NotReady};
use crate::id::NodeId;
use crate::sabotage::{Rule, is_broken};
use crate::time::Instant;

/// How long a lone node waits to be found. Members look for a departed seed every second, and a datagram may be lost.
const MIN_WAIT_BEFORE_FOUNDING: Duration = Duration::from_secs(3);

/// The state that decides whether this node may found a cluster, and whether it is confirmed.
#[derive(Debug)]
pub(in crate::engine) struct FoundingState {
    config: FoundingConfig,
    /// `None` if this node does not wait for discovery.
    lookups: Option<LookupProgress>,
    /// When this node began to look for a cluster.
    pub(in crate::engine) since: Instant,
    /// Whether this node is ready, and there may be an older cluster that it has not found.
    pub(in crate::engine) is_unconfirmed: bool,
    /// A damaged data file whose rows no cluster has replaced yet. A new cluster would serve empty tables.
    pub(in crate::engine) unreplaced_damaged_file: Option<PathBuf>,
    /// Whether a node without a cluster has reported a disk with a list. A new cluster would wait for its rows.
    pub(in crate::engine) knows_other_disk: bool,
    /// The nodes whose disks a [restart](super::lifecycle::restart) waits for.
    pub(in crate::engine) awaited_disks: Vec<NodeId>,
}

impl FoundingState {
    pub(in crate::engine) fn new(now: Instant, config: &EngineConfig) -> Self {
        let lookups = config.lookups.clone().filter(|_| !is_broken(Rule::HastyFounding));
        let config = config.founding.clone();
        Self {
            config,
            lookups,
            since: now,
            is_unconfirmed: false,
            unreplaced_damaged_file: None,
            knows_other_disk: false,
            awaited_disks: Vec::new(),
        }
    }

    pub(in crate::engine) fn on_lookup_progress(&mut self, progress: LookupProgress) {
        if let Some(lookups) = &mut self.lookups {
            *lookups = progress;
        }
    }

    /// Makes this node wait as it does for discovery: it had other members before its restart.
    pub(in crate::engine) fn expect_members(&mut self) {
        self.lookups.get_or_insert(LookupProgress::Answered);
    }

    /// Whether this node waits for discovery before it founds a cluster.
    pub(in crate::engine) fn waits_for_discovery(&self) -> bool {
        self.lookups.is_some()
    }

    /// The name of a lookup that has not answered, and its last error.
    pub(in crate::engine) fn unanswered_discovery_lookup(&self) -> Option<(&String, &Option<String>)> {
        match self.lookups.as_ref()? {
            LookupProgress::Unanswered { strategy, error } => Some((strategy, error)),
            LookupProgress::Empty { .. } | LookupProgress::Answered => None,
        }
    }

    /// The name of a lookup whose answer was empty.
    pub(in crate::engine) fn discovery_lookup_with_no_results(&self) -> Option<&String> {
        match self.lookups.as_ref()? {
            LookupProgress::Empty { strategy } => Some(strategy),
            LookupProgress::Unanswered { .. } | LookupProgress::Answered => None,
        }
    }

    /// The lookup for which this node is unconfirmed, as the reason for which a caller waits.
    pub(in crate::engine) fn wait_reason_if_unconfirmed(&self) -> Option<Blocker> {
        self.unanswered_lookup_reason().filter(|_| self.is_unconfirmed).map(|why| Blocker::NotReady { why })
    }

    fn unanswered_lookup_reason(&self) -> Option<NotReady> {
        self.unanswered_discovery_lookup()
            .map(|(strategy, error)| NotReady::Lookup { strategy: strategy.clone(), error: error.clone() })
    }

    /// The wait for disks as a problem, once the members of a running cluster have had the time to find this node.
    pub(in crate::engine) fn restart_problem(&self, now: Instant) -> Option<Event> {
        let is_problem = !self.awaited_disks.is_empty() && now.since(self.since) >= MIN_WAIT_BEFORE_FOUNDING;
        is_problem.then(|| Event::RestartWaits { nodes: self.awaited_disks.clone() })
    }

    /// Whether the time for all waits is over.
    pub(in crate::engine) fn is_wait_over(&self, now: Instant) -> bool {
        now.since(self.since) >= self.config.wait
    }

    /// Why this node may not found a cluster now, while it knows this number of other nodes.
    pub(in crate::engine) fn reason_not_to_bootstrap(&self, now: Instant, others: usize) -> Option<NotReady> {
        let is_waiting = self.waits_for_discovery() && !self.is_wait_over(now);
        let may_be_sought =
            now.since(self.since) < MIN_WAIT_BEFORE_FOUNDING || self.discovery_lookup_with_no_results().is_some();
        if let Some(lookup) = self.unanswered_lookup_reason().filter(|_| is_waiting) {
            Some(lookup)
        } else if let Some(path) = self.unreplaced_damaged_file.clone().filter(|_| !self.knows_other_disk) {
            Some(NotReady::DamagedFile { path })
        } else if self.config.join_only || self.config.non_voting {
            Some(NotReady::JoinOnly)
        } else if !self.awaited_disks.is_empty() {
            Some(NotReady::AwaitsDisks { nodes: self.awaited_disks.clone() })
        } else if others + 1 < self.config.min_nodes {
            Some(NotReady::TooFewNodes { known: others + 1, needed: self.config.min_nodes })
        } else if is_waiting && others == 0 && may_be_sought {
            Some(NotReady::AwaitsMembers { empty_strategy: self.discovery_lookup_with_no_results().cloned() })
        } else {
            None
        }
    }
}
