//! Timers while nodes crash, leave, are split, or have wrong clocks.

use unisono::security::Key;
use unisono::testkit::Skew;

use super::*;
use crate::workloads::sample;

#[test]
fn three_nodes_with_a_key_run_each_slot_once() {
    TestCluster::run(1, |cluster| async move {
        let reporter = Reporter::every(SECOND);
        let (setup, key) = (reporter.setup(), Key::generate().unwrap());
        let nodes = cluster.start_all(NAMES, move |builder| setup(builder).key(key.clone())).await.unwrap();
        cluster.advance(15 * SECOND).await;
        let last = reporter.next_run(&cluster).await;
        cluster.advance(SECOND / 2).await;
        let runs = reporter.runs();
        reporter.assert_accounted(&runs);
        assert!(runs.iter().all(|run| run.missed == 0 && run.slot.as_millis() % 1_000 == 0), "{runs:?}");
        for node in nodes {
            let timers: Vec<_> = node.timers().into_iter().map(|it| (it.role, it.name, it.last_slot)).collect();
            assert_eq!(timers, [("reporter".to_owned(), "report".to_owned(), Some(last.slot))]);
        }
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_rolling_restart_during_the_work_repeats_no_slot_and_loses_none() {
    TestCluster::run_seeds(sample(0..3), |cluster| async move {
        let reporter = Reporter { work: SECOND / 2, ..Reporter::every(2 * SECOND) };
        cluster.start_all(NAMES, reporter.setup()).await.unwrap();
        for _ in 0..4 {
            let host = reporter.next_run(&cluster).await.node;
            cluster.node(&host).leave().await.unwrap();
            cluster.restart(&host).await.unwrap();
        }
        reporter.next_run(&cluster).await;
        let runs = reporter.runs();
        reporter.assert_accounted(&runs);
        assert!(runs.iter().all(|run| run.missed == 0), "{runs:?}");
        cluster.advance(10 * SECOND).await;
        let tables = cluster.node("n1").snapshot().tables;
        assert!(tables[0].rows <= NAMES.len(), "the rows of ended processes stay: {tables:?}");
    });
}

#[test]
fn a_crash_before_done_repeats_the_slot_and_a_crash_after_it_does_not() {
    TestCluster::run(1, |cluster| async move {
        let reporter = Reporter { work: SECOND, ..Reporter::every(10 * SECOND) };
        cluster.start_all(NAMES, reporter.setup()).await.unwrap();
        // The very first slot: only the start of the timer is known to the others.
        let first = reporter.next_run(&cluster).await;
        cluster.crash(&first.node);
        let again = reporter.next_run(&cluster).await;
        assert_eq!((again.slot, again.missed), (first.slot, 0));
        cluster.advance(2 * SECOND).await;
        cluster.crash(&again.node);
        assert_eq!(reporter.next_run(&cluster).await.slot.since(first.slot), reporter.period);
    });
}

#[test]
fn a_slot_that_meets_an_outage_runs_late_even_if_only_a_node_without_the_role_remembers() {
    TestCluster::run(1, |cluster| async move {
        let reporter = Reporter::every(10 * SECOND);
        cluster.start("other", |builder| builder).await.unwrap();
        cluster.start("n1", reporter.setup()).await.unwrap();
        let first = reporter.next_run(&cluster).await;
        cluster.advance(SECOND).await;
        cluster.crash("n1");
        cluster.advance(32 * SECOND).await;
        cluster.start("n2", reporter.setup()).await.unwrap();
        cluster.advance(3 * SECOND).await;
        let late = reporter.runs()[1].clone();
        assert_eq!((late.slot.since(first.slot), late.missed), (30 * SECOND, 2));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_host_that_resumes_after_a_freeze_neither_repeats_nor_misses_the_slots_of_its_successor() {
    TestCluster::run_seeds(sample(0..10), |cluster| async move {
        let reporter = Reporter::every(2 * SECOND);
        cluster.start_all(NAMES, reporter.setup()).await.unwrap();
        let frozen = reporter.next_run(&cluster).await.node;
        cluster.advance(SECOND / 2).await;
        cluster.freeze(&frozen);
        for _ in 0..3 {
            assert_ne!(reporter.next_run(&cluster).await.node, frozen);
        }
        cluster.advance(SECOND / 2).await;
        cluster.resume(&frozen);
        for _ in 0..3 {
            reporter.next_run(&cluster).await;
        }
        reporter.assert_accounted(&reporter.runs());
    });
}

#[test]
fn a_frozen_host_without_a_successor_counts_the_slots_that_it_missed() {
    TestCluster::run(1, |cluster| async move {
        let reporter = Reporter::every(2 * SECOND);
        cluster.start("other", |builder| builder).await.unwrap();
        cluster.start("n1", reporter.setup()).await.unwrap();
        reporter.next_run(&cluster).await;
        cluster.advance(SECOND / 2).await;
        cluster.freeze("n1");
        cluster.advance(12 * SECOND).await;
        cluster.resume("n1");
        assert_eq!(reporter.next_run(&cluster).await.missed, 5);
    });
}

/// The side with the older slot writes last, and has the instance that stays.
#[cfg(feature = "slow-tests")]
#[test]
fn after_a_heal_the_newest_slot_counts_and_not_the_latest_write() {
    TestCluster::run(1, |cluster| async move {
        let (n1, context) = lone_context(&cluster, |builder| builder).await;
        let reporter = Reporter::every(20 * SECOND);
        let n2 = cluster.start("n2", reporter.setup()).await.unwrap();
        let mut ticks = context.ticks("report", Every::new(reporter.period)).unwrap();
        let slow = ticks.next().await.unwrap();
        let split = cluster.partition(&[&["n1"], &["n2"]]);
        assert_eq!(reporter.next_run(&cluster).await.slot, slow.slot(), "both sides tick");
        let newest = reporter.next_run(&cluster).await.slot;
        cluster.advance(SECOND).await;
        slow.done().unwrap();
        split.heal();
        cluster.assert_converged().await;
        assert_eq!([&n1, &n2].map(|node| node.timers()[0].last_slot), [Some(newest); 2]);
        let next = ticks.next().await.unwrap();
        assert_eq!((next.slot().since(newest), next.missed()), (reporter.period, 0));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_clock_that_is_ten_minutes_off_repeats_no_slot_and_skips_none() {
    for skew in [Skew::ahead(600 * SECOND), Skew::behind(600 * SECOND)] {
        TestCluster::run(1, |cluster| async move {
            let reporter = Reporter::every(2 * SECOND);
            cluster.start_all(NAMES, reporter.setup()).await.unwrap();
            reporter.next_run(&cluster).await;
            cluster.advance(SECOND / 2).await;
            let wrong = host(&cluster);
            cluster.set_skew(&wrong, skew);
            cluster.advance(10 * SECOND).await;
            cluster.node(&wrong).leave().await.unwrap();
            cluster.advance(10 * SECOND).await;
            let runs = reporter.runs();
            reporter.assert_accounted(&runs);
            assert!(runs.len() == 11 && runs.iter().all(|run| run.missed == 0), "{runs:?}");
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn each_instance_of_a_role_on_every_node_gets_each_slot_and_continues_after_a_restart() {
    TestCluster::run(1, |cluster| async move {
        let reporter = Reporter { spec: RoleSpec::new("reporter").on_every_node(), ..Reporter::every(2 * SECOND) };
        let [n1, ..] = cluster.start_all(NAMES, reporter.setup()).await.unwrap();
        cluster.advance(10 * SECOND).await;
        cluster.node("n3").leave().await.unwrap();
        cluster.advance(7 * SECOND).await;
        cluster.restart("n3").await.unwrap();
        cluster.advance(5 * SECOND).await;
        for name in NAMES {
            let runs: Vec<_> = reporter.runs().into_iter().filter(|run| run.node == name).collect();
            reporter.assert_accounted(&runs);
            assert_eq!(runs.iter().any(|run| run.missed > 0), name == "n3", "{runs:?}");
        }
        let nodes: Vec<_> = n1.timers().into_iter().map(|timer| timer.node.unwrap().to_string()).collect();
        assert_eq!(nodes, NAMES);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_role_that_is_cut_to_one_instance_passes_its_last_slot_on() {
    TestCluster::run(1, |cluster| async move {
        let reporter = Reporter { spec: RoleSpec::new("reporter").count(2), ..Reporter::every(20 * SECOND) };
        let [n1, _] = cluster.start_all(["n1", "n2"], reporter.setup()).await.unwrap();
        let first = reporter.next_run(&cluster).await;
        n1.add_role(RoleSpec::new("reporter")).await.unwrap();
        cluster.advance(19 * SECOND).await;
        // The slot passes before the other node has noticed.
        cluster.unplug(&host(&cluster));
        assert_eq!(reporter.next_run(&cluster).await.slot.since(first.slot), reporter.period);
    });
}
