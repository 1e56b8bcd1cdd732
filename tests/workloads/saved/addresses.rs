//! Starts without discovery: only the addresses on the disks lead to the members.

use unisono::testkit::NetworkRule;

use super::site::{FIVE_MINUTES, NAMES};
use super::starts::at_site;
use crate::workloads::{LONG, MS, SECOND};

/// No node finds another one, except at a stored address.
pub fn switch_is_up_after_the_hosts(seed: u64) -> Result<(), String> {
    at_site(seed, std::convert::identity, async |site| {
        site.open(&NAMES).await;
        site.unplug(&NAMES);
        let _no_discovery = site.cluster.network().add(NetworkRule::no_broadcast());
        let switch = site.cluster.network().add(NetworkRule::cut());
        site.host("b").start().await.unwrap();
        site.host("c").start().await.unwrap();
        site.cluster.advance([2 * SECOND, 8 * SECOND, FIVE_MINUTES][usize::try_from(seed % 3).unwrap()]).await;
        switch.heal();
        site.assert_meet(&["b", "c"], 3 * SECOND).await;
    })
}

/// Each ends when it has the goodbye of the other, and before it has found that one Down.
pub fn all_leave_at_once(seed: u64) -> Result<(), String> {
    at_site(seed, std::convert::identity, async |site| {
        let with_disk = |builder: unisono::Builder| builder.data_dir("/data");
        let [a, b] = site.cluster.start_all(["a", "b"], with_disk).await.unwrap();
        site.cluster.settle().await.unwrap();
        let (of_a, of_b) = tokio::join!(a.leave(), b.leave());
        assert!(of_a.is_ok() && of_b.is_ok());
        let _no_discovery = site.cluster.network().add(NetworkRule::no_broadcast());
        site.cluster.start_all(["a", "b"], with_disk).await.unwrap();
        site.assert_meet(&["a", "b"], 5 * SECOND).await;
    })
}

/// The node without a disk is in no list. Only its address leads to it.
pub fn cluster_stops_just_after_a_join(seed: u64) -> Result<(), String> {
    at_site(seed, std::convert::identity, async |site| {
        site.open(&["a"]).await;
        site.caller("web").start().await.unwrap().wait_ready(LONG).await.unwrap();
        site.cluster.advance(50 * MS).await;
        site.unplug(&["a", "web"]);
        let _no_discovery = site.cluster.network().add(NetworkRule::no_broadcast());
        site.start("a").await;
        site.caller("web").start().await.unwrap();
        site.assert_meet(&["a", "web"], 5 * SECOND).await;
    })
}

/// While it waits, a node that had left takes over a list without its own disk. It also stores an address that is gone.
pub fn unlisted_disk_restarts(seed: u64) -> Result<(), String> {
    at_site(seed, super::site::Site::patient, async |site| {
        site.open(&NAMES).await;
        for name in NAMES {
            site.cluster.node(name).leave().await.unwrap();
            site.cluster.advance(2 * SECOND).await;
        }
        site.start("b").await;
        site.start("a").await;
        site.caller("web").start().await.unwrap();
        site.cluster.advance(5 * SECOND).await;
        site.unplug(&["a", "b", "web"]);
        for name in NAMES {
            site.start(name).await;
        }
        assert!(tokio::time::timeout(4 * SECOND, site.deposit("a")).await.is_ok(), "all disks are here");
    })
}
