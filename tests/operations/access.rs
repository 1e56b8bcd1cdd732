//! The table "Who can do what", on every route that the router has.

use std::collections::BTreeSet;
use std::io::Read as _;

use unisono::Event;
use unisono::inspector::InspectorError;

use super::routes::{LOCAL_HOST_HEADER, TOKEN_HEADER, http_request};
use super::*;

const METRICS_TOKEN: &str = "fedcba9876543210";

/// The routes below `/api` that need neither `show_rows` nor `allow_changes`.
const ALWAYS_ALLOWED: &str = "discovery doctor entities entity events events/live explain live load load/history \
                              members moves presences queues roles rtt state story tables timers topics what-if";

/// A router tells its paths only in its debug text.
fn all_paths(node: &Cluster) -> BTreeSet<String> {
    let text = format!("{:?}", Inspector::new(node).token(TOKEN).router().unwrap());
    let paths = text.split('"').filter(|part| part.starts_with('/') && !part.contains("fallback"));
    let paths: BTreeSet<_> = paths.map(str::to_owned).collect();
    assert!(["/", "/alive", "/metrics", "/api/roles", "/api/set"].iter().all(|path| paths.contains(*path)), "{text}");
    paths
}

/// Whether any method gets past the checks. A missing parameter is noticed after them.
fn is_admitted(server: &InspectorServer, path: &str, token: Option<&str>) -> bool {
    let authorization = token.map_or("Accept: */*".to_owned(), |token| format!("Authorization: Bearer {token}"));
    let takes_backup = ["/api/import", "/api/restore"].contains(&path);
    let content = format!("Content-Type: application/{}", if takes_backup { "octet-stream" } else { "json" });
    let headers = [LOCAL_HOST_HEADER, &authorization, &content];
    let status = |method| http_request(server, &format!("{method} {path}?table=cars&key=1"), &headers).0;
    ["GET", "POST", "PUT", "PATCH", "DELETE"].into_iter().any(|method| ![401, 403, 405].contains(&status(method)))
}

#[tokio::test(flavor = "multi_thread")]
async fn each_token_opens_only_its_routes() {
    let node = Cluster::builder().name("test").port(0).start().await.unwrap();
    node.wait_ready(TIMEOUT).await.unwrap();
    let inspector = || Inspector::new(&node).token(TOKEN).metrics_token(METRICS_TOKEN);
    let plain = serve(inspector());
    let whole = serve(inspector().show_rows().allow_changes());
    for path in all_paths(&node) {
        let is_file = [".js", ".css", ".svg"].iter().any(|ending| path.ends_with(ending));
        let is_open = is_file || ["/", "/alive", "/ready"].contains(&path.as_str());
        let is_for_monitor = is_open || path == "/metrics";
        let tokens = [None, Some("0123456789abcdeX"), Some(METRICS_TOKEN), Some(TOKEN)];
        let admitted = tokens.map(|token| is_admitted(&whole, &path, token));
        assert_eq!(admitted, [is_open, is_open, is_for_monitor, true], "{path}");
        let is_always_allowed = ALWAYS_ALLOWED.split(' ').any(|name| path == format!("/api/{name}"));
        assert_eq!(is_admitted(&plain, &path, Some(TOKEN)), is_for_monitor || is_always_allowed, "{path}");
    }
}

#[tokio::test]
async fn a_metrics_token_that_would_open_more_is_refused() {
    let node = Cluster::builder().name("test").port(0).start().await.unwrap();
    let monitored = |token| Inspector::new(&node).metrics_token(token);
    assert!(matches!(monitored(TOKEN).router_without_token(), Err(InspectorError::MetricsToken)));
    assert!(matches!(monitored(TOKEN).token(TOKEN).router(), Err(InspectorError::MetricsToken)));
    assert!(matches!(monitored("").token(TOKEN).router(), Err(InspectorError::Token)));
}

#[tokio::test]
async fn rows_and_changes_need_a_token_also_on_loopback() {
    let node = Cluster::builder().name("test").port(0).start().await.unwrap();
    let options: [fn(Inspector) -> Inspector; 2] = [Inspector::show_rows, Inspector::allow_changes];
    for enable in options {
        let inspector = || enable(Inspector::new(&node));
        let errors = [inspector().serve(([127, 0, 0, 1], 0).into()).err(), inspector().router_without_token().err()];
        assert!(errors.iter().all(|error| matches!(error, Some(InspectorError::OptionNeedsToken(_)))), "{errors:?}");
    }
}

/// The answer up to its first pause, because a stream of events has no end.
fn read_answer(server: &InspectorServer, path: &str) -> String {
    let request = format!("GET {path}{}", if path == "/api/explain" { "?role=db" } else { "" });
    let (_, mut connection) = http_request(server, &request, &[LOCAL_HOST_HEADER, TOKEN_HEADER, "Connection: close"]);
    connection
        .set_read_timeout(Some(if path.ends_with("live") { Duration::from_millis(500) } else { TIMEOUT }))
        .unwrap();
    let (mut answer, mut part) = (Vec::new(), [0; 1 << 16]);
    while let Ok(length @ 1..) = connection.read(&mut part) {
        answer.extend(&part[..length]);
    }
    String::from_utf8_lossy(&answer).into_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_arguments_of_roles_need_show_rows_on_every_route() {
    const SECRET: &str = "postgres://shop:hunter2@db";
    let misread = |context: RoleContext| async move { Ok(context.arguments_as::<Vec<u8>>().map(drop)?) };
    let spec = RoleSpec::new("db").arguments_of(SECRET).unwrap();
    let builder = Cluster::builder().name("test").port(0).role_kind("db", misread).role(spec.clone());
    assert!(!format!("{builder:?}").contains("hunter2"));
    let node = builder.start().await.unwrap();
    let mut events = node.events();
    let hiding = serve(Inspector::new(&node).token(TOKEN).allow_changes());
    let showing = serve(Inspector::new(&node).token(TOKEN).show_rows());
    node.wait_ready(TIMEOUT).await.unwrap();
    while !matches!(events.next().await, Some(Ok(Event::RoleStopped { .. }))) {}
    // The first node now reports that its spec is overridden, in an event with both specs.
    let other = Cluster::builder().name("test").port(0).peer(node.address()).role(spec.revision(1));
    let _other = other.start().await.unwrap();
    let has_secret = |server, path| read_answer(server, path).contains("hunter2");
    let is_recorded = async {
        while !(has_secret(&showing, "/api/events") && read_answer(&hiding, "/api/events").contains("standing")) {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(TIMEOUT, is_recorded).await.unwrap();
    assert!(has_secret(&showing, "/api/explain"));
    let paths = all_paths(&node);
    assert_eq!(paths.iter().filter(|path| has_secret(&hiding, path)).collect::<Vec<_>>(), [""; 0]);
    assert!(format!("{:?}", node.status()).contains("arguments: <28 bytes>"));
}
