//! An entity type is one line in the story and in the metrics, and all its shards in the events.

use unisono::{Event, RoleSpec};

use super::*;
use crate::workloads::idle;

fn lines_about(node: &Cluster, word: &str) -> Vec<String> {
    node.story().entries.into_iter().map(|entry| entry.what).filter(|what| what.contains(word)).collect()
}

#[test]
fn the_story_has_one_line_for_a_type_and_the_events_have_each_shard() {
    TestCluster::run(1, |cluster| async move {
        let setup = Counters::default().setup(spec());
        let host = cluster.start("host", setup.clone()).await.unwrap();
        let mut events = host.events();
        cluster.settle().await.unwrap();
        let caller = cluster.start("caller", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(lines_about(&host, "count"), ["at least one shard of entity type count started on this node"]);
        cluster.crash("host");
        cluster.settle().await.unwrap();
        assert_eq!(
            lines_about(&caller, "count"),
            ["at least one shard of entity type count of kind entity:count cannot be placed on any node"]
        );
        let mut started = 0;
        while let Some(event) = events.next().await {
            started += usize::from(matches!(event, Ok(Event::RoleStarted { role, .. }) if role.contains("count/")));
        }
        assert_eq!(started, 12);
    });
}

#[test]
fn other_roles_with_numbered_names_keep_their_lines() {
    TestCluster::run(1, |cluster| async move {
        let gates = ["gate/0", "gate/1"].map(|name| RoleSpec::new(name).kind("gate"));
        let builder = gates.into_iter().fold(cluster.builder("larry"), unisono::Builder::role);
        let larry = builder.role_kind("gate", idle).start().await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(lines_about(&larry, "role gate/").len(), 2);
    });
}

#[test]
fn the_metrics_of_roles_have_one_series_for_a_type_on_each_node() {
    TestCluster::run(1, |cluster| async move {
        for node in host_and_caller(&cluster, &Counters::default(), spec()).await {
            let metrics = node.metrics().await.unwrap();
            for name in ["unisono_role_wanted", "unisono_role_assigned", "unisono_role_running"] {
                let series = metrics.iter().find(|metric| metric.name == name).unwrap().samples.len();
                assert_eq!((series, metrics.get(name, &["entity:count"])), (1, Some(12.0)), "{name}");
            }
            assert_eq!(metric(&node, "unisono_entities_active").await, 0.0);
        }
    });
}
