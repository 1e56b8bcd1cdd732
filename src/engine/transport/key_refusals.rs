//! Processes that say that they share no key with this node.
//!
//! A node with a wrong key would find no member, found a cluster, and run every role beside the true cluster. So it
//! waits if an address that its discovery named refuses it, and `wait_ready` fails with that reason. A refusal is not
//! authenticated, so it does not keep the node from any peer that shares its key.
//!
//! The wait lasts while a strategy keeps naming such an address. An address from the data directory may belong to
//! another cluster by now, and on loopback keys simulate partitions. Those refusals count only just after the start.

use std::net::SocketAddr;
use std::time::Duration;

use crate::encryption::KeyId;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::transport::Transport;
use crate::engine::transport::foreign_clusters::FOREIGN_CLUSTER_EVENT_INTERVAL;
use crate::engine::{Event, NotReady};
use crate::time::{Instant, Throttle};

/// How long a refusal keeps a node from founding a cluster.
const KEY_REFUSAL_FOUNDING_DELAY: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(in crate::engine) struct EncryptionKeyRefusals {
    until: Instant,
    last: Option<NotReady>,
    event_throttle: Throttle<SocketAddr>,
}

impl EncryptionKeyRefusals {
    pub(super) fn new(now: Instant) -> Self {
        Self { until: now + KEY_REFUSAL_FOUNDING_DELAY, last: None, event_throttle: Throttle::default() }
    }
}

impl Transport {
    pub(in crate::engine) fn on_key_refused(&mut self, cx: &mut Context, address: SocketAddr, keys: Vec<KeyId>) {
        if self.is_from_discovery_strategy(address) {
            self.key_refusals.last = Some(NotReady::NoCommonKey { address, keys: keys.clone() });
        }
        if let Some(named_at) = self.last_named_by_strategy(address)
            && !cx.config.identity.address.ip().is_loopback()
        {
            self.key_refusals.until = self.key_refusals.until.max(named_at + KEY_REFUSAL_FOUNDING_DELAY);
        }
        if self.key_refusals.event_throttle.try_report(cx.now.instant, address, FOREIGN_CLUSTER_EVENT_INTERVAL) {
            cx.emit_event(Event::KeyRefused { address, keys });
        }
    }

    /// Why this node does not found a cluster, if its keys are the reason.
    pub(in crate::engine) fn key_refusal_reason(&self, cx: &Context, members: &Members) -> Option<NotReady> {
        self.key_refusals
            .last
            .clone()
            .filter(|_| members.live_peers_incl_unadmitted().is_empty() && cx.now.instant < self.key_refusals.until)
    }
}
