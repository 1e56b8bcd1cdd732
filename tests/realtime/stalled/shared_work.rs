//! What the application's threads do in place of the node's own.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use unisono::TableConfig;

use super::*;

fn cars(app: &App) -> Table<u32, Lww<u32>> {
    app.cluster.table("cars").unwrap()
}

#[test]
fn a_watching_application_merges_rows_itself_until_it_blocks() {
    let [writer, reader, _other] = &start_three();
    let (written, read, merged_by_application) = (cars(writer), cars(reader), Arc::new(AtomicBool::new(false)));
    let seen = Arc::clone(&merged_by_application);
    let _index =
        read.index(move |_, _| seen.store(std::thread::current().name() != Some("unisono"), Ordering::Relaxed));
    let write_and_await = |car: u32| {
        written.insert(&car, &car).unwrap();
        writer.runtime.block_on(read.wait_until(|rows| rows.get(&car).is_some(), LONG)).unwrap();
    };
    let (began, mut cars) = (Instant::now(), 0..);
    while !merged_by_application.load(Ordering::Relaxed) {
        assert!(began.elapsed() < LONG, "the node's thread merges all rows");
        cars.by_ref().take(1).for_each(write_and_await);
    }
    let (began, has_begun) = std::sync::mpsc::channel();
    let (go_on, may_go_on) = std::sync::mpsc::channel::<()>();
    reader.runtime.spawn(async move { (began.send(()), may_go_on.recv()) });
    has_begun.recv_timeout(LONG).unwrap();
    cars.take(100).for_each(write_and_await);
    assert!(!merged_by_application.load(Ordering::Relaxed));
    drop(go_on);
}

#[test]
fn casts_within_updates_and_updates_of_a_local_table_leave_the_node_running() {
    let [host, caller, _other] = &with_host_first(start_three());
    let own = caller.cluster.table::<u32, Lww<u32>>(TableConfig::new("own").local()).unwrap();
    let (gate, shared) = (caller.cluster.role::<Gate>("gate"), cars(caller));
    for car in 0..100 {
        for table in [&shared, &own] {
            table.update(&car, |_| gate.cast(()).ok().map(|()| car)).unwrap();
        }
        caller.runtime.block_on(gate.call_within((), LONG)).unwrap();
    }
    caller.runtime.block_on(caller.cluster.converged()).unwrap();
    let replicated_under_that_name = host.cluster.table::<u32, Lww<u32>>("own").unwrap();
    assert_eq!((cars(host).len(), own.len(), replicated_under_that_name.len()), (100, 100, 0));
}
