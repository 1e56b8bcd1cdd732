//! How many round trips a saved call takes.

use std::time::Duration;

use unisono::testkit::{Delay, NetworkRule, TestCluster};

use crate::workloads::saved::rules::Bank;
use crate::workloads::saved::{Order, ledger, spec};

/// The median time of some calls, in virtual time.
async fn time_of(bank: &Bank, caller: &str, order: Order) -> Duration {
    let ledger = ledger(&bank.node(caller), 7);
    let mut times = Vec::new();
    for _ in 0..21 {
        let began = bank.cluster.elapsed();
        ledger.call(order).await.unwrap();
        times.push(bank.cluster.elapsed() - began);
    }
    times.sort_unstable();
    times[times.len() / 2]
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_save_takes_one_round_trip() {
    for has_disks in [false, true] {
        TestCluster::run(1, |cluster| async move {
            let bank = Bank::open(cluster, spec(), has_disks).await;
            let _far = bank.cluster.network().add(NetworkRule::delay(Delay::Fixed(Duration::from_millis(2))));
            let read = time_of(&bank, "third", Order::Read).await;
            assert!(time_of(&bank, "third", Order::Deposit(2)).await < read * 3 / 2);
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_reply_arrives_if_it_fits_no_datagram_or_if_that_is_lost() {
    TestCluster::run(1, |cluster| async move {
        let bank = Bank::open(cluster, spec(), false).await;
        let _lossy = bank.cluster.network().add(NetworkRule::loss(0.2).from(&bank.at("host")).to(&bank.at("third")));
        let ledger = ledger(&bank.node("third"), 7);
        // The reply grows by five bytes with each deposit.
        for count in 2..300 {
            assert_eq!(ledger.call(Order::Deposit(u32::MAX)).await.unwrap().len(), count);
        }
    });
}
