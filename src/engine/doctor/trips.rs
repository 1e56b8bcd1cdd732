//! Measures the round trip between two members, of which neither has to be this node.
//!
//! ```text
//!   asker ── Start ─▶ from ── Out ─▶ to ── Back ─▶ from ── Took ─▶ asker
//! ```

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;

use super::post::{PATIENCE, Post};
use crate::engine::protocol::probe::{Leg, Probe, Trip};
use crate::engine::{Reply, RequestId};
use crate::id::ReplicaId;
use crate::time::Instant;

/// The result is the shortest of this many trips. The first one may include a greeting.
const SAMPLES: usize = 3;

#[derive(Debug, Default)]
pub(super) struct Trips(pub(super) BTreeMap<RequestId, Measurement>);

#[derive(Debug)]
pub(super) struct Measurement {
    trip: Trip,
    began: Instant,
    samples: Vec<Duration>,
}

impl Trips {
    pub(super) fn begin_trip(&mut self, post: &mut Post<'_>, request: RequestId, from: ReplicaId, to: ReplicaId) {
        let trip = Trip { number: post.cx.random.random(), asker: post.cx.own, from, to };
        self.0.insert(request, Measurement { trip, began: post.cx.now.instant, samples: Vec::new() });
    }

    /// Answers the requests that are complete, and starts another trip for the others.
    pub(super) fn repeat_trips(&mut self, post: &mut Post<'_>) {
        self.0.retain(|request, Measurement { began, samples, .. }| {
            let is_over = samples.len() >= SAMPLES || post.cx.now.instant.since(*began) >= PATIENCE;
            if is_over {
                post.cx.reply(*request, Reply::RoundTrip(samples.iter().min().copied()));
            }
            !is_over
        });
        for trip in self.0.values().map(|measurement| measurement.trip).collect::<Vec<_>>() {
            self.send_leg(post, trip.from, trip, Leg::Start);
        }
    }

    pub(super) fn leg_arrived(&mut self, post: &mut Post<'_>, trip: Trip, leg: Leg) {
        let now = post.cx.now.instant;
        match leg {
            Leg::Start => self.send_leg(post, trip.to, trip, Leg::Out(now)),
            Leg::Out(sent) => self.send_leg(post, trip.from, trip, Leg::Back(sent)),
            Leg::Back(sent) => self.send_leg(post, trip.asker, trip, Leg::Took(now.since(sent))),
            Leg::Took(took) => {
                if let Some(open) = self.0.values_mut().find(|open| open.trip == trip && open.samples.len() < SAMPLES) {
                    open.samples.push(took);
                }
            }
        }
    }

    /// Sends only to live members, whose addresses are proved.
    fn send_leg(&mut self, post: &mut Post<'_>, to: ReplicaId, trip: Trip, leg: Leg) {
        if to == post.cx.own {
            self.leg_arrived(post, trip, leg);
        } else if let Some(address) = post.members.address_of(to).filter(|at| post.members.is_live_address(*at)) {
            post.probe_datagram(address, &Probe::Trip(trip, leg), 0);
        }
    }
}
