//! A server role whose process is paused in the middle of a call.

use unisono::{Builder, RoleContext, RoleSpec};

use super::*;

/// A call takes this long between its read and its write. Its reply is the new count.
struct Turnstile;

impl DistrServer for Turnstile {
    type Call = Duration;
    type Reply = u32;
    type Cast = ();
    type Key = u8;
    type Value = Lww<u32>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("passages")
    }

    async fn handle_call(&mut self, takes: Duration, context: &ServerContext<Self>) -> ServerResult<u32> {
        let count = context.table().get(&0).unwrap_or(0) + 1;
        tokio::time::sleep(takes).await;
        context.table().insert(&0, &count)?;
        Ok(count)
    }
}

async fn pass(node: Cluster, takes: Duration) -> Result<u32, MessageError> {
    node.role::<Turnstile>("gate").call_within(takes, LONG).await
}

/// Returns the result of a call during which the host freezes, and how many servers the nodes have made.
async fn freeze_during_a_call(cluster: &TestCluster, names: &[&str], span: Duration) -> (Result<u32, String>, usize) {
    let made = Arc::new(AtomicUsize::new(0));
    for name in names {
        let made = Arc::clone(&made);
        let make = move |_: &_| {
            made.fetch_add(1, Ordering::Relaxed);
            Turnstile
        };
        let setup =
            move |builder: Builder| builder.reachable_server_kind("gate", make.clone()).role(RoleSpec::new("gate"));
        cluster.start(name, setup).await.unwrap();
        cluster.settle().await.unwrap();
    }
    let host = cluster.running("gate")[0].to_string();
    let call = tokio::spawn(pass(cluster.node(&host), SECOND));
    cluster.advance(SECOND / 2).await;
    cluster.freeze(&host);
    cluster.advance(span).await;
    cluster.resume(&host);
    let result = call.await.unwrap().map_err(|error| error.to_string());
    cluster.settle().await.unwrap();
    (result, made.load(Ordering::Relaxed))
}

#[test]
fn a_refused_write_fails_one_call_and_does_not_restart_the_server() {
    TestCluster::run(1, |cluster| async move {
        let (result, servers) = freeze_during_a_call(&cluster, &["larry", "gary"], 20 * SECOND).await;
        let error = result.unwrap_err();
        assert!(error.contains("this process was paused"), "{error}");
        assert_eq!(servers, 2, "one on each node");
        for name in ["larry", "gary"] {
            let story = cluster.node(name).story().to_string();
            assert!(!story.contains("this process was paused"), "the role has failed: {story}");
        }
        assert_eq!(pass(cluster.node("gary"), Duration::ZERO).await, Ok(1));
    });
}

#[test]
fn a_pause_without_a_takeover_fails_no_call() {
    TestCluster::run(1, |cluster| async move {
        // The members do not find the host Down in this time.
        assert_eq!(freeze_during_a_call(&cluster, &["larry", "gary"], 13 * SECOND / 10).await, (Ok(1), 1));
    });
}

#[test]
fn a_role_that_was_taken_over_holds_up_no_other_server() {
    TestCluster::run(1, |cluster| async move {
        let slow_to_stop = |context: RoleContext| async move {
            context.stopped().await;
            tokio::time::sleep(4 * SECOND).await;
            Ok(())
        };
        let setup = move |builder: Builder| builder.role_kind("slow", slow_to_stop).role(RoleSpec::new("slow"));
        cluster.start_all(["larry", "gary"], setup).await.unwrap();
        cluster.settle().await.unwrap();
        let host = cluster.running("slow")[0].to_string();
        let turnstile = cluster.node(&host).serve(|| Turnstile).unwrap();
        assert_eq!(turnstile.call(Duration::ZERO).await.unwrap(), 1);
        cluster.freeze(&host);
        cluster.advance(20 * SECOND).await;
        cluster.resume(&host);
        assert_eq!(turnstile.call_within(Duration::ZERO, 2 * SECOND).await.unwrap(), 2);
    });
}

#[test]
fn a_lone_node_goes_on_at_once() {
    TestCluster::run(1, |cluster| async move {
        assert_eq!(freeze_during_a_call(&cluster, &["larry"], 20 * SECOND).await, (Ok(1), 1));
    });
}
