//! The entity types and job queues of a [`Builder`].

use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Builder;
use crate::cluster::role::RoleResult;
use crate::configuration::ConfigError;
use crate::patterns::entity::inspection::{INSPECT_ENTITY_HANDLER, INSPECT_TYPE_HANDLER, inspect_entity, inspect_type};
use crate::patterns::entity::saved::{AlarmWork, AppState, SavedEntity, host_type, run_alarms, run_saved_shard};
use crate::patterns::entity::{EntityContext, EntitySpec, LIVE_KEYS_HANDLER, list_live_keys, run_plain_shard};
use crate::patterns::job::{JobContext, JobHandler, JobRecord, QueueSpec, job_handler, open_queue, rescue_jobs};
use crate::roles::{RoleSpec, worker_kind};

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
    pub fn saved_entity<E: SavedEntity>(self, spec: EntitySpec) -> Self {
        self.saved_type::<E>(spec, None, run_alarms)
    }

    /// As [`saved_entity`](Self::saved_entity), with a value of the application, such as an HTTP client or a pool. The
    /// entities on this node get it from [`app_state`](crate::entity::SavedContext::app_state).
    ///
    /// ```
    /// # use unisono::{Cluster, entity::{EntitySpec, SavedContext, SavedEntity}, role::RoleError};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)]
    /// # struct Cart { total: u64 }
    /// # struct Catalog;
    /// # impl Catalog { async fn price(&self, _: &str) -> Result<u64, RoleError> { Ok(3) } }
    /// impl SavedEntity for Cart {
    /// #   type Key = String; type Call = String; type Reply = ();
    ///     async fn call(&mut self, item: String, context: &mut SavedContext<Self>) -> Result<(), RoleError> {
    ///         self.total += context.app_state::<Catalog>()?.price(&item).await?;
    ///         Ok(())
    ///     }
    /// }
    ///
    /// # let catalog = Catalog;
    /// let builder = Cluster::builder().saved_entity_with::<Cart>(EntitySpec::new("cart"), catalog);
    /// ```
    #[doc(alias = "with_state")]
    pub fn saved_entity_with<E: SavedEntity>(self, spec: EntitySpec, app_state: impl Send + Sync + 'static) -> Self {
        self.saved_type::<E>(spec, Some(Arc::new(app_state)), run_alarms)
    }

    /// Registers a [job queue](crate::job), and declares its shards. This node then runs its jobs, and keeps a share of
    /// them. A node that only enqueues them does not need this.
    ///
    /// The handler is called for each attempt, and its future runs as a task. After an error or a panic, the job is
    /// tried again. A job that does not decode as `J` is left to the other workers; if none can decode it, that
    /// counts as an error.
    pub fn job_queue<J, F, R>(self, spec: QueueSpec, handler: F) -> Self
    where
        J: DeserializeOwned,
        F: Fn(J, JobContext) -> R + Send + Sync + 'static,
        R: Future<Output = RoleResult> + Send + 'static,
    {
        self.queue(spec, Some(job_handler(handler)))
    }

    /// Registers a [job queue](crate::job) whose jobs this node keeps, but does not run. So it can enqueue them while
    /// no worker is there: they are safe, and run when one comes.
    #[doc(alias = "producer")]
    pub fn job_queue_without_handler(self, spec: QueueSpec) -> Self {
        self.queue(spec, None)
    }

    fn queue(mut self, spec: QueueSpec, handler: Option<Arc<JobHandler>>) -> Self {
        let entities = match spec.entity_spec() {
            Ok(entities) => entities,
            Err(error) => {
                self.factories.entity_error.get_or_insert(error);
                return self;
            }
        };
        if handler.is_some() {
            self = self.role_kind(worker_kind(&entities.name), |_| async {
                Err("this role kind only marks a node as a job worker, and cannot run as a role".into())
            });
        }
        self = self.saved_type::<JobRecord>(entities, None, rescue_jobs);
        let open = move |cluster: &_, is_durable| open_queue(cluster, &spec, is_durable, handler.clone());
        self.factories.on_start.push(Arc::new(open));
        self
    }

    fn saved_type<E: SavedEntity>(
        mut self,
        mut spec: EntitySpec,
        app_state: Option<AppState>,
        alarm_work: AlarmWork,
    ) -> Self {
        if !self.declare_shards(spec.saved_shard_specs()) {
            return self;
        }
        if spec.waits_for_disk {
            self.factories.disk_types.insert(spec.name.clone());
        }
        spec.is_saved = true;
        let spec = Arc::new(spec);
        let hosted = Arc::clone(&spec);
        let host = move |cluster: &_, is_durable| host_type::<E>(cluster, &hosted, is_durable);
        self.factories.on_start.push(Arc::new(host));
        // Only the factory holds `app_state`, and ends with the node: the state may hold the `Cluster`.
        self.role_kind(spec.role_kind(), move |context| {
            run_saved_shard::<E>(Arc::clone(&spec), app_state.clone(), alarm_work, context)
        })
    }

    /// Returns whether the shards are valid. If not, the start of the node returns the error.
    fn declare_shards(&mut self, shards: Result<Vec<RoleSpec>, ConfigError>) -> bool {
        match shards {
            Ok(shards) => {
                if self.factories.shards.is_empty() {
                    let handlers = &mut self.factories.handlers;
                    handlers.add(LIVE_KEYS_HANDLER.to_owned(), list_live_keys);
                    handlers.add(INSPECT_ENTITY_HANDLER.to_owned(), inspect_entity);
                    handlers.add(INSPECT_TYPE_HANDLER.to_owned(), inspect_type);
                }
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
