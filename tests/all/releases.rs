//! Nodes that announce what earlier releases announce. `.ci/mixed` runs the last release itself.

use unisono::doctor::Check;
use unisono::error::WaitError;
use unisono::internal::engine::Features;
use unisono::internal::wire;
use unisono::member::Ended;
use unisono::role::PartitionPolicy;
use unisono::testkit::{NodeOptions, TestCluster};
use unisono::{Builder, Cluster, Lww, RoleSpec, Table};

use crate::workloads::{LONG, SECOND, idle};

/// The rows of features of the releases 0.1.1 to 0.1.6.
const TOO_OLD: [u64; 6] = [63, 2_047, 32_767, 0xcf_ffff, 0x78cf_ffff, 0xf8cf_ffff];

fn with_leader(builder: Builder) -> Builder {
    builder.role_kind("leader", idle).role(RoleSpec::new("leader").partition(PartitionPolicy::Majority))
}

fn announce(cluster: &TestCluster, name: &str, bits: u64) {
    let features: Features = wire::decode(&wire::encode(&bits)).unwrap();
    cluster.set_engine_options(name, NodeOptions::named(name).features(features).protocol(1, 1));
}

fn cars(node: &Cluster) -> Table<u8, Lww<u8>> {
    node.table("cars").unwrap()
}

#[test]
fn a_node_that_finds_a_member_older_than_0_2_0_stops_and_costs_that_cluster_nothing() {
    for bits in TOO_OLD {
        TestCluster::run(bits, async |cluster| {
            announce(&cluster, "old", bits);
            cluster.start("old", with_leader).await.unwrap();
            cluster.settle().await.unwrap();
            let new = with_leader(cluster.builder("new")).start().await.unwrap();
            let error = new.wait_ready(LONG).await.unwrap_err();
            assert!(matches!(&error, WaitError::MemberTooOld { node, .. } if node.as_str() == "old"), "{error:?}");
            assert_eq!(
                error.to_string(),
                "member old runs a release older than 0.2.0; upgrade all members to 0.2.0 first"
            );
            assert_eq!(new.wait_ended().await, Err(Ended::MemberTooOld));
            cluster.advance(5 * SECOND).await;
            assert_eq!((cluster.node("old").members().len(), cluster.running("leader").len()), (1, 1));
        });
    }
}

#[test]
fn an_old_member_that_joins_later_is_reported_and_keeps_new_nodes_out_until_it_is_down() {
    TestCluster::run(1, async |cluster| {
        let first = cluster.start("first", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        announce(&cluster, "old", TOO_OLD[5]);
        cluster.start("old", |builder| builder).await.unwrap();
        cluster.advance(15 * SECOND).await;
        assert_eq!(first.active_nodes().len(), 2);
        assert_eq!(first.story().to_string().matches("member old runs a release older than 0.2.0").count(), 1);
        assert!(first.doctor().await.unwrap().iter().any(|finding| finding.check == Check::NoCommonProtocol));
        let refused = cluster.builder("refused").start().await.unwrap();
        assert_eq!(refused.wait_ended().await, Err(Ended::MemberTooOld));

        cluster.crash("old");
        cluster.advance(10 * SECOND).await;
        cluster.builder("late").start().await.unwrap().wait_ready(LONG).await.unwrap();
        assert!(first.doctor().await.unwrap().iter().all(|finding| finding.check != Check::NoCommonProtocol));
    });
}

#[cfg(feature = "storage")]
#[test]
fn a_refused_node_keeps_the_rows_of_its_disk_to_itself_and_for_later() {
    TestCluster::run(1, async |cluster| {
        let durable =
            |node: &Cluster| -> Table<u8, Lww<u8>> { node.table(unisono::TableConfig::new("cars").durable()).unwrap() };
        let new = cluster.start("new", |builder| builder.data_dir("/data")).await.unwrap();
        new.wait_ready(LONG).await.unwrap();
        durable(&new).insert(&1, &1).unwrap();
        new.leave().await.unwrap();
        announce(&cluster, "old", TOO_OLD[5]);
        let old = cluster.start("old", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(cluster.restart("new").await.unwrap().wait_ended().await, Err(Ended::MemberTooOld));
        cluster.advance(5 * SECOND).await;
        assert!(cars(&old).is_empty());

        old.leave().await.unwrap();
        let new = cluster.restart("new").await.unwrap();
        new.wait_ready(LONG).await.unwrap();
        assert_eq!(durable(&new).get(&1), Some(1));
    });
}

/// A rollback after a crash needs no `unisono merge-log`, because the last release reads the log.
#[cfg(feature = "storage")]
#[test]
fn a_node_keeps_its_log_beside_the_last_release() {
    TestCluster::run(1, async |cluster| {
        cluster.set_engine_options("old", NodeOptions::named("old").last_release());
        let [_, new] = cluster.start_all(["old", "new"], |builder| builder.data_dir("/data")).await.unwrap();
        cluster.settle().await.unwrap();
        new.wait_durable(LONG).await.unwrap();
        assert!(cluster.disk("new").files().contains(&"/data/rows.log".into()));
    });
}

#[test]
fn a_down_member_that_is_too_old_delays_no_record_of_a_shape() {
    TestCluster::run(1, async |cluster| {
        let first = cluster.start("first", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        announce(&cluster, "old", TOO_OLD[5]);
        cluster.start("old", |builder| builder).await.unwrap();
        cluster.advance(5 * SECOND).await;
        cluster.crash("old");
        cluster.advance(10 * SECOND).await;
        cars(&first).insert(&1, &1).unwrap();

        let late = cluster.start("late", |builder| builder).await.unwrap();
        late.wait_ready(LONG).await.unwrap();
        let error = late.table::<u8, Lww<String>>("cars").unwrap_err();
        assert!(error.to_string().contains("have changed"), "{error}");
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn no_datagram_is_unreadable_in_a_rolling_upgrade_and_a_rollback() {
    const NAMES: [&str; 3] = ["a", "b", "c"];
    TestCluster::run(1, async |cluster| {
        for name in NAMES {
            cluster.set_engine_options(name, NodeOptions::named(name).last_release());
        }
        cluster.start_all(NAMES, with_leader).await.unwrap();
        cluster.settle().await.unwrap();
        for (step, name) in (0..6).zip(NAMES.into_iter().cycle()) {
            cars(&cluster.node(name)).insert(&step, &step).unwrap();
            cluster.node(name).leave().await.unwrap();
            let options = NodeOptions::named(name);
            cluster.set_engine_options(name, if step < 3 { options } else { options.last_release() });
            let node = cluster.restart(name).await.unwrap();
            cluster.settle().await.unwrap();
            assert_eq!((cars(&node).len(), cluster.running("leader").len()), (usize::from(step) + 1, 1));
            let index = cluster.index(name);
            assert_eq!(cluster.with_simulation(|it| it.engine(index).unwrap().stats().other_protocol), 0);
        }
    });
}
