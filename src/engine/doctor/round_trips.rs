//! Measures the round trip between two members, of which neither has to be this node.
//!
//! ```text
//!   asker ── Start ─▶ from ── Out ─▶ to ── Back ─▶ from ── Elapsed ─▶ asker
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;

use super::probe_io::{DOCTOR_PROBE_TIMEOUT, DoctorIo};
use crate::engine::protocol::probe::{DoctorMessage, RttMeasurementEndpoints, RttMeasurementStep};
use crate::engine::{Reply, RequestId};
use crate::id::ReplicaId;
use crate::time::Instant;

/// The result is the shortest of this many round trips. The first one may include a handshake.
const DOCTOR_RTT_SAMPLE_COUNT: usize = 3;

#[derive(Debug, Default)]
pub(super) struct DoctorRoundTripMeter(pub(super) BTreeMap<RequestId, RoundTripMeasurement>);

#[derive(Debug)]
pub(super) struct RoundTripMeasurement {
    trip: RttMeasurementEndpoints,
    began: Instant,
    samples: Vec<Duration>,
}

impl DoctorRoundTripMeter {
    pub(super) fn start_measurement(
        &mut self,
        io: &mut DoctorIo<'_>,
        request: RequestId,
        from: ReplicaId,
        to: ReplicaId,
    ) {
        let trip = RttMeasurementEndpoints { number: io.cx.random.random(), asker: io.cx.own_id, from, to };
        self.0.insert(request, RoundTripMeasurement { trip, began: io.cx.now.instant, samples: Vec::new() });
    }

    /// Answers the requests that are complete, and starts another trip for the others.
    pub(super) fn poll_measurements(&mut self, io: &mut DoctorIo<'_>) {
        self.0.retain(|request, RoundTripMeasurement { began, samples, .. }| {
            let is_over =
                samples.len() >= DOCTOR_RTT_SAMPLE_COUNT || io.cx.now.instant.since(*began) >= DOCTOR_PROBE_TIMEOUT;
            if is_over {
                io.cx.reply_to_command(*request, Reply::RoundTrip(samples.iter().min().copied()));
            }
            !is_over
        });
        for trip in self.0.values().map(|measurement| measurement.trip).collect::<Vec<_>>() {
            self.send_measurement_message(io, trip.from, trip, RttMeasurementStep::Start);
        }
    }

    pub(super) fn on_measurement_message(
        &mut self,
        io: &mut DoctorIo<'_>,
        trip: RttMeasurementEndpoints,
        leg: RttMeasurementStep,
    ) {
        let now = io.cx.now.instant;
        match leg {
            RttMeasurementStep::Start => self.send_measurement_message(io, trip.to, trip, RttMeasurementStep::Out(now)),
            RttMeasurementStep::Out(sent) => {
                self.send_measurement_message(io, trip.from, trip, RttMeasurementStep::Back(sent));
            }
            RttMeasurementStep::Back(sent) => {
                self.send_measurement_message(io, trip.asker, trip, RttMeasurementStep::Elapsed(now.since(sent)));
            }
            RttMeasurementStep::Elapsed(took) => {
                if let Some(open) =
                    self.0.values_mut().find(|open| open.trip == trip && open.samples.len() < DOCTOR_RTT_SAMPLE_COUNT)
                {
                    open.samples.push(took);
                }
            }
        }
    }

    /// Sends only to live members, whose addresses are validated.
    fn send_measurement_message(
        &mut self,
        io: &mut DoctorIo<'_>,
        to: ReplicaId,
        trip: RttMeasurementEndpoints,
        leg: RttMeasurementStep,
    ) {
        if to == io.cx.own_id {
            self.on_measurement_message(io, trip, leg);
        } else if let Some(address) = io.members.address_of(to).filter(|at| io.members.is_live_address(*at)) {
            io.send_datagram(address, &DoctorMessage::RoundTrip(trip, leg), 0);
        }
    }
}
