//! Handles an application that is stalled while its node is alive.
//!
//! ```text
//!   silent for seconds ─▶ Stalled ─▶ counts as fully busy: new roles go elsewhere if they can
//!   silent for longer ──▶ Hung ────▶ builds no roles, like a late node: others take over its roles
//!   responds again ─────▶ Turns ───▶ a candidate like the others
//! ```
//!
//! The driver ends the tasks of a hung application as far as it can, and reports them as ended. Their successors
//! have higher fencing tokens. If an old task wakes up, the systems that it writes to refuse its writes.

use crate::engine::AppHealth;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::engine::placement::local_member::LocalMember;
use crate::engine::placement::system_tables::SystemTables;

impl LocalMember {
    /// Handles that the runtime of the application stopped responding, or responds again.
    pub(in crate::engine) fn on_application_health_changed(
        &mut self,
        cx: &mut Context,
        members: &Members,
        system: &mut SystemTables,
        app_health: AppHealth,
    ) {
        if std::mem::replace(&mut self.app_health, app_health) != app_health && cx.is_ready() && !cx.is_leaving() {
            self.publish_member_info(cx, members, system);
        }
    }
}
