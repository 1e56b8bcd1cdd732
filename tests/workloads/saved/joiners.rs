//! A lone node with a `Majority` role, while a second node pulls its rows or arrives from another island.

use unisono::table::Lww;
use unisono::testkit::{Delay, NetworkRule};

use super::site::Site;
use super::starts::{at_site, without_restart_quorum};
use crate::workloads::{LONG, SECOND};

/// Runs a story from half a second into a pull, which has got a hundred rows each second.
fn during_pull(seed: u64, rows: u32, story: impl AsyncFnOnce(&Site)) -> Result<(), String> {
    at_site(seed, std::convert::identity, async |site| {
        let node = site.start("a").await;
        site.cluster.settle().await.unwrap();
        let table = node.table::<u32, Lww<String>>("archive").unwrap();
        for key in 0..rows {
            table.insert(&key, &"x".repeat(2_000)).unwrap();
        }
        let slow = site.cluster.network().add(NetworkRule::congested(200_000, 64_000));
        let joiner = site.host("b").start().await.unwrap();
        site.cluster.advance(SECOND / 2).await;
        assert!(!joiner.is_ready());
        // Or the queued frames would delay the probes, and the joining node would be Down.
        drop(slow);
        story(site).await;
    })
}

pub fn pull_outlasts_the_agreement(seed: u64) -> Result<(), String> {
    during_pull(seed, 100, async |site| {
        site.cluster.node("b").wait_ready(LONG).await.unwrap();
        site.cluster.settle().await.unwrap();
        let story = site.cluster.node("a").story().to_string();
        assert!(!story.contains("role gate stopped"), "{story}");
    })
}

pub fn joiner_freezes(seed: u64) -> Result<(), String> {
    during_pull(seed, 100, async |site| {
        assert_eq!(site.gate_hosts(), ["a"]);
        site.cluster.freeze("b");
        site.cluster.advance(5 * SECOND).await;
        assert_eq!(site.gate_hosts(), Vec::<String>::new());
    })
}

/// The rows of the other island need longer than an agreement.
pub fn island_arrives_from_afar(seed: u64) -> Result<(), String> {
    let _no_quorum = without_restart_quorum();
    at_site(seed, Site::patient, async |site| {
        site.open(&["a", "b"]).await;
        site.cluster.node("b").leave().await.unwrap();
        site.cluster.advance(SECOND).await;
        site.cluster.node("a").leave().await.unwrap();
        let cut = site.cluster.partition(&[&["a"]]);
        let node = site.start("a").await;
        site.start("b").await;
        let _far = site.cluster.network().add(NetworkRule::delay(Delay::Fixed(SECOND / 15)));
        cut.heal();
        site.assert_meet(&["a", "b"], LONG).await;
        let story = node.story().to_string();
        assert!(!story.contains("role gate stopped"), "{story}");
    })
}

pub fn joiner_gives_up_and_founds(seed: u64) -> Result<(), String> {
    during_pull(seed, 1_000, async |site| {
        let _firewall = site.cluster.network().add(NetworkRule::no_streams());
        site.cluster.freeze("a");
        site.cluster.node("b").wait_ready(10 * LONG).await.unwrap();
        site.cluster.resume("a");
        site.cluster.advance(5 * SECOND).await;
        let story = site.cluster.node("a").story().to_string();
        assert!(!story.contains("b went down") && !story.contains("b joined"), "{story}");
        assert!(!site.gate_hosts().contains(&"a".to_owned()), "the role runs without a majority: {story}");
    })
}
