//! Which tool fits which task, and how each tool behaves in a crash or a network partition.
//!
//! | You need | Use | Guarantee |
//! |---|---|---|
//! | data that every node reads and writes | a [table] | Replicas are eventually consistent. |
//! | data that survives a full-cluster restart | a [durable table] | The rows are also on disk. |
//! | a singleton or other long-running task | a [role] | The task fails over to another node. |
//! | an actor with its state in a table | a [server] | A reply waits for a copy of the writes. |
//! | state for each cart, account or device | a [saved entity] | A change is saved before the reply. |
//! | a virtual actor per key, without saved state | a [plain entity] | The first call starts it. |
//! | background work with retries | a [job] | It runs at least once. |
//! | scheduled work | a [timer] | The latest due tick runs. |
//! | publish/subscribe | a [topic] | Delivery is at-most-once, and losses are reported. |
//! | to know who is online | a [presence] | An entry disappears when its node stops. |
//! | to find the node that holds a connection | a [unique entry] | The latest registration of a key wins. |
//! | the least busy node | [load signals] | Every node knows the recent load of all nodes. |
//!
//! There are recipes for [leader election](crate::recipes#leader-election), [a cache](crate::recipes#a-cache),
//! [a rate limiter](crate::recipes#a-rate-limiter), [a client pool](crate::recipes#a-client-pool) and
//! [a connection registry](crate::recipes#a-connection-registry), which replaces Horde's `Registry`, Swarm or syn.
//!
//! # Failure behaviour
//!
//! In a *crash*, one node stops abruptly. In a *network partition*, groups of nodes cannot reach each other, and each
//! side keeps working. These outcomes assume default settings.
//!
//! | Tool | After a crash | During a partition |
//! |---|---|---|
//! | table | Unreplicated writes are lost. | Of two writes to one [`Lww`] row, the later wins. |
//! | durable table | Unreplicated writes that reached the disk reappear when the node restarts. | It behaves like any table. |
//! | role, plain entity | In-memory state is lost, and in-flight calls fail. | Each side runs its own instance (split brain). |
//! | server | No acknowledged write is lost. | Each side runs its own instance; their writes merge as in a table. |
//! | saved entity | No acknowledged change is lost. | The sides write conflicting versions, and both are kept. |
//! | job, timer | Started work may run again. | Each side runs the job or tick. |
//! | topic | Unsent messages are lost. | Messages do not reach the other side. |
//! | presence | The crashed node's entries disappear. | Each side sees only its own entries. |
//! | load signals | The node can be chosen until its crash is detected. | Each side chooses among its own nodes. |
//!
//! # If two tools seem to fit
//!
//! - **Table or entity?** Start with a table: any node reads and writes it locally, and a [`Counter`] or a [`Set`]
//!   merges concurrent writes. Use a saved entity if updates to one key must be serialized.
//! - **Role or entity?** A role is a task that you name in advance, such as a queue consumer. Entities suit large,
//!   dynamic sets of keys.
//! - **Job or load-balanced call?** A job waits for a free worker, and is retried. If a caller is waiting for the
//!   result, let [`allocate_spread`](crate::Cluster::allocate_spread) choose a node by CPU, memory and your own
//!   signals, and call that node with [`on_node`](crate::Cluster::on_node).
//! - **Topic or table?** A topic keeps no history. If late subscribers need the data, write it to a table and
//!   [watch the table](crate::Table::watch).
//! - **Timer, alarm or job?** For a cron job, use a timer in a singleton role. An alarm wakes one saved entity, for
//!   example after a timeout. A job is a unit of work that may fail, such as sending an email.
//!
//! None of these tools provides locks or transactions. If several keys must change atomically, keep them in a database,
//! and have the database check the writing role's [fencing token](crate::role::FencingToken).
//!
//! [table]: crate::table
//! [durable table]: crate::storage
//! [role]: crate::role
//! [server]: crate::server
//! [saved entity]: crate::entity
//! [plain entity]: crate::entity
//! [job]: crate::job
//! [topic]: crate::topic
//! [presence]: crate::presence
//! [unique entry]: crate::presence#unique-entries
//! [timer]: crate::timer
//! [load signals]: crate::load
//! [`Lww`]: crate::Lww
//! [`Counter`]: crate::Counter
//! [`Set`]: crate::Set
