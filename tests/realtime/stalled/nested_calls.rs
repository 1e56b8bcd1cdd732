//! Calls to the library from within a write.

use unisono::TableConfig;

use super::*;

fn cars(app: &App) -> Table<u32, Lww<u32>> {
    app.cluster.table("cars").unwrap()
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
