//! The entity types of a [`Builder`].

use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Builder;
use crate::cluster::role::RoleResult;
use crate::patterns::entity::{EntityContext, EntitySpec, run_shard};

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
        match spec.shard_specs() {
            Ok(shards) => self.factories.shards.extend(shards),
            Err(error) => {
                self.factories.entity_error.get_or_insert(error);
                return self;
            }
        }
        let (spec, factory) = (Arc::new(spec), Arc::new(factory));
        self.role_kind(spec.role_kind(), move |context| run_shard(Arc::clone(&spec), Arc::clone(&factory), context))
    }
}
