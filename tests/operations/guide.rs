//! `docs/operations.md` names every metric and every warning event, and what it says about losses is true.

use unisono::testkit::TestCluster;

use super::*;

const GUIDE: &str = include_str!("../../docs/operations.md");

#[tokio::test]
async fn the_guide_has_every_metric() {
    let directory = super::scratch::ScratchDir::new("guide");
    let metrics = Cluster::builder().port(0).data_dir(&*directory).start().await.unwrap().metrics().await.unwrap();
    let metrics = metrics.iter().map(|metric| metric.name.trim_start_matches("unisono_"));
    let (named, missing): (Vec<_>, Vec<_>) = metrics.partition(|name| GUIDE.contains(&format!("`{name}`")));
    assert!(missing.is_empty() && !named.is_empty(), "{missing:?}");
}

#[test]
fn the_guide_has_every_event_that_can_be_a_warning() {
    let source = include_str!("../../src/engine/api/event_text.rs");
    let (_, function) = source.split_once("fn level_and_text").unwrap();
    let (function, _) = function.split_once("\n    }").unwrap();
    let warnings: Vec<&str> = function.split("Self::").skip(1).filter(|arm| arm.contains("WARN")).collect();
    assert!(warnings.len() > 40);
    for arm in warnings {
        let (event, _) = arm.split_once(' ').unwrap();
        assert!(GUIDE.contains(&format!("`{event}`")), "{event}");
    }
}

#[test]
fn the_tests_that_the_guide_names_exist() {
    let named: Vec<_> = GUIDE.split('`').filter(|word| word.starts_with("tests/")).collect();
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
    assert!(named.len() > 5);
    named.iter().for_each(|path| assert!(root.join(path).exists(), "{path}"));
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
