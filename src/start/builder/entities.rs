//! The entity types and job queues of a [`Builder`].

use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Builder;
use crate::cluster::role::DiskUse;
use crate::cluster::role::RoleResult;
use crate::cluster::table::KeyOwner;
use crate::configuration::ConfigError;
use crate::patterns::entity::inspection::{INSPECT_ENTITY_HANDLER, INSPECT_TYPE_HANDLER, inspect_entity, inspect_type};
use crate::patterns::entity::saved::{AlarmWork, AppState, SavedEntity, host_type, run_alarms, run_saved_shard};
use crate::patterns::entity::{
    EntityContext, EntitySpec, LIVE_KEYS_HANDLER, guard_keys, list_live_keys, run_plain_shard,
};
use crate::patterns::job::{JobContext, JobHandler, JobRecord, QueueSpec, job_handler, open_queue, rescue_jobs};
use crate::roles::{RoleSpec, worker_kind};

/// # Entities
impl Builder {
    /// Registers a type of [entities](crate::entity) whose state is not replicated, and declares its shards, so that
    /// this node can host them. A node that only calls entities need not register their type.
    ///
    /// `factory` is called when a message arrives for a key that has no running entity, and the returned future runs as
    /// a task. The task should run until its [mailbox](EntityContext::mailbox) closes. If the task returns, fails or
    /// panics earlier, only that entity stops, and the next call restarts it.
    ///
    /// Equal keys must have equal encodings, so `K` must not contain a `HashMap` or a `HashSet`.
    ///
    /// # Examples
    ///
    /// ```
    /// use unisono::entity::{EntityContext, EntitySpec};
    /// use unisono::role::{Message, RoleProtocol, RoleResult};
    ///
    /// struct Greeter;
    /// impl RoleProtocol for Greeter { type Call = String; type Reply = String; type Cast = (); }
    ///
    /// async fn greeter(context: EntityContext<String>) -> RoleResult {
    ///     let mut mailbox = context.mailbox::<Greeter>();
    ///     while let Some(Message::Call(greeting, responder)) = mailbox.next().await {
    ///         responder.reply(format!("{greeting}, {}", context.key()));
    ///     }
    ///     Ok(())
    /// }
    ///
    /// # unisono::internal::example::with_builder(async |builder| {
    /// let cluster = builder.entity_kind(EntitySpec::new("greeter"), greeter).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// let reply = cluster.entity::<Greeter>("greeter", "larry")?.call("hello".into()).await?;
    /// assert_eq!(reply, "hello, larry");
    /// # Ok(()) }).unwrap();
    /// ```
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
        let hosted = Arc::clone(&spec);
        let guard = move |cluster: &_, _| drop(guard_keys::<K>(cluster, KeyOwner::PlainEntity, &hosted));
        self.factories.on_start.push(Arc::new(guard));
        let factory = Arc::new(factory);
        self.role_kind(spec.role_kind(), move |context| {
            run_plain_shard(Arc::clone(&spec), Arc::clone(&factory), context)
        })
    }

    /// Registers a type of [saved entities](crate::entity), whose state is replicated, and declares its shards, so that
    /// this node can host them. A node that only calls entities need not register their type.
    ///
    /// The entities' states are stored in the table `entity:NAME`. That table is [durable](crate::storage) if a node
    /// that hosts the type has a data directory.
    ///
    /// # Examples
    ///
    /// ```
    /// use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
    /// use unisono::role::RoleError;
    ///
    /// #[derive(Default, serde::Serialize, serde::Deserialize)]
    /// struct Account {
    ///     balance: u64,
    /// }
    ///
    /// impl SavedEntity for Account {
    ///     type Key = String;
    ///     type Call = u64;
    ///     type Reply = u64;
    ///
    ///     async fn call(&mut self, amount: u64, _: &mut SavedContext<Self>) -> Result<u64, RoleError> {
    ///         self.balance += amount;
    ///         Ok(self.balance)
    ///     }
    /// }
    ///
    /// # unisono::internal::example::with_builder(async |builder| {
    /// let cluster = builder.saved_entity::<Account>(EntitySpec::new("account")).start().await?;
    /// assert_eq!(cluster.saved_entity::<Account>("account", "larry")?.call(100).await?, 100);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn saved_entity<E: SavedEntity>(self, spec: EntitySpec) -> Self {
        self.saved_type::<E>(spec, None, run_alarms)
    }

    /// Registers a type of saved entities like [`saved_entity`](Self::saved_entity), together with shared application
    /// state, such as an HTTP client or a connection pool.
    ///
    /// The entities on this node access the state through [`app_state`](crate::entity::SavedContext::app_state).
    ///
    /// # Examples
    ///
    /// ```
    /// # use unisono::{entity::{EntitySpec, SavedContext, SavedEntity}, role::RoleError};
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)]
    /// # struct Cart { total: u64 }
    /// # struct Catalog;
    /// # impl Catalog { async fn price(&self, _: &str) -> Result<u64, RoleError> { Ok(3) } }
    /// impl SavedEntity for Cart {
    /// #   type Key = String; type Call = String; type Reply = u64;
    ///     async fn call(&mut self, item: String, context: &mut SavedContext<Self>) -> Result<u64, RoleError> {
    ///         self.total += context.app_state::<Catalog>()?.price(&item).await?;
    ///         Ok(self.total)
    ///     }
    /// }
    ///
    /// # unisono::internal::example::with_builder(async |builder| {
    /// # let catalog = Catalog;
    /// let cluster = builder.saved_entity_with::<Cart>(EntitySpec::new("cart"), catalog).start().await?;
    /// assert_eq!(cluster.saved_entity::<Cart>("cart", "larry")?.call("tea".into()).await?, 3);
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias = "with_state")]
    pub fn saved_entity_with<E: SavedEntity>(self, spec: EntitySpec, app_state: impl Send + Sync + 'static) -> Self {
        self.saved_type::<E>(spec, Some(Arc::new(app_state)), run_alarms)
    }
}

/// # Job queues
impl Builder {
    /// Registers a [job queue](crate::job) with its handler, and declares the queue's shards. This node then executes
    /// the queue's jobs and owns some of its shards. A node that only enqueues jobs need not register the queue.
    ///
    /// `handler` is called for each attempt, and the returned future runs as a task. After an error or a panic, the job
    /// is retried. A job that fails to deserialize as `J` is left to the other workers; if no worker can deserialize
    /// the job, that counts as an error.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// use unisono::job::{JobContext, QueueSpec};
    ///
    /// let (outbox, mut sent) = tokio::sync::mpsc::unbounded_channel::<String>();
    /// let builder = builder.job_queue(QueueSpec::new("mail"), move |recipient: String, _: JobContext| {
    ///     let outbox = outbox.clone();
    ///     async move {
    ///         outbox.send(recipient)?; // an error causes a retry
    ///         Ok(())
    ///     }
    /// });
    /// let cluster = builder.start().await?;
    /// cluster.jobs::<String>("mail")?.enqueue(&"larry".to_owned()).await?;
    /// assert_eq!(sent.recv().await.as_deref(), Some("larry"));
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn job_queue<J, F, R>(self, spec: QueueSpec, handler: F) -> Self
    where
        J: DeserializeOwned,
        F: Fn(J, JobContext) -> R + Send + Sync + 'static,
        R: Future<Output = RoleResult> + Send + 'static,
    {
        let handler = job_handler(&spec.name, handler);
        self.queue(spec, Some(handler))
    }

    /// Registers a [job queue](crate::job) whose jobs this node stores but does not execute.
    ///
    /// The node can then enqueue jobs while no worker is running. The jobs are replicated, and execute once a worker
    /// joins.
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
        let open = move |cluster: &_, disk| open_queue(cluster, &spec, disk != DiskUse::NoDataDir, handler.clone());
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
        if spec.waits_for_disk == Some(true) {
            self.factories.disk_types.insert(spec.name.clone());
        }
        spec.is_saved = true;
        let spec = Arc::new(spec);
        let hosted = Arc::clone(&spec);
        let host = move |cluster: &_, disk| host_type::<E>(cluster, &hosted, disk);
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
                    handlers.add(LIVE_KEYS_HANDLER.into(), list_live_keys);
                    handlers.add(INSPECT_ENTITY_HANDLER.into(), inspect_entity);
                    handlers.add(INSPECT_TYPE_HANDLER.into(), inspect_type);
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
