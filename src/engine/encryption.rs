//! Stands between an engine and the network: opens datagrams first, and seals them last.
//!
//! ```text
//!   Input ──▶ EngineEncryptionLayer::on_input ────▶ Engine::handle
//!   Output ◀─ EngineEncryptionLayer::poll_output ◀─ Engine::poll_output
//! ```
//!
//! The engine never sees a key or a sealed byte. So a trace of its inputs holds no key, and replays without one. The
//! driver and the simulator use the same layer.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::encryption::{KeySet, SealEndpoint, SealOutput};
use crate::engine::doctor::SealDiagnosticsCollector;
use crate::engine::transport::foreign_clusters::FOREIGN_CLUSTER_EVENT_INTERVAL;
use crate::engine::{Event, Input, Liveness, Output, Reply, Status};
use crate::id::ReplicaId;
use crate::time::{Instant, Now, Throttle};

/// Opens the datagrams for an engine, and seals those from it. It needs no timer, since an engine has an input
/// at least once a second.
#[derive(Clone, Debug)]
pub struct EngineEncryptionLayer {
    endpoint: SealEndpoint,
    now: Instant,
    status: Option<Arc<Status>>,
    event_throttle: Throttle<SocketAddr>,
    observer: SealDiagnosticsCollector,
    outputs: VecDeque<Output>,
}

impl EngineEncryptionLayer {
    /// The encryption layer of a new process, with its advertised address.
    pub fn new(now: Now, replica: ReplicaId, address: SocketAddr, keys: KeySet) -> Self {
        let endpoint = SealEndpoint::new(now, replica, address, keys);
        Self {
            endpoint,
            now: now.instant,
            status: None,
            event_throttle: Throttle::default(),
            observer: SealDiagnosticsCollector::default(),
            outputs: VecDeque::new(),
        }
    }

    /// What seals and opens the datagrams.
    pub fn seal_endpoint(&self) -> &SealEndpoint {
        &self.endpoint
    }

    /// Changes the keys. Drain [`Self::poll_output`] afterwards.
    pub fn set_keys(&mut self, now: Now, keys: KeySet) {
        if keys != *self.endpoint.keys() {
            self.outputs.push_back(Output::Event(Event::KeysChanged { keys: keys.ids(), mode: keys.mode() }));
            self.sync_members_to_endpoint();
            self.endpoint.set_keys(keys);
            // Housekeeping may send, so it comes after the change.
            self.endpoint.set_time(now);
        }
    }

    /// Takes an input, and returns what the engine has to handle. Drain [`Self::poll_output`] afterwards in either
    /// case.
    pub fn on_input(&mut self, now: Now, input: Input) -> Option<Input> {
        self.now = now.instant;
        self.endpoint.set_time(now);
        self.observer.record_input(self.now, &input);
        match input {
            Input::Datagram { from, bytes } => {
                let opened = self.endpoint.receive(from, bytes).map(|(from, bytes)| Input::Datagram { from, bytes });
                self.drain_endpoint_outputs().or(opened)
            }
            Input::Moved { address } => {
                self.endpoint.change_address(address);
                Some(input)
            }
            Input::Beacon { address, replica } => {
                self.endpoint.on_replica_seen_at_address(address, replica);
                Some(input)
            }
            other => Some(other),
        }
    }

    /// The next output for the driver. `engine` gives the next output of the engine.
    pub fn poll_output(&mut self, mut engine: impl FnMut() -> Option<Output>) -> Option<Output> {
        loop {
            self.drain_endpoint_outputs();
            if let Some(output) = self.outputs.pop_front() {
                return Some(output);
            }
            let Some(output) = engine() else {
                self.endpoint.on_output_flushed();
                return None;
            };
            match output {
                Output::Datagram { to, bytes } if !self.endpoint.keys().is_empty() => self.endpoint.send(to, bytes),
                mut other => {
                    self.observe_and_annotate_output(&mut other);
                    return Some(other);
                }
            }
        }
    }

    /// Queues the outputs of the endpoint. Returns [`Input::KeyRefused`] if the endpoint reported a refusal: a
    /// received datagram causes at most one.
    fn drain_endpoint_outputs(&mut self) -> Option<Input> {
        let mut refused = None;
        while let Some(output) = self.endpoint.poll_output() {
            self.outputs.extend(match output {
                SealOutput::Send(to, bytes) => Some(Output::Datagram { to, bytes }),
                SealOutput::Rekeyed(why) => Some(Output::Event(Event::Rekeyed { why })),
                SealOutput::NotAuthentic(address, why) => {
                    self.observer.record_event(self.now, &Event::NotAuthentic { address, why });
                    let is_due = self.event_throttle.try_report(self.now, address, FOREIGN_CLUSTER_EVENT_INTERVAL);
                    is_due.then_some(Output::Event(Event::NotAuthentic { address, why }))
                }
                SealOutput::Refused(address) => {
                    self.observer
                        .record_event(self.now, &Event::KeyRefused { address, keys: self.endpoint.keys().ids() });
                    refused = Some(Input::KeyRefused { address, keys: self.endpoint.keys().ids() });
                    None
                }
            });
        }
        refused
    }

    /// Learns from an output of the engine, and adds what only the encryption layer knows.
    fn observe_and_annotate_output(&mut self, output: &mut Output) {
        match output {
            Output::Status(status) => {
                let before = self.status.replace(Arc::clone(status));
                if !self.endpoint.keys().is_empty() && before.is_none_or(|before| before.members != status.members) {
                    self.sync_members_to_endpoint();
                }
            }
            Output::Event(Event::ReplicaChanged { new, .. }) => self.endpoint.rekey(new.0),
            Output::Event(event) => self.observer.record_event(self.now, event),
            Output::Reply { reply: Reply::Examined(seen), .. } => {
                self.observer.add_to_doctor_probe_report(self.now, &self.endpoint, seen);
            }
            Output::Reply { reply: Reply::Stats(stats), .. } => stats.seal = self.endpoint.stats(),
            Output::Reply { reply: Reply::EngineMetrics(engine_metrics), .. } => {
                engine_metrics.stats.seal = self.endpoint.stats();
            }
            Output::Reply { reply: Reply::Keys(members), .. } => {
                for member in members {
                    member.keys = self.endpoint.peer_key_ids_at_address(member.address).to_vec();
                    member.protection = self.endpoint.keys().protection(&member.keys);
                }
            }
            _ => {}
        }
    }

    fn sync_members_to_endpoint(&mut self) {
        let others = self.status.iter().flat_map(|status| status.other_live_members());
        self.endpoint.set_members(others.map(|member| (member.address, member.liveness == Liveness::Alive)));
    }
}
