//! Probes, and who may ask what. The requests block the runtime of the application.

use std::io::{Read, Write};
use std::net::TcpStream;

use unisono::inspector::InspectorError;

use super::*;

const LOCAL: &str = "Host: localhost";

/// The status of an answer, and its connection.
fn ask(server: &InspectorServer, request: &str, headers: &[&str]) -> (u16, TcpStream) {
    ask_at(server.at().trim_start_matches("http://"), request, headers)
}

fn ask_at(address: &str, request: &str, headers: &[&str]) -> (u16, TcpStream) {
    let mut tcp = TcpStream::connect(address).unwrap();
    tcp.set_read_timeout(Some(TIMEOUT)).unwrap();
    write!(tcp, "{request} HTTP/1.1\r\n{}\r\n\r\n", headers.join("\r\n")).unwrap();
    let mut line = [0; 12];
    tcp.read_exact(&mut line).unwrap();
    (String::from_utf8_lossy(&line[9..]).parse().unwrap(), tcp)
}

#[tokio::test]
async fn loki_7907_a_node_without_its_peers_is_ready_until_it_leaves() {
    let builder = Cluster::builder().port(0).preset(Preset::Wan).peer("127.0.0.1:9");
    let larry = builder.start().await.unwrap();
    assert!(!larry.is_ready());
    let server = serve(Inspector::new(&larry).token(TOKEN));
    let probes = || ["GET /alive", "GET /ready"].map(|probe| ask(&server, probe, &["Host: 10.0.0.5"]).0);
    larry.wait_ready(TIMEOUT).await.unwrap();
    assert_eq!(probes(), [200, 200]);
    larry.leave().await.unwrap();
    assert_eq!(probes(), [503, 503]);
}

#[tokio::test]
async fn the_default_shows_no_rows_changes_nothing_and_answers_no_other_site() {
    let (larry, _gary) = pair().await;
    let (server, json) = (serve(Inspector::new(&larry)), "Content-Type: application/json");
    for request in ["GET /api/rows?table=cars", "GET /api/watch?table=cars", "POST /api/drain", "POST /api/forget"] {
        assert_eq!(ask(&server, request, &[LOCAL, json]).0, 403, "{request}");
    }
    let hosts = [LOCAL, "Host: [::1]:80", "Host: localhost.example.com", "Host: 127.0.0.1.example.com"];
    assert_eq!(hosts.map(|host| ask(&server, "GET /api/state", &[host]).0), [200, 200, 403, 403]);
    let server = serve(Inspector::new(&larry).allow_changes());
    assert_eq!(ask(&server, "POST /api/drain", &[LOCAL, "Content-Type: text/plain"]).0, 403, "a form of another site");
    assert!(larry.is_ready());
}

#[tokio::test]
async fn other_addresses_need_a_token() {
    let larry = Cluster::builder().port(0).start().await.unwrap();
    let on_all = Inspector::new(&larry).serve(([0, 0, 0, 0], 0).into());
    assert!(matches!(on_all, Err(InspectorError::NeedsToken(_))));
    assert!(matches!(Inspector::new(&larry).token("").router(), Err(InspectorError::Token)));
    let server = serve(Inspector::new(&larry).token(TOKEN));
    for route in ["GET /metrics", "GET /api/members", "GET /api/live", "GET /api/story"] {
        let with = |token: &str| ask(&server, route, &[LOCAL, &format!("Authorization: Bearer {token}")]).0;
        assert_eq!([ask(&server, route, &[LOCAL]).0, with(&TOKEN[..15]), with(TOKEN)], [401, 401, 200], "{route}");
    }
}

#[tokio::test]
async fn live_views_are_limited_and_give_their_places_back() {
    let larry = Cluster::builder().port(0).start().await.unwrap();
    let server = serve(Inspector::new(&larry));
    let live = || ask(&server, "GET /api/live", &[LOCAL]);
    let open: Vec<_> = (0..40).map(|_| live()).filter(|(status, _)| *status == 200).collect();
    assert_eq!(open.len(), 32);
    drop(open);
    let began = tokio::time::Instant::now();
    while live().0 != 200 {
        assert!(began.elapsed() < TIMEOUT);
    }
}

#[tokio::test]
async fn idle_connections_do_not_fail_the_probes() {
    let larry = Cluster::builder().port(0).start().await.unwrap();
    let server = serve(Inspector::new(&larry));
    let mut idle: Vec<_> = (0..150).map(|_| ask(&server, "GET /alive", &[LOCAL])).collect();
    assert!(idle.iter().all(|(status, _)| *status == 200));
    // If the last ones had waited for a place, all earlier ones would have timed out by now.
    write!(idle[120].1, "GET /ready HTTP/1.1\r\n{LOCAL}\r\nConnection: close\r\n\r\n").unwrap();
    let mut rest = String::new();
    idle[120].1.read_to_string(&mut rest).unwrap();
    assert!(rest.contains("HTTP/1.1"), "{rest}");
}

#[tokio::test]
async fn a_node_that_drains_is_alive_and_not_ready() {
    let (stopping, mut stops) = tokio::sync::mpsc::channel(1);
    let slow = move |context: RoleContext| {
        let stopping = stopping.clone();
        async move {
            context.stopped().await;
            stopping.send(()).await.unwrap();
            stopping.closed().await;
            Ok(())
        }
    };
    let larry = Cluster::builder().port(0).role_kind("gate", slow).role(RoleSpec::new("gate")).start().await.unwrap();
    larry.wait_converged(TIMEOUT).await.unwrap();
    let server = serve(Inspector::new(&larry));
    let meanwhile = async move {
        stops.recv().await;
        // In this order: the first answer comes after the status of the turn that stopped the role.
        ["GET /alive", "GET /metrics", "GET /ready"].map(|request| ask(&server, request, &[LOCAL]).0)
    };
    let (left, statuses) = tokio::join!(larry.leave(), meanwhile);
    assert_eq!((left.is_ok(), statuses), (true, [200, 200, 503]));
}

#[tokio::test]
async fn the_router_works_below_a_path_of_the_application() {
    let larry = Cluster::builder().port(0).start().await.unwrap();
    let router = axum::Router::new().nest("/cluster/", Inspector::new(&larry).router().unwrap());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = listener.local_addr().unwrap().to_string();
    tokio::spawn(axum::serve(listener, router).into_future());
    let get = move |path| ask_at(&at, &format!("GET /cluster/{path}"), &[LOCAL]).0;
    let statuses = tokio::task::spawn_blocking(move || ["", "api/state", "alive", "other"].map(get));
    assert_eq!(statuses.await.unwrap(), [200, 200, 200, 404]);
}
