//! Copies of a running process, and rows that are forged in the name of a node.

use std::time::Duration;

use super::{Simulation, SimulationEvent};
use crate::crdt::{Dot, Entry};
use crate::engine::Input;
use crate::replication;
use crate::store::{Row, TableName};
use crate::testkit::host::{NodeIndex, SimulatedHost};
use crate::time::Stamp;
use crate::wire::{self, Envelope};

/// The kind of datagrams that carry rows.
const DATAGRAM_KIND_ROWS: u8 = 2;

#[doc(hidden)]
impl Simulation {
    /// Clones a running process with its whole state onto a new host, like a cloned virtual machine. Returns the new
    /// host.
    ///
    /// The clone has the same replica id and role tasks, a different address, and no TCP connections. Both processes
    /// keep running.
    ///
    /// # Panics
    ///
    /// Panics if the node is not running, or if the simulation is not [recording](Self::record): the clone is built by
    /// replaying all inputs.
    #[doc(alias = "clone_process")]
    pub fn copy(&mut self, node: NodeIndex) -> NodeIndex {
        let index = self.hosts.len();
        let recorder = self.recorder.as_mut().expect("a simulation with copies is recorded");
        let (engine, store) = recorder.clone_process(node, NodeIndex(index)).expect("the node runs");
        let generation = self.hosts[node.0].generation;
        let streams = self.open_stream_ends(node.0, generation);
        let original = &self.hosts[node.0];
        let mut copy = SimulatedHost::new(index, original.options.clone());
        (copy.engine, copy.store) = (Some(engine), store);
        (copy.generation, copy.booted, copy.accepted_streams) =
            (generation, original.booted, original.accepted_streams);
        (copy.encryption, copy.keys, copy.beacons) =
            (original.encryption.clone(), original.keys.clone(), original.beacons.clone());
        copy.status.clone_from(&original.status);
        (copy.tasks, copy.fake_tasks) = (original.tasks.clone(), original.fake_tasks.clone());
        copy.start_beacons(self.now, self.seed);
        let address = copy.address;
        self.hosts.push(copy);
        // The copy sends nothing before it has its address.
        let now = self.now_at(NodeIndex(index));
        self.hosts[index].encryption.on_input(now, Input::Moved { address });
        for (_, _, stream) in streams {
            self.feed_engine(index, Input::Closed { stream });
        }
        self.feed_engine(index, Input::Moved { address });
        self.schedule_beacon(index);
        NodeIndex(index)
    }

    /// Delivers a forged row to the node `to`. The row claims to be a write of the node `author`, and arrives in a
    /// datagram from the member `by`.
    ///
    /// The row's sequence number is that of `author`'s last write, plus `ahead`.
    pub fn forge(
        &mut self,
        table: &TableName,
        key: &[u8],
        author: NodeIndex,
        ahead: u64,
        by: NodeIndex,
        to: NodeIndex,
    ) {
        let replica = self.store(author).replica();
        let dot = Dot { replica, seq: self.store(author).contiguous_seq(replica) + ahead };
        let stamp = Stamp::from_millis(self.true_wall_ms());
        let value = Some(b"forged"[..].into());
        let entry = Entry { dot, stamp, rank_time: stamp, rank_author: replica, expires: None, value };
        let row = Row { table: table.clone(), key: key.into(), entry, replaced_seqs: Vec::new() };
        let cluster = wire::cluster_name_hash(&self.hosts[by.0].options.engine.cluster);
        let envelope = Envelope { kind: DATAGRAM_KIND_ROWS, cluster, sender: self.store(by).replica() };
        let bytes = wire::finish_datagram(replication::pack_rows_unbounded(&[row], envelope.begin_datagram()));
        let input = Input::Datagram { from: self.hosts[by.0].address, bytes };
        self.schedule(Duration::ZERO, SimulationEvent::Packet { host: to.0, input });
    }
}
