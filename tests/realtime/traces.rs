//! One request through three processes, whose spans reach a receiver of OTLP as one trace. Each node is this test
//! program, started again, with the exporter of the example `shop`.

#[path = "../../examples/support/traces.rs"]
mod exporter;

use std::process::Stdio;
use std::time::Duration;

use axum::extract::State;
use axum::routing::post;
use axum::{Json, Router};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tracing::Instrument as _;
use tracing_subscriber::prelude::*;
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::role::{HandlerContext, RoleError};
use unisono::{Cluster, NodeId};

use crate::harness::process::Process;
use crate::support::child::{rerun, test_name};
use crate::support::ports::reserved_port;

/// In the environment of a child: its place in [`NODES`], and the ports of all.
const CHILD_ENV: &str = "TRACES_TEST_CHILD";
const NODES: [&str; 3] = ["web", "checkout", "carts"];
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Default, Serialize, Deserialize)]
struct Cart(u32);

impl SavedEntity for Cart {
    type Key = String;
    type Call = u32;
    type Reply = u32;

    async fn call(&mut self, more: u32, _: &mut SavedContext<Self>) -> Result<u32, RoleError> {
        self.0 += more;
        Ok(self.0)
    }
}

async fn pay(user: String, context: HandlerContext) -> u32 {
    context.cluster().saved_entity::<Cart>("cart", &user).unwrap().call_within(1, TIMEOUT).await.unwrap()
}

/// The child. It runs until it is killed, or its parent ends.
async fn run_child((place, ports): (usize, [u16; 3])) {
    let name = NODES[place];
    let provider = exporter::start_exporter(name).unwrap();
    tracing_subscriber::registry().with(exporter::trace_layer(&provider)).init();
    let mut builder = Cluster::builder().name("traces").node(name).bind("127.0.0.1").port(0).own_port(ports[place]);
    for port in ports {
        builder = builder.peer(format!("127.0.0.1:{port}"));
    }
    if name == "carts" {
        builder = builder.saved_entity::<Cart>(EntitySpec::new("cart").shards(1));
    }
    let cluster = builder.handler("pay", pay).start().await.unwrap();
    if name == "web" {
        cluster.wait_until(|_| cluster.active_nodes().len() == NODES.len(), TIMEOUT).await.unwrap();
        cluster.wait_converged(TIMEOUT).await.unwrap();
        let checkout = cluster.on_node(&NodeId::new("checkout").unwrap()).named();
        // Without a trace. The first call of an entity may be repeated, which would add spans.
        assert_eq!(checkout.call_within("pay", "ann", TIMEOUT).await, Ok(1_u32));
        let paid = checkout.call_within("pay", "ann", TIMEOUT).instrument(tracing::info_span!("request")).await;
        assert_eq!(paid, Ok(2_u32));
    }
    tokio::io::copy(&mut tokio::io::stdin(), &mut tokio::io::sink()).await.unwrap();
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Span {
    trace_id: String,
    span_id: String,
    #[serde(default)]
    parent_span_id: String,
    name: String,
    /// 1 is internal, 2 a server, and 3 a client.
    kind: u8,
    start_time_unix_nano: String,
    end_time_unix_nano: String,
    #[serde(skip)]
    service: String,
}

impl Span {
    fn times(&self) -> [u64; 2] {
        [&self.start_time_unix_nano, &self.end_time_unix_nano].map(|time| time.parse().unwrap())
    }
}

async fn receive(State(spans): State<mpsc::UnboundedSender<Span>>, Json(export): Json<Value>) -> Json<Value> {
    let list = |value: &Value| value.as_array().unwrap().clone();
    for process in list(&export["resourceSpans"]) {
        let attributes = list(&process["resource"]["attributes"]);
        let service = attributes.iter().find(|pair| pair["key"] == "service.name").unwrap();
        for span in list(&process["scopeSpans"]).iter().flat_map(|scope| list(&scope["spans"])) {
            let service = service["value"]["stringValue"].as_str().unwrap().to_owned();
            spans.send(Span { service, ..serde_json::from_value(span).unwrap() }).unwrap();
        }
    }
    Json(serde_json::json!({}))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_request_through_three_processes_is_one_trace() {
    if let Ok(child) = std::env::var(CHILD_ENV) {
        return run_child(serde_json::from_str(&child).unwrap()).await;
    }
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let (sender, mut received) = mpsc::unbounded_channel();
    tokio::spawn(
        axum::serve(listener, Router::new().route("/v1/traces", post(receive)).with_state(sender)).into_future(),
    );
    let ports = [205, 206, 207].map(reserved_port);
    let _children = [0, 1, 2].map(|place| {
        let mut command = rerun(&test_name());
        command.env(CHILD_ENV, serde_json::to_string(&(place, ports)).unwrap());
        command.env("OTEL_EXPORTER_OTLP_ENDPOINT", &endpoint).env("OTEL_BSP_SCHEDULE_DELAY", "50").env("NO_PROXY", "*");
        Process::spawn(command.stdin(Stdio::piped()).stdout(Stdio::null())).unwrap()
    });

    let expected = [
        ("web", "request", 1),
        ("web", "pay", 3),
        ("checkout", "pay", 2),
        ("checkout", "cart", 3),
        ("carts", "cart", 2),
        ("carts", "save", 1),
    ];
    let mut spans = Vec::new();
    while spans.len() < expected.len() {
        let span = tokio::time::timeout(TIMEOUT, received.recv()).await;
        spans.push(span.unwrap_or_else(|_| panic!("only these spans came: {spans:#?}")).unwrap());
    }
    let mut parent: Option<&Span> = None;
    for (service, name, kind) in expected {
        let parent_id = parent.map_or("", |parent| &parent.span_id);
        let span = spans.iter().find(|span| span.parent_span_id == parent_id);
        let span = span.unwrap_or_else(|| panic!("{name} on {service} has another parent: {spans:#?}"));
        assert_eq!((&*span.service, &*span.name, span.kind), (service, name, kind));
        assert_eq!(span.trace_id, spans[0].trace_id);
        parent = Some(span);
    }
    let save = parent.unwrap();
    let server = spans.iter().find(|span| span.span_id == save.parent_span_id).unwrap();
    assert!(server.times()[0] <= save.times()[0] && save.times()[1] <= server.times()[1], "{spans:#?}");
}
