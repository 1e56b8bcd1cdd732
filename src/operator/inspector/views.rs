//! The present state as JSON. Times are milliseconds: since 1970 if the name is `at_ms` or `since_ms`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};

use super::application::application_lists;
use super::state::{InspectorApiError, InspectorState};
use crate::cluster::table::{JsonTable, split_table_name_and_crdt_suffix};
use crate::discovery::StrategyStatus;
use crate::driver::Ended;
use crate::engine::{EngineMetrics, Event, Liveness, Member, MemberKeys, Phase, RoleHost, RoleStatus, Status};
use crate::membership::DownCause;
use crate::persistence::StorageStatus;
use crate::recording::Recording;
use crate::roles::ShardName;
use crate::store::StoredTable;
use crate::util::sync::IgnorePoison as _;

pub(super) fn as_millis_f64(span: Duration) -> f64 {
    span.as_micros() as f64 / 1e3
}

/// Replaces the arguments of each role spec in `value` by null. They count as contents, like rows.
fn hide_role_arguments(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            if fields.contains_key("kind") {
                fields.entry("arguments").and_modify(|arguments| *arguments = Value::Null);
            }
            for field in fields.values_mut() {
                hide_role_arguments(field);
            }
        }
        Value::Array(items) => {
            for item in items {
                hide_role_arguments(item);
            }
        }
        _ => {}
    }
}

impl InspectorState {
    /// `value`, without the arguments of roles unless rows are shown.
    pub(super) fn without_hidden_contents(&self, mut value: Value) -> Value {
        if !self.options.shows_rows {
            hide_role_arguments(&mut value);
        }
        value
    }

    /// The retained events after the event `id`. Advances `id` to the newest one.
    pub(super) fn events_after(&self, id: &mut u64) -> Vec<Value> {
        let events = self.history.lock().ignore_poison().events_after(id);
        events.into_iter().map(|event| self.without_hidden_contents(event)).collect()
    }

    /// All that the page shows at once. If the node does not answer, this is its last state.
    pub(super) async fn state_json(&self) -> Value {
        let (cluster, keyring) = (&self.cluster, self.cluster.keyring());
        let engine_metrics = cluster.engine_metrics().await;
        let keys = if engine_metrics.is_some() { keyring.members().await.unwrap_or_default() } else { Vec::new() };
        let (status, engine_metrics) = (cluster.status(), engine_metrics.as_deref());
        let members: Vec<_> =
            status.members.iter().map(|it| self.member_json(&status, it, engine_metrics, &keys)).collect();
        let moves = self.history.lock().ignore_poison().moves.recent.clone();
        // At the end of a leave, the event loop closes its sockets and takes no more requests.
        let is_closing = engine_metrics.is_none() && status.phase == Phase::Left;
        let ended = cluster.ended().or(is_closing.then_some(Ended::Left)).map(|why| why.to_string());
        let mut state = json!({
            "at_ms": cluster.node.context.wall_ms(),
            "cluster": engine_metrics.map(|engine_metrics| &engine_metrics.cluster),
            "node": status.node,
            "version": env!("CARGO_PKG_VERSION"),
            "phase": status.phase,
            "ended": ended.or_else(|| engine_metrics.is_none().then(|| "its event loop is not responding".to_owned())),
            "agreed": status.agreed && engine_metrics.is_some(),
            "blocker": engine_metrics.and_then(|engine_metrics| engine_metrics.blocker.as_ref()).map(ToString::to_string),
            "health": engine_metrics.map(|engine_metrics| engine_metrics.probes.health),
            "keys": keyring.ids(),
            "key_mode": keyring.mode(),
            "shows_rows": self.options.shows_rows,
            "allows_changes": self.options.allows_changes,
            "links": self.options.links,
            "recording": cluster.recording().map(recording_json),
            "storage": cluster.storage().map(storage_json),
            "split": self.network_partition_json(&status),
            "members": members,
            "roles": roles_json(&status),
            "moves": moves,
            "tables": self.user_tables().map(|(it, is_local)| self.table_json(&it, is_local)).collect::<Vec<_>>(),
            "load": cluster.allocation_list(),
            "discovery": cluster.discovery().iter().map(discovery_strategy_json).collect::<Vec<_>>(),
        });
        application_lists(cluster).into_iter().for_each(|(name, list)| state[name] = list);
        state
    }

    fn member_json(
        &self,
        status: &Status,
        member: &Member,
        engine_metrics: Option<&EngineMetrics>,
        keys: &[MemberKeys],
    ) -> Value {
        let measured = engine_metrics
            .and_then(|engine_metrics| engine_metrics.members.get(&member.replica))
            .cloned()
            .unwrap_or_default();
        let keys = keys.iter().find(|keys| keys.address == member.address);
        json!({
            "node": member.node,
            "replica": member.replica.to_string(),
            "address": member.address,
            "is_self": member.replica == status.replica,
            "liveness": member.liveness,
            "in_view": member.in_view,
            "cordoned": member.is_cordoned(),
            "since_ms": member.since,
            "why": self.history.lock().ignore_poison().outages.get(&member.replica).map(|(_, fate)| fate.to_string()),
            "health": measured.health,
            "round_trip_ms": measured.round_trip.map(as_millis_f64),
            "clock_offset_ms": measured.clock_offset_ms,
            "lag_ms": as_millis_f64(measured.lag),
            "protocol": measured.protocol.map(|versions| versions.to_string()),
            "zone": measured.labels.get("zone"),
            "labels": measured.labels,
            "keys": keys.map(|keys| &keys.keys),
            "protection": keys.map(|keys| keys.protection),
        })
    }

    /// The two sides of a possible partition, if members went Down without an answer. The host of a process that has
    /// ended refuses connections. So silent members are behind a partition, or their hosts failed: one node cannot tell
    /// which.
    fn network_partition_json(&self, status: &Status) -> Option<Value> {
        let history = self.history.lock().ignore_poison();
        let is_silent = |member: &&Member| {
            let fate = history.outages.get(&member.replica).filter(|_| member.liveness == Liveness::Down);
            matches!(fate, Some((_, Event::Down { cause: DownCause::NoAnswer { .. }, .. })))
        };
        let silent: Vec<_> = status.members.iter().filter(is_silent).map(|member| &member.node).collect();
        let here: Vec<_> = status.members.iter().filter(|member| member.in_view).map(|member| &member.node).collect();
        (!silent.is_empty()).then(|| json!({ "here": here, "silent": silent }))
    }

    /// The tables of the application, and whether each stays on this node.
    fn user_tables(&self) -> impl Iterator<Item = (Arc<StoredTable>, bool)> + use<> {
        let store = &self.cluster.node.context.store;
        let local = store.unsent().all_tables().into_iter().map(|table| (table, true));
        let all = store.all_tables().into_iter().map(|table| (table, false)).chain(local);
        all.filter(|(table, _)| table.name().has_application_rows())
    }

    fn table_json(&self, table: &StoredTable, is_local: bool) -> Value {
        let (name, form) = split_table_name_and_crdt_suffix(table.name().as_str());
        let store = &self.cluster.node.context.store;
        let store = if is_local { store.unsent() } else { store };
        json!({
            "name": name,
            "form": form,
            "local": is_local,
            "durable": store.is_durable(name),
            "rows": table.len(),
            "bytes": table.bytes(),
            "tombstones": table.tombstones(),
        })
    }

    pub(super) fn check_shows_rows(&self) -> Result<(), InspectorApiError> {
        if !self.options.shows_rows {
            return Err(InspectorApiError::forbidden(
                "access to rows is disabled; start the inspector with `Inspector::show_rows`",
            ));
        }
        Ok(())
    }

    /// The table of this name. If there are several, it is the one that the program of this node uses.
    pub(super) fn table_named(&self, name: &str) -> Result<JsonTable, InspectorApiError> {
        let context = &self.cluster.node.context;
        let found = JsonTable::in_use(context, name, self.cluster.status()).or_else(|| {
            let is_named = |table: &StoredTable| split_table_name_and_crdt_suffix(table.name().as_str()).0 == name;
            let (table, is_local) = self.user_tables().find(|(table, _)| is_named(table))?;
            let store = if is_local { context.store.unsent() } else { &context.store };
            Some(JsonTable::new(context, store, table, self.cluster.status()))
        });
        found.ok_or_else(|| {
            InspectorApiError::bad_request(format!(
                "this node has no table {name:?}; `unisono tables` lists the tables"
            ))
        })
    }
}

/// The roles, and then one entry for each entity type.
fn roles_json(status: &Status) -> Vec<Value> {
    let (mut all, mut types) = (Vec::new(), BTreeMap::<_, Vec<&RoleStatus>>::new());
    for role in &status.roles {
        match ShardName::parse(&role.spec.name) {
            Some(shard) => types.entry((shard.kind, shard.entity)).or_default().push(role),
            None => all.push(role_json(role)),
        }
    }
    all.extend(types.iter().map(|((kind, entity), shards)| entity_type_json(kind, entity, shards)));
    all
}

/// An entity type in the form of a role that has one instance for each shard.
fn entity_type_json(kind: &str, entity: &str, shards: &[&RoleStatus]) -> Value {
    let list = |field: &str, parts: &mut [Value]| -> Vec<Value> {
        parts.iter_mut().filter_map(|shard| shard[field].as_array_mut().map(std::mem::take)).flatten().collect()
    };
    let mut parts: Vec<Value> = shards.iter().map(|shard| role_json(shard)).collect();
    json!({
        "name": kind,
        "kind": kind,
        "entity": entity,
        "shards": shards.len(),
        "wanted": shards.iter().map(|shard| u64::from(shard.wanted)).sum::<u64>(),
        "assigned": list("assigned", &mut parts),
        "running": list("running", &mut parts),
        "hosts": list("hosts", &mut parts),
        "unplaced": shards.iter().find_map(|shard| shard.unplaced).map(|why| why.to_string()),
    })
}

fn role_json(role: &RoleStatus) -> Value {
    let host = |host: &RoleHost| json!({ "node": host.node, "state": host.state.display_name(), "token": host.token.to_string() });
    json!({
        "name": role.spec.name,
        "kind": role.spec.kind,
        "wanted": role.wanted,
        "assigned": role.assigned,
        "running": role.running().map(|host| &host.node).collect::<Vec<_>>(),
        "hosts": role.hosts.iter().map(host).collect::<Vec<_>>(),
        "unplaced": role.unplaced.map(|why| why.to_string()),
    })
}

fn storage_json(storage: StorageStatus) -> Value {
    let set_aside =
        storage.set_aside.map(|(path, why)| json!({ "path": path.to_string_lossy(), "why": why.to_string() }));
    json!({
        "path": storage.data_dir.to_string_lossy(),
        "bytes": storage.file_bytes,
        "backlog": storage.backlog,
        "lag_ms": as_millis_f64(storage.lag),
        "commits": storage.commits,
        "failures": storage.failures,
        "error": storage.error,
        "set_aside": set_aside,
    })
}

fn recording_json(recording: Recording) -> Value {
    json!({
        "path": recording.path.to_string_lossy(),
        "steps": recording.steps,
        "bytes": recording.bytes,
        "ended": recording.end.map(|why| why.to_string()),
    })
}

fn discovery_strategy_json(strategy: &StrategyStatus) -> Value {
    json!({
        "name": strategy.name,
        "found": strategy.found,
        "found_ago_ms": strategy.found_ago.map(as_millis_f64),
        "error": strategy.error,
        "failures": strategy.failures,
        "next_in_ms": strategy.next_in.map(as_millis_f64),
    })
}
