//! Reads the states of saved entities from the rows of this node, without a call.

use super::behaviour::SavedEntity;
use super::kept::AnyValue;
use super::saved_ref::EntityKey;
use super::saved_type::states_table;
use crate::cluster::handle::Cluster;
use crate::cluster::table::{Rows, SavedTable, TableError, Watch};
use crate::values::entity_state::saved::{SAVED_LAYOUT, Saved, SavedVersion};
use crate::values::{Encoding, Named, RowError, encode_key_for_layout};

/// An error from reading saved entity states with [`Cluster::saved_state`].
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SavedStateError {
    /// The entity type's table, `entity:NAME`, cannot be opened, or this node has not synced yet.
    #[error(transparent)]
    Table(#[from] TableError),
    /// A key is too long, or a state failed to deserialize as the requested type.
    #[error(transparent)]
    Row(#[from] RowError),
}

/// # Saved entity state
impl Cluster {
    /// Returns the keys of all [saved entities](crate::entity) of the given type that have a state in the local
    /// replica, in arbitrary order.
    ///
    /// This method starts no entity, and takes time proportional to the number of states.
    ///
    /// # Errors
    ///
    /// Returns a [`TableError`] if the table `entity:NAME` cannot be opened, or this node has not synced yet.
    pub fn saved_keys<E: SavedEntity>(&self, entity: &str) -> Result<Vec<E::Key>, TableError> {
        self.node.context.check_synced()?;
        let states = self.table::<E::Key, Saved<AnyValue>>(states_table(entity))?;
        Ok(states.iter().filter_map(|(key, state)| state.and(Some(key))).collect())
    }

    /// Reads the state of a [saved entity](crate::entity) from the local replica. Returns `None` if there is no state.
    ///
    /// This method starts no entity, and this node need not have registered the entity type.
    ///
    /// **The state may be slightly stale, or include a change that is not yet safely replicated.** It may not reflect a
    /// call that has just returned. Use it for dashboards and reports, and call the entity to make decisions.
    ///
    /// # Errors
    ///
    /// Returns a [`SavedStateError`] if the table cannot be opened, the key is too long, or the state fails to
    /// deserialize.
    ///
    /// # Examples
    ///
    /// ```
    /// # use unisono::{entity::{EntitySpec, SavedContext, SavedEntity}, role::RoleError};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)]
    /// # struct Account { balance: u64 }
    /// # impl SavedEntity for Account {
    /// #     type Key = String; type Call = u64; type Reply = ();
    /// #     async fn call(&mut self, amount: u64, _: &mut SavedContext<Self>) -> Result<(), RoleError> {
    /// #         self.balance += amount;
    /// #         Ok(())
    /// #     }
    /// # }
    /// # unisono::internal::example::with_builder(async |builder| {
    /// # let cluster = builder.saved_entity::<Account>(EntitySpec::new("account").shards(8)).start().await?;
    /// cluster.saved_entity::<Account>("account", "ada")?.call(100).await?; // a deposit
    ///
    /// let ada = cluster.saved_state::<Account>("account", "ada")?;
    /// assert_eq!(ada.map(|account| account.balance), Some(100));
    /// assert!(cluster.saved_state::<Account>("account", "bob")?.is_none());
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn saved_state<E: SavedEntity>(
        &self,
        entity: &str,
        key: &(impl EntityKey<E::Key> + ?Sized),
    ) -> Result<Option<E>, SavedStateError> {
        Ok(read_state(&self.synced_states::<E>(entity)?, key)?)
    }

    /// Reads the key and [state](Self::saved_state) of every saved entity of the given type from the local replica. The
    /// result is not a point-in-time snapshot.
    ///
    /// A state that fails to deserialize, as after a rollback, is listed with its error.
    ///
    /// # Errors
    ///
    /// Returns a [`TableError`] if the table cannot be opened, or this node has not synced yet.
    #[expect(clippy::type_complexity, reason = "an alias would hide the two levels of errors")]
    pub fn saved_states<E: SavedEntity>(&self, entity: &str) -> Result<Vec<(E::Key, Result<E, RowError>)>, TableError> {
        let table = self.synced_states::<E>(entity)?;
        let with_state = |key| read_state(&table, &key).transpose().map(|state| (key, state));
        Ok(self.saved_keys::<E>(entity)?.into_iter().filter_map(with_state).collect())
    }

    /// Returns the [state](Self::saved_state) of a saved entity, and a watch that reports each later change of it.
    ///
    /// The watch starts no entity, and follows the local replica. It skips failed calls, and changes that only move the
    /// alarm. A [`Change`](crate::table::Change) without `new` is a deletion. Rapid changes may be coalesced, and a
    /// state that fails to deserialize is skipped.
    ///
    /// **The watch always ends at what `saved_state` returns, so the state can go back** after a failover, a conflict
    /// or a restore. After [`Lagged`](crate::table::Lagged), call this method again.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`saved_state`](Self::saved_state).
    ///
    /// # Examples
    ///
    /// ```
    /// # use unisono::{entity::{EntitySpec, SavedContext, SavedEntity}, role::RoleError};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)]
    /// # struct Account { balance: u64 }
    /// # impl SavedEntity for Account {
    /// #     type Key = String; type Call = u64; type Reply = ();
    /// #     async fn call(&mut self, amount: u64, _: &mut SavedContext<Self>) -> Result<(), RoleError> {
    /// #         self.balance += amount;
    /// #         Ok(())
    /// #     }
    /// # }
    /// # unisono::internal::example::with_builder(async |builder| {
    /// # let cluster = builder.saved_entity::<Account>(EntitySpec::new("account").shards(8)).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// let (now, mut changes) = cluster.watch_saved_state::<Account>("account", "ada")?;
    /// assert!(now.is_none());
    ///
    /// cluster.saved_entity::<Account>("account", "ada")?.call(100).await?; // on any node
    /// let change = changes.next().await.ok_or("the node has stopped")??;
    /// assert_eq!(change.new.map(|account| account.balance), Some(100));
    /// # Ok(()) }).unwrap();
    /// ```
    #[expect(clippy::type_complexity, reason = "the pair is that of `Table::watch_key`")]
    pub fn watch_saved_state<E: SavedEntity>(
        &self,
        entity: &str,
        key: &(impl EntityKey<E::Key> + ?Sized),
    ) -> Result<(Option<E>, Watch<E::Key, E>), SavedStateError> {
        let key = encode_key_for_layout(key, Some(SAVED_LAYOUT))?;
        let (version, watch) = self.synced_states::<E>(entity)?.watch_state(&key);
        Ok((decode_state(version)?, watch))
    }

    /// Returns the states of all saved entities of the given type, and a watch that continues from them without a gap.
    ///
    /// The watch behaves like that of [`watch_saved_state`](Self::watch_saved_state). States that fail to deserialize
    /// are skipped; [`saved_states`](Self::saved_states) lists them.
    ///
    /// # Errors
    ///
    /// Returns a [`TableError`] if the table cannot be opened, or this node has not synced yet.
    #[expect(clippy::type_complexity, reason = "the pair is that of `Table::watch_with_rows`")]
    pub fn watch_saved_states<E: SavedEntity>(
        &self,
        entity: &str,
    ) -> Result<(Rows<E::Key, E>, Watch<E::Key, E>), TableError> {
        Ok(self.synced_states::<E>(entity)?.watch_states())
    }

    fn synced_states<E: SavedEntity>(&self, entity: &str) -> Result<SavedTable, TableError> {
        self.node.context.check_synced()?;
        Ok(self.table::<E::Key, Saved<AnyValue>>(states_table(entity))?.into())
    }
}

fn read_state<E: SavedEntity>(
    table: &SavedTable,
    key: &(impl serde::Serialize + ?Sized),
) -> Result<Option<E>, RowError> {
    decode_state(table.version(&encode_key_for_layout(key, Some(SAVED_LAYOUT))?))
}

fn decode_state<E: SavedEntity>(version: Option<SavedVersion>) -> Result<Option<E>, RowError> {
    version.and_then(|version| version.state).map(|state| Named::value(&state)).transpose()
}
