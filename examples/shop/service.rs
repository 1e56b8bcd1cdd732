//! One node of the shop. Every node runs this code, and answers every request.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

use axum::extract::ws::{Message as Frame, WebSocket, WebSocketUpgrade};
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use axum::{Json, Router, middleware};
use futures_util::{SinkExt as _, StreamExt as _};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::{net::TcpListener, time::timeout};
use tracing::Instrument as _;
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::presence::Presence;
use unisono::{Builder, Cluster, Counter, Lww, NodeId, RoleContext, RoleSpec, Table, TableConfig};
use unisono::{config::Preset, inspector::Inspector, member::ReplicateTo, timer::Every};

use crate::{REPORT_PERIOD, Result, TIMEOUT, cross_site::reject_cross_site};

const SECOND: Duration = Duration::from_secs(1);

/// Serves until `stop` completes. Then it answers the open requests, and hands its carts and roles to the other nodes.
pub(crate) async fn run(
    cluster: &str,
    node: &str,
    data_dir: &str,
    port: &str,
    peers: &[&str],
    stop: impl Future<Output = ()> + Send + 'static,
) -> Result {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port.parse()?)).await?;
    let web = listener.local_addr()?;
    let listing = Listing { node: node.to_owned(), port: web.port(), pid: std::process::id() };
    let registrar = move |context| run_registrar(context, listing.clone());

    let builder = Cluster::builder().name(cluster).node(node).port(0).preset(Preset::Lan).data_dir(data_dir);
    let builder = peers.iter().fold(builder, Builder::peer).saved_entity::<Cart>(EntitySpec::new(CARTS).shards(16));
    let builder = builder.role_kind("registrar", registrar).role(RoleSpec::new("registrar").on_every_node());
    let builder = builder.role_kind("report", run_report).role(RoleSpec::new("report"));
    let cluster = builder.start().await?;
    let inspector = Inspector::new(&cluster).token(std::env::var("UNISONO_TOKEN")?).show_rows().allow_changes();
    let inspector = inspector.serve((Ipv4Addr::LOCALHOST, 0).into())?;
    let (inspector_url, address) = (inspector.at(), cluster.address());
    // Printed before the wait: after a crash of all nodes, this node waits for others, and they need its address.
    println!("{web} {inspector_url} {address}");
    cluster.wait_ready(TIMEOUT).await?;

    let routes = Router::new()
        .route("/api/chat", get(open_chat))
        .route("/api/cart", post(call_cart))
        .route("/api/settings", post(save_settings))
        .route("/api/state", get(show_state))
        .with_state(Shop::open(&cluster)?)
        .route("/inspector", get(Redirect::temporary(inspector_url)))
        .merge(crate::page::routes())
        .layer(middleware::from_fn(reject_cross_site));
    let node = cluster.clone();
    let shutdown = async move {
        tokio::select! {
            () = stop => {}
            _ = node.wait_ended() => {} // it was drained, or has ended by itself
        }
    };
    axum::serve(listener, routes).with_graceful_shutdown(shutdown).await?;
    cluster.leave_within(TIMEOUT).await?;
    Ok(cluster.wait_ended().await?)
}

/// What the nodes share. Each node reads all of it from its own memory.
#[derive(Clone)]
struct Shop {
    cluster: Cluster,
    /// The users of each room.
    online: Presence<Name, Name>,
    /// How often each user has changed the cart in the present window.
    changes: Table<Name, Counter>,
    settings: Table<String, Lww<Settings>>,
    reports: Table<u64, Lww<Report>>,
    /// The nodes that are in service.
    directory: Presence<(), Listing>,
}

impl Shop {
    fn open(cluster: &Cluster) -> Result<Self> {
        Ok(Self {
            cluster: cluster.clone(),
            online: cluster.presence("online")?,
            changes: cluster.table("changes")?.readable(),
            settings: cluster.table(TableConfig::new("settings").durable())?.readable(),
            reports: cluster.table(TableConfig::new("reports").durable().ttl(900 * SECOND))?.readable(),
            directory: cluster.presence("directory")?,
        })
    }

    fn settings(&self) -> Settings {
        let default = || Settings { banner: "Fresh every day".to_owned(), limit: 10, window_seconds: 10 };
        self.settings.get("shop").unwrap_or_else(default)
    }
}

// Chat: a topic for the lines of a room, and presence for its users.

#[derive(Clone, Serialize, Deserialize)]
struct Line {
    user: Name,
    text: String,
}

#[derive(Deserialize)]
struct Visit {
    room: Name,
    user: Name,
}

async fn open_chat(State(shop): State<Shop>, Query(visit): Query<Visit>, upgrade: WebSocketUpgrade) -> Response {
    // An error closes the socket, and the page connects again.
    upgrade.max_message_size(4_096).on_upgrade(async |socket| _ = chat(shop, visit, socket).await)
}

async fn chat(shop: Shop, Visit { room, user }: Visit, socket: WebSocket) -> Result {
    let topic = shop.cluster.topic::<Line>(&format!("room:{}", room.0))?;
    let topic = topic.span_template("room:{id}"); // one name in the traces of all rooms
    let mut lines = topic.subscribe()?;
    lines.ready(TIMEOUT).await?; // from here on, each line arrives or is reported as missed
    let (_, mut joins_and_leaves) = shop.online.watch(&room);
    let _entry = shop.online.track(&room, &user)?; // online until this is dropped, or the node is Down

    let (mut to_user, mut from_user) = socket.split();
    let listen = async {
        loop {
            let event = tokio::select! {
                Some(line) = lines.next() => match line {
                    Ok(line) => json!({ "line": line }),
                    Err(missed) => json!({ "missed": missed.to_string() }),
                },
                Some(_) = joins_and_leaves.next() => json!({ "online": values(shop.online.list(&room)) }),
                else => return Ok(()),
            };
            // Speakers wait for the slowest reader, so a user who does not read is disconnected.
            timeout(TIMEOUT / 2, to_user.send(Frame::text(event.to_string()))).await??;
        }
    };
    let speak = async {
        while let Some(frame) = from_user.next().await {
            let Frame::Text(text) = frame? else { continue };
            let line = Line { user: user.clone(), text: text.to_string() };
            topic.publish_within(&line, TIMEOUT).instrument(tracing::info_span!("chat line")).await?;
        }
        Ok(())
    };
    tokio::select! {
        result = listen => result,
        result = speak => result,
    }
}

// Carts: a saved entity for each user, behind a rate limit.

const CARTS: &str = "saved-cart";

#[derive(Clone, Default, Serialize, Deserialize)]
struct Cart(BTreeMap<Item, u32>);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Item {
    Apples,
    Bread,
    Cheese,
}

#[derive(Serialize, Deserialize)]
enum CartCall {
    Look,
    Add(Item),
    Empty,
}

impl SavedEntity for Cart {
    type Key = Name;
    type Call = CartCall;
    /// The cart after the call, and the node that runs it.
    type Reply = (Cart, NodeId);

    /// Runs on one node, one call at a time. The caller gets the reply when a second node has the cart.
    async fn call(&mut self, call: CartCall, context: &mut SavedContext<Self>) -> Result<(Cart, NodeId)> {
        match call {
            CartCall::Look => {}
            CartCall::Add(item) => *self.0.entry(item).or_default() += 1,
            CartCall::Empty => self.0.clear(),
        }
        Ok((self.clone(), context.cluster().node().clone()))
    }
}

#[tracing::instrument(name = "POST /api/cart", skip_all, fields(otel.kind = "server"))]
async fn call_cart(State(shop): State<Shop>, Query(User { user }): Query<User>, Json(call): Json<CartCall>) -> Answer {
    if !matches!(call, CartCall::Look) {
        let Settings { limit, window_seconds, .. } = shop.settings();
        let window = window_seconds * SECOND;
        if shop.changes.add_for(&user, 1, window)? > limit.into() {
            return Err(Refusal(StatusCode::TOO_MANY_REQUESTS, format!("At most {limit} changes in {window:?}.")));
        }
    }
    let (cart, node) = shop.cluster.saved_entity::<Cart>(CARTS, &user)?.call_within(call, TIMEOUT).await?;
    Ok(Json(json!({ "items": cart, "node": node })))
}

// The report: a timer in a role that runs on one node.

#[derive(Clone, Serialize, Deserialize)]
struct Report {
    /// The slots before this one that had no report.
    missed: u64,
    carts: usize,
}

async fn run_report(context: RoleContext) -> Result {
    let (shop, mut ticks) = (Shop::open(context.cluster())?, context.ticks("report", Every::new(REPORT_PERIOD))?);
    while let Some(tick) = ticks.next().await {
        let carts = shop.cluster.saved_keys::<Cart>(CARTS)?.len();
        // The timer also counts a slot as missed if its node crashed between the report and `done`.
        let slot = tick.slot().as_millis();
        let skipped = slot - tick.missed() * u64::try_from(REPORT_PERIOD.as_millis())?..slot;
        let reported = shop.reports.iter().filter(|(slot, _)| skipped.contains(slot)).count();
        // The slot is the key, so a slot that runs again after a crash makes no second report.
        shop.reports.insert(&slot, &Report { missed: tick.missed().saturating_sub(reported as u64), carts })?;
        // The report must not die with this node once the slot is done. A node that leaves meanwhile gives an error.
        let _ = shop.cluster.wait_replicated(ReplicateTo::All, TIMEOUT).await;
        tick.done()?;
    }
    Ok(())
}

// The directory: a role on every node lists that node, until it leaves or its application hangs.

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Listing {
    node: String,
    port: u16,
    pid: u32,
}

async fn run_registrar(context: RoleContext, listing: Listing) -> Result {
    let _entry = Shop::open(context.cluster())?.directory.track(&(), &listing)?;
    context.stopped().await;
    Ok(())
}

// Settings: one row of a durable table.

#[derive(Clone, Serialize, Deserialize)]
struct Settings {
    banner: String,
    /// How often a user may change the cart in one window.
    limit: u32,
    window_seconds: u32,
}

async fn save_settings(State(shop): State<Shop>, Json(settings): Json<Settings>) -> Answer {
    if settings.banner.chars().count() > 80 || !(1..=3_600).contains(&settings.window_seconds) {
        let why = "A banner has at most 80 characters, and a window 1 to 3600 seconds.";
        return Err(Refusal(StatusCode::BAD_REQUEST, why.to_owned()));
    }
    shop.settings.insert("shop", &settings)?;
    shop.cluster.wait_durable(TIMEOUT).await?;
    Ok(Json(json!(settings)))
}

// Requests and answers.

async fn show_state(State(shop): State<Shop>) -> Json<Value> {
    let (node, nodes, reports) = (shop.cluster.node(), shop.directory.list(&()), shop.reports.iter());
    let (nodes, reports) = (values(nodes), BTreeMap::from_iter(reports));
    Json(json!({ "node": node, "nodes": nodes, "reports": reports, "settings": shop.settings() }))
}

/// In order, and each once: a user may have several connections.
fn values<K, V: Ord>(entries: Vec<(K, V)>) -> BTreeSet<V> {
    entries.into_iter().map(|(_, value)| value).collect()
}

/// The name of a user or a room. The shop has no login: it believes each request.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
struct Name(String);

impl TryFrom<String> for Name {
    type Error = &'static str;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        if (1..=24).contains(&name.chars().count()) { Ok(Self(name)) } else { Err("a name has 1 to 24 characters") }
    }
}

#[derive(Deserialize)]
struct User {
    user: Name,
}

type Answer = Result<Json<Value>, Refusal>;

struct Refusal(StatusCode, String);

impl<E: std::error::Error> From<E> for Refusal {
    fn from(why: E) -> Self {
        Self(StatusCode::SERVICE_UNAVAILABLE, why.to_string())
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        (self.0, self.1).into_response()
    }
}
