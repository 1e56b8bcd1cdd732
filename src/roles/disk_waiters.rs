//! The names under which a node says whom its failing disk holds up: types of saved entities, and kinds of servers.

use super::entity_role_kind;

/// No type of saved entities has a slash in its name.
const SERVER_PREFIX: &str = "servers/";

pub(crate) fn server_disk_waiter(kind: &str) -> String {
    [SERVER_PREFIX, kind].concat()
}

/// The entity type, or the role kind of the servers.
pub(crate) fn disk_waiter_for_users(waiter: &str) -> &str {
    waiter.strip_prefix(SERVER_PREFIX).unwrap_or(waiter)
}

pub(crate) fn role_kind_of_disk_waiter(waiter: &str) -> String {
    waiter.strip_prefix(SERVER_PREFIX).map_or_else(|| entity_role_kind(waiter), str::to_owned)
}
