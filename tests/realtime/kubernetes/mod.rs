//! Answers that a real API server of Kubernetes cannot be made to give. The suite `kubernetes` has the real one.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};
use unisono::discovery::{Kubernetes, KubernetesConfig, KubernetesSource, Lookup, StrategyContext};

use crate::support::views::TIMEOUT;
use server::{OpenBody, Server};

mod server;

fn config(server: &Server) -> KubernetesConfig {
    KubernetesConfig {
        selector: Some("app=parking".to_owned()),
        source: KubernetesSource::Pods,
        api_server: Some(format!("https://{}", server.address)),
        service_account: server.account.to_path_buf(),
        port: Some(4_871),
        ..KubernetesConfig::default()
    }
}

/// The last bytes of the addresses that a lookup finds. No node runs, so nothing is sent to them.
async fn look_up(lookup: &impl Lookup) -> Result<Vec<u8>, String> {
    let (found, _found) = mpsc::channel(64);
    let (_alone, is_alone) = watch::channel(true);
    let context = StrategyContext::new(([127, 0, 0, 1], 1).into(), found, is_alone);
    let found = lookup.look_up(&context).await.map_err(|why| why.to_string())?;
    let last_byte = |address: &std::net::SocketAddr| address.ip().to_string()["127.0.0.".len()..].parse().unwrap();
    let mut found: Vec<u8> = found.iter().map(last_byte).collect();
    found.sort_unstable();
    Ok(found)
}

/// The pod at 127.0.0.`number`, which is also its resource version.
fn pod(number: u8) -> Value {
    let metadata = json!({ "name": format!("app-{number}"), "resourceVersion": number.to_string() });
    json!({ "metadata": metadata, "status": { "phase": "Running", "podIP": format!("127.0.0.{number}") } })
}

fn page(pods: &[u8], next_page: &str) -> Value {
    let items: Vec<Value> = pods.iter().copied().map(pod).collect();
    json!({ "metadata": { "resourceVersion": "1", "continue": next_page }, "items": items })
}

fn failure(code: u16) -> Value {
    json!({ "kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code, "message": "it has failed" })
}

/// Makes a lookup that must list these pods, and returns the watch that follows.
async fn list_and_watch(server: &mut Server, lookup: &Kubernetes, pods: &[u8]) -> OpenBody {
    let list = async {
        let request = server.next_request().await;
        assert!(!request.uri.contains("watch"), "{}", request.uri);
        request.respond(200).send_line(page(pods, ""));
    };
    assert_eq!(tokio::join!(look_up(lookup), list).0.unwrap(), pods);
    next_watch(server, 1).await
}

async fn next_watch(server: &mut Server, version: u8) -> OpenBody {
    let request = server.next_request().await;
    let uri = &request.uri;
    assert!(uri.contains("watch=true") && uri.ends_with(&format!("resourceVersion={version}")), "{uri}");
    request.respond(200)
}

async fn wait_for_change(lookup: &Kubernetes) {
    timeout(TIMEOUT, lookup.changed()).await.expect("a change");
}

async fn skip_seconds(seconds: u64) {
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(seconds)).await;
    tokio::time::resume();
}

/// A failure of the API server never counts as an empty cluster (libcluster pull request 82, akka-management 235,
/// apisix 11779, kuberesolver 28).
#[tokio::test]
async fn no_failure_of_the_api_server_counts_as_an_empty_cluster() {
    let mut server = Server::start("failures").await;
    let lookup = Kubernetes::new(config(&server));
    for (status, body) in [(500, failure(500).to_string()), (200, "<html>it works</html>".to_owned())] {
        let answer = async { server.next_request().await.respond(status).send_line(&body) };
        let why = tokio::join!(look_up(&lookup), answer).0.unwrap_err();
        assert!(why.contains("request to the API server failed"), "{body}: {why}");
    }
    list_and_watch(&mut server, &lookup, &[2]).await;
    let hasty = Kubernetes::new(KubernetesConfig { timeout: Duration::from_millis(300), ..config(&server) });
    assert!(look_up(&hasty).await.unwrap_err().contains("did not respond within 300ms"));
}

#[tokio::test]
async fn a_server_with_an_untrusted_certificate_gets_no_token() {
    let (server, other) = (Server::start("trust").await, Server::start("other").await);
    std::fs::copy(other.account.join("ca.crt"), server.account.join("ca.crt")).unwrap();
    let why = look_up(&Kubernetes::new(config(&server))).await.unwrap_err();
    assert!(why.contains("certificate"), "{why}");
    std::fs::remove_file(server.account.join("ca.crt")).unwrap();
    let why = look_up(&Kubernetes::new(config(&server))).await.unwrap_err();
    assert!(why.contains("ca.crt") && why.contains("mount the service account"), "{why}");
    let plain = KubernetesConfig { api_server: Some(format!("http://{}", server.address)), ..config(&server) };
    assert!(look_up(&Kubernetes::new(plain)).await.unwrap_err().contains("https://"));
    let any = KubernetesConfig { selector: None, ..config(&server) };
    assert!(look_up(&Kubernetes::new(any)).await.unwrap_err().contains("has no pod selection"));
    assert!(!server.has_request());
}

#[tokio::test]
async fn a_list_whose_next_page_has_expired_is_repeated_in_one_piece() {
    let mut server = Server::start("pages").await;
    let lookup = Kubernetes::new(KubernetesConfig { cached: false, ..config(&server) });
    let answers = async {
        server.next_request().await.respond(200).send_line(page(&[2], "second"));
        let second = server.next_request().await;
        assert!(second.uri.contains("continue=second"), "{}", second.uri);
        second.respond(410).send_line(failure(410));
        let whole = server.next_request().await;
        assert!(!whole.uri.contains("continue") && !whole.uri.contains("limit"), "{}", whole.uri);
        whole.respond(200).send_line(page(&[3, 4], ""));
    };
    assert_eq!(tokio::join!(look_up(&lookup), answers).0.unwrap(), [3, 4]);
}

#[tokio::test]
async fn a_watch_that_has_timed_out_continues_from_its_last_event_or_bookmark() {
    let mut server = Server::start("resume").await;
    let lookup = Kubernetes::new(config(&server));
    let watch = list_and_watch(&mut server, &lookup, &[2]).await;
    watch.send_line(json!({ "type": "ADDED", "object": pod(3) }));
    wait_for_change(&lookup).await;
    assert_eq!(look_up(&lookup).await.unwrap(), [2, 3]);
    skip_seconds(10).await;
    drop(watch);
    let watch = next_watch(&mut server, 3).await;
    watch.send_line(json!({ "type": "DELETED", "object": pod(2) }));
    let bookmark = json!({ "kind": "Pod", "apiVersion": "v1", "metadata": { "resourceVersion": "9" } });
    watch.send_line(json!({ "type": "BOOKMARK", "object": bookmark }));
    wait_for_change(&lookup).await;
    skip_seconds(10).await;
    drop(watch);
    let _watch = next_watch(&mut server, 9).await;
    assert_eq!(look_up(&lookup).await.unwrap(), [3]);
}

#[tokio::test]
async fn a_watch_that_is_too_old_or_silent_is_followed_by_a_list() {
    let mut server = Server::start("gone").await;
    let (lookup, began) = (Kubernetes::new(config(&server)), Instant::now());
    let too_old = list_and_watch(&mut server, &lookup, &[2]).await;
    too_old.send_line(json!({ "type": "ERROR", "object": failure(410) }));
    wait_for_change(&lookup).await;
    assert!(began.elapsed() >= Duration::from_secs(5), "watches that fail at once must not cause a flood of lists");
    let _silent = list_and_watch(&mut server, &lookup, &[3]).await;
    skip_seconds(70).await;
    wait_for_change(&lookup).await;
    list_and_watch(&mut server, &lookup, &[4]).await;
}
