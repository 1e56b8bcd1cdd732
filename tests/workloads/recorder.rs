//! An application that does one of everything that the flight recorder records.

use std::time::Duration;

use unisono::{Builder, Cluster, Counter, Lww, RoleContext, RoleSpec, Set, TableConfig};

unisono::signals! {
    struct Busy {
        amount jobs: 1.0,
    }
}

pub fn with_gate(builder: Builder) -> Builder {
    let gate = |context: RoleContext| async move {
        context.stopped().await;
        Ok(())
    };
    builder.role_kind("gate", gate).role(RoleSpec::new("gate"))
}

/// One of everything that an application can do to store and gauges.
pub fn exercise_store_and_gauges(node: &Cluster, round: u32) {
    let (key, short) = (round % 7, Duration::from_millis(30));
    let cars = node.table::<u32, Lww<u32>>("cars").unwrap();
    cars.insert_many([(key, round), (key + 1, round)]).unwrap();
    cars.insert_for(&(key + 10), &round, short).unwrap();
    cars.update(&(key + 10), |old| old.map(|old| old + 1)).unwrap();
    cars.remove(&key).unwrap();
    let local = node.table::<u32, Lww<u32>>(TableConfig::new("local").local().ttl(short)).unwrap();
    local.insert(&key, &round).unwrap();
    local.remove(&(key + 1)).unwrap();
    let small = node.table::<u32, Lww<String>>(TableConfig::new("small").quota(10)).unwrap();
    small.insert(&key, &"x".repeat(20)).unwrap_err();
    let counts = node.table::<u32, Counter>("counts").unwrap();
    counts.add(&key, 1).unwrap();
    counts.remove(&(key + 3)).unwrap();
    let sets = node.table::<u32, Set<u32>>("sets").unwrap();
    sets.insert(&0, &key).unwrap();
    sets.remove(&0, &(key + 3)).unwrap();
    let multi = node.table::<u32, unisono::table::MultiValue<u32>>("multi").unwrap();
    multi.insert(&key, &round).unwrap();
    multi.remove(&(key + 3)).unwrap();
    let bags = node.table::<u32, unisono::table::Bag<u32>>("bags").unwrap();
    bags.insert(&0, &key).unwrap();
    bags.remove(&0, &(key + 3)).unwrap();
    // Declares a schema, and withdraws the one before.
    node.table::<u32, Counter>(format!("unused-{key}").as_str()).unwrap();
    node.signals::<Busy>().unwrap().set_amount_jobs(f64::from(round)).unwrap();
}
