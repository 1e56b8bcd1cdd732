//! The routes that show and end entities. They ask the hosts, so any node answers for the whole cluster.

use std::cmp::Reverse;
use std::time::Duration;

use axum::Json;
use axum::extract::Query;
use axum::extract::rejection::QueryRejection;
use axum::http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::state::{InspectorApiError, InspectorStateExtractor};
use crate::cluster::handle::Cluster;
use crate::cluster::messaging::{KeyActivity, MessageError};
use crate::id::NodeId;
use crate::patterns::entity::hosts_of_type;
use crate::patterns::entity::inspection::{
    EntityQuery, EntityReport, INSPECT_ENTITY_HANDLER, INSPECT_TYPE_HANDLER, MAX_NOTABLE_ENTITIES, TypeReport,
};
use crate::roles::shard_role_name;

/// A host whose application is blocked does not answer, which is what the operator wants to know.
const HOST_TIMEOUT: Duration = Duration::from_secs(2);
/// How many hosts are tried for the shard of a key.
const MAX_ASKED_HOSTS: usize = 3;

#[derive(Deserialize)]
pub(super) struct EntityParameters {
    r#type: Option<String>,
    key: Option<String>,
}

type EntityParameterQuery = Result<Query<EntityParameters>, QueryRejection>;
type EntityResult<T = Json<Value>> = Result<T, InspectorApiError>;

/// A key, and what its own host says of it.
struct LocatedEntity {
    report: EntityReport,
    shard: String,
    node: Option<NodeId>,
    /// Why that host has not answered.
    problem: Option<String>,
}

/// The hosts of a type. This node is the first, if it is one.
fn hosts(cluster: &Cluster, entity: &str) -> EntityResult<Vec<NodeId>> {
    let status = cluster.status();
    if status.shard_count(entity).is_none() {
        let why = format!("the cluster has no entity type {entity:?}; `unisono entity` lists the types");
        return Err(InspectorApiError(StatusCode::NOT_FOUND, why));
    }
    let mut hosts: Vec<NodeId> = hosts_of_type(&status, entity).into_iter().cloned().collect();
    hosts.sort_by_key(|host| host != cluster.node());
    if hosts.is_empty() {
        let first = shard_role_name(entity, 0);
        return Err(InspectorApiError::unavailable(format!(
            "no shard of this entity type is running; run `unisono explain {first}` to see why"
        )));
    }
    Ok(hosts)
}

fn describe_silence(error: &MessageError) -> String {
    match error {
        MessageError::Timeout { after } => {
            format!("timed out after {after:?}; run `unisono doctor` to look for the cause")
        }
        other => other.to_string(),
    }
}

async fn ask_host(
    cluster: &Cluster,
    host: &NodeId,
    query: &EntityQuery,
) -> Result<Result<EntityReport, String>, String> {
    let answer = cluster.on_node(host).call_within(INSPECT_ENTITY_HANDLER, query, HOST_TIMEOUT).await;
    answer.map_err(|error| format!("cannot query {host}: {}", describe_silence(&error)))
}

/// Asks any host for the shard of the key, and then the host of that shard.
async fn locate(
    shared: &InspectorStateExtractor,
    query: EntityParameterQuery,
    ends: bool,
) -> EntityResult<LocatedEntity> {
    let Query(EntityParameters { r#type, key }) = query.map_err(InspectorApiError::bad_request)?;
    let mut query = EntityQuery {
        entity: r#type.ok_or_else(|| InspectorApiError::missing_parameter("type"))?,
        key: key.ok_or_else(|| InspectorApiError::missing_parameter("key"))?,
        with_state: shared.options.shows_rows,
        ends: false,
    };
    let cluster = &shared.cluster;
    let mut answer = Err(String::new());
    for host in hosts(cluster, &query.entity)?.iter().take(MAX_ASKED_HOSTS) {
        answer = ask_host(cluster, host, &query).await;
        if answer.is_ok() {
            break;
        }
    }
    let report = answer.map_err(InspectorApiError::unavailable)?.map_err(InspectorApiError::bad_request)?;
    let shard = shard_role_name(&query.entity, report.shard);
    let node = cluster
        .status()
        .role(&shard)
        .and_then(|role| Some(role.running().min_by_key(|host| host.started)?.node.clone()));
    query.ends = ends;
    // The host logs the request too.
    if let Some(host) = node.as_ref().filter(|host| ends && *host != cluster.node()) {
        shared.log_request(&format!("stop an entity of the type {:?} on {host}", query.entity), None);
    }
    let own_report = match &node {
        Some(host) => ask_host(cluster, host, &query).await.and_then(|report| report),
        None => Err(format!("the entity's shard is not running on any node; run `unisono explain {shard}` to see why")),
    };
    Ok(match own_report {
        Ok(report) => LocatedEntity { report, shard, node, problem: None },
        Err(why) => {
            LocatedEntity { report: EntityReport { activity: None, ..report }, shard, node, problem: Some(why) }
        }
    })
}

pub(super) async fn get_entity(shared: InspectorStateExtractor, query: EntityParameterQuery) -> EntityResult {
    let LocatedEntity { report, shard, node, problem } = locate(&shared, query, false).await?;
    let EntityReport { key, activity, saved, .. } = report;
    Ok(Json(
        json!({ "key": key, "shard": shard, "node": node, "problem": problem, "activity": activity, "saved": saved }),
    ))
}

pub(super) async fn post_end_entity(shared: InspectorStateExtractor, query: EntityParameterQuery) -> EntityResult {
    let LocatedEntity { report, problem, .. } = locate(&shared, query, true).await?;
    if let Some(why) = problem {
        return Err(InspectorApiError::unavailable(why));
    }
    let key = &report.key;
    let text = match report.activity {
        None => return Err(InspectorApiError(StatusCode::NOT_FOUND, format!("the entity {key} is not running"))),
        Some(_) if report.is_aborted_by_end() => format!("the entity {key} was busy and has been aborted"),
        Some(_) => format!("the entity {key} was asked to stop"),
    };
    Ok(Json(json!({ "text": text })))
}

pub(super) async fn get_entity_type(shared: InspectorStateExtractor, query: EntityParameterQuery) -> EntityResult {
    shared.check_shows_rows()?;
    let Query(parameters) = query.map_err(InspectorApiError::bad_request)?;
    let entity = parameters.r#type.ok_or_else(|| InspectorApiError::missing_parameter("type"))?;
    let mut calls = JoinSet::new();
    for host in hosts(&shared.cluster, &entity)? {
        let node = shared.cluster.on_node(&host);
        let entity = entity.clone();
        calls.spawn(async move {
            (node.call_within::<_, TypeReport>(INSPECT_TYPE_HANDLER, &entity, HOST_TIMEOUT).await, host)
        });
    }
    let mut entities = 0;
    let mut stuck = Vec::new();
    let mut busiest = Vec::new();
    let mut failing = Vec::new();
    let mut silent = Vec::new();
    for (answer, host) in calls.join_all().await {
        match answer {
            Ok(report) => {
                entities += report.entities;
                if report.failing.len() > failing.len() {
                    failing = report.failing;
                }
                stuck.extend(report.stuck.into_iter().map(|(key, activity)| (key, host.clone(), activity)));
                busiest.extend(report.busiest.into_iter().map(|(key, activity)| (key, host.clone(), activity)));
            }
            Err(error) => silent.push(json!({ "node": host, "error": describe_silence(&error) })),
        }
    }
    let stuck = highest(stuck, |activity| activity.busy_ms.unwrap_or_default());
    let busiest = highest(busiest, |activity| activity.calls_per_minute.into());
    let failing: Vec<_> = failing.into_iter().map(|(key, error)| json!({ "key": key, "error": error })).collect();
    Ok(Json(json!({ "entities": entities, "stuck": stuck, "busiest": busiest, "failing": failing, "silent": silent })))
}

fn highest(mut entities: Vec<(String, NodeId, KeyActivity)>, score: fn(&KeyActivity) -> u64) -> Vec<Value> {
    entities.sort_by_cached_key(|(key, _, activity)| (Reverse(score(activity)), key.clone()));
    let mut listed = Vec::new();
    for (key, node, activity) in entities.into_iter().take(MAX_NOTABLE_ENTITIES) {
        let mut entity = json!(activity);
        entity["key"] = key.into();
        entity["node"] = json!(node);
        listed.push(entity);
    }
    listed
}
