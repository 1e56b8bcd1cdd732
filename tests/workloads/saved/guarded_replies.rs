//! For each check of a guarded reply, a history that loses a deposit without it. The caller is `third`.

use unisono::testkit::{DiskFault, NetworkRule, TestCluster};

use super::rules::{Bank, in_bank};
use super::{Order, spec};
use crate::workloads::{MS, SECOND};

/// A query with its reply is shorter than this, and the row of a version is longer.
const QUERY_BYTES: usize = 150;

pub fn reply_arrives_without_its_row(seed: u64) -> Result<(), String> {
    in_bank(seed, async |bank| {
        let _no_row = bank.cluster.network().add(NetworkRule::largest_datagram(QUERY_BYTES).from(&bank.at("host")));
        bank.begin("third", Order::Deposit(2)).await;
        bank.cluster.advance(6 * MS).await;
        bank.cluster.unplug("host");
        bank.audit().await;
    })
}

/// The row has reached the witnesses, and no disk.
pub fn power_fails_between_the_row_and_the_commit(seed: u64) -> Result<(), String> {
    const NAMES: [&str; 3] = ["host", "next", "third"];
    TestCluster::run(seed, |cluster| async move {
        let bank = Bank::open(cluster, spec(), true).await;
        bank.cluster.advance(SECOND).await;
        NAMES.iter().for_each(|name| bank.cluster.disk(name).set_fault(DiskFault::Stuck));
        bank.begin("third", Order::Deposit(2)).await;
        bank.cluster.advance(100 * MS).await;
        NAMES.iter().for_each(|name| bank.cluster.unplug(name));
        for name in NAMES {
            bank.cluster.disk(name).repair();
            bank.cluster.restart(name).await.unwrap();
        }
        bank.audit().await;
    });
    Ok(())
}

pub fn only_the_host_knows_of_its_successor(seed: u64) -> Result<(), String> {
    in_bank(seed, async |bank| end_call_beside_successor(bank, "host", "third").await)
}

pub fn only_the_caller_knows_of_the_successor(seed: u64) -> Result<(), String> {
    in_bank(seed, async |bank| end_call_beside_successor(bank, "third", "host").await)
}

/// `next` has taken the shard over while it was cut off. During a call, one of the others fetches its token.
async fn end_call_beside_successor(bank: &Bank, informed: &str, ignorant: &str) {
    let network = bank.cluster.network();
    let apart = bank.cluster.partition(&[&["next"]]);
    bank.await_successor().await;
    bank.cluster.advance(12 * SECOND).await;
    let late_repair = network.add(NetworkRule::streams_refused().from(&bank.at(informed)));
    let _no_repair = network.add(NetworkRule::streams_refused().from(&bank.at(ignorant)));
    apart.heal();
    bank.cluster.advance(5 * SECOND).await;
    // The members have changed, so the host would ask before its next write. The successor would refuse that.
    let silent = network.add(NetworkRule::no_datagrams().from(&bank.at("next")));
    bank.deposit("host", 2).await;
    drop(silent);
    bank.begin("third", Order::Slow(3, 5 * SECOND)).await;
    drop(late_repair);
    bank.cluster.advance(5 * SECOND - 50 * MS).await;
    let _apart = bank.cluster.partition(&[&["next"]]);
    bank.cluster.advance(100 * MS).await;
    bank.cluster.unplug("host");
    bank.deposit("next", 4).await;
    bank.audit_deposits().await;
}
