//! `--web`: three processes with simulated traffic, and a page about them.
//!
//! This process is no member of the cluster, so the page stays when any node is killed.
//!
//! ```text
//!   browser ── GET /api/lot ◀────────────── PageState ◀── lines ──┐
//!           └─ POST /api/nodes/larry/kill ──▶ its supervisor ───▶ process, with its own inspector
//! ```

mod page_state;
mod supervisor;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Duration;

use axum::extract::Path;
use axum::http::{StatusCode, header};
use axum::middleware;
use axum::response::Html;
use axum::routing::{get, post};
use axum::{Json, Router};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use crate::demo::cross_site::reject_cross_site;
use crate::demo::harness::Failure;
use crate::demo::netsplit;
use crate::demo::options::Options;
use crate::demo::script::{ALL_NODES, current_executable, shared_options};
use page_state::{PageState, State};
use supervisor::{ProcessSupervisor, SupervisorCommand};

/// How long a node may take to start.
const START_TIMEOUT: Duration = Duration::from_secs(40);

type SupervisorSenders = BTreeMap<&'static str, mpsc::Sender<SupervisorCommand>>;
type HttpError = (StatusCode, &'static str);

/// Serves the page until Ctrl-C or SIGTERM. Returns when all processes have ended.
pub(crate) async fn serve_demo_page(options: &Options) -> Result<(), Failure> {
    let failed = |why| format!("the page cannot be served: {why}");
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(failed)?;
    let url = format!("http://{}/", listener.local_addr().map_err(failed)?);
    let (program, mut arguments) = (current_executable()?, shared_options(options, 1)?);
    arguments.extend(["--spread", "--traffic", "--async-rush", "--link", &url].map(str::to_owned));
    let key = netsplit::demo_key(options);
    // Only the printed link has it, so that other users of this host cannot get it from the page.
    let token = crate::demo::inspect::new_token()?;
    let board = watch::Sender::new(PageState::new(options, key.is_some()));
    let (mut orders, mut keepers) = (SupervisorSenders::new(), JoinSet::new());
    for (index, name) in ALL_NODES.into_iter().enumerate() {
        let (order, ordered) = mpsc::channel(4);
        let (program, arguments, board) = (program.clone(), arguments.clone(), board.clone());
        keepers.spawn(
            ProcessSupervisor {
                index,
                program,
                arguments,
                key: key.clone(),
                token: token.clone(),
                board,
                commands: ordered,
                address: None,
            }
            .supervise(),
        );
        orders.insert(name, order);
    }
    let serve = async {
        start_nodes(&orders, board.subscribe()).await?;
        println!("Three nodes run the car park. Kill one, and watch its gates move:\n");
        println!("    {url}#token={token}\n\nCtrl-C stops all.");
        axum::serve(listener, router(orders.clone(), board.subscribe())).await.map_err(failed)
    };
    let result = tokio::select! {
        biased;
        () = unisono::shutdown_signal().map_err(failed)? => Ok(()),
        result = serve => result,
    };
    for order in orders.values() {
        let _ = order.send(SupervisorCommand::End).await;
    }
    keepers.join_all().await;
    result
}

/// Starts the nodes one after the other.
async fn start_nodes(orders: &SupervisorSenders, mut board: watch::Receiver<PageState>) -> Result<(), Failure> {
    for (index, name) in ALL_NODES.into_iter().enumerate() {
        let _ = orders[name].send(SupervisorCommand::Start).await;
        let _ =
            tokio::time::timeout(START_TIMEOUT, board.wait_for(|it| it.nodes[index].state != State::Starting)).await;
        if board.borrow().nodes[index].state != State::Running {
            return Err(format!("{name} did not start; if no reason is shown above, set RUST_LOG=info"));
        }
    }
    Ok(())
}

fn router(orders: SupervisorSenders, board: watch::Receiver<PageState>) -> Router {
    let file = |kind: &'static str, text: &'static str| get(([(header::CONTENT_TYPE, kind)], text));
    let state = board.clone();
    let order = move |Path((node, verb)): Path<(String, String)>| {
        std::future::ready(on_node_action(&orders, &state.borrow(), &node, &verb))
    };
    Router::new()
        .route("/", get(Html(include_str!("index.html"))))
        .route("/lot.css", file("text/css; charset=utf-8", include_str!("lot.css")))
        .route("/lot.js", file("text/javascript; charset=utf-8", include_str!("lot.js")))
        .route("/api/lot", get(move || std::future::ready(Json(board.borrow().clone()))))
        .route("/api/nodes/{node}/{verb}", post(order))
        .layer(middleware::from_fn(reject_cross_site))
}

fn on_node_action(
    orders: &SupervisorSenders,
    state: &PageState,
    node: &str,
    verb: &str,
) -> Result<StatusCode, HttpError> {
    let keeper = orders.get(node).ok_or((StatusCode::NOT_FOUND, "the nodes are larry, gary and harry"))?;
    let order = match verb {
        "kill" => SupervisorCommand::Kill,
        "start" => SupervisorCommand::Start,
        "split" | "heal" if state.can_split => SupervisorCommand::CutOff(verb == "split"),
        "split" | "heal" => return Err((StatusCode::CONFLICT, "a partition needs the demo's own key")),
        "rush" => SupervisorCommand::Rush(state.spaces),
        _ => return Err((StatusCode::NOT_FOUND, "the actions are kill, start, split, heal and rush")),
    };
    keeper.try_send(order).map_err(|_| (StatusCode::SERVICE_UNAVAILABLE, "earlier requests are pending; retry"))?;
    Ok(StatusCode::ACCEPTED)
}
