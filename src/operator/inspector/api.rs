//! The routes. The documentation of `Inspector` lists them.

use std::num::NonZeroUsize;
use std::sync::Arc;

use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::{get, post};
use axum::{Json, Router, middleware};
use serde_json::{Value, json};

use super::state::{InspectorApiError, InspectorState, InspectorStateExtractor};
use super::views::as_millis_f64;
use super::{access, backup, entities, jobs, page, rows, sse};
use crate::cluster::handle::{Cluster, LeaveError};
use crate::engine::{Blocker, NotReady};
use crate::id::NodeId;
use crate::roles::{NewNode, ShardName, WhatIf};
use crate::util::sync::IgnorePoison as _;

type JsonResult = Result<Json<Value>, InspectorApiError>;
type UrlQueryPairs = Query<Vec<(String, String)>>;

/// Returns a router with only the health probes `/alive` and `/ready`, to add to your own web server.
///
/// The routes respond with 200 or 503, according to [`Cluster::is_alive`] and [`Cluster::is_ready`]. While a
/// restart waits for disks, the body of `/ready` names their nodes. The router is a `tower` service, so `hyper` can
/// serve it too. It does not keep the node running.
pub fn probes(cluster: &Cluster) -> Router {
    let answer = |yes| if yes { (StatusCode::OK, "yes\n") } else { (StatusCode::SERVICE_UNAVAILABLE, "no\n") };
    Router::new()
        .route("/alive", get(move |cluster: State<Cluster>| async move { answer(cluster.is_alive().await) }))
        .route(
            "/ready",
            get(move |cluster: State<Cluster>| async move {
                let (status, text) = answer(cluster.is_ready());
                (status, awaited_disks_text(&cluster).await.unwrap_or_else(|| text.to_owned()))
            }),
        )
        .with_state(cluster.clone_non_owning())
}

/// The probe needs no token, so it gives no other reason: those have addresses and paths.
async fn awaited_disks_text(cluster: &Cluster) -> Option<String> {
    if cluster.node.context.store.is_ready() {
        return None;
    }
    match cluster.current_wait_reason().await {
        Blocker::NotReady { why: why @ NotReady::AwaitsDisks { .. } } => Some(format!("no: {why}\n")),
        _ => None,
    }
}

pub(super) fn inspector_api_router(shared: Arc<InspectorState>) -> Router {
    let mut api = Router::new();
    let application = ["presences", "topics", "entities", "queues", "timers"];
    for part in ["members", "roles", "moves", "tables", "load", "discovery"].into_iter().chain(application) {
        let view = move |shared: InspectorStateExtractor| async move { Json(shared.state_json().await[part].take()) };
        api = api.route(&format!("/api/{part}"), get(view));
    }
    let open = probes(&shared.cluster).merge(page::web_page_router());
    let metrics_access = middleware::from_fn_with_state(Arc::clone(&shared), access::metrics_auth_middleware);
    let metrics = Router::new().route("/metrics", get(get_metrics)).route_layer(metrics_access);
    api.route("/api/state", get(|shared: InspectorStateExtractor| async move { Json(shared.state_json().await) }))
        .route(
            "/api/live",
            get(|shared: InspectorStateExtractor| async move { sse::stream_events_over_sse(&shared, true) }),
        )
        .route("/api/events", get(|shared: InspectorStateExtractor| async move { Json(shared.events_after(&mut 0)) }))
        .route(
            "/api/events/live",
            get(|shared: InspectorStateExtractor| async move { sse::stream_events_over_sse(&shared, false) }),
        )
        .route("/api/load/history", get(get_load_history))
        .route("/api/explain", get(get_placement_explanation))
        .route("/api/what-if", get(get_placement_what_if))
        .route("/api/doctor", get(get_doctor_findings))
        .route("/api/rtt", get(get_peer_round_trip_time))
        .route("/api/story", get(|shared: InspectorStateExtractor| async move { Json(shared.cluster.story()) }))
        .route("/api/rows", get(rows::get_encoded_rows))
        .route("/api/entries", get(rows::get_entries))
        .route("/api/get", get(rows::get_key))
        .route("/api/set", post(rows::post_set))
        .route("/api/remove", post(rows::post_remove))
        .route("/api/watch", get(rows::watch_table))
        .route("/api/export", get(backup::get_export))
        .route("/api/import", post(backup::post_import))
        .route("/api/restore", post(backup::post_restore))
        .route("/api/failed-jobs", get(jobs::get_failed_jobs))
        .route("/api/retry-job", post(jobs::post_retry_job))
        .route("/api/discard-job", post(jobs::post_discard_job))
        .route("/api/job", get(jobs::get_job))
        .route("/api/retry-failed-jobs", post(jobs::post_retry_failed_jobs))
        .route("/api/discard-failed-jobs", post(jobs::post_discard_failed_jobs))
        .route("/api/pause-queue", post(jobs::post_pause_queue))
        .route("/api/resume-queue", post(jobs::post_resume_queue))
        .route("/api/entity-type", get(entities::get_entity_type))
        .route("/api/entity", get(entities::get_entity))
        .route("/api/end-entity", post(entities::post_end_entity))
        .route("/api/remove-role", post(post_remove_role))
        .route("/api/reset-role", post(post_reset_role))
        .route("/api/remove-entity-type", post(post_remove_entity_type))
        .route("/api/drain", post(post_drain_node))
        .route("/api/cordon", post(post_cordon_node))
        .route("/api/uncordon", post(post_uncordon_node))
        .route("/api/forget", post(post_forget_node))
        .route_layer(middleware::from_fn_with_state(Arc::clone(&shared), access::auth_middleware))
        .merge(metrics)
        .with_state(shared)
        .merge(open)
}

fn required_query_parameter<'a>(parameters: &'a UrlQueryPairs, name: &str) -> Result<&'a str, InspectorApiError> {
    let found = parameters.iter().find(|(given, _)| given == name).map(|(_, value)| value.as_str());
    found.ok_or_else(|| InspectorApiError::missing_parameter(name))
}

fn parse_node_id(name: &str) -> Result<NodeId, InspectorApiError> {
    NodeId::new(name).map_err(InspectorApiError::bad_request)
}

async fn get_metrics(
    shared: InspectorStateExtractor,
    headers: HeaderMap,
) -> Result<impl IntoResponse, InspectorApiError> {
    let mut metrics = shared.cluster.metrics().await.map_err(InspectorApiError::unavailable)?;
    shared.options.metrics.iter().for_each(|add| add(&mut metrics));
    let accepted = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    let (kind, page) = if accepted.is_some_and(|accepted| accepted.contains("application/openmetrics-text")) {
        ("application/openmetrics-text; version=1.0.0; charset=utf-8", metrics.into_openmetrics())
    } else {
        ("text/plain; version=0.0.4; charset=utf-8", metrics.into_text())
    };
    Ok(([(header::CONTENT_TYPE, kind)], page))
}

/// One sample for each change of the loads. `?after=AT_MS` selects the later samples, and `?limit=NUMBER` downsamples
/// evenly. A sample without loads begins a gap, and is never left out.
async fn get_load_history(shared: InspectorStateExtractor, parameters: UrlQueryPairs) -> JsonResult {
    let after: u64 = required_query_parameter(&parameters, "after")
        .map_or(Ok(0), str::parse)
        .map_err(InspectorApiError::bad_request)?;
    let limit = required_query_parameter(&parameters, "limit")
        .map_or(Ok(NonZeroUsize::MAX), str::parse)
        .map_err(InspectorApiError::bad_request)?;
    let loads: Vec<_> =
        shared.history.lock().ignore_poison().loads.iter().filter(|(at_ms, _)| *at_ms > after).cloned().collect();
    let step = loads.len().div_ceil(limit.get()).max(1);
    let loads = loads.iter().enumerate().filter(|(index, (_, load))| index % step == 0 || load.is_empty());
    Ok(Json(loads.map(|(_, (at_ms, load))| json!({ "at_ms": at_ms, "load": load })).collect()))
}

async fn get_placement_explanation(shared: InspectorStateExtractor, parameters: UrlQueryPairs) -> JsonResult {
    let explanation = shared
        .cluster
        .explain(required_query_parameter(&parameters, "role")?)
        .await
        .map_err(InspectorApiError::bad_request)?;
    let is_full = explanation.assigned >= explanation.wanted;
    let reasons: Vec<_> = explanation.candidates.iter().map(|candidate| candidate.reason_text(is_full)).collect();
    let (text, held_back) = (explanation.to_string(), explanation.policy_block.as_ref().map(ToString::to_string));
    let answer = json!({ "text": text, "data": explanation, "reasons": reasons, "held_back": held_back });
    Ok(Json(shared.without_hidden_contents(answer)))
}

async fn get_placement_what_if(shared: InspectorStateExtractor, parameters: UrlQueryPairs) -> JsonResult {
    let (status, mut change) = (shared.cluster.status(), WhatIf::new());
    for (name, value) in parameters.iter() {
        let count =
            value.rsplit_once('=').and_then(|(role, count)| Some((role, crate::roles::parse_role_count(count)?)));
        change = match (name.as_str(), count) {
            ("without", _) => change.without_node(parse_node_id(value)?),
            ("with", _) => {
                change.with_node(NewNode::new(parse_node_id(value)?, status.roles.iter().map(|it| &it.spec.kind)))
            }
            ("count", Some((role, count))) => change.count(role, count),
            _ => {
                return Err(InspectorApiError::bad_request(format!(
                    "invalid change `{name}` with value `{value}`; use without=NODE, with=NODE, count=ROLE=NUMBER or \
                     count=ROLE=all"
                )));
            }
        };
    }
    Ok(Json(json!(shared.cluster.what_if(change).await.map_err(InspectorApiError::bad_request)?)))
}

async fn get_doctor_findings(shared: InspectorStateExtractor) -> JsonResult {
    Ok(Json(json!(shared.cluster.doctor().await.map_err(InspectorApiError::unavailable)?)))
}

async fn get_peer_round_trip_time(shared: InspectorStateExtractor, parameters: UrlQueryPairs) -> JsonResult {
    let (from, to) = (
        parse_node_id(required_query_parameter(&parameters, "from")?)?,
        parse_node_id(required_query_parameter(&parameters, "to")?)?,
    );
    let took = as_millis_f64(shared.cluster.round_trip(&from, &to).await.map_err(InspectorApiError::bad_request)?);
    Ok(Json(json!({ "round_trip_ms": took, "text": format!("from {from} to {to} and back: {took:.3} ms") })))
}

async fn post_drain_node(shared: InspectorStateExtractor) -> JsonResult {
    let cluster = shared.cluster.clone();
    // The node goes on leaving if the caller hangs up.
    let (left, guard) =
        tokio::spawn(async move { cluster.drain().await }).await.map_err(InspectorApiError::unavailable)?;
    // The program may exit when the guard is dropped. That task runs after this one has written the response.
    tokio::spawn(async move { drop(guard) });
    let node = shared.cluster.node();
    let text = match left {
        Ok(lost) if lost.is_empty() => format!("{node} has left, and no rows were lost"),
        Ok(lost) => format!("{node} has left as the last node, so {} rows were lost", lost.rows),
        Err(LeaveError::Gone(why)) => {
            return Err(InspectorApiError::unavailable(format!("{node} stopped without being drained: {why}")));
        }
        Err(why) if shared.options.shows_rows => return Err(InspectorApiError::unavailable(why)),
        Err(why) => {
            let (tasks, rows) = (why.aborted().len(), why.unsaved().map_or(0, |lost| lost.rows));
            let disk = if let LeaveError::Storage { why, .. } = &why {
                format!("its disk failed ({why}), ")
            } else {
                String::new()
            };
            let how = format!("{disk}{tasks} tasks were aborted, and {rows} rows may be lost; check the node's log");
            return Err(InspectorApiError::unavailable(format!("{node} did not shut down gracefully: {how}")));
        }
    };
    Ok(Json(json!({ "text": text })))
}

async fn post_cordon_node(shared: InspectorStateExtractor) -> JsonResult {
    shared.cluster.cordon().await.map_err(InspectorApiError::unavailable)?;
    Ok(Json(json!({ "text": format!("{} is cordoned", shared.cluster.node()) })))
}

async fn post_uncordon_node(shared: InspectorStateExtractor) -> JsonResult {
    shared.cluster.uncordon().await.map_err(InspectorApiError::unavailable)?;
    Ok(Json(json!({ "text": format!("{} is no longer cordoned", shared.cluster.node()) })))
}

async fn post_forget_node(shared: InspectorStateExtractor, parameters: UrlQueryPairs) -> JsonResult {
    let node = parse_node_id(required_query_parameter(&parameters, "node")?)?;
    shared.cluster.forget(&node).await.map_err(InspectorApiError::bad_request)?;
    Ok(Json(json!({ "text": format!("{node} is forgotten") })))
}

async fn post_remove_role(shared: InspectorStateExtractor, parameters: UrlQueryPairs) -> JsonResult {
    let role = required_query_parameter(&parameters, "role")?;
    if ShardName::parse(role).is_some() {
        return Err(InspectorApiError::bad_request(format!("{role:?} is a shard; use `unisono remove-entity-type`")));
    }
    // The removal of a mistyped name would be remembered, and would override a later configuration.
    if shared.cluster.status().role(role).is_none() {
        return Err(InspectorApiError(StatusCode::NOT_FOUND, format!("the cluster has no role {role:?} to remove")));
    }
    shared.cluster.remove_role(role).await.map_err(InspectorApiError::bad_request)?;
    Ok(Json(json!({ "text": format!("the role {role:?} was removed, and its instances are stopping") })))
}

async fn post_reset_role(shared: InspectorStateExtractor, parameters: UrlQueryPairs) -> JsonResult {
    let role = required_query_parameter(&parameters, "role")?;
    if !shared.cluster.reset_role(role).await.map_err(InspectorApiError::bad_request)? {
        return Err(InspectorApiError(StatusCode::NOT_FOUND, format!("the cluster has no role {role:?} to reset")));
    }
    Ok(Json(json!({ "text": format!("the role {role:?} was reset and now follows the members' configurations") })))
}

async fn post_remove_entity_type(shared: InspectorStateExtractor, parameters: UrlQueryPairs) -> JsonResult {
    let entity = required_query_parameter(&parameters, "type")?;
    if !shared.cluster.remove_entity_type(entity).await.map_err(InspectorApiError::bad_request)? {
        return Err(InspectorApiError(StatusCode::NOT_FOUND, format!("the cluster has no entity type {entity:?}")));
    }
    Ok(Json(json!({ "text": format!("the entity type {entity:?} was removed") })))
}
