//! Answers that a real API server of Kubernetes cannot be made to give. The suite `kubernetes` has the real one.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};
use unisono::discovery::{Kubernetes, KubernetesAddress, KubernetesConfig, KubernetesSource, Lookup, StrategyContext};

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

/// The result of a lookup whose list gets this answer.
async fn look_up_with_answer(
    server: &mut Server,
    config: KubernetesConfig,
    status: u16,
    body: Value,
) -> Result<Vec<u8>, String> {
    let lookup = Kubernetes::new(KubernetesConfig { watch: false, ..config });
    let answer = async { server.next_request().await.respond(status).send_line(body) };
    tokio::join!(look_up(&lookup), answer).0
}

#[tokio::test]
async fn no_request_follows_a_list_or_a_watch_before_its_retry_after() {
    let mut server = Server::start("retry-after").await;
    // The pauses are longer than the timeout of a request.
    let lookup = Kubernetes::new(KubernetesConfig { timeout: Duration::from_secs(30), ..config(&server) });
    let refuse = async |server: &mut Server| {
        let head = hyper::Response::builder().status(429).header("Retry-After", "60");
        server.next_request().await.respond_with(head).send_line("Too many requests, please try again later.");
        Instant::now()
    };
    let list_after = async |server: &mut Server, refused: Instant| {
        assert!(lookup.timeout() > Duration::from_secs(60));
        let list = async {
            skip_seconds(59).await;
            server.next_request().await.respond(200).send_line(page(&[2], ""));
            assert!(refused.elapsed() >= Duration::from_secs(60), "{:?}", refused.elapsed());
        };
        assert_eq!(tokio::join!(look_up(&lookup), list).0.unwrap(), [2]);
    };
    let (why, refused) = tokio::join!(look_up(&lookup), refuse(&mut server));
    assert!(why.is_err());
    list_after(&mut server, refused).await;
    // This time the request is the watch.
    let refused = refuse(&mut server).await;
    wait_for_change(&lookup).await;
    list_after(&mut server, refused).await;
}

#[tokio::test]
async fn each_status_has_its_own_remedy() {
    let mut server = Server::start("remedies").await;
    for (status, remedy) in [
        (400, "correct `selector` or `field_selector`"),
        (404, "or change `source`"),
        (429, "limiting requests"),
        (503, "the health of the API server"),
        (405, "any proxy"),
    ] {
        let config = config(&server);
        let why = look_up_with_answer(&mut server, config, status, failure(status)).await.unwrap_err();
        assert!(why.contains(remedy) && !why.contains("service account"), "{why}");
    }
}

#[tokio::test]
async fn a_field_that_endpoint_slices_lack_selects_pods() {
    let mut server = Server::start("fields").await;
    for selector in [None, Some("app=parking".to_owned())] {
        let (source, field_selector) = (KubernetesSource::default(), Some("status.phase=Running".to_owned()));
        let lookup =
            Kubernetes::new(KubernetesConfig { source, selector, field_selector, watch: false, ..config(&server) });
        let answers = async {
            server.next_request().await.respond(400).send_line(failure(400));
            let request = server.next_request().await;
            assert!(request.uri.contains("/pods?") && request.uri.contains("status.phase"), "{}", request.uri);
            request.respond(200).send_line(page(&[2], ""));
        };
        assert_eq!(tokio::join!(look_up(&lookup), answers).0.unwrap(), [2]);
    }
}

#[tokio::test]
async fn a_named_port_may_be_on_a_sidecar_and_a_setting_that_fits_no_pod_is_named() {
    let mut server = Server::start("settings").await;
    let mut pods = page(&[2], "");
    let ports = |name: &str| json!([{ "name": name, "containerPort": 4_871 }]);
    pods["items"][0]["spec"] = json!({
        "containers": [{ "ports": ports("http") }],
        "initContainers": [{ "ports": ports("setup") }, { "restartPolicy": "Always", "ports": ports("cluster") }],
    });
    let usual = config(&server);
    let named = |name: &str| KubernetesConfig { port: None, port_name: Some(name.to_owned()), ..usual.clone() };
    assert_eq!(look_up_with_answer(&mut server, named("cluster"), 200, pods.clone()).await.unwrap(), [2]);
    for (config, said) in [
        (named("clutser"), r#"named "clutser", only ["cluster", "http"]; correct `port_name`"#),
        (
            KubernetesConfig { address: KubernetesAddress::Hostname, ..usual.clone() },
            "such as 127.0.0.2; set `address`",
        ),
    ] {
        let why = look_up_with_answer(&mut server, config, 200, pods.clone()).await.unwrap_err();
        assert!(why.contains(said), "{why}");
    }
}

#[tokio::test]
async fn a_field_that_endpoint_slices_lack_selects_among_the_pods_of_a_service() {
    let mut server = Server::start("service-fields").await;
    let lookup = Kubernetes::new(KubernetesConfig {
        source: KubernetesSource::default(),
        service: Some("parking".to_owned()),
        selector: None,
        field_selector: Some("status.phase=Running".to_owned()),
        ..config(&server)
    });
    let slice = json!({ "endpoints": [{ "addresses": ["127.0.0.2"] }, { "addresses": ["127.0.0.3"] }] });
    let answers = async {
        server.next_request().await.respond(400).send_line(failure(400));
        server
            .next_request()
            .await
            .respond(200)
            .send_line(json!({ "metadata": { "resourceVersion": "1" }, "items": [slice] }));
        // The watch of the slices and the list of the pods arrive in any order.
        let mut requests = [server.next_request().await, server.next_request().await];
        requests.sort_by_key(|request| request.uri.contains("/pods?"));
        let [slices, pods] = requests;
        pods.respond(200).send_line(page(&[2, 4], ""));
        (slices.respond(200), next_watch(&mut server, 1).await)
    };
    let (found, (_slices, pods)) = tokio::join!(look_up(&lookup), answers);
    assert_eq!(found.unwrap(), [2]);
    pods.send_line(json!({ "type": "ADDED", "object": pod(3) }));
    wait_for_change(&lookup).await;
    assert_eq!(look_up(&lookup).await.unwrap(), [2, 3]);
}
