//! `docs/operations.md` names the metrics and events to alert on, and what it says about losses is true.

use std::collections::BTreeSet;

use unisono::testkit::TestCluster;

use super::*;

const GUIDE: &str = include_str!("../../docs/operations.md");

/// The names in backticks in the table below this heading.
fn names_in_table(heading: &str) -> BTreeSet<&'static str> {
    let lines = GUIDE.split_once(heading).unwrap().1.lines().skip_while(|line| !line.starts_with('|'));
    lines.take_while(|line| line.starts_with('|')).flat_map(|row| row.split('`').skip(1).step_by(2)).collect()
}

#[tokio::test]
async fn the_metrics_of_the_guide_exist_and_every_metric_has_a_help_text() {
    let directory = super::scratch::ScratchDir::new("guide");
    let metrics =
        Cluster::builder().name("test").port(0).data_dir(&*directory).start().await.unwrap().metrics().await.unwrap();
    for name in names_in_table("## Metrics") {
        assert!(metrics.iter().any(|metric| metric.name == name), "{name}");
    }
    metrics.iter().for_each(|metric| assert!(!metric.help.is_empty(), "{}", metric.name));
}

#[test]
fn the_guide_has_every_metric_of_the_alert_rules() {
    let rules = include_str!("../../examples/kubernetes/monitoring/alerts.yaml");
    let words = rules.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    let used: BTreeSet<_> = words.filter(|word| word.starts_with("unisono_") && *word != "unisono_cluster").collect();
    let missing = &used - &names_in_table("## Metrics");
    assert!(used.len() > 10 && missing.is_empty(), "{missing:?}");
}

#[test]
fn the_guide_has_exactly_the_events_that_can_be_a_warning() {
    let source = include_str!("../../src/engine/api/event_text.rs");
    let (_, function) = source.split_once("fn describe_with(&self").unwrap();
    let (function, _) = function.split_once("\n    }").unwrap();
    let arms = function.split("Self::").skip(1).filter(|arm| arm.contains("WARN"));
    let warnings: BTreeSet<_> = arms.map(|arm| arm.split_once(' ').unwrap().0).collect();
    assert!(warnings.len() > 40);
    assert_eq!(names_in_table("## Events"), warnings);
}

#[test]
fn rows_in_memory_last_while_one_node_that_has_them_runs() {
    TestCluster::run_seeds(0..5, |cluster| async move {
        let names = ["larry", "gary", "harry"];
        let [larry, gary, harry] = cluster.start_all(names, with_gate).await.unwrap();
        cluster.settle().await.unwrap();
        cars(&larry).insert("replicated", &1).unwrap();
        larry.add_role(RoleSpec::new("added").kind("gate")).await.unwrap();
        cluster.settle().await.unwrap();
        let split = cluster.partition(&[&["larry"], &["gary", "harry"]]);
        cars(&larry).insert("behind the cut", &1).unwrap();
        cluster.unplug("larry");
        split.heal();
        cars(&gary).insert("just before leaving", &1).unwrap();
        gary.leave().await.unwrap();
        cluster.settle().await.unwrap();
        let kept = ["replicated", "behind the cut", "just before leaving"].map(|plate| cars(&harry).get(plate));
        assert_eq!((kept, cluster.running("added").len()), ([Some(1), None, Some(1)], 1));
        cluster.crash("harry");
        let [larry, ..] = cluster.start_all(names, with_gate).await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!((cars(&larry).len(), cluster.running("gate").len(), cluster.running("added").len()), (0, 1, 0));
    });
}
