//! [`Keyring`]: the keys of a running node.

use std::time::Duration;

use super::Cluster;
use super::error::format_truncated_list;
use crate::driver::Ended;
use crate::encryption::{Key, KeyError, KeyId, KeySet, Mode, Protection};
use crate::engine::{Command, MemberKeys, Reply};
use crate::id::NodeId;

/// The keys of one node, from [`Cluster::keyring`]. [`security`](crate::security) shows a rotation.
///
/// A change applies to this node only, and lasts until the process ends or its key file changes. Keys never travel
/// through the cluster, and are never stored. Change the configuration too, for the next start.
///
/// Each change is in force when its call returns, and fails with a [`KeyringError`] without any effect. A call that is
/// cancelled has either been carried out or not.
#[derive(Clone, Debug)]
pub struct Keyring {
    cluster: Cluster,
    is_forced: bool,
}

/// Why the keys of a node were not changed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KeyringError {
    /// The list of keys would be empty or too long, or have one id twice.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// This node holds no key with this id.
    #[error("this node has no cluster key with id {0}; `Keyring::ids` lists its keys")]
    Unknown(KeyId),
    /// These live members are not known to hold any of the keys that would be left.
    #[error(
        "after this change, {} would share no cluster key with this node, which would hold {}; add a shared key on \
         those members first, or use `Keyring::forced`",
        format_truncated_list(members),
        KeyId::format_list(keys)
    )]
    CutsOff {
        /// The members.
        members: Vec<NodeId>,
        /// The keys that would be left.
        keys: Vec<KeyId>,
    },
    /// The node does not run any more.
    #[error("this node has stopped: {0}; pass the keys to the next node when you start it")]
    Gone(Ended),
}

impl Cluster {
    /// The keys of this node, to read and change them while it runs. The handle does not keep the node alive.
    pub fn keyring(&self) -> Keyring {
        Keyring { cluster: self.clone_non_owning(), is_forced: false }
    }
}

impl Keyring {
    /// The ids of the keys, the most preferred one first.
    pub fn ids(&self) -> Vec<KeyId> {
        self.cluster.node.keys.borrow().ids()
    }

    /// The mode. It has no effect while there is no key.
    pub fn mode(&self) -> Mode {
        self.cluster.node.keys.borrow().mode()
    }

    /// A handle whose changes are made even if they cut live members off. Use it if a key has leaked.
    #[must_use]
    pub fn forced(&self) -> Self {
        Self { is_forced: true, ..self.clone() }
    }

    /// The other members that are not Down: which keys each holds, and whether the traffic with it is sealed. A member
    /// announces a change at once, and again with each datagram. Cancel safe.
    ///
    /// # Errors
    ///
    /// [`KeyringError::Gone`].
    pub async fn members(&self) -> Result<Vec<MemberKeys>, KeyringError> {
        let members = |reply| if let Reply::Keys(members) = reply { Some(members) } else { None };
        let asked = self.cluster.query_engine(Duration::MAX, |request| Command::Keys { request }, members).await;
        asked.map_err(|_| KeyringError::Gone(self.cluster.node.context.node_end_reason()))
    }

    /// Replaces all keys by one to four others, the most preferred one first.
    pub async fn set(&self, keys: impl IntoIterator<Item = Key>) -> Result<(), KeyringError> {
        let keys = keys.into_iter().collect();
        self.update_keys(|set| Ok(set.with_keys(keys)?)).await
    }

    /// Adds a key as the least preferred one, unless this node holds it already.
    pub async fn add(&self, key: Key) -> Result<(), KeyringError> {
        self.update_keys(|set| {
            let new = (!set.keys().contains(&key)).then_some(key);
            Ok(set.with_keys(set.keys().iter().cloned().chain(new).collect())?)
        })
        .await
    }

    /// Makes a key the most preferred one. This is always safe: members that lack it get another one.
    #[doc(alias = "set_primary_key")]
    pub async fn prefer(&self, id: KeyId) -> Result<(), KeyringError> {
        self.update_keys(|set| {
            let (key, mut others) = split_key_from_key_set(set, id)?;
            others.insert(0, key);
            Ok(set.with_keys(others)?)
        })
        .await
    }

    /// Removes a key, but not the last one. Processes without another key of this node are refused from now on, and
    /// their streams are closed after 3 s.
    pub async fn remove(&self, id: KeyId) -> Result<(), KeyringError> {
        self.update_keys(|set| Ok(set.with_keys(split_key_from_key_set(set, id)?.1)?)).await
    }

    /// Sets the mode. To give a running cluster its first key, set [`Mode::Prefer`] before that. [`Mode::Require`]
    /// needs a key.
    pub async fn set_mode(&self, mode: Mode) -> Result<(), KeyringError> {
        let lacks_key = |set: &KeySet| mode == Mode::Require && set.is_empty();
        self.update_keys(|set| if lacks_key(set) { Err(KeyError::Empty.into()) } else { Ok(set.with_mode(mode)) }).await
    }

    async fn update_keys(
        &self,
        change: impl FnOnce(&KeySet) -> Result<KeySet, KeyringError>,
    ) -> Result<(), KeyringError> {
        let members = self.members().await?;
        let mut outcome = Ok(());
        self.cluster.node.keys.send_if_modified(|set| {
            outcome = change(set)
                .and_then(|new| self.check_members_keep_common_key(set, &new, &members).map(|()| *set = new));
            outcome.is_ok()
        });
        outcome?;
        // The node takes the keys before its next input.
        self.members().await.map(drop)
    }

    fn check_members_keep_common_key(
        &self,
        old: &KeySet,
        new: &KeySet,
        members: &[MemberKeys],
    ) -> Result<(), KeyringError> {
        let reaches = |set: &KeySet, member: &MemberKeys| set.protection(&member.keys) != Protection::NoCommonKey;
        // A member whose keys are unknown may depend on any key.
        let removes = old.keys().iter().any(|key| !new.keys().contains(key));
        let is_lost = |member: &&MemberKeys| !reaches(new, member) && (removes || reaches(old, member));
        let lost: Vec<NodeId> = members.iter().filter(is_lost).map(|member| member.node.clone()).collect();
        if lost.is_empty() || self.is_forced {
            return Ok(());
        }
        Err(KeyringError::CutsOff { members: lost, keys: new.ids() })
    }
}

/// The key with this id, and the remaining keys of `set`.
fn split_key_from_key_set(set: &KeySet, id: KeyId) -> Result<(Key, Vec<Key>), KeyringError> {
    let mut keys = set.keys().to_vec();
    let at = keys.iter().position(|key| key.id() == id).ok_or(KeyringError::Unknown(id))?;
    Ok((keys.remove(at), keys))
}
