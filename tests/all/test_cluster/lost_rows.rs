//! A leave hands over the rows of all authors, and its result says what is lost.

use unisono::error::LeaveError;
use unisono::job::{JobContext, QueueSpec};
use unisono::member::Unsaved;
use unisono::testkit::DiskFault;
use unisono::{Event, TableConfig};

use super::*;
use crate::workloads::SECOND;
use crate::workloads::sickness::{ThinLink, archive, write_burst};

const TEN_MEGABITS: ThinLink = ThinLink { bytes_per_second: 1_250_000, round_trip: Duration::from_millis(2) };

async fn start_settled<const N: usize>(cluster: &TestCluster, names: [&str; N]) -> [Cluster; N] {
    let nodes = cluster.start_all(names, |builder| builder).await.unwrap();
    cluster.settle().await.unwrap();
    nodes
}

fn insert_cars(table: &Cars, numbers: std::ops::Range<u32>) {
    table.insert_many(numbers.map(|number| (car(number), number))).unwrap();
}

#[test]
fn the_second_node_to_leave_hands_over_the_rows_of_the_first() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, jerry] = start_settled(&cluster, ["larry", "gary", "jerry"]).await;
        let _link = TEN_MEGABITS.attach(&cluster, "jerry");
        let rows = write_burst(&larry, 2_000_000);
        assert_eq!(larry.leave().await, Ok(Unsaved::default()));
        assert!(archive(&jerry).len() < rows, "jerry is not behind");
        assert_eq!(gary.leave().await, Ok(Unsaved::default()));
        assert_eq!(archive(&jerry).len(), rows);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_joiner_gets_all_rows_or_the_error_counts_them() {
    for (deadline, fits) in [(LONG, true), (SECOND / 2, false)] {
        TestCluster::run(1, |cluster| async move {
            let [larry, gary] = start_settled(&cluster, ["larry", "gary"]).await;
            let rows = write_burst(&larry, 2_000_000);
            cluster.settle().await.unwrap();
            let jerry = cluster.start("jerry", |builder| builder).await.unwrap();
            let _link = TEN_MEGABITS.attach(&cluster, "jerry");
            cluster.advance(SECOND / 5).await;
            assert_eq!(larry.leave().await, Ok(Unsaved::default()));
            let left = gary.leave_within(deadline).await;
            jerry.wait_ready(LONG).await.unwrap();
            match left {
                Ok(lost) => assert!(fits && lost.is_empty() && archive(&jerry).len() == rows, "{lost}"),
                Err(error) => assert!(!fits && error.unsaved().unwrap().rows == rows as u64, "{error}"),
            }
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_joiner_whose_contact_node_leaves_joins_through_a_member_that_missed_the_leave() {
    TestCluster::run_seeds(1..5, |cluster| async move {
        let [_, gary] = start_settled(&cluster, ["larry", "gary"]).await;
        let rows = write_burst(&gary, 500_000);
        cluster.settle().await.unwrap();
        let partition = cluster.partition(&[&["larry"]]);
        cluster.advance(5 * SECOND).await;
        let _link = cluster.network().add(NetworkRule::slow_streams(20_000).from(&[cluster.index("gary")]));
        let jerry = cluster.start("jerry", |builder| builder).await.unwrap();
        cluster.advance(SECOND).await;
        let _ = gary.leave_within(SECOND).await;
        partition.heal();
        jerry.wait_ready(LONG).await.unwrap();
        assert_eq!(archive(&jerry).len(), rows);
    });
}

#[test]
fn a_node_that_is_cut_off_counts_the_rows_that_the_others_lack() {
    TestCluster::run(1, |cluster| async move {
        let [larry, ..] = start_settled(&cluster, ["larry", "gary", "jerry"]).await;
        insert_cars(&cars(&larry), 0..5);
        larry.wait_replicated(unisono::member::ReplicateTo::Count(1), LONG).await.unwrap();
        let _partition = cluster.partition(&[&["larry"]]);
        cluster.advance(10 * SECOND).await;
        insert_cars(&cars(&larry), 5..15);
        let left = larry.leave().await;
        assert!(matches!(&left, Err(LeaveError::Unsaved { rows }) if rows.rows == 10), "{left:?}");
    });
}

#[test]
fn members_that_all_leave_still_admit_a_node_that_they_have_just_met() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, jerry] = start_settled(&cluster, ["larry", "gary", "jerry"]).await;
        insert_cars(&cars(&larry), 0..10);
        let mary = cluster.start("mary", |builder| builder).await.unwrap();
        cluster.advance(Duration::from_millis(2)).await;
        let left = tokio::join!(larry.leave(), gary.leave(), jerry.leave());
        mary.wait_ready(LONG).await.unwrap();
        assert_eq!(cars(&mary).len(), 10, "{left:?}");
    });
}

#[test]
fn rows_that_a_member_had_before_it_was_cut_off_are_no_error() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, _] = start_settled(&cluster, ["larry", "gary", "jerry"]).await;
        insert_cars(&cars(&larry), 0..10);
        cluster.advance(5 * SECOND).await;
        let _partition = cluster.partition(&[&["jerry"]]);
        cluster.advance(10 * SECOND).await;
        assert_eq!(larry.leave().await, Ok(Unsaved::default()));
        assert_eq!(gary.leave().await.unwrap().rows, 10);
    });
}

#[test]
fn the_last_node_succeeds_after_the_others_were_killed() {
    TestCluster::run(1, |cluster| async move {
        let [larry, ..] = start_settled(&cluster, ["larry", "gary", "jerry"]).await;
        cluster.crash("gary");
        cluster.crash("jerry");
        cluster.advance(10 * SECOND).await;
        insert_cars(&cars(&larry), 0..10);
        assert_eq!(larry.leave().await.unwrap().rows, 10);
    });
}

#[cfg(feature = "storage")]
#[test]
fn one_result_has_the_aborted_role_the_error_of_the_disk_and_the_uncommitted_rows() {
    TestCluster::run(1, |cluster| async move {
        let deaf = |_: RoleContext| std::future::pending();
        let set_up =
            move |builder: Builder| builder.data_dir("/data").role_kind("deaf", deaf).role(RoleSpec::new("deaf"));
        let larry = cluster.start("larry", set_up).await.unwrap();
        cluster.settle().await.unwrap();
        let [replicated, local] = [TableConfig::new("cars"), TableConfig::new("notes").local()]
            .map(|config| -> Cars { larry.table(config.durable()).unwrap() });
        insert_cars(&replicated, 0..50);
        insert_cars(&local, 0..5);
        larry.wait_durable(LONG).await.unwrap();
        cluster.disk("larry").set_fault(DiskFault::Failing);
        insert_cars(&replicated, 50..150);
        insert_cars(&local, 5..8);
        let error = larry.leave().await.unwrap_err();
        assert!(matches!(error, LeaveError::Storage { .. }), "{error}");
        assert_eq!((error.aborted().len(), error.unsaved().unwrap().rows), (1, 103), "{error}");
        assert_eq!(larry.leave().await, Err(error));
    });
}

#[test]
fn only_a_node_that_stands_still_gives_no_answer() {
    TestCluster::run(1, |cluster| async move {
        let [larry, _] = start_settled(&cluster, ["larry", "gary"]).await;
        cluster.freeze("larry");
        assert_eq!(larry.leave_within(2 * SECOND).await, Err(LeaveError::NoAnswer { after: 2 * SECOND }));
        assert!(larry.ended().is_some());
    });
}

#[test]
fn a_job_that_outlasts_the_grace_period_is_named() {
    TestCluster::run(1, |cluster| async move {
        let work = |seconds: u32, _: JobContext| async move {
            tokio::time::sleep(seconds * SECOND).await;
            Ok(())
        };
        let set_up = move |builder: Builder| builder.job_queue(QueueSpec::new("jobs").shards(1).concurrency(2), work);
        let larry = cluster.start("larry", set_up).await.unwrap();
        cluster.settle().await.unwrap();
        let jobs = larry.jobs::<u32>("jobs").unwrap();
        jobs.enqueue(&2).await.unwrap();
        let long = jobs.enqueue(&600).await.unwrap();
        cluster.advance(SECOND).await;
        let mut events = larry.events();
        larry.leave().await.unwrap();
        let mut interrupted = Vec::new();
        while let Some(Ok(event)) = events.next().await {
            if let Event::JobInterrupted { queue, id } = event {
                interrupted.push((queue, id));
            }
        }
        assert_eq!(interrupted, [("jobs".to_owned(), long.id)]);
    });
}
