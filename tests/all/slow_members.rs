//! What a member behind a thin link costs the others.

use std::time::Duration;

use tokio::time::Instant;
use unisono::config::Preset;
use unisono::role::Balance;
use unisono::testkit::{Delay, NetworkRule, TestCluster};
use unisono::{Builder, Lww, RoleContext, RoleSpec};

use crate::workloads::saved::{Ledger, Order, ledger, spec};
use crate::workloads::{LONG, SECOND, sample};

const ONE_MEGABIT: u64 = 125_000;
const ROUND_TRIP: Duration = Duration::from_millis(200);

fn distant(builder: Builder) -> Builder {
    builder.preset(Preset::Wan).balance(Balance::Off)
}

fn hosting(builder: Builder) -> Builder {
    let gate = |context: RoleContext| async move {
        context.stopped().await;
        Ok(())
    };
    distant(builder).role_kind("gate", gate).role(RoleSpec::new("gate")).saved_entity::<Ledger>(spec())
}

/// The host writes 2.4 MB and ends, when its successor has them all. Returns when the role and the entity are back.
fn fail_over(seed: u64, leaves: bool) -> [Duration; 2] {
    TestCluster::run(seed, |cluster| async move {
        let host = cluster.start("host", hosting).await.unwrap();
        cluster.settle().await.unwrap();
        let next = cluster.start("next", hosting).await.unwrap();
        cluster.start_all(["third", "healthy"], distant).await.unwrap();
        cluster.settle().await.unwrap();
        ledger(&next, 7).call_within(Order::Deposit(1), LONG).await.unwrap();
        let third = [cluster.index("third")];
        let _thin = cluster.network().add(NetworkRule::slow_streams(ONE_MEGABIT).to(&third));
        let _far = cluster.network().add(NetworkRule::delay(Delay::Fixed(ROUND_TRIP)).to(&third));
        let archive = host.table::<u32, Lww<String>>("archive").unwrap();
        for key in 0..3_000 {
            archive.insert(&key, &"x".repeat(800)).unwrap();
        }
        cluster.advance(SECOND).await;
        assert_eq!(next.table::<u32, Lww<String>>("archive").unwrap().len(), 3_000);

        let ended = Instant::now();
        if leaves {
            tokio::spawn(async move { host.leave().await });
        } else {
            cluster.crash("host");
        }
        let runs_here = |status: &unisono::Status, role: &str| {
            status.role(role).is_some_and(|role| role.running().any(|host| host.replica == status.replica))
        };
        next.wait_until(|status| runs_here(status, "gate"), LONG).await.unwrap();
        let role_took = ended.elapsed();
        next.wait_until(|status| runs_here(status, "entity:ledger/0"), LONG).await.unwrap();
        ledger(&next, 7).call_within(Order::Deposit(2), LONG).await.unwrap();
        let story = next.story().to_string();
        assert!(!story.contains("third went down") && !story.contains("may be missing"), "{story}");
        let rows_of_third = cluster.node("third").table::<u32, Lww<String>>("archive").unwrap().len();
        assert!(rows_of_third < 1_500, "the failover has waited for {rows_of_third} rows");
        [role_took, ended.elapsed()]
    })
}

#[test]
fn a_failover_does_not_wait_until_a_slow_member_has_all_rows() {
    for seed in sample(0..5) {
        let [role_took, entity_took] = fail_over(seed, false);
        assert!(role_took < 10 * ROUND_TRIP && entity_took < 20 * ROUND_TRIP, "{role_took:?}, {entity_took:?}");
        // The rows of a leave wait behind the frames that are on their way to the slow member.
        fail_over(seed, true);
    }
}
