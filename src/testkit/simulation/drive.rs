//! Does the work of the production driver: passes inputs to the engine, and carries out its outputs.

use std::time::Duration;

use rand::RngExt;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Simulation, SimulationEvent};
use crate::engine::{Input, Output};
use crate::id::ReplicaId;
use crate::recording::hash_engine_output;
use crate::testkit::host::{MAX_DATAGRAMS_WHILE_PAUSED, NodeIndex, SimulatedHost};
use crate::testkit::network::DirectedLink;
#[cfg(feature = "internals")]
use crate::testkit::trace::TraceStep;
use crate::time::Instant;
use crate::wire::{self, MAX_DATAGRAM_BYTES, MAX_FRAME_BYTES};

impl Simulation {
    /// Processes the next event, if it is due by `end`. Returns the host that it concerned.
    pub(crate) fn step(&mut self, end: Instant) -> Option<NodeIndex> {
        let version = self.network.rules_version();
        if version != std::mem::replace(&mut self.seen_rules_version, version) {
            self.retry_blocked_streams();
        }
        if self.queue.next_time()? > end {
            return None;
        }
        let (at, happening) = self.queue.pop()?;
        self.now = at;
        Some(NodeIndex(self.dispatch_event(happening)))
    }

    fn dispatch_event(&mut self, happening: SimulationEvent) -> usize {
        match happening {
            SimulationEvent::Input { host, generation, input } => {
                if self.hosts[host].generation == generation {
                    self.deliver_input(host, input);
                }
                host
            }
            SimulationEvent::Packet { host, input } => {
                self.deliver_input(host, input);
                host
            }
            SimulationEvent::Wake { host, generation } => {
                if self.hosts[host].generation == generation {
                    self.on_wake_timer(host);
                }
                host
            }
            SimulationEvent::BeaconTimer { host, generation } => {
                if self.hosts[host].generation == generation {
                    self.on_beacon_timer(host);
                }
                host
            }
            SimulationEvent::Lookup { host, generation } => {
                if self.hosts[host].generation == generation {
                    self.on_seed_lookup_timer(host);
                }
                host
            }
            SimulationEvent::BeaconArrival { host, is_alone, input } => {
                let there = &mut self.hosts[host];
                if !there.paused {
                    there.beacon_timer.on_peer_beacon_received(self.now, is_alone, &mut there.beacon_rng);
                }
                self.deliver_input(host, input);
                host
            }
            SimulationEvent::Task { host, generation, task } => {
                if self.hosts[host].generation == generation {
                    self.run_task_step(host, task);
                }
                host
            }
            SimulationEvent::RetransmitTimeout { end, since } => {
                self.on_retransmit_timeout(end, since);
                end.0
            }
        }
    }

    /// Delivers an input to a host: to its process, or to the buffers of its system while the process is paused.
    pub(super) fn deliver_input(&mut self, host: usize, input: Input) {
        let there = &mut self.hosts[host];
        if there.paused {
            let datagrams = there.backlog.iter().filter(|input| matches!(input, Input::Datagram { .. })).count();
            if !matches!(input, Input::Datagram { .. }) || datagrams < MAX_DATAGRAMS_WHILE_PAUSED {
                there.backlog.push_back(input);
            }
            return;
        }
        let end = (host, there.generation);
        let end = |stream| (end.0, end.1, stream);
        match &input {
            Input::Frame { stream, .. } | Input::Flushed { stream } | Input::FrameProgress { stream }
                if !self.is_stream_end_open(end(*stream)) =>
            {
                return;
            }
            Input::Frame { bytes, .. } => *self.frame_bytes_received.entry(host).or_default() += bytes.len() as u64,
            Input::Closed { stream } => {
                let end = end(*stream);
                self.remove_stream_end(end);
            }
            _ => {}
        }
        self.feed_engine(host, input);
    }

    fn on_wake_timer(&mut self, host: usize) {
        let there = &mut self.hosts[host];
        // When a wake-up is moved forward, the old one stays in the queue. Ignore it.
        if there.wake_at != Some(self.now) {
            return;
        }
        there.wake_at = None;
        if there.paused {
            return;
        }
        if there.next_deadline().is_some_and(|due| due <= self.now) {
            self.feed_engine(host, Input::Deadline);
        } else {
            self.schedule_wake(host);
        }
    }

    pub(super) fn schedule_wake(&mut self, host: usize) {
        let there = &mut self.hosts[host];
        let Some(due) = there.next_deadline() else { return };
        let due = due.max(self.now);
        // A wake-up that comes too early checks again. One that comes too late would miss a deadline.
        if there.wake_at.is_none_or(|wake_at| wake_at > due) {
            there.wake_at = Some(due);
            let generation = there.generation;
            self.queue.push(due, SimulationEvent::Wake { host, generation });
        }
    }

    pub(in crate::testkit) fn feed_engine(&mut self, host: usize, input: Input) {
        let now = self.now_at(NodeIndex(host));
        if self.hosts[host].engine.is_none() {
            return;
        }
        if let Input::Datagram { bytes, .. } | Input::Frame { bytes, .. } = &input {
            self.trace_hash = xxh3_64_with_seed(bytes, self.trace_hash);
        }
        let when = self.trace_hash ^ self.now.as_nanos() ^ now.wall_ms.rotate_left(32);
        self.trace_hash = xxh3_64_with_seed(&(host as u64).to_be_bytes(), when);
        if let Some(input) = self.unseal_input(host, now, input) {
            #[cfg(feature = "internals")]
            if let Some(recorder) = &mut self.recorder {
                recorder.record_step(self.now, now, host, || TraceStep::Input(input.clone()));
            }
            if let Some(voters) = &mut self.voters {
                voters.on_input(self.hosts[host].store.replica(), &input);
            }
            if let SimulatedHost { engine: Some(engine), recorder, .. } = &mut self.hosts[host] {
                recorder.run_and_record_input(engine, now, input);
            }
        }
        self.drain_outputs(host);
    }

    pub(super) fn boot_process(&mut self, index: usize) {
        let (replica, seed) = (ReplicaId(self.random.random()), self.random.random());
        self.hosts[index].booted = self.now;
        let now = self.now_at(NodeIndex(index));
        #[cfg_attr(not(feature = "internals"), expect(unused_variables, reason = "only a trace needs it"))]
        let config = self.hosts[index].boot(now, replica, seed);
        if let Some(voters) = &mut self.voters {
            voters.on_boot(&self.hosts[index].options.node, self.hosts[index].store.replica());
        }
        #[cfg(feature = "internals")]
        if let Some(recorder) = &mut self.recorder {
            let packing = self.hosts[index].options.packing;
            recorder.record_step(self.now, now, index, || TraceStep::Boot { config: Box::new(config), packing });
        }
        self.hosts[index].start_beacons(self.now, self.seed);
        self.schedule_beacon(index);
        self.start_seed_lookup(index);
        self.drain_outputs(index);
    }

    /// Schedules the next beacon.
    pub(super) fn schedule_beacon(&mut self, host: usize) {
        let there = &mut self.hosts[host];
        let due = there.beacon_timer.next_deadline().max(self.now);
        // An event that comes too early checks again.
        if there.engine.is_some() && there.next_beacon_at.is_none_or(|call_at| call_at > due) {
            there.next_beacon_at = Some(due);
            let generation = there.generation;
            self.queue.push(due, SimulationEvent::BeaconTimer { host, generation });
        }
    }

    /// Sends a beacon to the broadcast domain, if the timer of discovery says so.
    fn on_beacon_timer(&mut self, host: usize) {
        let there = &mut self.hosts[host];
        if there.next_beacon_at != Some(self.now) {
            return;
        }
        there.next_beacon_at = None;
        if there.paused {
            // The timer goes on with the process, so a long pause costs no events.
            return;
        }
        let sends = there.beacon_timer.poll_due(self.now, &mut there.beacon_rng) && there.is_powered;
        if sends {
            self.broadcast_beacon(host);
        }
        self.schedule_beacon(host);
    }

    fn broadcast_beacon(&mut self, host: usize) {
        let is_alone = self.hosts[host].beacon_timer.is_alone();
        let datagrams = self.seal_beacon(host);
        for other in 0..self.hosts.len() {
            let link = DirectedLink { from: NodeIndex(host), to: NodeIndex(other) };
            if other == host || !self.hosts[other].is_powered || !self.network.delivers_beacons(link.from, link.to) {
                continue;
            }
            for copy in self.network.datagram_deliveries(&mut self.random, self.now, link, 64) {
                // A beacon with flipped bits has a wrong checksum, so no node accepts it.
                for datagram in datagrams.iter().filter(|_| copy.bit_flips == 0) {
                    let Some(input) = self.open_beacon(host, other, datagram) else { continue };
                    // Beacons of other clusters and versions must not delay the receiver's own beacons.
                    let is_alone = is_alone || !matches!(input, Input::Beacon { .. });
                    self.schedule(copy.delay, SimulationEvent::BeaconArrival { host: other, is_alone, input });
                }
            }
        }
    }

    /// The input that discovery derives from a beacon.
    pub(super) fn beacon_to_input(&self, host: usize, other: usize) -> Input {
        let (address, caller) = (self.hosts[host].address, &self.hosts[host].options);
        let hearer = &self.hosts[other].options;
        if !hearer.protocol.has(caller.protocol.low) {
            // As long as a beacon usually is. The receiver sends no more bytes than that because of it.
            let beacon = [&wire::begin_datagram(wire::DATAGRAM_KIND_BEACON)[..], &[0; 28]].concat();
            let bytes = wire::finish_datagram_in_version(caller.protocol.low, caller.protocol, beacon);
            Input::Datagram { from: address, bytes }
        } else if hearer.engine.cluster == caller.engine.cluster {
            Input::Beacon { address, replica: self.hosts[host].store.replica() }
        } else {
            Input::ForeignBeacon { address, cluster: wire::cluster_name_hash(&caller.engine.cluster) }
        }
    }

    /// The next output of a process. A trace records the output as the engine gave it, before it is sealed.
    fn next_output(&mut self, host: usize) -> Option<Output> {
        let SimulatedHost { engine: Some(engine), encryption, .. } = &mut self.hosts[host] else { return None };
        encryption.poll_output(|| {
            let output = engine.poll_output();
            #[cfg(feature = "internals")]
            if let (Some(recorder), Some(output)) = (&mut self.recorder, &output) {
                recorder.record_output(output);
            }
            output
        })
    }

    pub(super) fn drain_outputs(&mut self, host: usize) {
        while let Some(output) = self.next_output(host) {
            // Datagrams and frames are hashed on arrival, and a status follows from the other outputs. What a stream is
            // for changes nothing that a node sends.
            let is_hashed = !matches!(
                output,
                Output::Datagram { .. } | Output::Frame { .. } | Output::Status(_) | Output::Peer { .. }
            );
            if is_hashed {
                self.trace_hash = hash_engine_output(self.trace_hash, &output);
            } else if let Output::Status(status) = &output {
                self.extend_status_hash(status);
            }
            let (now, there) = (self.elapsed(), &self.hosts[host]);
            if let Some((voters, engine)) = self.voters.as_mut().zip(there.engine.as_ref()) {
                voters.on_output(now, there.store.replica(), engine, &output);
            }
            self.process_output(host, output);
        }
        self.schedule_wake(host);
    }

    fn process_output(&mut self, host: usize, output: Output) {
        let generation = self.hosts[host].generation;
        let (size, limit) = match &output {
            Output::Datagram { bytes, .. } => (bytes.len(), MAX_DATAGRAM_BYTES),
            Output::Frame { bytes, .. } => (bytes.len(), MAX_FRAME_BYTES),
            _ => (0, 0),
        };
        if size > limit {
            self.hosts[host].oversized.get_or_insert((size, limit));
        }
        self.tokens_issued += u64::from(matches!(output, Output::StartRole(_) | Output::RaiseToken { .. }));
        match output {
            Output::Datagram { to, bytes } => self.send_datagram(host, to, bytes),
            Output::Connect { stream, to } => self.connect(host, stream, to),
            Output::Frame { stream, bytes } => self.send_frame((host, generation, stream), bytes),
            Output::Close { stream } => self.close_stream((host, generation, stream)),
            Output::Peer { stream, long_frames, .. } => self.allow_long_frames((host, generation, stream), long_frames),
            Output::StartRole(start) => self.start_task(host, start),
            Output::RaiseToken { role, started, token } => self.raise_task_fencing_token(host, role, started, token),
            Output::StopRole { role, started, may_decline } => self.stop_task(host, role, started, may_decline),
            Output::AbortRole { role, started } => self.abort_task(host, role, started),
            Output::Status(status) => {
                let there = &mut self.hosts[host];
                let is_alone = status.is_alone();
                there.beacon_timer.set_alone(self.now, is_alone, &mut there.beacon_rng);
                there.lookup.update_urgency_from_status(&status);
                there.publish_status(status);
                self.schedule_beacon(host);
            }
            Output::Event(event) => self.hosts[host].emit_event(event),
            Output::Messaging(event) => self.hosts[host].forward_message_to_app(event),
            Output::RequestRandomNumber => {
                let number = self.random.random();
                self.schedule_input(host, Duration::ZERO, Input::RandomNumber(number));
            }
            Output::Reply { request, reply } => {
                if self.hosts[host].deliver_reply(request, reply) {
                    // Packets that were already sent still arrive; only the process ends.
                    self.kill(NodeIndex(host));
                }
            }
        }
    }
}
