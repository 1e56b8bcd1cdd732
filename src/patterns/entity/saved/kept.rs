//! The versions that lost a conflict. They stay in a table until an operator dismisses them.

use bytes::Bytes;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Deserializer, Serialize};

use super::behaviour::SavedEntity;
use crate::cluster::handle::Cluster;
use crate::cluster::table::{Table, TableConfig, TableError, WriteError};
use crate::values::entity_state::kept_row::{KeptKey, kept_table_name};
use crate::values::entity_state::saved::SavedVersion;
use crate::values::{Encoding, Lww, Named, RowError, decode_key};

const MAX_LISTED_IDS: usize = 100;

/// A conflicting version of a saved entity: a state that lost to another, for example after a network partition, and is
/// stored for review. Returned by [`Cluster::kept_versions`].
#[derive(Debug)]
#[non_exhaustive]
pub struct KeptVersion<K, E> {
    /// The version's key in the table of conflicting versions. Pass it to [`Cluster::dismiss_kept_version`].
    pub id: String,
    /// The key of the entity.
    pub key: K,
    /// The version's state: `Ok(None)` if this version deleted the entity, or an error if the state failed to
    /// deserialize.
    pub state: Result<Option<E>, RowError>,
}

/// The table of one type.
pub(crate) struct KeptVersions(Table<String, Lww<AnyValue, Named>>);

/// Reads any value with names, and keeps nothing of it.
#[derive(Serialize)]
pub(super) struct AnyValue;

impl<'de> Deserialize<'de> for AnyValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        IgnoredAny::deserialize(deserializer).map(|_| Self)
    }
}

#[derive(Deserialize)]
struct KeyField<K> {
    key: K,
}

#[derive(Deserialize)]
struct StateField<E> {
    state: Option<E>,
}

#[derive(Deserialize)]
struct EncodedKeyField {
    encoded_key: Bytes,
}

fn key_of_row<K: DeserializeOwned>(row: &[u8]) -> Result<K, RowError> {
    match Named::value(row) {
        Ok(EncodedKeyField { encoded_key }) => decode_key(&encoded_key),
        Err(_) => Named::value(row).map(|KeyField { key }| key),
    }
}

impl KeptVersions {
    pub(super) fn open(cluster: &Cluster, entity: &str, is_durable: bool) -> Result<Self, TableError> {
        let config = TableConfig::new(kept_table_name(entity));
        cluster.table(if is_durable { config.durable() } else { config }).map(Self)
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// The first ids of the versions of one key, in any of these forms.
    pub(super) fn ids_of(&self, forms: [KeptKey<'_>; 2]) -> Vec<String> {
        let starts = forms.map(KeptKey::row_start);
        let is_of_key = |id: &String| {
            self.0.get_encoded(id).is_some_and(|row| starts.iter().flatten().any(|start| row.starts_with(start)))
        };
        self.0.iter().map(|(id, AnyValue)| id).filter(is_of_key).take(MAX_LISTED_IDS).collect()
    }

    /// Keeps a version. `key` is encoded with names.
    pub(super) fn insert(&self, key: &[u8], version: &SavedVersion) -> Result<(), WriteError> {
        let (id, row) = KeptKey::WithNames(key).row(version)?;
        self.0.insert_encoded(&id, &row)
    }
}

/// # Saved entity conflicts
impl Cluster {
    /// Returns the conflicting versions of the given [saved entity](crate::entity#conflicts) type: states that lost a
    /// conflict, or that an [import](Self::import) skipped.
    ///
    /// These versions may contain acknowledged changes that the current state lacks.
    ///
    /// # Errors
    ///
    /// Returns a [`TableError`] if the table `entity:NAME/kept` cannot be opened.
    pub fn kept_versions<E: SavedEntity>(&self, entity: &str) -> Result<Vec<KeptVersion<E::Key, E>>, TableError> {
        self.node.context.check_synced()?;
        let KeptVersions(table) = KeptVersions::open(self, entity, false)?;
        let mut versions = Vec::new();
        for (id, AnyValue) in table.iter() {
            let Some(row) = table.get_encoded(&id) else { continue };
            let Ok(key) = key_of_row(&row) else { continue };
            let state = Named::value::<StateField<E>>(&row).map(|row| row.state);
            versions.push(KeptVersion { id, key, state });
        }
        versions.sort_by(|one, other| one.id.cmp(&other.id));
        Ok(versions)
    }

    /// Deletes, on all nodes, a version of a saved entity that lost a conflict and was kept for inspection.
    ///
    /// `entity` is the entity type, and `id` is the version's id from [`kept_versions`](Self::kept_versions). The
    /// entity's current state is unchanged. Returns whether the version existed.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if the removal fails. Nothing is changed in that case.
    pub fn dismiss_kept_version(&self, entity: &str, id: &str) -> Result<bool, WriteError> {
        let Ok(KeptVersions(table)) = KeptVersions::open(self, entity, false) else { return Ok(false) };
        Ok(table.remove(id)?.is_some())
    }
}
