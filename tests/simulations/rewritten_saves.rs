//! A save whose members change before it is confirmed.

use unisono::Builder;
use unisono::config::TimingConfig;
use unisono::testkit::{NetworkRule, TestCluster};

use crate::workloads::saved::{self, FIRST_MERGING_KEY, Ledger, Order, ledger};
use crate::workloads::{LONG, SECOND};

/// The successor gets the first version of a save, and rules it out. The former host then writes it again, alone.
#[test]
fn a_save_that_is_written_again_for_other_members_is_no_unchanged_version() {
    TestCluster::run(1, |cluster| async move {
        // A version that a lone node has made from nothing would have no origins.
        cluster.start("witness", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        // The first host keeps the shard, and is the last to take the others for Down.
        for (name, suspicion) in [("a", Some(8 * SECOND)), ("b", None)] {
            let timing = TimingConfig { suspicion, ..TimingConfig::default() };
            let set_up = move |builder: Builder| builder.timing(timing).saved_entity::<Ledger>(saved::spec());
            cluster.start(name, set_up).await.unwrap();
            cluster.settle().await.unwrap();
        }
        let [former, other] = ["a", "b"].map(|name| ledger(&cluster.node(name), FIRST_MERGING_KEY));
        other.call(Order::Deposit(0)).await.unwrap();
        assert_eq!(cluster.running("entity:ledger/0"), [cluster.node("a").node().clone()]);

        let deaf = [NetworkRule::no_datagrams(), NetworkRule::no_streams()]
            .map(|rule| cluster.network().add(rule.to(&[cluster.index("a")])));
        cluster.advance(4 * SECOND).await;
        other.call(Order::Deposit(1)).await.unwrap();
        let rewritten = tokio::spawn(async move { former.call_within(Order::Deposit(2), LONG).await });
        cluster.advance(SECOND).await;
        other.call(Order::Deposit(3)).await.unwrap();
        assert_eq!(rewritten.await.unwrap().unwrap(), [0, 2]);

        drop(deaf);
        cluster.advance(LONG).await;
        assert_eq!(saved::read(&cluster.node("b"), FIRST_MERGING_KEY).await, [0, 1, 2, 3]);
    });
}
