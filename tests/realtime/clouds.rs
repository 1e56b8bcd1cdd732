//! Notices of cloud providers, tested against servers that answer as the providers document it.

mod scheduled_events;

use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::sync::watch;
use unisono::clouds::{Azure, Preemption};
use unisono::discovery::{Lookup, Rancher, StrategyContext};
use unisono::{Cluster, Config, Event, RoleContext, RoleSpec};

const TIMEOUT: Duration = Duration::from_secs(20);

/// A request: method, path, value of the header that the provider requires, and body.
#[derive(Clone, Debug)]
struct RecordedRequest {
    method: String,
    path: String,
    header: Option<String>,
    body: String,
}

/// A metadata service that requires a header. A function returns the status and the body of each answer.
struct FakeMetadataService {
    url: String,
    asked: Arc<Mutex<Vec<RecordedRequest>>>,
    _task: tokio::task::JoinSet<()>,
}

impl FakeMetadataService {
    async fn start(
        header: &'static str,
        answer: impl Fn(&RecordedRequest) -> (u16, String) + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (answer, asked) = (Arc::new(answer), Arc::<Mutex<Vec<RecordedRequest>>>::default());
        let log = Arc::clone(&asked);
        let mut task = tokio::task::JoinSet::new();
        task.spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let (answer, log) = (Arc::clone(&answer), Arc::clone(&log));
                let service = service_fn(move |request: Request<Incoming>| {
                    let (answer, log) = (Arc::clone(&answer), Arc::clone(&log));
                    async move {
                        let (parts, body) = request.into_parts();
                        let body = body.collect().await.unwrap().to_bytes();
                        let asked = RecordedRequest {
                            method: parts.method.to_string(),
                            path: parts.uri.to_string(),
                            header: parts.headers.get(header).map(|value| value.to_str().unwrap().to_owned()),
                            body: String::from_utf8_lossy(&body).into_owned(),
                        };
                        let (status, body) = answer(&asked);
                        log.lock().unwrap().push(asked);
                        let response = Response::builder().status(status).header("etag", "e1");
                        Ok::<_, Infallible>(response.body(Full::new(Bytes::from(body))).unwrap())
                    }
                });
                let server = hyper::server::conn::http1::Builder::new();
                tokio::spawn(async move { server.serve_connection(TokioIo::new(stream), service).await });
            }
        });
        Self { url, asked, _task: task }
    }

    fn requests(&self) -> Vec<RecordedRequest> {
        std::mem::take(&mut self.asked.lock().unwrap())
    }
}

fn instance() -> String {
    let address = json!({ "privateIpAddress": "10.144.133.132", "publicIpAddress": "" });
    let ipv4 = json!({ "ipAddress": [address], "subnet": [{ "address": "10.144.133.128", "prefix": "26" }] });
    let interface = json!({ "ipv4": ipv4, "ipv6": { "ipAddress": [] }, "macAddress": "0011AAFFBB22" });
    json!({ "compute": { "name": "vm1", "location": "westeurope" }, "network": { "interface": [interface] } })
        .to_string()
}

/// An Azure event for a machine, `seconds` from now.
fn event(id: &str, kind: &str, machine: &str, seconds: u64) -> serde_json::Value {
    let at = httpdate::fmt_http_date(SystemTime::now() + Duration::from_secs(seconds));
    json!({ "EventId": id, "EventType": kind, "ResourceType": "VirtualMachine", "Resources": [machine],
        "EventStatus": "Scheduled", "NotBefore": at, "Description": "", "EventSource": "Platform", "DurationInSeconds": -1 })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn azure_names_the_subnet_and_the_region() {
    let service = FakeMetadataService::start("metadata", |asked| match asked.header.as_deref() {
        Some("true") => (200, instance()),
        _ => (400, "Bad request. Required metadata header not specified".to_owned()),
    })
    .await;
    let mut config = Config::default();
    config.use_azure(&Azure::at(&service.url).instance().await.unwrap());
    assert_eq!((config.net.as_str(), config.labels["region"].as_str()), ("10.144.133.128/26", "westeurope"));
    config.check().unwrap();
    // Outside of Azure there is no such service, or another one answers.
    let why = Azure::at("http://127.0.0.1:1").instance().await.unwrap_err().to_string();
    assert!(why.contains("runs on that cloud provider"), "{why}");
    let other = FakeMetadataService::start("metadata", |_| (200, "{}".to_owned())).await;
    let why = Azure::at(&other.url).instance().await.unwrap_err().to_string();
    assert!(why.contains("contains no subnet"), "{why}");
}

/// The notice often arrives less than ten seconds before the end (karpenter-provider-azure 1769).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_leaves_before_its_machine_ends_and_names_aborted_tasks() {
    let (events, scheduled) = watch::channel(json!([]));
    let service = FakeMetadataService::start("metadata", move |asked| {
        let events = || json!({ "DocumentIncarnation": 1, "Events": *scheduled.borrow() }).to_string();
        match (asked.method.as_str(), asked.path.split('?').next().unwrap()) {
            ("GET", "/metadata/instance") => (200, instance()),
            ("GET", "/metadata/scheduledevents") => (200, events()),
            ("POST", "/metadata/scheduledevents") => (200, String::new()),
            _ => (404, String::new()),
        }
    })
    .await;
    let builder = Cluster::builder().name("taken").port(0).node("larry").stop_grace(Duration::from_secs(60));
    let long = |context: RoleContext| async move {
        context.stopped().await;
        tokio::time::sleep(Duration::from_secs(60)).await;
        Ok(())
    };
    let cluster = builder.role_kind("long", long).role(RoleSpec::new("long")).start().await.unwrap();
    cluster
        .wait_until(|status| status.roles.iter().any(|role| role.running().next().is_some()), TIMEOUT)
        .await
        .unwrap();
    let mut told = cluster.events();
    let leaves = tokio::spawn({
        let (cluster, preemption) = (cluster.clone(), Preemption::azure().at(&service.url));
        async move { cluster.leave_when_taken(&preemption).await }
    });
    // An event for another machine, or a pause of this one, is no reason to leave.
    events.send_replace(json!([event("a", "Preempt", "vm2", 5), event("b", "Freeze", "vm1", 5)]));
    while service.requests().iter().filter(|asked| asked.path.contains("scheduledevents")).count() == 0 {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(!leaves.is_finished());
    let began = std::time::Instant::now();
    events.send_replace(json!([event("c", "Preempt", "vm1", 8)]));
    let (notice, left) = leaves.await.unwrap();
    assert!(began.elapsed() < Duration::from_secs(9), "{:?}", began.elapsed());
    assert_eq!(notice.why, "Azure: Preempt");
    let aborted = left.unwrap_err().aborted().iter().map(ToString::to_string).collect::<Vec<_>>();
    assert!(aborted.len() == 1 && aborted[0].contains("long"), "{aborted:?}");
    let is_told = |event| matches!(event, Some(Ok(Event::MachineTaken { left: Some(_), .. })));
    let found = async { while !is_told(told.next().await) {} };
    tokio::time::timeout(TIMEOUT, found).await.unwrap();
    service.requests();
    notice.let_go().await.unwrap();
    let [asked] = &service.requests()[..] else { panic!("one request") };
    assert_eq!(asked.body, json!({ "StartRequests": [{ "EventId": "c" }] }).to_string());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn notices_of_aws_and_google_are_read() {
    let (taken, is_taken) = watch::channel(false);
    let interrupted = is_taken.clone();
    let aws = FakeMetadataService::start("x-aws-ec2-metadata-token", move |asked| match asked.path.as_str() {
        "/latest/api/token" if asked.method == "PUT" => (200, "secret".to_owned()),
        _ if asked.header.as_deref() != Some("secret") => (401, String::new()),
        "/latest/meta-data/spot/instance-action" if *interrupted.borrow() => {
            (200, json!({ "action": "terminate", "time": "2099-09-18T08:22:00Z" }).to_string())
        }
        _ => (404, "Not Found".to_owned()),
    })
    .await;
    let google = FakeMetadataService::start("metadata-flavor", move |asked| match asked.header.as_deref() {
        Some("Google") => (200, if *is_taken.borrow() { "TRUE".to_owned() } else { "FALSE".to_owned() }),
        _ => (403, String::new()),
    })
    .await;
    for (preemption, why) in
        [(Preemption::aws().at(&aws.url), "AWS: terminate"), (Preemption::gcp().at(&google.url), "Google: preempted")]
    {
        taken.send_replace(false);
        let early = tokio::time::timeout(Duration::from_millis(200), preemption.notice()).await;
        assert!(early.is_err(), "{early:?}");
        taken.send_replace(true);
        let notice = tokio::time::timeout(TIMEOUT, preemption.notice()).await.unwrap();
        assert_eq!(notice.why, why);
        assert!(notice.left().is_some_and(|left| left > Duration::from_secs(20)), "{notice:?}");
    }
}

#[tokio::test]
async fn a_notice_that_gke_hides_is_reported_with_its_remedy() {
    struct LogWriter(watch::Sender<String>);
    impl std::io::Write for LogWriter {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.send_modify(|log| log.push_str(&String::from_utf8_lossy(bytes)));
            Ok(bytes.len())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
    let (sender, mut log) = watch::channel(String::new());
    let subscriber = tracing_subscriber::fmt().with_writer(move || LogWriter(sender.clone())).finish();
    let _guard = tracing::subscriber::set_default(subscriber);
    let gke = FakeMetadataService::start("metadata-flavor", |_| (404, "Not Found\n".to_owned())).await;
    let preemption = Preemption::gcp().at(&gke.url);
    tokio::select! {
        notice = preemption.notice() => panic!("{notice:?}"),
        warned = tokio::time::timeout(TIMEOUT, log.wait_for(|log| log.contains("WARN"))) => {
            let log = warned.unwrap().unwrap();
            assert!(log.contains("Workload Identity") && log.contains("SIGTERM"), "{}", *log);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_containers_of_the_own_service_are_found() {
    let containers = json!({ "name": "app", "containers": [{ "ips": ["10.42.1.2", "10.42.1.9"] }, { "ips": [] }, {}] });
    let service = FakeMetadataService::start("accept", move |asked| match asked.path.as_str() {
        "/latest/self/service" => (200, containers.to_string()),
        _ => (404, String::new()),
    })
    .await;
    let (found, _found) = tokio::sync::mpsc::channel(1);
    let (_alone, is_alone) = watch::channel(true);
    let context = StrategyContext::new(([127, 0, 0, 1], 1).into(), found, is_alone);
    let found = Rancher::new().at(&service.url).port(7).look_up(&context).await.unwrap();
    assert_eq!(found, [([10, 42, 1, 2], 7).into()]);
    let why = Rancher::new().at("http://127.0.0.1:1").port(7).look_up(&context).await.unwrap_err().to_string();
    assert!(why.contains("did not respond"), "{why}");
}
