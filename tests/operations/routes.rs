//! Probes, and who may ask what. The requests block the runtime of the application.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use unisono::inspector::InspectorError;

use super::*;

pub(super) const LOCAL_HOST_HEADER: &str = "Host: localhost";
pub(super) const TOKEN_HEADER: &str = "Authorization: Bearer 0123456789abcdef";

/// The status of an answer, and its connection.
pub(super) fn http_request(server: &InspectorServer, request: &str, headers: &[&str]) -> (u16, TcpStream) {
    http_request_at(server.at().trim_start_matches("http://"), request, headers)
}

fn http_request_at(address: &str, request: &str, headers: &[&str]) -> (u16, TcpStream) {
    let mut tcp = TcpStream::connect(address).unwrap();
    tcp.set_read_timeout(Some(TIMEOUT)).unwrap();
    write!(tcp, "{request} HTTP/1.1\r\n{}\r\n\r\n", headers.join("\r\n")).unwrap();
    let mut line = [0; 12];
    tcp.read_exact(&mut line).unwrap();
    (String::from_utf8_lossy(&line[9..]).parse().unwrap(), tcp)
}

#[tokio::test]
async fn loki_7907_a_node_without_its_peers_is_ready_until_it_leaves() {
    let builder = Cluster::builder().name("test").port(0).preset(Preset::Wan).peer("127.0.0.1:9");
    let larry = builder.start().await.unwrap();
    assert!(!larry.is_ready());
    let server = serve(Inspector::new(&larry).token(TOKEN));
    let probes = || ["GET /alive", "GET /ready"].map(|probe| http_request(&server, probe, &["Host: 10.0.0.5"]).0);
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
        assert_eq!(http_request(&server, request, &[LOCAL_HOST_HEADER, json]).0, 403, "{request}");
    }
    let hosts = [LOCAL_HOST_HEADER, "Host: [::1]:80", "Host: localhost.example.com", "Host: 127.0.0.1.example.com"];
    assert_eq!(hosts.map(|host| http_request(&server, "GET /api/state", &[host]).0), [200, 200, 403, 403]);
    let server = serve(Inspector::new(&larry).token(TOKEN).allow_changes());
    assert_eq!(
        http_request(&server, "POST /api/drain", &[TOKEN_HEADER, "Content-Type: text/plain"]).0,
        403,
        "a form of another site"
    );
    for (given, status) in
        [("application/json; charset=utf-8", 400), ("Application/JSON", 400), ("text/plain; application/json", 403)]
    {
        let header = format!("Content-Type: {given}");
        assert_eq!(http_request(&server, "POST /api/forget", &[TOKEN_HEADER, &header]).0, status, "{given}");
    }
    assert!(larry.is_ready());
}

#[tokio::test]
async fn without_a_token_other_sites_can_link_to_the_page_and_ask_nothing() {
    let larry = Cluster::builder().name("test").port(0).start().await.unwrap();
    let server = serve(Inspector::new(&larry));
    let from = |request| {
        let sites = ["same-origin", "none", "same-site", "cross-site"];
        sites.map(|site| http_request(&server, request, &[LOCAL_HOST_HEADER, &format!("Sec-Fetch-Site: {site}")]).0)
    };
    assert_eq!(from("GET /api/what-if"), [200, 200, 403, 403]);
    assert_eq!(from("GET /"), [200; 4]);
}

#[tokio::test]
async fn what_if_takes_a_limited_number_of_changes() {
    let (larry, _gary) = pair().await;
    let server = serve(Inspector::new(&larry));
    let with = |changes| {
        http_request(&server, &format!("GET /api/what-if?{}", "count=gate=2&".repeat(changes)), &[LOCAL_HOST_HEADER]).0
    };
    assert_eq!([256, 257].map(with), [200, 400]);
}

#[test]
fn the_node_answers_while_a_plan_is_tried_out() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().max_blocking_threads(1).build().unwrap();
    runtime.block_on(async {
        let larry = Cluster::builder().name("test").port(0).start().await.unwrap();
        // The plan takes as long as the only blocking thread is busy.
        let (release, released) = std::sync::mpsc::channel::<()>();
        tokio::task::spawn_blocking(move || released.recv());
        let mut moves = std::pin::pin!(larry.what_if(unisono::role::WhatIf::new()));
        for _ in 0..3 {
            tokio::select! {
                biased;
                _ = &mut moves => panic!("the event loop has tried the plan out"),
                is_alive = larry.is_alive() => assert!(is_alive),
            }
        }
        drop(release);
        assert_eq!(moves.await, Ok(Vec::new()));
    });
}

#[tokio::test]
async fn other_addresses_need_a_token() {
    let larry = Cluster::builder().name("test").port(0).start().await.unwrap();
    let on_all = Inspector::new(&larry).serve(([0, 0, 0, 0], 0).into());
    assert!(matches!(on_all, Err(InspectorError::NeedsToken(_))));
    assert!(matches!(Inspector::new(&larry).router(), Err(InspectorError::RouterNeedsToken)));
    assert!(Inspector::new(&larry).token(TOKEN).router().is_ok());
    assert!(matches!(Inspector::new(&larry).token("").router(), Err(InspectorError::Token)));
    let server = serve(Inspector::new(&larry).token(TOKEN));
    for route in ["GET /metrics", "GET /api/members", "GET /api/live", "GET /api/story"] {
        let with = |token: &str| {
            http_request(&server, route, &[LOCAL_HOST_HEADER, &format!("Authorization: Bearer {token}")]).0
        };
        assert_eq!(
            [http_request(&server, route, &[LOCAL_HOST_HEADER]).0, with(&TOKEN[..15]), with(TOKEN)],
            [401, 401, 200],
            "{route}"
        );
    }
}

#[tokio::test]
async fn a_refusal_names_the_scheme_which_may_be_in_any_case() {
    let larry = Cluster::builder().name("test").port(0).start().await.unwrap();
    let server = serve(Inspector::new(&larry).token(TOKEN));
    for (scheme, expected) in [("bearer", 200), ("BEARER ", 200), ("Basic", 401)] {
        let headers = [LOCAL_HOST_HEADER, "Connection: close", &format!("Authorization: {scheme} {TOKEN}")];
        let (status, rest) = http_request(&server, "GET /api/members", &headers);
        let has_challenge = std::io::read_to_string(rest).unwrap().contains("\r\nwww-authenticate: Bearer realm=");
        assert_eq!((status, has_challenge), (expected, expected == 401), "{scheme}");
    }
}

#[tokio::test]
async fn live_views_are_limited_and_release_their_slots() {
    let larry = Cluster::builder().name("test").port(0).start().await.unwrap();
    let server = serve(Inspector::new(&larry));
    let live = || http_request(&server, "GET /api/live", &[LOCAL_HOST_HEADER]);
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
    let larry = Cluster::builder().name("test").port(0).start().await.unwrap();
    let server = serve(Inspector::new(&larry));
    let mut idle: Vec<_> = (0..150).map(|_| http_request(&server, "GET /alive", &[LOCAL_HOST_HEADER])).collect();
    assert!(idle.iter().all(|(status, _)| *status == 200));
    // If the last ones had waited for a place, all earlier ones would have timed out by now.
    write!(idle[120].1, "GET /ready HTTP/1.1\r\n{LOCAL_HOST_HEADER}\r\nConnection: close\r\n\r\n").unwrap();
    let mut rest = String::new();
    idle[120].1.read_to_string(&mut rest).unwrap();
    assert!(rest.contains("HTTP/1.1"), "{rest}");
}

#[tokio::test]
async fn connections_without_the_token_do_not_end_one_with_it() {
    let larry = Cluster::builder().name("test").port(0).start().await.unwrap();
    let server = serve(Inspector::new(&larry).token(TOKEN));
    let (_, mut live) =
        http_request(&server, "GET /api/events/live", &[LOCAL_HOST_HEADER, &format!("Authorization: Bearer {TOKEN}")]);
    let strangers = (0..50).map(|_| {
        let bare = TcpStream::connect(server.at().trim_start_matches("http://")).unwrap();
        (
            bare,
            http_request(&server, "GET /alive", &[LOCAL_HOST_HEADER]),
            http_request(&server, "GET /api/state", &[LOCAL_HOST_HEADER]),
        )
    });
    let _strangers: Vec<_> = strangers.collect();
    larry.leave().await.unwrap();
    // The empty chunk ends a stream that was not cut off.
    assert!(BufReader::new(&mut live).lines().any(|line| line.unwrap() == "0"));
}

#[tokio::test]
async fn the_state_says_that_a_recording_has_ended() {
    let path = std::env::temp_dir().join(format!("unisono-{}-ended", std::process::id()));
    let larry = Cluster::builder().name("test").port(0).record(&path).start().await.unwrap();
    let server = serve(Inspector::new(&larry));
    let recording = || {
        let (mut answer, (_, mut tcp)) =
            (String::new(), http_request(&server, "GET /api/state", &[LOCAL_HOST_HEADER, "Connection: close"]));
        tcp.read_to_string(&mut answer).unwrap();
        serde_json::from_str::<serde_json::Value>(answer.split_once("\r\n\r\n").unwrap().1).unwrap()["recording"].take()
    };
    let running = recording();
    larry.stop_recording().await;
    std::fs::remove_file(&path).unwrap();
    assert_eq!((running["path"].as_str(), running["ended"].as_str()), (path.to_str(), None));
    assert_eq!(recording()["ended"], "it was stopped, or its node shut down");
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
    let larry = Cluster::builder()
        .name("test")
        .port(0)
        .role_kind("gate", slow)
        .role(RoleSpec::new("gate"))
        .start()
        .await
        .unwrap();
    larry.wait_converged(TIMEOUT).await.unwrap();
    let server = serve(Inspector::new(&larry));
    let meanwhile = async move {
        stops.recv().await;
        // In this order: the first answer comes after the status of the turn that stopped the role.
        ["GET /alive", "GET /metrics", "GET /ready"]
            .map(|request| http_request(&server, request, &[LOCAL_HOST_HEADER]).0)
    };
    let (left, statuses) = tokio::join!(larry.leave(), meanwhile);
    assert_eq!((left.is_ok(), statuses), (true, [200, 200, 503]));
}

#[tokio::test]
async fn the_application_leaves_without_an_error_after_a_drain() {
    let (larry, _gary) = pair().await;
    let server = serve(Inspector::new(&larry).token(TOKEN).allow_changes());
    assert_eq!(http_request(&server, "POST /api/drain", &[TOKEN_HEADER, "Content-Type: application/json"]).0, 200);
    assert_eq!(larry.leave().await, Ok(Default::default()));
    assert_eq!(larry.leave_within(TIMEOUT).await, Ok(Default::default()));
}

#[tokio::test]
async fn a_drain_and_the_leave_after_it_report_a_failed_disk() {
    let scratch = super::scratch::ScratchDir::new("drained-disk");
    let larry =
        Cluster::builder().name("test-drained-disk").port(0).data_dir(scratch.join("data")).start().await.unwrap();
    larry.wait_ready(TIMEOUT).await.unwrap();
    let server = serve(Inspector::new(&larry).token(TOKEN).allow_changes());
    // The writer may be creating its log, which would make a removal in place fail.
    std::fs::rename(scratch.join("data"), scratch.join("removed")).unwrap();
    std::fs::remove_dir_all(scratch.join("removed")).unwrap();
    let cars = larry.table::<u32, unisono::Lww<u32>>(unisono::TableConfig::new("cars").durable()).unwrap();
    cars.insert_many((0..2_000).map(|car| (car, car))).unwrap();
    let headers = [TOKEN_HEADER, "Content-Type: application/json", "Connection: close"];
    let body = std::io::read_to_string(http_request(&server, "POST /api/drain", &headers).1).unwrap();
    assert!(body.contains("its disk failed") && body.contains("2000 rows"), "{body}");
    let error = larry.leave().await.unwrap_err();
    assert!(matches!(error, unisono::error::LeaveError::Storage { .. }), "{error}");
    assert_eq!(error.unsaved().unwrap().rows, 2_000);
}

#[tokio::test]
async fn the_router_works_below_a_path_of_the_application() {
    let larry = Cluster::builder().name("test").port(0).start().await.unwrap();
    let router = axum::Router::new().nest("/cluster/", Inspector::new(&larry).router_without_token().unwrap());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = listener.local_addr().unwrap().to_string();
    tokio::spawn(axum::serve(listener, router).into_future());
    let get = move |path| http_request_at(&at, &format!("GET /cluster/{path}"), &[LOCAL_HOST_HEADER]).0;
    let statuses = tokio::task::spawn_blocking(move || ["", "api/state", "alive", "other"].map(get));
    assert_eq!(statuses.await.unwrap(), [200, 200, 200, 404]);
}
