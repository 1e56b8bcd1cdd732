//! Jobs that an entity enqueues as a part of its save.

use super::*;

async fn post(node: &Cluster, id: u32, delay: Duration) -> Result<(), MessageError> {
    reminder(node, 0).call(Wish::Post(Work::new(id), delay)).await.map(drop)
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_job_runs_if_and_only_if_the_state_is_saved() {
    with_office(queue_spec(), async |cluster, third| {
        reminder(&third, 0).call(Wish::PostAndFail(Work::new(1))).await.unwrap_err();
        post(&third, 2, Duration::ZERO).await.unwrap();
        cluster.unplug("host");
        cluster.advance(15 * SECOND).await;
        assert_eq!((successes(1), successes(2)), (0, 1));
        assert_eq!(reminder(&third, 0).call(Wish::Read).await.unwrap().1, [2]);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_entity_keeps_its_jobs_while_their_queue_is_full_also_if_it_is_deleted() {
    with_office(queue_spec().capacity(1), async |cluster, third| {
        queue(&third).enqueue_with(&Work::new(1), JobOptions::new().delay(50 * SECOND)).await.unwrap();
        post(&third, 2, Duration::ZERO).await.unwrap();
        reminder(&third, 0).call_within(Wish::Delete, SECOND / 10).await.unwrap();
        cluster.advance(40 * SECOND).await;
        let host = cluster.node("host");
        let finding = host.doctor().await.unwrap().remove(0);
        assert!(finding.check == Check::EntitiesRetry && finding.problem.contains("is full (1 jobs)"), "{finding}");
        assert!(holds_within(LONG, || successes(2) == 1).await);
        cluster.advance(SECOND).await;
        assert_eq!(host.doctor().await.unwrap(), []);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_full_outbox_refuses_calls_and_loses_nothing() {
    TestCluster::run(1, |cluster| async move {
        forget_runs();
        let node = cluster.start("larry", |it| it.saved_entity::<Reminder>(reminder_spec())).await.unwrap();
        cluster.advance(11 * SECOND).await;
        let mut posted = 0;
        while post(&node, posted, Duration::ZERO).await.is_ok() {
            posted += 1;
        }
        assert!(matches!(post(&node, posted, Duration::ZERO).await, Err(MessageError::StateTooLarge { .. })));
        cluster.start("gary", |builder| with_queue(builder, queue_spec())).await.unwrap();
        assert!(holds_within(10 * LONG, || all_runs().len() >= posted as usize).await);
        cluster.advance(SECOND).await;
        assert!(posted > 500 && all_runs().len() == posted as usize, "{posted}");
        post(&node, posted, Duration::ZERO).await.unwrap();
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_jobs_of_a_version_that_loses_a_conflict_still_run() {
    with_office(queue_spec().capacity(1), async |cluster, third| {
        queue(&third).enqueue_with(&Work::new(9), JobOptions::new().delay(30 * SECOND)).await.unwrap();
        cluster.advance(SECOND).await;
        let split = cluster.partition(&[&["host"], &["next", "third"]]);
        cluster.advance(10 * SECOND).await;
        post(&cluster.node("host"), 1, Duration::ZERO).await.unwrap();
        post(&third, 2, Duration::ZERO).await.unwrap();
        split.heal();
        assert!(holds_within(5 * LONG, || (successes(1), successes(2)) == (1, 1)).await);
        assert_eq!(third.kept_versions::<Reminder>("reminder").unwrap().len(), 1);
    });
}

#[test]
fn entities_that_hang_do_not_stop_the_outboxes_of_others() {
    with_office(queue_spec(), async |_, third| {
        for key in 1..=20 {
            reminder(&third, key).cast(Wish::Post(Work::new(key), Duration::ZERO)).unwrap();
            reminder(&third, key).cast(Wish::Hang).unwrap();
        }
        tokio::time::sleep(SECOND).await;
        post(&third, 0, Duration::ZERO).await.unwrap();
        assert!(holds_within(5 * SECOND, || successes(0) == 1).await);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn outboxes_that_do_not_fit_into_one_version_are_delivered_after_a_split() {
    TestCluster::run(1, |cluster| async move {
        forget_runs();
        let setup = |builder: unisono::Builder| builder.saved_entity::<Reminder>(reminder_spec());
        let nodes = cluster.start_all(["larry", "gary"], setup).await.unwrap();
        cluster.settle().await.unwrap();
        let split = cluster.partition(&[&["larry"]]);
        cluster.advance(15 * SECOND).await;
        for id in 0..1_000 {
            post(&nodes[id as usize % 2], id, Duration::ZERO).await.unwrap();
        }
        split.heal();
        cluster.advance(5 * SECOND).await;
        assert!(reminder(&nodes[0], 0).call(Wish::Read).await.is_err(), "they fit");
        cluster.start("mary", |builder| with_queue(builder, queue_spec())).await.unwrap();
        assert!(holds_within(LONG, || all_runs().len() == 1_000).await);
        assert_eq!(reminder(&nodes[0], 0).call(Wish::Read).await.unwrap().1.len(), 500);
    });
}
