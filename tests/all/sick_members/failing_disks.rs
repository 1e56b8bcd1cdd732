use unisono::entity::EntitySpec;
use unisono::role::{Balance, Obstacle};
use unisono::testkit::{DiskFault, NodeOptions, TestCluster};
use unisono::{Builder, Cluster, RoleSpec};

use crate::workloads::jobs::{Reminder, Wish, Work, forget_runs, reminder, reminder_spec, runs};
use crate::workloads::saved::{Ledger, Order, ledger, read, spec};
use crate::workloads::{LONG, SECOND, idle};

const SHARD: &str = "entity:ledger/0";

fn hosting(spec: EntitySpec) -> impl Fn(Builder) -> Builder {
    move |builder| {
        let builder = builder.data_dir("/data").balance(Balance::Off).role_kind("gate", idle);
        builder.role(RoleSpec::new("gate")).saved_entity::<Ledger>(spec.clone().wait_for_disk())
    }
}

fn host_of(cluster: &TestCluster, role: &str) -> String {
    let [host] = &cluster.running(role)[..] else { panic!("{role} runs on {:?}", cluster.running(role)) };
    host.to_string()
}

/// All roles run on `first`. Returns `second`.
async fn start_pair(cluster: &TestCluster) -> Cluster {
    cluster.start("first", hosting(spec())).await.unwrap();
    cluster.settle().await.unwrap();
    let second = cluster.start("second", hosting(spec())).await.unwrap();
    cluster.settle().await.unwrap();
    ledger(&second, 7).call(Order::Deposit(1)).await.unwrap();
    second
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_host_whose_disk_fails_gives_away_only_the_shards_that_wait_for_it() {
    for (fault, within) in
        [(DiskFault::Full, 5 * SECOND), (DiskFault::Failing, 5 * SECOND), (DiskFault::Stuck, 8 * SECOND)]
    {
        TestCluster::run(1, move |cluster| async move {
            if fault == DiskFault::Failing {
                cluster.set_engine_options("second", NodeOptions::named("second").last_release());
            }
            let second = start_pair(&cluster).await;
            cluster.disk("first").set_fault(fault);
            assert_eq!(ledger(&second, 7).call_within(Order::Deposit(2), within).await.unwrap(), [1, 2]);
            assert_eq!([host_of(&cluster, SHARD), host_of(&cluster, "gate")], ["second", "first"]);
            let explanation = second.explain(SHARD).await.unwrap();
            assert!(explanation.candidates.iter().any(|it| it.obstacle == Some(Obstacle::Disk)), "{explanation}");

            cluster.unplug("first");
            cluster.unplug("second");
            cluster.disk("first").repair();
            cluster.restart("first").await.unwrap();
            assert_eq!(read(&cluster.restart("second").await.unwrap(), 7).await, [1, 2]);
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_shards_stay_while_all_disks_are_full_and_go_to_the_first_that_works() {
    TestCluster::run(1, |cluster| async move {
        let second = start_pair(&cluster).await;
        for name in ["first", "second"] {
            cluster.disk(name).set_fault(DiskFault::Full);
        }
        let account = ledger(&second, 8);
        let deposit = tokio::spawn(async move { account.call_within(Order::Deposit(2), LONG).await });
        cluster.advance(10 * SECOND).await;
        let hosts = second.lookup(SHARD);
        cluster.advance(10 * SECOND).await;
        assert_eq!(second.lookup(SHARD), hosts);
        assert_eq!(read(&second, 7).await, [1]);
        assert!(!deposit.is_finished());

        let other = if host_of(&cluster, SHARD) == "first" { "second" } else { "first" };
        cluster.disk(other).repair();
        assert_eq!(deposit.await.unwrap().unwrap(), [2]);
        assert_eq!(host_of(&cluster, SHARD), other);
    });
}

#[test]
fn the_shards_stay_if_no_other_member_has_their_label() {
    TestCluster::run(1, |cluster| async move {
        let on_ssd = || hosting(spec().only_on("disk", "ssd"));
        let first = cluster.start("first", move |builder| on_ssd()(builder.label("disk", "ssd"))).await.unwrap();
        cluster.start("second", on_ssd()).await.unwrap();
        ledger(&first, 7).call(Order::Deposit(1)).await.unwrap();
        cluster.disk("first").set_fault(DiskFault::Full);
        ledger(&first, 8).call(Order::Deposit(2)).await.unwrap_err();
        assert_eq!(read(&first, 7).await, [1]);
    });
}

#[test]
fn an_alarm_that_is_set_on_a_full_disk_runs_once() {
    TestCluster::run(1, |cluster| async move {
        forget_runs();
        let setup = |builder: Builder| {
            builder.data_dir("/data").saved_entity::<Reminder>(reminder_spec().shards(1).wait_for_disk())
        };
        let first = cluster.start("first", setup).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.start("second", setup).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.disk("first").set_fault(DiskFault::Full);
        reminder(&first, 1).call(Wish::Remind(Work::new(1), SECOND / 50)).await.unwrap();
        cluster.advance(5 * SECOND).await;
        assert_eq!(runs(1).iter().map(|run| run.node.as_str()).collect::<Vec<_>>(), ["second"]);
    });
}
