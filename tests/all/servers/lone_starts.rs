//! A node starts without a network, creates the table again, and then meets its cluster.

use unisono::config::FoundingConfig;
use unisono::testkit::{NodeOptions, RuleGuard, Skew};

use super::*;
use crate::logs::warnings_of;
use crate::workloads::durable::{flush_and_unplug, start, with_disk};
use crate::workloads::prices::{INITIAL_PRICES, Prices, price_table, prices_on};
use crate::workloads::sample;
use crate::workloads::steady_writes::SteadyWrites;
use crate::workloads::wrong_clocks::DAY;

const EDITED: [(u32, u32); 3] = [(100, 2), (102, 1), (103, 1)];

/// Returns when the tombstone is collected. With an odd seed, larry creates the table beside another member.
async fn edit_and_cut_off(cluster: &TestCluster, prices: &Prices) -> (Cluster, [RuleGuard; 2]) {
    let larry = start(cluster, "larry").await;
    let other = if cluster.seed() % 2 == 1 { Some(start(cluster, "other").await) } else { None };
    let server = prices.serve(&larry).await;
    assert_eq!(prices_on(&larry), INITIAL_PRICES.into());
    server.call((100, Some(2))).await.unwrap();
    server.call((101, None)).await.unwrap();
    if let Some(other) = other {
        other.leave().await.unwrap();
    }
    cluster.advance(10 * SECOND).await;
    let host = [cluster.index("larry")];
    (larry, [NetworkRule::cut().from(&host), NetworkRule::cut().to(&host)].map(|cut| cluster.network().add(cut)))
}

async fn assert_all_end_with(cluster: &TestCluster, node: &Cluster, expected: &[(u32, u32)]) {
    node.wait_until(|_| node.active_nodes().len() == 2, LONG).await.unwrap();
    cluster.assert_converged().await;
    assert_eq!(Vec::from_iter(prices_on(node)), expected);
}

#[test]
fn the_older_table_stays_and_the_puts_of_callers_merge() {
    for seed in sample(0..12) {
        let warnings = warnings_of(|| {
            TestCluster::run(seed, |cluster| async move {
                let prices = Prices { is_durable: seed % 4 >= 2, ..Prices::default() };
                let (larry, cuts) = edit_and_cut_off(&cluster, &prices).await;
                let (_, mut removed_row) = price_table(&larry).watch_key(&101);
                let lone = prices.serve(&start(&cluster, "gary").await).await;
                for call in [(102, Some(5)), (103, None), (200, Some(6))] {
                    lone.call(call).await.unwrap();
                }
                drop(cuts);
                assert_all_end_with(&cluster, &larry, &[(100, 2), (102, 5), (103, 1), (200, 6)]).await;
                assert!(tokio::time::timeout(2 * SECOND, removed_row.next()).await.is_err(), "it showed briefly");
            });
        });
        assert!(warnings.contains("both initialized table"), "{warnings}");
    }
}

#[test]
fn a_creation_that_goes_on_after_the_meeting_changes_nothing() {
    TestCluster::run_seeds(sample(0..4), |cluster| async move {
        let (larry, cuts) = edit_and_cut_off(&cluster, &Prices::default()).await;
        let gary = start(&cluster, "gary").await;
        let slow = Prices { pause: 20 * SECOND, ..Prices::default() };
        tokio::join!(slow.serve(&gary), async {
            price_table(&gary).wait_exists(&100, LONG).await.unwrap();
            drop(cuts);
        });
        assert_all_end_with(&cluster, &larry, &EDITED).await;
    });
}

#[test]
fn a_clock_that_was_never_set_makes_no_creation_older() {
    TestCluster::run_seeds(sample(0..4), |cluster| async move {
        let (larry, cuts) = edit_and_cut_off(&cluster, &Prices::default()).await;
        cluster.set_skew("gary", Skew::behind(40 * 365 * DAY));
        Prices::default().serve(&start(&cluster, "gary").await).await;
        drop(cuts);
        assert_all_end_with(&cluster, &larry, &EDITED).await;
    });
}

#[test]
fn a_clock_that_is_set_back_during_the_creation_loses_no_row() {
    TestCluster::run(1, |cluster| async move {
        let larry = start(&cluster, "larry").await;
        let slow = Prices { pause: SECOND, ..Prices::default() };
        tokio::join!(slow.serve(&larry), async {
            price_table(&larry).wait_exists(&100, LONG).await.unwrap();
            cluster.set_skew("larry", Skew::behind(DAY));
        });
        assert_all_end_with(&cluster, &start(&cluster, "gary").await, &INITIAL_PRICES).await;
    });
}

/// Neither creator runs when the tables meet, and no server does.
#[test]
fn two_disks_keep_the_older_table_in_each_order() {
    TestCluster::run_seeds(sample(2..10), |cluster| async move {
        let prices = Prices { is_durable: true, ..Prices::default() };
        let (_, cuts) = edit_and_cut_off(&cluster, &prices).await;
        prices.serve(&start(&cluster, "gary").await).await;
        let names = if cluster.seed() % 4 < 2 { ["larry", "gary"] } else { ["gary", "larry"] };
        flush_and_unplug(&cluster, &names).await;
        drop(cuts);
        start(&cluster, names[0]).await;
        let second = start(&cluster, names[1]).await;
        assert_eq!(Vec::from_iter(prices_on(&second)), EDITED, "as soon as it is ready");
        assert_all_end_with(&cluster, &second, &EDITED).await;
    });
}

#[test]
fn a_lone_node_with_a_slow_clock_deletes_no_row_of_a_shared_creation() {
    TestCluster::run_seeds(sample(0..24), |cluster| async move {
        let seed = cluster.seed();
        let prices = |extra_rows| Prices { is_durable: seed % 2 == 0, extra_rows, ..Prices::default() };
        if let Some(name) = [None, Some("larry"), Some("gary")][usize::try_from(seed % 3).unwrap()] {
            cluster.set_engine_options(name, NodeOptions::named(name).last_release());
        }
        let larry = start(&cluster, "larry").await;
        prices(96).serve(&larry).await.call((100, Some(2))).await.unwrap();
        let members = [larry.clone(), start(&cluster, "gary").await];
        cluster.advance(3 * SECOND).await;
        let expected = prices_on(&larry);
        let writes = (seed >= 12).then(|| SteadyWrites::start(&cluster, SECOND / 25, &members));

        cluster.set_skew("harry", Skew::behind(DAY));
        let harry = with_disk(cluster.builder("harry")).start().await.unwrap();
        let partition = cluster.partition(&[&["larry", "gary"], &["harry"]]);
        prices(6).serve(&harry).await;
        cluster.advance(3 * SECOND).await;
        assert_eq!((expected.len(), prices_on(&harry).len()), (100, 10));
        partition.heal();
        harry.wait_until(|_| harry.active_nodes().len() == 3, LONG).await.unwrap();
        cluster.advance(3 * SECOND).await;
        drop(writes);
        cluster.assert_converged().await;
        assert_eq!(prices_on(&harry), expected);
    });
}

#[test]
fn two_lone_creations_do_not_block_a_start_with_min_nodes() {
    TestCluster::run_seeds(sample(0..6), |cluster| async move {
        let prices = Prices { is_durable: true, ..Prices::default() };
        let (_, cuts) = edit_and_cut_off(&cluster, &prices).await;
        prices.serve(&start(&cluster, "gary").await).await;
        flush_and_unplug(&cluster, &["larry", "gary"]).await;
        drop(cuts);
        let mut founding = FoundingConfig::default();
        founding.min_nodes = 2;
        let set_up = move |builder| with_disk(builder).founding(founding.clone());
        let [larry, _] = cluster.start_all(["larry", "gary"], set_up).await.unwrap();
        assert_all_end_with(&cluster, &larry, &EDITED).await;
    });
}
