//! [`Keyring`]: the keys of a running node.

use std::time::Duration;

use super::Cluster;
use super::error::format_truncated_list;
use crate::driver::Ended;
use crate::encryption::{Key, KeyError, KeyId, KeySet, Mode, Protection};
use crate::engine::{Command, MemberKeys, Reply};
use crate::id::NodeId;

/// A handle for reading and changing a running node's cluster keys, returned by [`Cluster::keyring`].
///
/// A change applies to this node only, and lasts until the process exits or its key file changes. Keys are never sent
/// to other nodes or stored, so also update the configuration for the next start. To
/// [rotate](crate::security#key-rotation) a key, add the new one on all nodes, await [`Cluster::converged`], and remove
/// the old one.
///
/// A change is effective when its call returns. A change that fails with a [`KeyringError`] has no effect.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_builder(async |builder| {
/// use unisono::security::Key;
///
/// let (old, new) = (Key::generate()?, Key::generate()?);
/// let cluster = builder.key(old.clone()).start().await?;
/// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
/// let keyring = cluster.keyring();
///
/// keyring.add(new.clone()).await?;
/// assert_eq!(keyring.ids(), [old.id(), new.id()]);
/// keyring.remove(old.id()).await?;
/// assert_eq!(keyring.ids(), [new.id()]);
/// # Ok(()) }).unwrap();
/// ```
#[derive(Clone, Debug)]
pub struct Keyring {
    cluster: Cluster,
    is_forced: bool,
}

/// The error returned by the methods of [`Keyring`]. The node's keys are unchanged.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KeyringError {
    /// The key list would be empty or too long, or would contain the same key id twice.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// This node holds no key with this id.
    #[error("this node has no cluster key with id {0}; `Keyring::ids` lists its keys")]
    Unknown(KeyId),
    /// The change would lock out live members, because they are not known to hold any of the remaining keys.
    #[error(
        "after this change, {} would share no cluster key with this node, which would hold {}; add a shared key on \
         those members first, or use `Keyring::forced`",
        format_truncated_list(members),
        KeyId::format_list(keys)
    )]
    CutsOff {
        /// The members that would be locked out.
        members: Vec<NodeId>,
        /// The ids of the keys that this node would hold after the change.
        keys: Vec<KeyId>,
    },
    /// This node has stopped.
    #[error("this node has stopped: {0}; pass the keys to the next node when you start it")]
    Gone(Ended),
}

/// # Cluster keys
impl Cluster {
    /// Returns a handle for reading and changing this node's cluster keys at run time.
    ///
    /// The handle does not keep the node running. See [`Keyring`] for an example.
    pub fn keyring(&self) -> Keyring {
        Keyring { cluster: self.clone_non_owning(), is_forced: false }
    }
}

impl Keyring {
    /// Returns the ids of this node's cluster keys, most preferred first.
    pub fn ids(&self) -> Vec<KeyId> {
        self.cluster.node.keys.borrow().ids()
    }

    /// Returns the encryption mode, which decides whether this node accepts unencrypted traffic. The mode has no effect
    /// while the node has no key.
    pub fn mode(&self) -> Mode {
        self.cluster.node.keys.borrow().mode()
    }

    /// Returns a handle that applies changes even if they lock out live members. Use it if a key has leaked.
    #[must_use]
    pub fn forced(&self) -> Self {
        Self { is_forced: true, ..self.clone() }
    }

    /// Returns, for each other member that is not Down, which keys it holds and whether traffic with it is encrypted.
    ///
    /// A member announces a key change immediately, and again with each datagram.
    ///
    /// # Errors
    ///
    /// Returns [`KeyringError::Gone`] if this node has stopped.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn members(&self) -> Result<Vec<MemberKeys>, KeyringError> {
        let members = |reply| if let Reply::Keys(members) = reply { Some(members) } else { None };
        let asked = self.cluster.query_engine(Duration::MAX, |request| Command::Keys { request }, members).await;
        asked.map_err(|_| KeyringError::Gone(self.cluster.node.context.node_end_reason()))
    }

    /// Replaces all of this node's cluster keys with one to four keys, most preferred first.
    ///
    /// # Errors
    ///
    /// - [`KeyringError::Key`] if there are no keys, more than four, or two with the same id.
    /// - [`KeyringError::CutsOff`] if the change would lock out a live member, unless the handle is
    ///   [forced](Self::forced).
    /// - [`KeyringError::Gone`] if this node has stopped.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the change is applied either completely or not at all.
    pub async fn set(&self, keys: impl IntoIterator<Item = Key>) -> Result<(), KeyringError> {
        let keys = keys.into_iter().collect();
        self.update_keys(|set| Ok(set.with_keys(keys)?)).await
    }

    /// Adds a cluster key with the lowest preference. Does nothing if this node already holds the key.
    ///
    /// # Errors
    ///
    /// - [`KeyringError::Key`] if this node already holds four keys, or a different key with the same id.
    /// - [`KeyringError::CutsOff`] if the change would lock out a live member, unless the handle is
    ///   [forced](Self::forced).
    /// - [`KeyringError::Gone`] if this node has stopped.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the change is applied either completely or not at all.
    pub async fn add(&self, key: Key) -> Result<(), KeyringError> {
        self.update_keys(|set| {
            let new = (!set.keys().contains(&key)).then_some(key);
            Ok(set.with_keys(set.keys().iter().cloned().chain(new).collect())?)
        })
        .await
    }

    /// Makes the key with this id the most preferred one. This is always safe: traffic with members that lack the key
    /// uses another key.
    ///
    /// # Errors
    ///
    /// - [`KeyringError::Unknown`] if this node holds no key with this id.
    /// - [`KeyringError::Gone`] if this node has stopped.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the change is applied either completely or not at all.
    #[doc(alias = "set_primary_key")]
    pub async fn prefer(&self, id: KeyId) -> Result<(), KeyringError> {
        self.update_keys(|set| {
            let (key, mut others) = split_key_from_key_set(set, id)?;
            others.insert(0, key);
            Ok(set.with_keys(others)?)
        })
        .await
    }

    /// Removes the cluster key with this id.
    ///
    /// Processes that share no other key with this node are rejected from now on, and their TCP connections are closed
    /// after 3 s.
    ///
    /// # Errors
    ///
    /// - [`KeyringError::Unknown`] if this node holds no key with this id.
    /// - [`KeyringError::Key`] if the key is this node's last one.
    /// - [`KeyringError::CutsOff`] if the change would lock out a live member, unless the handle is
    ///   [forced](Self::forced).
    /// - [`KeyringError::Gone`] if this node has stopped.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the change is applied either completely or not at all.
    pub async fn remove(&self, id: KeyId) -> Result<(), KeyringError> {
        self.update_keys(|set| Ok(set.with_keys(split_key_from_key_set(set, id)?.1)?)).await
    }

    /// Sets the encryption mode, which decides whether this node accepts unencrypted traffic.
    ///
    /// To enable encryption on a running cluster, set [`Mode::Prefer`] before you add the first key.
    ///
    /// # Errors
    ///
    /// - [`KeyringError::Key`] if the mode is [`Mode::Require`] and this node has no key, or [`Mode::Off`] and it has
    ///   one.
    /// - [`KeyringError::CutsOff`] if the change would lock out a live member, unless the handle is
    ///   [forced](Self::forced).
    /// - [`KeyringError::Gone`] if this node has stopped.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the change is applied either completely or not at all.
    pub async fn set_mode(&self, mode: Mode) -> Result<(), KeyringError> {
        let change = |set: &KeySet| match mode {
            Mode::Require if set.is_empty() => Err(KeyError::Empty.into()),
            Mode::Off if !set.is_empty() => Err(KeyError::ModeOff.into()),
            _ => Ok(set.with_mode(mode)),
        };
        self.update_keys(change).await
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
