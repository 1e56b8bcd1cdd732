//! The specification of a role: what to build, how many instances, where they may run, and what happens when the role
//! fails or moves, or when the network is partitioned.

mod arguments;
mod count;
mod error;
mod options;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

pub(crate) use count::format_role_count;
#[cfg(feature = "inspector")]
pub(crate) use count::parse_role_count;
pub use error::RoleSpecError;
pub use options::{Handover, PartitionPolicy, Restarts};

use crate::time::span;

/// The definition of a role, a supervised task that the cluster keeps running: its name, task function (`kind`),
/// arguments, instance count and placement rules.
///
/// A node hosts at most one instance of a role. A new instance goes to the least busy node that can host it: the node
/// with the fewest instances of all roles, where its [load](crate::Cluster::signals) counts as additional instances.
/// [`Balance`](crate::role::Balance) controls whether the instance moves later, and
/// [`Cluster::explain`](crate::Cluster::explain) shows why a role is on its node.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_builder(async |builder| {
/// use unisono::{RoleContext, RoleSpec};
///
/// let gate = |context: RoleContext| async move {
///     context.stopped().await;
///     Ok(())
/// };
/// let spec = RoleSpec::new("gate-1").kind("gate").arguments("north");
/// let cluster = builder.role_kind("gate", gate).role(spec).start().await?;
/// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
/// cluster.converged().await?;
/// assert_eq!(cluster.lookup("gate-1")[0].node, *cluster.node());
/// # Ok(()) }).unwrap();
/// ```
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RoleSpec {
    /// The role name: unique within the cluster, 1 to 128 bytes.
    pub name: String,
    /// The name of the role's task function, 1 to 128 bytes: only nodes that registered a function under this name can
    /// host the role. Several roles usually share one kind (`gate` for `gate-1` to `gate-4`). Default: the role name.
    #[serde(default)]
    pub kind: String,
    /// Arguments passed unchanged to the role's task function, at most 16 KiB. In TOML, use any value except a date,
    /// such as `arguments = { deck = 2 }`, and read it with
    /// [`RoleContext::arguments_as`](crate::RoleContext::arguments_as). Arguments may hold secrets, so `Debug` prints
    /// only their length.
    #[serde(default, deserialize_with = "arguments::read")]
    pub arguments: String,
    /// The number of instances, at least 1, or `"all"` ([`EVERY_NODE`](Self::EVERY_NODE) in code) for one per node.
    #[serde(default = "one", with = "count")]
    pub count: u32,
    /// The spec's revision number: if two specs have the same name, the higher revision wins. At equal revisions, a
    /// runtime change ([`Cluster::add_role`](crate::Cluster::add_role),
    /// [`Cluster::remove_role`](crate::Cluster::remove_role)) wins over a configuration. Between two configurations, or
    /// two runtime changes, the last write wins.
    ///
    /// Increase `revision` whenever you change a role in the configuration. The new spec then applies as soon as the
    /// first upgraded node is ready, even if the role was previously changed at runtime. Restarting a node that is not
    /// yet upgraded does not bring back the old spec. By default, each node keeps its own `arguments`, and a rollback
    /// restores the lower revision: see [Deployments](crate::role#deployments).
    ///
    /// If you leave `revision` unchanged, the new spec still applies after a rolling upgrade, unless the role was
    /// changed at runtime. But during the upgrade, each starting node replaces the current spec with its own, so the
    /// role flaps between the old and the new spec.
    #[serde(default)]
    pub revision: u64,
    /// The labels and values that a node must have to host the role: at most 64, each 1 to 128 bytes.
    #[serde(default)]
    pub requires: BTreeMap<String, String>,
    /// Anti-affinity: up to 64 roles that never share a node with this role. Only one of the two roles needs to list
    /// the other.
    #[serde(default)]
    pub apart_from: BTreeSet<String>,
    /// The label across whose values the instances are spread, such as `zone`. `count` takes priority over spreading:
    /// if only one zone is left, all instances run there.
    #[serde(default)]
    pub spread_over: Option<String>,
    /// What happens to the role during a network partition.
    #[serde(default)]
    pub partition: PartitionPolicy,
    /// Whether the old instance stops before or after the new one starts when the role moves.
    #[serde(default)]
    pub handover: Handover,
    /// The restart policy for a failed task. Restarts use exponential backoff from `backoff_first` up to `backoff_max`.
    /// After more than `max_failures` failures within `window`, the node stops hosting the role for the duration
    /// `exclusion`.
    #[serde(default)]
    pub restarts: Restarts,
    /// The role's shutdown grace period: how long its task may take to stop before it is aborted, including when the
    /// node [leaves](crate::Cluster::leave). Default: the node's [`Config::stop_grace`](crate::Config::stop_grace). The
    /// value is rounded down to whole milliseconds.
    #[serde(default, with = "crate::time::span::option")]
    pub stop_grace: Option<Duration>,
}

impl fmt::Debug for RoleSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RoleSpec")
            .field("name", &self.name)
            .field("kind", &self.kind)
            .field("arguments", &format_args!("<{} bytes>", self.arguments.len()))
            .field("count", &self.count)
            .field("revision", &self.revision)
            .field("requires", &self.requires)
            .field("apart_from", &self.apart_from)
            .field("spread_over", &self.spread_over)
            .field("partition", &self.partition)
            .field("handover", &self.handover)
            .field("restarts", &self.restarts)
            .field("stop_grace", &self.stop_grace)
            .finish()
    }
}

const fn one() -> u32 {
    1
}

impl RoleSpec {
    /// The maximum number of roles in a cluster. If several nodes together add more, only the first 10,000 by name run.
    /// Three nodes start 10,000 roles in about 3 seconds.
    pub const MAX_ROLES: usize = 10_000;
    /// The maximum length of a role name or [role kind](crate::Builder::role_kind), in bytes.
    pub const MAX_NAME: usize = 128;
    /// The maximum length of a role's arguments, in bytes.
    pub const MAX_ARGUMENTS: usize = 16 * 1024;
    /// The maximum number of entries in each of `requires` and `apart_from`.
    pub const MAX_CONSTRAINTS: usize = 64;
    /// The [count](field@Self::count) of a role that runs [on every node](Self::on_every_node).
    pub const EVERY_NODE: u32 = count::EVERY_NODE;

    /// Creates the spec of a singleton role: one instance, which runs the task function that is registered under the
    /// same name.
    ///
    /// # Examples
    ///
    /// ```
    /// let spec = unisono::RoleSpec::new("biller");
    /// assert_eq!((spec.kind.as_str(), spec.count), ("biller", 1));
    /// ```
    pub fn new(name: impl Into<String>) -> Self {
        let name = name.into();
        Self {
            kind: name.clone(),
            name,
            arguments: String::new(),
            count: 1,
            revision: 0,
            requires: BTreeMap::new(),
            apart_from: BTreeSet::new(),
            spread_over: None,
            partition: PartitionPolicy::default(),
            handover: Handover::default(),
            restarts: Restarts::default(),
            stop_grace: None,
        }
    }

    /// Selects the function that the role runs, by the name that was registered with
    /// [`Builder::role_kind`](crate::Builder::role_kind). The default is the role name.
    #[must_use]
    pub fn kind(mut self, kind: impl Into<String>) -> Self {
        self.kind = kind.into();
        self
    }

    /// Sets the text that the role's task reads with [`RoleContext::arguments`](crate::RoleContext::arguments).
    #[must_use]
    pub fn arguments(mut self, arguments: impl Into<String>) -> Self {
        self.arguments = arguments.into();
        self
    }

    /// Sets the role's arguments to a serializable value, which the role's task reads with
    /// [`RoleContext::arguments_as`](crate::RoleContext::arguments_as).
    ///
    /// The value is sent as JSON, which is self-describing. So nodes with older and newer versions of the type can read
    /// each other's arguments, as far as serde allows.
    ///
    /// # Errors
    ///
    /// Returns [`RoleSpecError::ArgumentsType`] if the value cannot be serialized as JSON.
    ///
    /// # Examples
    ///
    /// ```
    /// #[derive(serde::Serialize)]
    /// struct Gate {
    ///     deck: u32,
    /// }
    ///
    /// let spec = unisono::RoleSpec::new("gate").arguments_of(&Gate { deck: 2 })?;
    /// assert_eq!(spec.arguments, r#"{"deck":2}"#);
    /// # Ok::<(), unisono::error::RoleSpecError>(())
    /// ```
    pub fn arguments_of(mut self, arguments: &(impl Serialize + ?Sized)) -> Result<Self, RoleSpecError> {
        let wrong =
            |why: serde_json::Error| RoleSpecError::ArgumentsType { role: self.name.clone(), why: why.to_string() };
        self.arguments = arguments::to_canonical_json(arguments).map_err(wrong)?;
        Ok(self)
    }

    /// Sets the number of instances, at least 1. The default is 1. A node hosts at most one instance of a role.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// # use unisono::{RoleContext, RoleSpec};
    /// # let gate = |context: RoleContext| async move { context.stopped().await; Ok(()) };
    /// let cluster = builder.role_kind("gate", gate).role(RoleSpec::new("gate").count(3)).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// cluster.converged().await?;
    /// assert_eq!(cluster.lookup("gate").len(), 1); // this cluster has only one node
    /// assert_eq!(cluster.roles()[0].missing(), 2);
    /// # Ok(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn count(mut self, count: u32) -> Self {
        self.count = count;
        self
    }

    /// Runs one instance on each node that has registered the role's task function and has the required labels, instead
    /// of a fixed count. See [A role on every node](crate::role#a-role-on-every-node).
    ///
    /// In TOML and in `UNISONO_ROLES`, write `count = "all"`.
    ///
    /// An instance starts after its node has joined, is asked to stop when its node leaves, and never moves. A failed
    /// task is always restarted on its node, with the backoff of [`Restarts`].
    ///
    /// - **An instance can be temporarily down.** Its start waits up to 10 s for the members to agree. A node that was
    ///   declared Down too often, or whose application hangs, stops its instance until the node has recovered. For work
    ///   that must never be interrupted, use [`Cluster::serve`](crate::Cluster::serve).
    /// - **A new kind or new arguments restart all instances at once.** To roll out a change node by node, deploy it
    ///   with your program.
    /// - **The fencing tokens protect nothing**, because all instances run at the same time.
    ///
    /// [`RoleStatus::wanted`](crate::role::RoleStatus::wanted) and the metric `unisono_role_wanted` count the nodes
    /// that should run the role, so a failed or temporarily stopped instance shows as missing. A node does not count if
    /// it is Down, is leaving, or hosts a role that [`apart_from`](field@Self::apart_from) excludes. If no node is
    /// eligible, the nodes report [`Event::RoleUnplaced`](crate::Event::RoleUnplaced).
    ///
    /// # Examples
    ///
    /// ```
    /// let spec = unisono::RoleSpec::new("log-shipper").on_every_node();
    /// assert!(spec.is_on_every_node());
    /// ```
    #[must_use]
    #[doc(alias("daemon_set", "DaemonSet"))]
    pub fn on_every_node(self) -> Self {
        self.count(Self::EVERY_NODE)
    }

    /// Returns `true` if the role runs [on every node](Self::on_every_node).
    pub fn is_on_every_node(&self) -> bool {
        self.count == Self::EVERY_NODE
    }

    /// Whether an instance that makes room keeps running while excluding roles still occupy its next node.
    pub(crate) fn runs_until_successor_is_free(&self) -> bool {
        self.handover == Handover::MakeBeforeBreak && !self.is_on_every_node()
    }

    /// Whether rebalancing keeps the other instances up while one moves.
    pub(crate) fn has_fixed_count_above_one(&self) -> bool {
        self.count > 1 && !self.is_on_every_node()
    }

    /// Sets the spec's revision number. If two specs have the same name, the higher revision wins; see
    /// [`RoleSpec::revision`](field@Self::revision).
    #[must_use]
    pub fn revision(mut self, revision: u64) -> Self {
        self.revision = revision;
        self
    }

    /// Restricts the role to nodes that have this [label](crate::Builder::label) with this value. If you require
    /// several labels, a node must have all of them.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// # use unisono::{RoleContext, RoleSpec};
    /// # let indexer = |context: RoleContext| async move { context.stopped().await; Ok(()) };
    /// # let builder = builder.role_kind("indexer", indexer);
    /// let spec = RoleSpec::new("indexer").only_on("disk", "ssd");
    /// let cluster = builder.label("disk", "ssd").role(spec).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// cluster.converged().await?;
    /// assert_eq!(cluster.lookup("indexer").len(), 1);
    /// # Ok(()) }).unwrap();
    /// ```
    #[must_use]
    #[doc(alias("node_selector", "affinity"))]
    pub fn only_on(mut self, label: impl Into<String>, value: impl Into<String>) -> Self {
        self.requires.insert(label.into(), value.into());
        self
    }

    /// Keeps this role off nodes that host the named role (anti-affinity). Only one of the two roles needs to list the
    /// other.
    ///
    /// Instances [move to make room](crate::role#anti-affinity) for a missing one. The search avoids cordoned nodes,
    /// and then pinned instances. It is bounded, so it can miss a placement among many roles. A `MakeBeforeBreak`
    /// instance still has no gap, so it never moves to a node that another such instance must leave.
    ///
    /// A role that its host has given up makes room on another node at once. If it fails there too, as in a database
    /// outage, it retries on that node, and makes room on the next one only after 30 s. The delay doubles, up to five
    /// minutes. The nodes with the fewest blocking instances take turns.
    ///
    /// # Examples
    ///
    /// ```
    /// let spec = unisono::RoleSpec::new("worker").on_every_node().apart_from("leader");
    /// assert!(spec.apart_from.contains("leader"));
    /// ```
    #[must_use]
    #[doc(alias = "anti_affinity")]
    pub fn apart_from(mut self, role: impl Into<String>) -> Self {
        self.apart_from.insert(role.into());
        self
    }

    /// Spreads the role's instances across the values of a node label, such as `zone`.
    #[must_use]
    #[doc(alias = "topology_spread")]
    pub fn spread_over(mut self, label: impl Into<String>) -> Self {
        self.spread_over = Some(label.into());
        self
    }

    /// Sets which sides of a network partition run the role. The default is [`PartitionPolicy::Overlap`].
    #[must_use]
    pub fn partition(mut self, policy: PartitionPolicy) -> Self {
        self.partition = policy;
        self
    }

    /// Sets whether the old instance stops before or after the new one starts when the role moves. The default is
    /// [`Handover::BreakBeforeMake`].
    #[must_use]
    pub fn handover(mut self, handover: Handover) -> Self {
        self.handover = handover;
        self
    }

    /// Sets the restart policy for the role's task: the backoff after a failure, and when a node gives up.
    #[must_use]
    pub fn restarts(mut self, restarts: Restarts) -> Self {
        self.restarts = restarts;
        self
    }

    /// Sets the role's shutdown grace period: how long its task may take to stop before it is aborted. See
    /// [`RoleSpec::stop_grace`](field@Self::stop_grace).
    #[must_use]
    #[doc(alias = "termination_grace_period")]
    pub fn stop_grace(mut self, grace: Duration) -> Self {
        self.stop_grace = Some(grace);
        self
    }

    /// This spec as other nodes receive it: with durations in whole milliseconds.
    #[must_use]
    pub(crate) fn truncate_durations_to_millis(mut self) -> Self {
        let Restarts { window, backoff_first, backoff_max, exclusion, max_failures: _ } = &mut self.restarts;
        let restarts = [window, backoff_first, backoff_max, exclusion];
        for duration in restarts.into_iter().chain(&mut self.stop_grace) {
            *duration = Duration::from_millis(span::saturating_millis(*duration));
        }
        self
    }

    /// Whether two specs build the same task. A running task need not restart for other differences.
    pub(crate) fn builds_same_task(&self, other: &Self) -> bool {
        (&self.kind, &self.arguments) == (&other.kind, &other.arguments)
    }

    /// Whether these labels of a node include all that the role requires.
    pub(crate) fn accepts_labels(&self, labels: &BTreeMap<String, String>) -> bool {
        self.requires.iter().all(|(label, value)| labels.get(label) == Some(value))
    }

    /// Whether a text can be a name or a kind.
    pub(crate) fn is_valid_name(text: &str) -> bool {
        (1..=Self::MAX_NAME).contains(&text.len())
    }

    /// Checks that this spec is valid.
    ///
    /// # Errors
    ///
    /// Returns a [`RoleSpecError`] for the first invalid field, such as an empty name, a count of 0 or oversized
    /// arguments.
    ///
    /// # Examples
    ///
    /// ```
    /// use unisono::{RoleSpec, error::RoleSpecError};
    ///
    /// assert!(RoleSpec::new("gate").validate().is_ok());
    /// assert!(matches!(RoleSpec::new("gate").count(0).validate(), Err(RoleSpecError::CountZero { .. })));
    /// ```
    pub fn validate(&self) -> Result<(), RoleSpecError> {
        let role = || self.name.clone();
        if !Self::is_valid_name(&self.name) {
            return Err(RoleSpecError::Name { name: role() });
        }
        if !Self::is_valid_name(&self.kind) {
            return Err(RoleSpecError::Kind { role: role(), bytes: self.kind.len() });
        }
        if self.arguments.len() > Self::MAX_ARGUMENTS {
            return Err(RoleSpecError::Arguments { role: role(), bytes: self.arguments.len() });
        }
        if self.count == 0 {
            return Err(RoleSpecError::CountZero { role: role() });
        }
        self.validate_placement()?;
        if self.partition == PartitionPolicy::Quorum(0) {
            return Err(RoleSpecError::NoQuorum { role: role() });
        }
        let Restarts { backoff_first: first, backoff_max: longest, .. } = self.restarts;
        if first > longest {
            return Err(RoleSpecError::Backoff { role: role(), first, longest });
        }
        Ok(())
    }

    fn validate_placement(&self) -> Result<(), RoleSpecError> {
        let role = || self.name.clone();
        for (field, count) in [("requires", self.requires.len()), ("apart_from", self.apart_from.len())] {
            if count > Self::MAX_CONSTRAINTS {
                return Err(RoleSpecError::TooManyConstraints { role: role(), field, count });
            }
        }
        let requires = self.requires.iter().flat_map(|(label, value)| [("requires", label), ("requires", value)]);
        let spread_over = self.spread_over.iter().map(|label| ("spread_over", label));
        let apart_from = self.apart_from.iter().map(|other| ("apart_from", other));
        let mut named = requires.chain(spread_over).chain(apart_from);
        if let Some((field, label)) = named.find(|(_, text)| !Self::is_valid_name(text)) {
            return Err(RoleSpecError::Label { role: role(), field, label: label.clone() });
        }
        if self.apart_from.contains(&self.name) {
            return Err(RoleSpecError::ApartFromItself { role: role() });
        }
        Ok(())
    }

    /// Checks that a list of specs is valid. Takes O(n log n) time for n specs.
    ///
    /// # Errors
    ///
    /// Returns [`RoleSpecError::TooMany`] if there are more than [`MAX_ROLES`](Self::MAX_ROLES) specs,
    /// [`RoleSpecError::Duplicate`] if a name occurs twice, or the error of [`validate`](Self::validate) for an invalid
    /// spec.
    pub fn validate_all(specs: &[Self]) -> Result<(), RoleSpecError> {
        if specs.len() > Self::MAX_ROLES {
            return Err(RoleSpecError::TooMany);
        }
        let mut names = std::collections::BTreeSet::new();
        for spec in specs {
            spec.validate()?;
            if !names.insert(spec.name.as_str()) {
                return Err(RoleSpecError::Duplicate { role: spec.name.clone() });
            }
        }
        Ok(())
    }
}
