//! Presence as applications use it: whole nodes on virtual time, through the public interface.

mod entries;
mod faults;
mod limits;
mod registrations;

use std::collections::BTreeMap;
use std::time::Duration;

use unisono::Cluster;
use unisono::presence::{Presence, PresenceConfig, PresenceId};
use unisono::table::Watch;
use unisono::testkit::TestCluster;

use crate::workloads::SECOND;
use crate::workloads::tables::nodes;

const NAMES: [&str; 3] = ["larry", "gary", "mary"];

/// Long enough for a silent node to be Down.
const SILENCE: Duration = Duration::from_secs(10);

/// Users by room.
fn online(node: &Cluster) -> Presence<String, u32> {
    node.presence("online").unwrap()
}

/// The users in the lobby, in order.
fn lobby(node: &Cluster) -> Vec<u32> {
    let mut users: Vec<_> = online(node).list("lobby").into_iter().map(|(_, user)| user).collect();
    users.sort_unstable();
    users
}

/// The lobby as a reader knows it from a watch alone.
struct WatchedLobby {
    users: BTreeMap<PresenceId, u32>,
    watch: Watch<PresenceId, u32>,
}

impl WatchedLobby {
    fn new(node: &Cluster) -> Self {
        let (users, watch) = online(node).watch("lobby");
        Self { users: users.into_iter().collect(), watch }
    }

    /// The unread changes as old and new value. Each must continue from the state before it.
    async fn changes(&mut self) -> Vec<(Option<u32>, Option<u32>)> {
        let mut changes = Vec::new();
        while let Ok(Some(change)) = tokio::time::timeout(Duration::ZERO, self.watch.next()).await {
            let change = change.unwrap();
            let before = match change.new {
                Some(user) => self.users.insert(change.key, user),
                None => self.users.remove(&change.key),
            };
            assert!(before == change.old && change.old != change.new, "{change:?} after {before:?}");
            changes.push((change.old, change.new));
        }
        changes
    }

    /// The users after all unread changes, in order.
    async fn users(&mut self) -> Vec<u32> {
        self.changes().await;
        let mut users: Vec<_> = self.users.values().copied().collect();
        users.sort_unstable();
        users
    }
}
