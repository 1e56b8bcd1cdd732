//! Borrows several parts from the engine as one value, to write to them or to read them.

use super::local_member::LocalMember;
use super::registry::RoleRegistry;
use super::reporter::RoleReporter;
use super::system_tables::SystemTables;
use super::view::View;
use super::voters::Voters;
use crate::engine::Features;
use crate::engine::context::Context;
use crate::engine::members::Members;
use crate::id::ReplicaId;

/// For a function that needs three or more of them. Any other one borrows its parts by name.
pub(in crate::engine) struct PlacementParts<'a> {
    pub(in crate::engine) system: &'a mut SystemTables,
    pub(in crate::engine) view: &'a mut View,
    pub(in crate::engine) voters: &'a mut Voters,
    pub(in crate::engine) local: &'a mut LocalMember,
    pub(in crate::engine) registry: &'a mut RoleRegistry,
    pub(in crate::engine) reporter: &'a mut RoleReporter,
}

impl PlacementParts<'_> {
    /// Declares that this node is ready, and the roles of its configuration.
    pub(in crate::engine) fn publish_initial_rows(&mut self, cx: &mut Context, members: &mut Members) {
        // Rows that arrived while this node joined were not noted.
        self.system.invalidate_all();
        self.system.publish_features(cx);
        self.registry.publish_hashes_of_configured_roles(cx);
        self.local.publish_member_info(cx, members, self.system);
        self.registry.publish_configured_roles(cx, self.system);
    }
}

/// Borrows the [`PlacementParts`] of an engine, as `net!` borrows its `NetContext`.
macro_rules! parts {
    ($engine:expr) => {
        &mut $crate::engine::placement::PlacementParts {
            system: &mut $engine.system,
            view: &mut $engine.view,
            voters: &mut $engine.voters,
            local: &mut $engine.local,
            registry: &mut $engine.registry,
            reporter: &mut $engine.reporter,
        }
    };
}
pub(in crate::engine) use parts;

/// What later parts of the engine read about the members.
#[derive(Clone, Copy)]
pub(in crate::engine) struct ClusterState<'a> {
    pub(in crate::engine) system: &'a SystemTables,
    pub(in crate::engine) view: &'a View,
    pub(in crate::engine) voters: &'a Voters,
}

impl ClusterState<'_> {
    /// Whether a member knows the protocol of this release.
    pub(in crate::engine) fn is_upgraded(self, member: ReplicaId) -> bool {
        self.system.protocol_features_of(member).contains(Features::RELEASE_0_3)
    }

    /// The same for all members of the view.
    pub(in crate::engine) fn are_all_upgraded(self) -> bool {
        self.view.members().all(|member| self.is_upgraded(member))
    }
}

/// Borrows the [`ClusterState`] of an engine, or of its [`PlacementParts`].
macro_rules! cluster_state {
    ($owner:expr) => {
        $crate::engine::placement::ClusterState { system: &$owner.system, view: &$owner.view, voters: &$owner.voters }
    };
}
pub(in crate::engine) use cluster_state;
