//! Starts of roles that hang.

use unisono::Event;
use unisono::error::{ConfigError, StartError};
use unisono::role::Restarts;

use super::*;

fn count_in_story(node: &Cluster, words: &str) -> usize {
    node.story().entries.iter().filter(|entry| entry.to_string().contains(words)).count()
}

#[test]
fn a_start_that_hangs_is_reported_once_after_30_s_and_may_still_succeed() {
    TestCluster::run(1, |cluster| async move {
        let fault = Fault::default();
        let larry = cluster.start("larry", fault.hanging_gate()).await.unwrap();
        assert_eq!((findings_after(25, &larry).await, count_in_story(&larry, "has been starting")), (vec![], 0));
        let mut events = larry.events();
        let slow = Event::RoleStartSlow { role: "gate".to_owned(), lasted: 30 * SECOND };
        let reported = async { while events.next().await != Some(Ok(slow.clone())) {} };
        tokio::time::timeout(10 * SECOND, reported).await.unwrap();
        cluster.advance(600 * SECOND).await;
        fault.set_repaired(true);
        cluster.settle().await.unwrap();
        assert_eq!([count_in_story(&larry, "has been starting"), count_in_story(&larry, "stopped")], [1, 0]);
    });
}

#[test]
fn a_start_that_misses_its_deadline_fails_and_a_role_that_is_up_has_none() {
    for (seconds, reports) in [(5, 0), (30, 1), (40, 1)] {
        TestCluster::run(1, |cluster| async move {
            let gate = Fault::default().hanging_gate();
            let larry = cluster.start("larry", move |it| gate(it).role_start_deadline(seconds * SECOND)).await.unwrap();
            larry.wait_ready(10 * SECOND).await.unwrap();
            let mut restarts = Restarts::default();
            (restarts.max_failures, restarts.exclusion) = (0, 3_600 * SECOND);
            larry.add_role(RoleSpec::new("gate").restarts(restarts)).await.unwrap();
            let gary = cluster.start("gary", move |it| with_gate_kind(it).role_start_deadline(SECOND)).await.unwrap();
            cluster.advance(120 * SECOND).await;
            let failure = format!("after too many failures: the role did not finish starting within {seconds}s");
            assert!(gary.doctor().await.unwrap().iter().any(|it| it.problem.contains(&failure)), "{}", larry.story());
            assert_eq!(count_in_story(&larry, "has been starting"), reports);
            assert_eq!((cluster.running("gate"), count_in_story(&gary, "stopped")), (vec![gary.node().clone()], 0));
        });
    }
}

#[tokio::test]
async fn a_deadline_of_zero_is_refused() {
    let error = Cluster::builder().name("test").port(0).role_start_deadline(Duration::ZERO).start().await.unwrap_err();
    assert!(matches!(error, StartError::Config(ConfigError::Span { field: "role_start_deadline", .. })), "{error}");
}
