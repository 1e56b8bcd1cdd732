//! Reads the states of saved entities from the rows of this node, without a call.

use super::behaviour::SavedEntity;
use super::kept::AnyValue;
use super::saved_ref::EntityKey;
use super::saved_type::states_table;
use crate::cluster::handle::Cluster;
use crate::cluster::table::{SavedTable, TableError};
use crate::values::entity_state::saved::{SAVED_LAYOUT, Saved};
use crate::values::{Encoding, Named, RowError, encode_key_for_layout};

/// Why saved states were not read.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SavedStateError {
    /// Their table, `entity:NAME`, cannot be opened.
    #[error(transparent)]
    Table(#[from] TableError),
    /// A key is too long, or a state is not of this type.
    #[error(transparent)]
    Row(#[from] RowError),
}

impl Cluster {
    /// The keys of this type of [saved entities](crate::entity) that have a state, as far as this node knows, in no
    /// order. It starts no entity, and takes time in proportion to all states.
    ///
    /// # Errors
    ///
    /// [`TableError`] if their table, `entity:NAME`, cannot be opened.
    pub fn saved_keys<E: SavedEntity>(&self, entity: &str) -> Result<Vec<E::Key>, TableError> {
        let states = self.table::<E::Key, Saved<AnyValue>>(states_table(entity))?;
        Ok(states.iter().filter_map(|(key, state)| state.and(Some(key))).collect())
    }

    /// The state of a [saved entity](crate::entity) as this node holds it; `None` if it has none. This starts no
    /// entity, and the node need not have registered the type.
    ///
    /// **The state may be a moment old, or have a change that is not safe yet.** So it may lack a call that has just
    /// returned. Use it for pages and reports, and call the entity to decide anything.
    ///
    /// # Errors
    ///
    /// [`SavedStateError`].
    pub fn saved_state<E: SavedEntity>(
        &self,
        entity: &str,
        key: &(impl EntityKey<E::Key> + ?Sized),
    ) -> Result<Option<E>, SavedStateError> {
        let table = self.table::<E::Key, Saved<AnyValue>>(states_table(entity))?;
        Ok(read_state(&table.into(), key)?)
    }

    /// The [`saved_state`](Self::saved_state) of each of the [`saved_keys`](Self::saved_keys). They are not of one
    /// instant.
    ///
    /// # Errors
    ///
    /// [`SavedStateError`], also if only one state does not decode. The others can then be read by their keys.
    pub fn saved_states<E: SavedEntity>(&self, entity: &str) -> Result<Vec<(E::Key, E)>, SavedStateError> {
        let table = self.table::<E::Key, Saved<AnyValue>>(states_table(entity))?.into();
        let mut states = Vec::new();
        for key in self.saved_keys::<E>(entity)? {
            if let Some(state) = read_state(&table, &key)? {
                states.push((key, state));
            }
        }
        Ok(states)
    }
}

fn read_state<E: SavedEntity>(
    table: &SavedTable,
    key: &(impl serde::Serialize + ?Sized),
) -> Result<Option<E>, RowError> {
    let version = table.version(&encode_key_for_layout(key, Some(SAVED_LAYOUT))?);
    version.and_then(|version| version.state).map(|state| Named::value(&state)).transpose()
}
