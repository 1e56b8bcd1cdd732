//! The streams of the status and of one role.

use std::time::Duration;

use tokio::time::timeout;
use unisono::testkit::TestCluster;
use unisono::{Builder, RoleSpec};

use crate::workloads::idle;

#[test]
fn status_watches_give_only_changes_and_end_with_the_node() {
    TestCluster::run(1, |cluster| async move {
        let set_up = move |builder: Builder| builder.role_kind("gate", idle).role(RoleSpec::new("gate"));
        cluster.start("larry", set_up).await.unwrap();
        cluster.settle().await.unwrap();
        let gary = cluster.start("gary", set_up).await.unwrap();
        cluster.settle().await.unwrap();
        let (mut status, mut role) = (gary.watch_status(), gary.watch_role("gate"));
        assert_eq!(status.next().await.unwrap().members.len(), 2);
        assert_eq!(role.next().await.flatten().unwrap().hosts[0].node.as_str(), "larry");

        cluster.start("harry", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(status.next().await.unwrap().members.len(), 3);
        assert!(timeout(Duration::from_secs(1), role.next()).await.is_err(), "harry cannot run the gate");

        cluster.crash("larry");
        cluster.settle().await.unwrap();
        assert_eq!(role.next().await.flatten().unwrap().hosts[0].node.as_str(), "gary");
        gary.leave().await.unwrap();
        assert_eq!(status.next().await.unwrap().phase, unisono::member::Phase::Left);
        assert_eq!((status.next().await, status.next().await), (None, None));
    });
}

#[test]
fn a_node_that_was_stopped_reports_no_active_cluster() {
    TestCluster::run(1, |cluster| async move {
        let [larry, _] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let mut before = larry.watch_status();
        assert_eq!(before.next().await.unwrap().phase, unisono::member::Phase::Clustered);
        cluster.crash("larry");
        for mut watch in [before, larry.watch_status()] {
            assert_eq!(watch.next().await.map(|status| status.phase), Some(unisono::member::Phase::Left));
            assert_eq!(watch.next().await, None);
        }
        assert!(larry.active_nodes().is_empty());
    });
}
