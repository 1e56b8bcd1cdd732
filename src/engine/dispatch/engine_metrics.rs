//! Collects the measurements of all parts.

use crate::engine::protocol::message::MemberInfo;
use crate::engine::queries::convergence_waiters::reason_node_not_ready;
use crate::engine::{Engine, EngineMetrics, MemberMetrics};
use crate::membership::Identity;

impl Engine {
    pub(in crate::engine) fn engine_metrics(&self) -> EngineMetrics {
        let Self { cx, members, transport, replication, names, .. } = self;
        let all = members.swim.members().map(|(identity, _)| identity).chain([members.swim.identity()]);
        let blocker = if cx.is_ready() {
            cx.founding.wait_reason_if_unconfirmed().or_else(|| self.placement.agreement_blocker(&self.system))
        } else {
            Some(reason_node_not_ready(cx, members, transport, names))
        };
        EngineMetrics {
            cluster: cx.config.cluster.clone(),
            stats: self.stats(),
            counters: cx.counters,
            probes: members.swim.probe_stats(),
            streams_open: self.streams.open.len(),
            clock_offset_ms: replication.peers.time.lead_ms().saturating_sub(replication.peers.time.offset_ms()),
            blocker,
            members: all.map(|identity| (identity.replica, self.member_metrics(identity))).collect(),
        }
    }

    fn member_metrics(&self, &Identity { replica, address, .. }: &Identity) -> MemberMetrics {
        let (info, is_live) = (self.system.member_info(replica), self.members.live_roster_peers().contains(&replica));
        let peer = self.replication.peers.get(replica).filter(|_| is_live);
        let own = (replica == self.cx.own_id).then_some(self.cx.config.protocol);
        MemberMetrics {
            round_trip: peer.and_then(|peer| peer.clock.round_trip()),
            clock_offset_ms: peer
                .and_then(|peer| peer.clock.offset_ms()?.checked_sub(self.replication.peers.time.lead_ms())),
            protocol: own.or_else(|| self.transport.versions.versions_spoken_at_address(address)),
            labels: info.map(|info| (*info.labels).clone()).unwrap_or_default(),
            health: info.filter(|_| is_live || own.is_some()).map(health_label),
            lag: peer.and_then(|peer| self.replication.replication_lag_of(peer)).unwrap_or_default(),
            difference_age: self.replication.audits.difference_age(replica),
        }
    }
}

fn health_label(info: &MemberInfo) -> &'static str {
    let states =
        [(info.is_leaving, "leaving"), (info.stalled, "stalled"), (info.late, "late"), (info.unready, "unready")];
    states.into_iter().find(|(holds, _)| *holds).map_or("well", |(_, state)| state)
}
