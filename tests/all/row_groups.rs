//! The rows of a transaction that fits one datagram reach other nodes together.

use unisono::internal::store::{StoreWriteError, TableName};
use unisono::testkit::{NetworkRule, NodeIndex, NodeOptions, Simulation};

use crate::workloads::SECOND;

const GROUP_ROWS: usize = 10;

fn cluster(seed: u64, size: usize, options: impl Fn(NodeOptions) -> NodeOptions) -> (Simulation, Vec<NodeIndex>) {
    let mut simulation = Simulation::new(seed);
    let nodes = (0..size).map(|number| simulation.add(options(NodeOptions::named(&format!("n{number}"))))).collect();
    simulation.run_until(20 * SECOND, Simulation::all_converged).unwrap();
    (simulation, nodes)
}

/// Queues `earlier` single rows and then one transaction, of about half a datagram, into a new table.
fn write_group(simulation: &mut Simulation, node: NodeIndex, earlier: usize, name: &str) -> TableName {
    let (singles, group) = (TableName::new("singles").unwrap(), TableName::new(name).unwrap());
    let (store, now) = (simulation.store(node), simulation.now_at(node));
    for key in 0..earlier {
        store.put(now, &singles, &key.to_be_bytes(), &[]).unwrap();
    }
    let table = store.table(&group);
    let written: Result<(), StoreWriteError> = store.transact(now, |writer| {
        (0..GROUP_ROWS).try_for_each(|key| writer.put(&table, &key.to_be_bytes(), &[7; 50], None).map(drop))
    });
    written.unwrap();
    simulation.wrote(node);
    group
}

/// Runs until all nodes have all groups, and checks after each step that no node has a part of one.
fn assert_arrive_whole(simulation: &mut Simulation, nodes: &[NodeIndex], groups: &[TableName]) {
    let have_all = |all: &Simulation| {
        let counts = nodes.iter().flat_map(|node| groups.iter().map(|group| all.store(*node).table(group).len()));
        let counts: Vec<usize> = counts.collect();
        assert!(counts.iter().all(|count| [0, GROUP_ROWS].contains(count)), "{groups:?}: {counts:?}");
        !counts.contains(&0)
    };
    simulation.run_until(60 * SECOND, have_all).unwrap();
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_small_transaction_behind_other_writes_is_lost_or_arrives_as_a_whole() {
    let (mut simulation, nodes) = cluster(1, 3, |options| options);
    let _loss = simulation.network().add(NetworkRule::loss(0.2));
    // The transaction lies across the end of a datagram, or of a batch of 512 rows from the outbox.
    for earlier in (0..200).step_by(20).chain([503, 507, 511]) {
        let group = write_group(&mut simulation, nodes[0], earlier, &format!("after-{earlier}"));
        assert_arrive_whole(&mut simulation, &nodes, &[group]);
        simulation.run_for(2 * SECOND);
    }
}

#[test]
fn a_small_transaction_is_pushed_in_one_frame() {
    let (mut simulation, nodes) = cluster(1, 2, |options| options.packing(usize::MAX, 2_000));
    // A row that fits no datagram starts a push stream.
    simulation.put(nodes[0], &TableName::new("large").unwrap(), b"key", &[0; 5_000]).unwrap();
    let groups = [20, 25, 30].map(|earlier| write_group(&mut simulation, nodes[0], earlier, &format!("g{earlier}")));
    assert_arrive_whole(&mut simulation, &nodes, &groups);
}

#[test]
fn members_forward_a_small_transaction_in_one_datagram() {
    let (mut simulation, nodes) = cluster(1, 9, |options| options.eager_to_all(2));
    let groups = [0, 1, 2, 3].map(|at| write_group(&mut simulation, nodes[at], 0, &format!("from-{at}")));
    assert_arrive_whole(&mut simulation, &nodes, &groups);
}
