//! The example `parking_lot` over HTTP: `--web`, and the inspector of one node.

use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio::time::{Instant, timeout};

use crate::harness::line::Line;
use crate::harness::parking_lot;
use crate::harness::stage::ProcessHarness;

const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
const LOCAL_HEADERS: &str = "Host: localhost\r\nContent-Type: application/json";

fn address(url: &str) -> &str {
    url.trim().trim_start_matches("http://").split('/').next().unwrap()
}

/// The status and the body.
async fn http(url: &str, request: &str, headers: &str) -> (u16, String) {
    let (mut stream, mut answer) = (TcpStream::connect(address(url)).await.unwrap(), String::new());
    stream.write_all(format!("{request} HTTP/1.0\r\n{headers}\r\n\r\n").as_bytes()).await.unwrap();
    timeout(TIMEOUT, stream.read_to_string(&mut answer)).await.unwrap().unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").expect("an answer");
    (head[9..12].parse().unwrap(), body.to_owned())
}

/// Starts `--web`, and returns the link that it prints.
async fn web() -> (Child, String) {
    let mut command = Command::new(parking_lot());
    // No car leaves a lot that is so empty.
    command.args(["--web", "--spaces", "10000"]).stdout(Stdio::piped()).kill_on_drop(true);
    let mut process = command.spawn().unwrap();
    let (mut lines, mut url) = (BufReader::new(process.stdout.as_mut().unwrap()).lines(), String::new());
    while !url.contains("http://127.0.0.1:") {
        url = timeout(TIMEOUT, lines.next_line()).await.unwrap().unwrap().expect("a link");
    }
    (process, url)
}

/// Asks for the nodes, as the page does, until a condition holds.
async fn poll_nodes_until(url: &str, what: &str, holds: impl Fn(&[Value]) -> bool) -> Vec<Value> {
    let began = Instant::now();
    loop {
        let lot: Value = serde_json::from_str(&http(url, "GET /api/lot", LOCAL_HEADERS).await.1).unwrap();
        if holds(list(&lot, "nodes")) {
            return list(&lot, "nodes").to_vec();
        }
        assert!(began.elapsed() < TIMEOUT, "{what}: {lot:#}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn list<'a>(of: &'a Value, name: &str) -> &'a [Value] {
    of[name].as_array().unwrap()
}

fn each_role_runs_once(nodes: &[Value]) -> bool {
    let mut roles: Vec<_> = nodes.iter().flat_map(|node| list(node, "roles")).filter_map(Value::as_str).collect();
    roles.sort_unstable();
    roles == ["attendant", "gate-1", "gate-2", "gate-3", "gate-4"]
}

/// Whether the process was there.
async fn signal(name: &str, pid: impl ToString) -> bool {
    Command::new("kill").args([name, &pid.to_string()]).output().await.unwrap().status.success()
}

#[tokio::test]
async fn gates_leave_a_killed_node_which_comes_back_with_the_cars() {
    let (mut process, url) = web().await;
    poll_nodes_until(&url, "the roles spread", |nodes| {
        each_role_runs_once(nodes) && list(&nodes[0], "roles").len() < 5
    })
    .await;
    let have_cars = |nodes: &[Value]| nodes.iter().all(|node| list(node, "cars").len() > 3);
    let before = poll_nodes_until(&url, "cars come", |nodes| each_role_runs_once(nodes) && have_cars(nodes)).await;
    let host = before.iter().position(|node| list(node, "roles").contains(&"gate-1".into())).unwrap();
    let name = before[host]["name"].as_str().unwrap();
    assert_eq!(http(&url, &format!("POST /api/nodes/{name}/kill"), LOCAL_HEADERS).await.0, 202);
    poll_nodes_until(&url, "gates move", |nodes| nodes[host]["roles"][0].is_null() && each_role_runs_once(nodes)).await;

    assert_eq!(http(&url, &format!("POST /api/nodes/{name}/start"), LOCAL_HEADERS).await.0, 202);
    let cars = list(&before[(host + 1) % 3], "cars");
    let is_back = |node: &Value| node["state"] == "running" && cars.iter().all(|car| list(node, "cars").contains(car));
    let after = poll_nodes_until(&url, "it is back", |nodes| is_back(&nodes[host])).await;
    assert!(!signal("-0", &before[host]["pid"]).await);
    let (page, token) = url.trim().split_once("#token=").unwrap();
    assert!(!http(&url, "GET /api/lot", LOCAL_HEADERS).await.1.contains(token));
    for node in &after {
        let inspector = node["inspector"].as_str().unwrap();
        assert_eq!(http(inspector, "GET /api/state", LOCAL_HEADERS).await.0, 401);
        let signed_in = format!("{LOCAL_HEADERS}\r\nAuthorization: Bearer {token}");
        let (_, state) = http(inspector, "GET /api/state", &signed_in).await;
        assert!(state.contains(page), "no link back: {state}");
        assert!(signal("-0", &node["pid"]).await);
    }

    assert!(signal("-INT", process.id().unwrap()).await);
    assert!(timeout(TIMEOUT, process.wait()).await.unwrap().unwrap().success());
    for node in &after {
        assert!(!signal("-0", &node["pid"]).await, "{} is left", node["name"]);
    }
}

#[tokio::test]
async fn other_sites_can_neither_read_nor_kill() {
    let (mut process, url) = web().await;
    for (request, headers, status) in [
        ("GET /", LOCAL_HEADERS, 200),
        ("GET /lot.js", LOCAL_HEADERS, 200),
        ("GET /api/lot", "Host: localhost.example.com", 403),
        ("POST /api/nodes/larry/kill", "Host: example.com\r\nContent-Type: application/json", 403),
        ("POST /api/nodes/larry/kill", "Host: localhost\r\nContent-Type: text/plain", 403),
        ("GET /api/nodes/larry/kill", LOCAL_HEADERS, 405),
        ("OPTIONS /api/nodes/larry/kill", LOCAL_HEADERS, 405),
        ("POST /api/nodes/mary/kill", LOCAL_HEADERS, 404),
    ] {
        assert_eq!(http(&url, request, headers).await.0, status, "{request} with {headers}");
    }
    poll_nodes_until(&url, "all run", |nodes| nodes.iter().all(|node| node["state"] == "running")).await;
    assert!(signal("-TERM", process.id().unwrap()).await);
    assert!(timeout(TIMEOUT, process.wait()).await.unwrap().unwrap().success());
}

#[tokio::test]
async fn a_node_counts_its_cars_and_answers_a_drain_before_it_ends() {
    let (mut stage, mut command) = (ProcessHarness::new(), Command::new(parking_lot()));
    command.args(["node", "larry", "--json", "--cluster", "inspected", "--inspector", "127.0.0.1:0"]);
    command.env("UNISONO_PORT", "0").env("UNISONO_TOKEN", "0123456789abcdef");
    let token = format!("{LOCAL_HEADERS}\r\nAuthorization: Bearer 0123456789abcdef");
    stage.start("larry", command).unwrap();
    let Ok(Line::Inspector { at }) = stage.wait_for_answer("larry", "--inspector").await else {
        panic!("no inspector")
    };
    stage.wait_settled("larry starts", TIMEOUT, &["larry"], 4).await.unwrap();
    for typed in ["enter 1 ABC", "enter 1 XYZ", "enter 4 XYZ", "exit 2 ABC", "exit 2 ABC", "enter 5 DEF"] {
        stage.query("larry", typed).await.unwrap();
    }
    assert_eq!(
        (http(&at, "GET /ready", LOCAL_HEADERS).await.0, http(&at, "GET /metrics", LOCAL_HEADERS).await.0),
        (200, 401)
    );
    let (_, page) = http(&at, "GET /metrics", &token).await;
    let own = page.lines().filter_map(|line| line.strip_prefix("parking_")).filter(|line| !line.ends_with(" 0.0"));
    let counted = r#"entries_total{gate="1"} 2.0, exits_total{gate="2"} 1.0, refusals_total{gate="4"} 1.0"#;
    assert_eq!(Vec::from_iter(own).join(", "), format!("{counted}, cars 1.0, spaces 100.0"));
    assert!(http(&at, "GET /api/rows?table=cars", &token).await.1.contains("XYZ"));

    let (status, text) = http(&at, "POST /api/drain", &token).await;
    assert!(status == 200 && text.contains("has left"), "{text}");
    assert_eq!(http(&at, "GET /ready", LOCAL_HEADERS).await.0, 503);
    stage.wait_until("larry ends", TIMEOUT, |seen| seen["larry"].ended).await.unwrap();
}
