//! Values of the crate `crdts`, and what the page on tables says of them.

use std::collections::BTreeSet;

use unisono::crdts::{CmRDT, CvRDT, GSet, MVReg, Map, Orswot, VClock};
use unisono::table::Merge;
use unisono::{ReplicaId, Table};

use super::*;
use crate::logs::warnings_of;
use crate::workloads::SECOND;
use crate::workloads::durable::store_of;

fn spaces(node: &Cluster) -> Table<u8, Merge<Orswot<u32, ReplicaId>>> {
    node.table("spaces").unwrap()
}

fn add(node: &Cluster, elements: impl IntoIterator<Item = u32>) {
    spaces(node).apply(&0, |set, actor| set.add_all(elements, set.read_ctx().derive_add_ctx(actor))).unwrap();
}

fn elements(node: &Cluster) -> BTreeSet<u32> {
    spaces(node).get(&0).unwrap_or_default().read().val.into_iter().collect()
}

#[test]
fn an_addition_after_a_removal_of_the_key_uses_no_dot_twice() {
    TestCluster::run_seeds(0..2, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        add(&larry, [1]);
        cluster.settle().await.unwrap();
        spaces(&larry).remove(&0).unwrap();
        if cluster.seed() == 1 {
            // Its share is live again, without the first dot.
            spaces(&larry).update(&0, |_| ()).unwrap();
        }
        add(&larry, [2]);
        add(&gary, [3]);
        cluster.assert_converged().await;
        assert_eq!(elements(&larry), [1, 2, 3].into());
    });
}

#[test]
fn a_node_that_restarts_apart_loses_no_element() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        add(&gary, 0..3);
        cluster.settle().await.unwrap();
        let split = cluster.partition(&[&["gary"]]);
        let gary = cluster.restart("gary").await.unwrap();
        gary.wait_ready(LONG).await.unwrap();
        add(&gary, 3..6);
        split.heal();
        cluster.assert_converged().await;
        assert_eq!(elements(&larry), (0..6).collect());
    });
}

#[test]
fn a_process_keeps_its_actor_across_handles_and_updates() {
    TestCluster::run(1, |cluster| async move {
        let both = nodes(&cluster, ["larry", "gary"]).await;
        for round in 0..5 {
            for node in &both {
                add(node, [round]);
                spaces(node).update(&0, |_| ()).unwrap();
            }
            cluster.settle().await.unwrap();
        }
        assert_eq!(spaces(&both[0]).get(&0).unwrap().clock().iter().count(), 2);
    });
}

#[test]
fn an_operation_without_an_effect_is_not_sent_and_such_an_update_wakes_no_watcher() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        add(&larry, 0..50);
        cluster.settle().await.unwrap();
        let mut changes = spaces(&gary).watch();
        let writes = || store_of(&cluster, "larry").contiguous_seq(larry.replica());
        let before = writes();
        spaces(&larry).apply(&0, |set, _| set.rm(99, set.contains(&99).derive_rm_ctx())).unwrap();
        assert_eq!(writes(), before);
        for node in [&larry, &gary, &larry] {
            spaces(node).update(&0, |_| ()).unwrap();
            assert!(tokio::time::timeout(SECOND, changes.next()).await.is_err());
        }
        add(&larry, [99]);
        assert!(tokio::time::timeout(SECOND, changes.next()).await.is_ok());
    });
}

#[test]
fn an_update_without_an_effect_outlasts_a_concurrent_removal() {
    TestCluster::run(1, |cluster| async move {
        let both = nodes(&cluster, ["larry", "gary"]).await;
        let [larry, gary] = both.map(|node| node.table::<u8, Merge<GSet<u8>>>("seen").unwrap());
        larry.update(&0, |seen| seen.insert(7)).unwrap();
        cluster.settle().await.unwrap();
        gary.remove(&0).unwrap();
        larry.update(&0, |seen| seen.insert(7)).unwrap();
        cluster.assert_converged().await;
        assert!(gary.get(&0).unwrap().contains(&7));
    });
}

#[test]
fn an_update_that_drops_its_operation_is_a_warning() {
    let warnings = warnings_of(|| {
        TestCluster::run(1, |cluster| async move {
            let [larry] = nodes(&cluster, ["larry"]).await;
            let me = larry.replica();
            larry.table::<u8, Merge<VClock<ReplicaId>>>("dropped").unwrap().update(&0, |clock| clock.inc(me)).unwrap();
        });
    });
    assert!(warnings.contains("use `Table::apply`"), "{warnings}");
}

#[test]
fn a_value_that_has_merged_beyond_the_limit_can_shrink_in_one_write() {
    TestCluster::run(1, |cluster| async move {
        let both = nodes(&cluster, ["larry", "gary"]).await;
        let tables = both.map(|node| node.table::<u8, Merge<Orswot<String, ReplicaId>>>("texts").unwrap());
        let long = |letter: &str| letter.repeat(43_000);
        for (table, letter) in tables.iter().zip(["a", "b"]) {
            let texts = [long(letter), letter.to_owned()];
            table.apply(&0, |set, actor| set.add_all(texts, set.read_ctx().derive_add_ctx(actor))).unwrap();
        }
        cluster.settle().await.unwrap();
        let remove = |text| tables[0].apply(&0, |set, _| set.rm(text, set.read_ctx().derive_rm_ctx()));
        assert!(remove("b".to_owned()).unwrap_err().to_string().contains("shrink it below the limit in one write"));
        remove(long("b")).unwrap();
        remove("b".to_owned()).unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(tables[1].get(&0).unwrap().read().val, [long("a"), "a".to_owned()].into());
    });
}

/// When this fails, `crdts` is mended, and the page on tables can drop its warning.
#[test]
fn a_map_of_registers_revives_a_value_without_this_library() {
    let mut map = Map::<char, MVReg<u8, u8>, u8>::new();
    let mut states = Vec::new();
    for (key, value) in [('a', 1), ('b', 2), ('b', 3)] {
        let context = map.read_ctx().derive_add_ctx(value);
        map.apply(map.update(key, context, |register, context| register.write(value, context)));
        states.push(map.clone());
    }
    for earlier in &states[..2] {
        map.merge(earlier.clone());
    }
    assert_eq!(map.get(&'b').val.unwrap().read().val.len(), 2);
}
