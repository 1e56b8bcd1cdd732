//! What the encryption layer adds to a probe report, because the engine does not see it or does not keep it.

use std::net::SocketAddr;
use std::time::Duration;

use super::probe_io::DOCTOR_PROBE_TIMEOUT;
use super::recent_map::{BoundedExpiringMap, DOCTOR_PEER_PRESENCE_TTL};
use crate::encryption::{self, SealEndpoint};
use crate::engine::api::probe_report::ProbeReport;
use crate::engine::{Command, Event, Input};
use crate::time::Instant;
use crate::wire;

/// How long a second process of this node's name is reported. It usually ends, and is started again after a while.
const DOCTOR_NAME_CONFLICT_REPORT_TTL: Duration = Duration::from_secs(600);

#[derive(Clone, Debug, Default)]
pub(in crate::engine) struct SealDiagnosticsCollector {
    /// The sources of handshakes during a probe report. If one direction is blocked, only handshakes arrive in the
    /// other.
    handshake_sources: BoundedExpiringMap<SocketAddr, ()>,
    /// When a probe report was last asked for.
    probe_report_requested_at: Option<Instant>,
    key_events: BoundedExpiringMap<(SocketAddr, bool), Event>,
    name_events: BoundedExpiringMap<SocketAddr, Event>,
}

impl SealDiagnosticsCollector {
    pub(in crate::engine) fn record_input(&mut self, now: Instant, input: &Input) {
        let examines = self.probe_report_requested_at.is_some_and(|asked| now.since(asked) <= DOCTOR_PROBE_TIMEOUT);
        match input {
            Input::Command(Command::Examine { .. }) => self.probe_report_requested_at = Some(now),
            Input::Datagram { from, bytes }
                if examines && wire::datagram_kind(bytes) == Ok(encryption::kind::HANDSHAKE) =>
            {
                self.handshake_sources.insert(now, *from, ());
            }
            _ => {}
        }
    }

    pub(in crate::engine) fn record_event(&mut self, now: Instant, event: &Event) {
        match event {
            Event::NotAuthentic { address, .. } => self.key_events.insert(now, (*address, false), event.clone()),
            Event::KeyRefused { address, .. } => self.key_events.insert(now, (*address, true), event.clone()),
            Event::NameTaken { address, keeps: true, .. } => self.name_events.insert(now, *address, event.clone()),
            _ => {}
        }
    }

    pub(in crate::engine) fn add_to_doctor_probe_report(
        &self,
        now: Instant,
        endpoint: &SealEndpoint,
        probe_report: &mut ProbeReport,
    ) {
        for (address, seen) in &mut probe_report.paths {
            seen.greeted = self.handshake_sources.get_if_newer_than(now, DOCTOR_PROBE_TIMEOUT, *address).is_some();
            seen.sealed = !endpoint.peer_key_ids_at_address(*address).is_empty();
        }
        probe_report
            .refusals
            .extend(self.key_events.iter_newer_than(now, DOCTOR_PEER_PRESENCE_TTL).map(|(_, event)| event.clone()));
        probe_report.refusals.extend(
            self.name_events.iter_newer_than(now, DOCTOR_NAME_CONFLICT_REPORT_TTL).map(|(_, event)| event.clone()),
        );
    }
}
