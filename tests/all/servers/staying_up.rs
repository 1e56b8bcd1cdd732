//! A server survives an outage of a dependency, and writes that its table refuses.

use unisono::doctor::Check;
use unisono::{Event, RoleSpec, TableConfig};

use super::numberer::*;
use super::*;
use crate::workloads::MINUTE;

async fn reports(node: &Cluster) -> (usize, f64) {
    let findings = node.doctor().await.unwrap();
    let metrics = node.metrics().await.unwrap();
    (
        findings.iter().filter(|it| it.check == Check::ServerDown).count(),
        metrics.get("unisono_servers_down", &[]).unwrap(),
    )
}

#[test]
fn a_server_keeps_trying_at_the_longest_backoff_and_is_reported_meanwhile() {
    TestCluster::run(1, |cluster| async move {
        let larry = start_single_node(&cluster).await;
        let mut events = larry.events();
        let probe = Probe { fails: Arc::new(usize::MAX.into()), ..Probe::new(&Log::default()) };
        let server = probe.serve(&larry);
        while !matches!(events.next().await, Some(Ok(Event::ServerDown { restarts: true, .. }))) {}
        cluster.advance(MINUTE).await;
        let starts = server.starts();
        cluster.advance(2 * MINUTE).await;
        assert!((12..=24).contains(&(server.starts() - starts)), "{}", server.starts() - starts);
        assert_eq!(reports(&larry).await, (1, 1.0));
        probe.fails.store(0, Ordering::SeqCst);
        running(&server).await;
        assert_eq!(reports(&larry).await, (0, 0.0));
    });
}

#[test]
fn a_server_that_has_given_up_is_reported_until_another_takes_its_place() {
    TestCluster::run(1, |cluster| async move {
        let probe = Probe::new(&Log::default()).with(|config| config.restarts(0, LONG));
        let (larry, server) = start_node_with_server(&cluster, &probe).await;
        server.call(Ask::Fail("once")).await.unwrap_err();
        assert_eq!(reports(&larry).await, (1, 1.0));
        running(&probe.serve(&larry)).await;
        assert_eq!(reports(&larry).await, (0, 0.0));
    });
}

#[test]
fn a_write_over_a_limit_fails_one_call_and_keeps_the_mailbox() {
    TestCluster::run(1, |cluster| async move {
        let config = ServerConfig::new(TableConfig::new("numbers").quota(500)).restarts(0, LONG);
        let numberer = Numberer::new().with(|_| config);
        let server = numberer.serve(&start_single_node(&cluster).await);
        let requests =
            [1_100, 0, 600, 0].map(|bytes| if bytes == 0 { Request::Next } else { Request::Note("x".repeat(bytes)) });
        let answers = futures_util::future::join_all(requests.map(|it| server.call(it))).await;
        assert!(
            matches!(answers[..], [Err(CallError::Failed { .. }), Ok(1), Err(CallError::Failed { .. }), Ok(2)]),
            "{answers:?}"
        );
        assert_eq!((server.starts(), numberer.log.count("init"), numberer.log.count("terminate")), (3, 3, 0));
    });
}

#[test]
fn a_role_counts_no_failure_for_such_a_write_and_its_callers_get_no_refusal() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, _] = Numberer::new().start_three(&cluster).await;
        let instance = larry.lookup(ROLE);
        for (number, node) in (1..=8).zip([&larry, &gary].into_iter().cycle()) {
            let answer = ask(node, Request::Note("x".repeat(1_100))).await;
            assert!(
                matches!(&answer, Err(error @ MessageError::Failed { .. }) if !error.is_safe_to_retry()),
                "{answer:?}"
            );
            assert_eq!(ask(node, Request::Next).await, Ok(number));
        }
        assert_eq!(ask(&gary, Request::NextThenRefuse).await, Err(MessageError::Refused { why: "9".into() }));
        assert_eq!(larry.lookup(ROLE), instance);
    });
}

/// Its reply has the size that the call asks for, and it sends itself a cast that does not fit its table.
struct Awkward {
    casts_in_init: bool,
}

impl DistrServer for Awkward {
    type Call = usize;
    type Reply = String;
    type Cast = ();
    type Key = String;
    type Value = Lww<()>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("awkward")
    }

    async fn init(&mut self, context: &ServerContext<Self>) -> ServerResult {
        Ok(if self.casts_in_init { context.handle().cast(()) } else { Ok(()) }?)
    }

    async fn handle_call(&mut self, bytes: usize, _: &ServerContext<Self>) -> ServerResult<String> {
        assert!(bytes > 0, "no paper");
        Ok("x".repeat(bytes))
    }

    async fn handle_cast(&mut self, (): (), context: &ServerContext<Self>) -> ServerResult {
        Ok(context.table().insert(&"x".repeat(2_000), &())?)
    }
}

#[test]
fn a_server_whose_own_cast_is_refused_backs_off_and_still_answers_at_once() {
    TestCluster::run(1, |cluster| async move {
        let server = start_single_node(&cluster).await.serve(|| Awkward { casts_in_init: true }).unwrap();
        cluster.advance(10 * SECOND).await;
        assert!(server.starts() < 12, "{}", server.starts());
        assert_eq!(server.call_within(1, SECOND / 100).await.unwrap(), "x");
    });
}

#[test]
fn a_rebuild_stops_the_tasks_that_wait_for_the_end_of_the_role() {
    TestCluster::run(1, |cluster| async move {
        let (builds, contexts) = std::sync::mpsc::channel();
        let build = move |context: &unisono::RoleContext| {
            builds.send(context.clone()).unwrap();
            Numberer::new()
        };
        let role = move |builder: unisono::Builder| {
            builder.reachable_server_kind(ROLE, build.clone()).role(RoleSpec::new(ROLE))
        };
        let larry = cluster.start("larry", role).await.unwrap();
        cluster.settle().await.unwrap();
        let first = contexts.try_recv().unwrap();
        let task = tokio::spawn(async move {
            first.stopped().await;
            first.is_stopped()
        });
        ask(&larry, Request::Note("x".repeat(1_100))).await.unwrap_err();
        assert_eq!(ask(&larry, Request::Next).await, Ok(1));
        assert!(tokio::time::timeout(SECOND, task).await.unwrap().unwrap());
        assert!(!contexts.try_recv().unwrap().is_stopped());
    });
}

#[test]
fn a_failure_and_a_reply_that_cannot_be_delivered_are_no_refusals() {
    TestCluster::run(1, |cluster| async move {
        let role = |builder: unisono::Builder| {
            builder.reachable_server_kind(ROLE, |_| Awkward { casts_in_init: false }).role(RoleSpec::new(ROLE))
        };
        let [_, gary, _] = start_in_order(&cluster, role).await;
        struct WrongReply;
        impl DistrServer for WrongReply {
            type Call = usize;
            type Reply = Vec<u64>;
            type Cast = ();
            type Key = String;
            type Value = Lww<()>;

            fn config(&self) -> ServerConfig {
                ServerConfig::new("awkward")
            }

            async fn handle_call(&mut self, _: usize, _: &ServerContext<Self>) -> ServerResult<Vec<u64>> {
                Ok(Vec::new())
            }
        }
        let errors = [
            gary.role::<WrongReply>(ROLE).call(1).await.unwrap_err(),
            gary.role::<Awkward>(ROLE).call(2 << 20).await.map(drop).unwrap_err(),
            gary.role::<Awkward>(ROLE).call(0).await.unwrap_err(),
        ];
        assert!(errors.iter().all(|error| matches!(error, MessageError::Failed { .. })), "{errors:?}");
    });
}
