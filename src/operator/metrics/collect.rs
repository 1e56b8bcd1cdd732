//! Reads all metrics. `docs/operations.md` names those to alert on, and a test checks that they exist.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use super::data::{Metrics, Sample};
use crate::cluster::handle::{Cluster, OperateError};
use crate::cluster::table::split_table_name_and_crdt_suffix;
use crate::driver::DriverCounters;
use crate::engine::{DatagramCounts, EngineCounters, EngineMetrics, EngineStats, Liveness, Phase, Status};
use crate::persistence::StorageStatus;
use crate::roles::ShardName;
use crate::util::sync::IgnorePoison as _;
use crate::wire::MAX_PROTOCOL_VERSION;

/// Maximum number of values of a label that the application chooses. The rest is summed up under
/// [`METRIC_OVERFLOW_LABEL`].
const MAX_METRIC_LABEL_CARDINALITY: usize = 1_000;
const METRIC_OVERFLOW_LABEL: &str = "(other)";

/// The name of a metric, and its help.
type MetricNameAndHelp = (&'static str, &'static str);

/// # Metrics
impl Cluster {
    /// Collects this node's current [metrics](crate::metrics).
    ///
    /// # Errors
    ///
    /// - [`OperateError::NoAnswer`] if the node's event loop does not respond within 5 s.
    /// - [`OperateError::Gone`] if this node has stopped or is shutting down.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let metrics = cluster.metrics().await?;
    /// assert_eq!(metrics.get("unisono_members", &["alive"]), Some(1.0));
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn metrics(&self) -> Result<Metrics, OperateError> {
        let engine_metrics = self
            .engine_metrics()
            .await
            .ok_or_else(|| self.ended().map_or(OperateError::NoAnswer, OperateError::Gone))?;
        let (mut all, status) = (Metrics::default(), self.status());
        all.add_member_metrics(&status, &engine_metrics);
        all.add_role_metrics(&status, &engine_metrics.counters);
        all.add_timer_metrics(&self.node);
        all.add_server_metrics(&self.node);
        self.node
            .with_driver_counters(|counts| all.add_traffic_metrics(&engine_metrics, counts))
            .ok_or_else(|| OperateError::Gone(self.node.context.node_end_reason()))?;
        all.add_table_metrics(self, &engine_metrics);
        all.add_presence_metrics(self);
        self.storage().iter().for_each(|storage| all.add_storage_metrics(storage));
        all.add_entity_metrics(self);
        all.add_job_metrics(self);
        all.add_discovery_metrics(self);
        all.add_discovered_member_metrics(self);
        all.add_call_and_load_metrics(self, &engine_metrics.stats);
        all.add_topic_metrics(self);
        Ok(all)
    }
}

fn read_atomic_counter(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}

impl Metrics {
    fn add_labeled_counts(
        &mut self,
        (name, help): MetricNameAndHelp,
        label: &'static str,
        counts: impl IntoIterator<Item = (&'static str, u64)>,
    ) {
        self.add_by(name, help, label, counts.into_iter().map(|(of, count)| (of, count as f64)));
    }

    /// Adds several metrics with one label of the application's choice. Equal values of the label are summed up.
    pub(super) fn add_with_bounded_label<'a, const N: usize>(
        &mut self,
        metrics: [MetricNameAndHelp; N],
        label: &'static str,
        rows: impl Iterator<Item = (&'a str, [f64; N])>,
    ) {
        let mut sums = BTreeMap::new();
        for (of, values) in rows {
            let of = if sums.len() < MAX_METRIC_LABEL_CARDINALITY || sums.contains_key(of) {
                of
            } else {
                METRIC_OVERFLOW_LABEL
            };
            sums.entry(of).or_insert([0.0; N]).iter_mut().zip(values).for_each(|(sum, value)| *sum += value);
        }
        for (at, (name, help)) in metrics.into_iter().enumerate() {
            self.add_by(name, help, label, sums.iter().map(|(of, sums)| ((*of).to_owned(), sums[at])));
        }
    }

    fn add_member_metrics(&mut self, status: &Status, engine_metrics: &EngineMetrics) {
        let EngineMetrics { counters, probes, .. } = engine_metrics;
        let labels =
            vec![("version", env!("CARGO_PKG_VERSION").into()), ("protocol", MAX_PROTOCOL_VERSION.to_string().into())];
        self.push(
            "unisono_build_info",
            "Always 1; the labels give the library version and the highest protocol version.",
            vec![Sample::new(labels, 1.0)],
        );
        let phases = [Phase::Joining, Phase::Standalone, Phase::Clustered, Phase::Left];
        let is_now = phases.map(|phase| u64::from(phase == status.phase));
        let phases = ["joining", "standalone", "clustered", "left"].into_iter().zip(is_now);
        self.add_labeled_counts(
            ("unisono_phase", "1 for this node's current lifecycle phase, 0 for the others."),
            "phase",
            phases,
        );
        let count = |liveness| status.members.iter().filter(|member| member.liveness == liveness).count() as u64;
        let states = ["alive", "suspect", "down"]
            .into_iter()
            .zip([Liveness::Alive, Liveness::Suspect, Liveness::Down].map(count));
        self.add_labeled_counts(
            ("unisono_members", "Cluster members by liveness state, including this node."),
            "state",
            states,
        );
        let events = EngineCounters::MEMBER_EVENTS.into_iter().zip(counters.member_events);
        self.add_labeled_counts(
            ("unisono_member_events_total", "Membership events observed by this node."),
            "event",
            events,
        );
        self.add(
            "unisono_health_score",
            "This node's Lifeguard local health score, from 0 (healthy) to 4 (worst).",
            probes.health.into(),
        );
        let is_cordoned = status.members.iter().any(|it| it.replica == status.replica && it.is_cordoned());
        self.add("unisono_cordoned", "1 if this node is cordoned.", is_cordoned.into());
        self.add("unisono_agreed", "1 if all members see the same members and roles.", status.agreed.into());
        self.add_histogram(
            "unisono_convergence_seconds",
            "Time from a disagreement about members or roles until the cluster converged again.",
            counters.convergence,
        );
        self.add_histogram(
            "unisono_probe_rtt_seconds",
            "Round-trip time of failure detection probes.",
            probes.round_trips,
        );
        self.add("unisono_probes_failed_total", "Failure detection probes that got no answer.", probes.failed as f64);
        self.add(
            "unisono_suspicions_refuted_total",
            "Members that were suspected of having failed, but proved to be alive.",
            counters.refuted as f64,
        );
        let offset = engine_metrics.clock_offset_ms as f64 / 1e3;
        self.add("unisono_clock_offset_seconds", "This host's wall clock minus the cluster's shared clock.", offset);
    }

    fn add_role_metrics(&mut self, status: &Status, counters: &EngineCounters) {
        let metrics = [
            ("unisono_role_wanted", "Desired number of instances of the role."),
            ("unisono_role_assigned", "Instances of the role that are assigned to a node."),
            ("unisono_role_running", "Running instances of the role across the cluster."),
        ];
        let rows = status.roles.iter().map(|role| {
            // A role that its partition policy holds back is still asked for.
            let wanted = match (role.spec.is_on_every_node(), role.unplaced) {
                (false, _) => role.spec.count.into(),
                (true, Some(crate::engine::Unplaced::Partition)) => role.candidates as f64,
                (true, _) => role.wanted.into(),
            };
            let name = ShardName::parse(&role.spec.name).map_or(role.spec.name.as_str(), |shard| shard.kind);
            (name, [wanted, role.assigned.len() as f64, role.running().count() as f64])
        });
        self.add_with_bounded_label(metrics, "role", rows);
        self.add(
            "unisono_role_moves_total",
            "Role instances that this node handed over to other nodes.",
            counters.role_moves as f64,
        );
        self.add("unisono_role_failures_total", "Role tasks that failed on this node.", counters.role_failures as f64);
        self.add_histogram(
            "unisono_role_takeover_seconds",
            "Failover time: how long until a lost role instance was running again.",
            counters.gaps,
        );
        self.add(
            "unisono_role_overlap_seconds_total",
            "Time during which a role had more running instances than desired.",
            counters.overlap.as_secs_f64(),
        );
        let help = "Time during which a role had too few instances, added when the role recovers.";
        self.add("unisono_role_gap_seconds_total", help, counters.gaps.sum().as_secs_f64());
    }

    fn add_traffic_metrics(&mut self, engine_metrics: &EngineMetrics, counts: &DriverCounters) {
        let EngineMetrics { counters, stats, .. } = engine_metrics;
        let samples = |at: usize| {
            let of = |(direction, counts): (&'static str, DatagramCounts)| {
                DatagramCounts::KINDS.into_iter().zip(counts.0).map(move |(kind, numbers)| {
                    Sample::new(vec![("direction", direction.into()), ("kind", kind.into())], numbers[at] as f64)
                })
            };
            [("sent", counters.sent), ("received", counters.received)].into_iter().flat_map(of).collect()
        };
        self.push(
            "unisono_datagrams_total",
            "UDP datagrams sent and received, excluding discovery beacons.",
            samples(0),
        );
        self.push(
            "unisono_datagram_bytes_total",
            "UDP bytes sent and received, excluding headers and encryption overhead.",
            samples(1),
        );
        let dropped = ("unisono_datagrams_dropped_total", "UDP datagrams and TCP frames that were dropped.");
        self.add_labeled_counts(dropped, "reason", dropped_traffic_counts(stats, counts));
        self.add("unisono_streams_open", "Open TCP connections to other nodes.", engine_metrics.streams_open as f64);
        let results = [
            ("connected", counters.streams_connected),
            ("accepted", counters.streams_accepted),
            ("failed", counters.streams_failed),
            (
                "refused",
                stats.hellos_refused
                    + read_atomic_counter(&counts.streams_refused)
                    + read_atomic_counter(&counts.frames_oversized),
            ),
            (
                "stalled",
                stats.streams_silent
                    + read_atomic_counter(&counts.streams_stalled)
                    + read_atomic_counter(&counts.frames_late),
            ),
            ("not_authentic", read_atomic_counter(&counts.streams_not_authentic)),
        ];
        self.add_labeled_counts(
            ("unisono_streams_total", "TCP connections that were opened or accepted, or that failed."),
            "result",
            results,
        );
    }

    fn add_table_metrics(&mut self, cluster: &Cluster, engine_metrics: &EngineMetrics) {
        let store = &cluster.node.context.store;
        let tables = store.all_tables();
        let rows = tables.iter().filter(|table| table.name().has_application_rows()).map(|table| {
            (
                split_table_name_and_crdt_suffix(table.name().as_str()).0,
                [table.len() as f64, table.bytes() as f64, table.tombstones() as f64],
            )
        });
        let metrics = [
            ("unisono_table_rows", "Rows in a replicated table."),
            ("unisono_table_bytes", "Size of a table's keys and values in bytes."),
            ("unisono_table_tombstones", "Tombstones: removed rows that are still retained."),
        ];
        self.add_with_bounded_label(metrics, "table", rows);
        let conflicts = store.stats().conflicts as f64;
        self.add(
            "unisono_table_conflicts_total",
            "Writes from other nodes that lost to a concurrent write from this node.",
            conflicts,
        );
        let lag = engine_metrics.members.values().map(|member| member.lag).max().unwrap_or_default().as_secs_f64();
        self.add(
            "unisono_replication_lag_seconds",
            "Age of this node's oldest write that a live member has not received yet.",
            lag,
        );
        let age =
            engine_metrics.members.values().map(|member| member.difference_age).max().unwrap_or_default().as_secs_f64();
        self.add(
            "unisono_table_difference_seconds",
            "Age of the oldest divergence from a live member's rows that anti-entropy has not yet repaired.",
            age,
        );
        self.add(
            "unisono_repair_sessions_total",
            "Anti-entropy repair sessions that this node started to fetch missing rows.",
            engine_metrics.stats.pulls as f64,
        );
    }

    fn add_storage_metrics(&mut self, storage: &StorageStatus) {
        let lag = storage.lag.as_secs_f64();
        self.add("unisono_storage_lag_seconds", "Age of the oldest change that has not been written to disk yet.", lag);
        self.add(
            "unisono_storage_backlog_rows",
            "Row changes waiting for the next disk commit.",
            storage.backlog as f64,
        );
        self.add("unisono_storage_file_bytes", "Size of the data file in bytes.", storage.file_bytes as f64);
        self.add("unisono_storage_commits_total", "Successful disk commits.", storage.commits as f64);
        self.add("unisono_storage_failures_total", "Failed disk commits.", storage.failures as f64);
        let set_aside = storage.set_aside.is_some().into();
        self.add(
            "unisono_storage_set_aside",
            "1 if this process has quarantined a damaged or stale data file.",
            set_aside,
        );
    }

    fn add_discovery_metrics(&mut self, cluster: &Cluster) {
        let now = cluster.node.context.wall_ms() as f64 / 1e3;
        // Two strategies may have one name.
        let mut by_name = BTreeMap::<String, [f64; 4]>::new();
        for strategy in cluster.discovery().into_iter().take(MAX_METRIC_LABEL_CARDINALITY) {
            let [succeeded, failed, found, last] = by_name.entry(strategy.name).or_default();
            *succeeded += strategy.succeeded as f64;
            *failed += strategy.failed as f64;
            *found += strategy.found.len() as f64;
            *last = strategy.found_ago.map_or(*last, |ago| last.max(now - ago.as_secs_f64()));
        }
        let column = |at: usize| by_name.iter().map(move |(name, values)| (name.clone(), values[at]));
        let lookups = ["ok", "error"].into_iter().enumerate().flat_map(|(at, result)| {
            column(at).map(move |(name, value)| {
                Sample::new(vec![("strategy", name.into()), ("result", result.into())], value)
            })
        });
        self.push("unisono_discovery_lookups_total", "Discovery lookups for other nodes.", lookups.collect());
        self.add_by(
            "unisono_discovery_addresses",
            "Addresses found by the discovery strategy's last successful lookup.",
            "strategy",
            column(2),
        );
        let name = "unisono_discovery_last_success_timestamp_seconds";
        self.add_by(
            name,
            "Unix time of the discovery strategy's last successful lookup; 0 if there was none.",
            "strategy",
            column(3),
        );
    }

    fn add_discovered_member_metrics(&mut self, cluster: &Cluster) {
        // Two strategies may have one name.
        let mut counts = BTreeMap::<(String, &'static str), u64>::new();
        for strategy in cluster.discovery().into_iter().take(MAX_METRIC_LABEL_CARDINALITY) {
            let events =
                [("joined", strategy.joined), ("failed_to_join", strategy.failed_to_join), ("gone", strategy.gone)];
            for (event, count) in events {
                *counts.entry((strategy.name.clone(), event)).or_default() += count;
            }
        }
        let samples = counts.into_iter().map(|((strategy, event), count)| {
            Sample::new(vec![("strategy", strategy.into()), ("event", event.into())], count as f64)
        });
        self.push(
            "unisono_discovery_members_total",
            "Discovered addresses whose node joined, failed to join, or later left or went Down.",
            samples.collect(),
        );
    }

    fn add_call_and_load_metrics(&mut self, cluster: &Cluster, stats: &EngineStats) {
        let calls = cluster.node.router.call_metrics.lock().ignore_poison().clone();
        let results = ["ok", "timeout", "interrupted", "error"].into_iter().zip(calls.results);
        self.add_labeled_counts(
            ("unisono_calls_total", "Calls from this node to roles and handlers."),
            "result",
            results,
        );
        let labels = |kind: &'static str, name: String| vec![("kind", kind.into()), ("name", name.into())];
        let mut series = vec![Sample::of_histogram(labels("(other)", "(other)".to_owned()), calls.other_times)];
        for (kind, by_name) in calls.times {
            for (name, times) in by_name {
                series.push(Sample::of_histogram(labels(kind.label(), name), times));
            }
        }
        let help = "Latency of calls from this node by target, for the first 32 roles, entity types and handlers.";
        let total = self.push_histograms("unisono_endpoint_call_seconds", help, series);
        self.add_histogram("unisono_call_seconds", "Latency of all calls from this node.", total);
        let dropped = (
            "unisono_casts_dropped_total",
            "Casts (one-way messages) that were accepted, but then dropped on this node.",
        );
        self.add_labeled_counts(dropped, "reason", stats.casts_dropped.named_counters());
        let own =
            cluster.allocation_list().iter().find(|load| load.replica == cluster.replica()).map(|load| load.score);
        self.add(
            "unisono_score",
            "This node's load score; new work goes to the node with the lowest score.",
            own.unwrap_or_default(),
        );
        let signals = cluster.node.load.board.parts().into_iter().map(|part| (part.name.to_string(), part.value));
        self.add_by("unisono_signal", "Current values of this node's load signals.", "signal", signals);
    }
}

fn dropped_traffic_counts(stats: &EngineStats, counts: &DriverCounters) -> [(&'static str, u64); 15] {
    [
        ("malformed", stats.malformed + stats.seal.malformed),
        ("other_cluster", stats.foreign_cluster),
        ("other_protocol", stats.other_protocol),
        ("not_a_member", stats.outside_roster),
        ("over_rate", stats.over_rate),
        ("withheld", stats.answers_withheld),
        ("oversized", stats.oversized + read_atomic_counter(&counts.datagrams_oversized)),
        ("misdirected", stats.misdirected + stats.seal.misdirected),
        ("late", stats.late),
        ("unknown_key", stats.seal.unknown_key),
        ("bad_tag", stats.seal.bad_tag),
        ("replayed", stats.seal.replayed),
        ("plain", stats.seal.plain_refused),
        ("buffer_full", read_atomic_counter(&counts.datagrams_blocked)),
        ("socket_error", read_atomic_counter(&counts.datagram_errors)),
    ]
}
