//! The entity types of a [`Builder`].

use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Builder;
use crate::cluster::role::RoleResult;
use crate::configuration::ConfigError;
use crate::patterns::entity::saved::{SavedEntity, host_type, run_saved_shard};
use crate::patterns::entity::{EntityContext, EntitySpec, run_plain_shard};
use crate::roles::RoleSpec;

impl Builder {
    /// Registers a type of [entities](crate::entity), and declares its shards. This node can then host them. A node
    /// that only calls entities does not need this.
    ///
    /// The factory is called for a key that has a call and no entity, and its future runs as a task. The task should
    /// run until its [mailbox](EntityContext::mailbox) ends. If it returns, fails or panics before that, only this
    /// entity ends, and the next call starts it again.
    ///
    /// Equal keys must have equal encodings, so `K` must not contain a `HashMap` or a `HashSet`.
    pub fn entity_kind<K, F, R>(mut self, spec: EntitySpec, factory: F) -> Self
    where
        K: Serialize + DeserializeOwned + Send + 'static,
        F: Fn(EntityContext<K>) -> R + Send + Sync + 'static,
        R: Future<Output = RoleResult> + Send + 'static,
    {
        if !self.declare_shards(spec.plain_shard_specs()) {
            return self;
        }
        let spec = Arc::new(spec);
        let factory = Arc::new(factory);
        self.role_kind(spec.role_kind(), move |context| {
            run_plain_shard(Arc::clone(&spec), Arc::clone(&factory), context)
        })
    }

    /// Registers a type of [saved entities](crate::entity), and declares its shards. This node can then host them. A
    /// node that only calls them does not need this.
    ///
    /// The states are the table `entity:NAME`. It is [durable](crate::storage) if a node that hosts the type has a data
    /// directory.
    pub fn saved_entity<E: SavedEntity>(mut self, spec: EntitySpec) -> Self {
        if !self.declare_shards(spec.saved_shard_specs()) {
            return self;
        }
        if spec.waits_for_disk {
            self.factories.needs_data_dir.get_or_insert_with(|| spec.name.clone());
        }
        let name = spec.name.clone();
        self.factories.on_start.push(Arc::new(move |cluster, is_durable| host_type::<E>(cluster, &name, is_durable)));
        let spec = Arc::new(spec);
        self.role_kind(spec.role_kind(), move |context| run_saved_shard::<E>(Arc::clone(&spec), context))
    }

    /// Returns whether the shards are valid. If not, the start of the node returns the error.
    fn declare_shards(&mut self, shards: Result<Vec<RoleSpec>, ConfigError>) -> bool {
        match shards {
            Ok(shards) => {
                self.factories.shards.extend(shards);
                true
            }
            Err(error) => {
                self.factories.entity_error.get_or_insert(error);
                false
            }
        }
    }
}
