//! The requests of the script to a node: to its service, and to its inspector.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use serde_json::{Value, json};

use crate::Result;
use crate::client::{HttpError, ensure, get, post, until};
use crate::fleet::Node;

pub(crate) async fn add_apple(node: Node, user: &str) -> Result<u64> {
    call_cart(node, user, &json!({ "Add": "Apples" })).await
}

pub(crate) async fn count_apples(node: Node, user: &str) -> Result<u64> {
    call_cart(node, user, &json!("Look")).await
}

async fn call_cart(node: Node, user: &str, call: &Value) -> Result<u64> {
    Ok(post(node.web, &format!("/api/cart?user={user}"), call).await?["items"]["Apples"].as_u64().unwrap_or(0))
}

/// Whether the rate limit refuses a change.
pub(crate) async fn is_refused(node: Node, user: &str) -> Result<bool> {
    match add_apple(node, user).await {
        Err(why) if why.downcast_ref::<HttpError>().is_some_and(|why| why.status == 429) => Ok(true),
        result => result.map(|_| false),
    }
}

pub(crate) async fn state(node: Node) -> Result<Value> {
    get(node.web, "/api/state").await
}

pub(crate) async fn wait_for_settings(node: Node, wanted: &Value) -> Result {
    until(async || {
        let found = &state(node).await?["settings"];
        ensure!(found == wanted, "{} has the settings {found}, and not {wanted}", node.name);
        Ok(())
    })
    .await
}

/// The slot of each report, and how many slots it counts as missed.
pub(crate) async fn reports(node: Node) -> Result<BTreeMap<u64, u64>> {
    let reports: BTreeMap<u64, Value> = serde_json::from_value(state(node).await?["reports"].take())?;
    reports.into_iter().map(|(slot, report)| Ok((slot, report["missed"].as_u64().ok_or("no count")?))).collect()
}

/// A role, as the inspector of a node shows it.
pub(crate) async fn role(node: Node, name: &str) -> Result<Value> {
    let roles = get(node.inspector, "/api/roles").await?;
    let role = roles.as_array().into_iter().flatten().find(|role| role["name"] == name);
    Ok(role.ok_or_else(|| format!("{} has no role {name}", node.name))?.clone())
}

/// The nodes have the same counters of the rate limit.
pub(crate) async fn expect_equal_counters(nodes: &[Node]) -> Result {
    let counters = try_join_all(nodes.iter().map(|node| get(node.inspector, "/api/rows?table=changes"))).await?;
    ensure!(counters.iter().all(|rows| *rows == counters[0]), "the counters differ: {counters:?}");
    Ok(())
}

/// Each of the nodes has exactly these nodes in its view, and knows that they agree.
pub(crate) async fn expect_view(nodes: &[Node]) -> Result {
    let mut names: Vec<_> = nodes.iter().map(|node| Some(node.name)).collect();
    names.sort_unstable();
    for node in nodes {
        let state = get(node.inspector, "/api/state").await?;
        let members = state["members"].as_array().into_iter().flatten();
        let mut view: Vec<_> = members.filter(|it| it["in_view"] == true).map(|it| it["node"].as_str()).collect();
        view.sort_unstable();
        ensure!(view == names, "the view of {} is {view:?}, and not {names:?}", node.name);
        ensure!(state["agreed"] == true, "{} sees no agreement", node.name);
    }
    Ok(())
}
