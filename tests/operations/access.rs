//! The table "Who can do what", on every route that the router has.

use std::collections::BTreeSet;

use unisono::inspector::InspectorError;

use super::routes::{LOCAL_HOST_HEADER, http_request};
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
    let node = Cluster::builder().port(0).start().await.unwrap();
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
    let node = Cluster::builder().port(0).start().await.unwrap();
    let monitored = |token| Inspector::new(&node).metrics_token(token);
    assert!(matches!(monitored(TOKEN).router_without_token(), Err(InspectorError::MetricsToken)));
    assert!(matches!(monitored(TOKEN).token(TOKEN).router(), Err(InspectorError::MetricsToken)));
    assert!(matches!(monitored("").token(TOKEN).router(), Err(InspectorError::Token)));
}
