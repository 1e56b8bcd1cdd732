//! [`LocalMember`]: what this node declares about itself, in its `MemberInfo` and in its load.
//!
//! ```text
//!   flapping: found Down repeatedly ───▶ unready, late ─────┐
//!   application_stall: its runtime ────▶ stalled, late ─────┤
//!   failing_disk: commits fail ────────▶ fewer kinds ───────┼─▶ publish_member_info ─▶ the candidates of all members
//!   rebalance_delay: a stable view ────▶ allows_rebalance ──┘
//!   signals: the gauges ───────────────▶ its row in the table of loads
//! ```
//!
//! 1. **Placement reads none of these fields**, not even on this node. It reads the published rows, so that all members
//!    have the same input.
//! 2. **`publish_member_info` is the only writer of the `MemberInfo`**, and always writes all of it.

mod application_stall;
mod failing_disk;
mod flapping;
mod rebalance_delay;
mod signals;

use std::sync::Arc;

use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::system_tables::{SystemTable, SystemTables};
use crate::engine::protocol::message::MemberInfo;
use crate::engine::{AppHealth, Features};
use crate::roles::Balance;
use crate::wire;

#[derive(Default)]
pub(in crate::engine) struct LocalMember {
    flapping: flapping::FlapDetector,
    /// Whether the application's runtime responds.
    app_health: AppHealth,
    failing_disk: failing_disk::FailingDisk,
    rebalance_delay: rebalance_delay::RebalanceDelay,
    signals: signals::LoadSignalPublisher,
}

impl LocalMember {
    /// Declares the name of this node, the role kinds that it can build, and its state.
    pub(in crate::engine) fn publish_member_info(
        &self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
    ) {
        debug_assert!(cx.has_joined_or_founded_cluster(), "a node declares itself only as a member");
        let info = MemberInfo {
            node: members.swim.identity().node.clone(),
            kinds: cx.config.kinds.difference(&self.failing_disk.withdrawn_kinds).cloned().collect(),
            labels: Arc::new(cx.config.labels.clone()),
            balance: cx.config.balance.min(Balance::Even),
            allows_rebalance: self.rebalance_delay.is_declared,
            unready: self.flapping.should_avoid_hosting_roles(),
            is_leaving: cx.is_leaving(),
            late: self.flapping.is_responding_too_slowly() || self.app_health == AppHealth::Hung,
            stalled: self.app_health != AppHealth::Responsive,
        };
        system.write_own_row(cx, SystemTable::Members, &[], Some(&wire::encode(&info)));
        system.invalidate_members();
    }

    /// The flag is in the row of features, which precedes the `MemberInfo`: no member sees this node without it.
    pub(in crate::engine) fn set_cordoned(&self, cx: &mut Context, system: &mut SystemTables, is_cordoned: bool) {
        let others = cx.config.features.difference(Features::IS_CORDONED);
        let features = if is_cordoned { others.union(Features::IS_CORDONED) } else { others };
        let has_changed = std::mem::replace(&mut cx.config.features, features) != features;
        system.refresh(cx);
        if has_changed && system.member_info(cx.own_id).is_some() {
            system.publish_features(cx);
            system.invalidate_members();
        }
    }
}
