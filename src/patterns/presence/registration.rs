//! Unique entries: the latest registration of a key wins, and the guards of the others learn that they have lost.
//!
//! A unique entry is an ordinary row whose number is its rank, so all nodes choose the same winner among the entries
//! that they show. Only its own node decides that an entry has lost, and then removes the row.

use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::row::PresenceId;
use super::typed::{Presence, Tracked, encode_group, encode_value};
use crate::cluster::table::WriteError;
use crate::driver::WatchReceiver;
use crate::id::NodeId;
use crate::values::BorrowKey;
use crate::values::codec::message::decode_entry;

/// The guard of a [unique entry](Presence::register). Dropping it removes this entry, and never a later one.
///
/// Like a [`Tracked`], it can be dropped on any thread, and does not keep its node alive.
#[must_use = "the entry is removed when this is dropped"]
pub struct Registration<V> {
    entry: Tracked<V>,
    has_lost: WatchReceiver<bool>,
}

/// The winning unique entry of a key, as returned by [`Presence::lookup`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Registered<V> {
    /// The entry's id.
    pub id: PresenceId,
    /// The node that holds the entry's guard. Pass it to [`Cluster::on_node`](crate::Cluster::on_node).
    pub node: NodeId,
    /// The entry's value.
    pub value: V,
}

/// # Unique entries
impl<G, V: Serialize + DeserializeOwned + 'static> Presence<G, V> {
    /// Adds a [unique entry](crate::presence#unique-entries), which replaces the earlier one of this key on all nodes.
    ///
    /// The key is a group. `list`, `count` and `watch` show its winning unique entry, beside any entries from
    /// [`track`](Self::track).
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`track`](Self::track). After an error, the earlier entry stays.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let connections = cluster.presence::<String, u32>("connections")?;
    /// let old = connections.register("lamp", &1)?;
    /// let new = connections.register("lamp", &2)?; // on any node
    /// old.lost().await; // time to close the old socket
    /// drop(old);
    ///
    /// let found = connections.lookup("lamp").ok_or("not connected")?;
    /// assert_eq!((found.value, &found.node), (2, cluster.node()));
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias("track_unique", "Registry"))]
    pub fn register<Q>(&self, key: &Q, value: &V) -> Result<Registration<V>, WriteError>
    where
        G: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let value = encode_value(value, self.is_named)?;
        let (guard, has_lost) = self.shared.register(&encode_group(key)?, &value)?;
        Ok(Registration { entry: Tracked::new(guard, self.is_named), has_lost })
    }

    /// Returns the winning [unique entry](Self::register) of a key, with its node.
    ///
    /// The read is local. It returns `None` if this node shows no such entry, or if the value fails to deserialize.
    #[doc(alias = "whereis")]
    pub fn lookup<Q>(&self, key: &Q) -> Option<Registered<V>>
    where
        G: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let key = encode_group(key).ok()?;
        let (id, node, value) = {
            let state = self.shared.read();
            let (id, value) = state.winner(&key)?;
            (id, state.visibility.node_of(id.replica)?.clone(), value.clone())
        };
        Some(Registered { id, node, value: self.shared.reader.ok_or_skip(decode_entry(&value))? })
    }
}

impl<V: Serialize + DeserializeOwned> Registration<V> {
    /// Replaces the entry's value. This is no new registration: it has no effect once the entry has lost.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Tracked::update`].
    pub fn update(&self, value: &V) -> Result<(), WriteError> {
        self.entry.update(value)
    }
}

impl<V> Registration<V> {
    /// Completes once this node has seen a later registration of the key, or has stopped. The entry never returns.
    ///
    /// The future does not borrow the guard, and also completes when the guard is dropped. It is cancel safe.
    #[doc(alias = "replaced")]
    pub fn lost(&self) -> impl Future<Output = ()> + Send + use<V> {
        let (has_lost, ended) = (self.has_lost.clone(), self.entry.guard.presence.context.membership_end_signal());
        async move {
            tokio::select! {
                biased;
                _ = has_lost.wait_for(|has_lost| *has_lost) => {}
                _ = ended.wait_for(|ended| *ended) => {}
            }
        }
    }

    /// Returns whether [`lost`](Self::lost) would complete immediately.
    pub fn has_lost(&self) -> bool {
        self.has_lost.get() || self.entry.guard.presence.context.node_end_reason_if_ended().is_some()
    }

    /// Returns the entry's id; see [`Tracked::id`].
    pub fn id(&self) -> PresenceId {
        self.entry.id()
    }
}

impl<V> fmt::Debug for Registration<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Registration").field("id", &self.id()).field("has_lost", &self.has_lost()).finish()
    }
}
