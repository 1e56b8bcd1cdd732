//! The result of a role change: which spec applies to a role now, where it came from, and what it replaced.

use serde::{Deserialize, Serialize};

use super::RoleSpec;

/// Where a role's effective spec, or its removal, came from.
///
/// If a role is both configured and changed at run time, the higher revision wins. At equal revisions, the change at
/// run time wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RoleOrigin {
    /// The spec came from a node's configuration.
    #[default]
    Configuration,
    /// The role was changed at run time, by [`Cluster::add_role`](crate::Cluster::add_role) or
    /// [`Cluster::remove_role`](crate::Cluster::remove_role).
    RunTime,
}

/// The previous spec or removal of a role, which a change at run time superseded.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[non_exhaustive]
#[doc(alias = "Superseded")]
pub struct Outranked {
    /// The superseded spec, or `None` if the role had been removed.
    pub spec: Option<RoleSpec>,
    /// The revision of the superseded spec or removal.
    pub revision: u64,
    /// Where the superseded spec or removal came from.
    pub origin: RoleOrigin,
}

/// The result of [`Cluster::add_role`](crate::Cluster::add_role) or
/// [`Cluster::remove_role`](crate::Cluster::remove_role).
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct RoleChange {
    /// Whether the call changed the role's desired state.
    pub changed: bool,
    /// The spec or removal that this change superseded. `None` if there was none, or if the same change had already
    /// been made.
    ///
    /// This can be `Some` even if [`changed`](Self::changed) is false: if a configuration already declares the same
    /// spec, the change at run time makes that spec win over other configurations with the same revision.
    pub outranked: Option<Outranked>,
}
