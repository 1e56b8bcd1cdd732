//! Which tool fits which task, and what happens to each in a crash or a network split.
//!
//! | You need | Use | Its promise |
//! |---|---|---|
//! | data that every node reads and writes | a [table] | All copies become equal. |
//! | such data after all nodes have stopped | a [durable table] | The rows are also on disk. |
//! | a task that always runs somewhere | a [role] | It starts on another node when its node fails. |
//! | a task that answers calls from a table | a [server] | It handles one call at a time. |
//! | a state for each cart, account or device | a [saved entity] | A change is kept once its call is answered. |
//! | a task for each key, without a saved state | a [plain entity] | The first call starts it. |
//! | background work with retries | a [job] | It runs at least once. |
//! | work on a schedule | a [timer] | The newest due tick runs. |
//! | live messages for many readers | a [topic] | A message arrives at most once, and losses are reported. |
//! | to know who is online | a [presence] | An entry ends with its node. |
//! | the least busy node | [load signals] | Every node knows the recent load of all nodes. |
//!
//! # What a failure costs
//!
//! A *crash* is the sudden end of one node. In a *split*, the network separates the nodes, and each side goes on by
//! itself. The table shows the defaults.
//!
//! | Tool | After a crash | In a split |
//! |---|---|---|
//! | table | Writes that reached no other node are lost. | Of two writes to one [`Lww`] row, the earlier is lost. |
//! | durable table | Such writes return with the node, if they reached its disk. | It behaves like any table. |
//! | role, server, plain entity | Its memory is lost, and calls in progress fail. | It runs on each side. |
//! | saved entity | Nothing is lost. | Each side makes a version, and both are kept. |
//! | job, timer | Work that had begun may run again. | It runs on each side. |
//! | topic | Messages that were not yet sent are lost. | Messages do not reach the other side. |
//! | presence | The entries of that node disappear. | Each side sees only its own entries. |
//! | load signals | The node can be chosen until its crash is noticed. | Each side chooses among its own nodes. |
//!
//! # If two tools seem to fit
//!
//! - **Table or entity?** Begin with a table: any node reads and writes it without a call, and a [`Counter`] or a
//!   [`Set`] merges concurrent writes. Use a saved entity if the changes to one key must happen one after another.
//! - **Role or entity?** A role is a task that you name in advance, such as the consumer of a queue. Entities are for
//!   many keys that come and go.
//! - **Job or load signals?** A job waits for a free worker, and is retried. If a caller waits for the answer, let
//!   [`allocate_spread`](crate::Cluster::allocate_spread) choose a node by its CPU, its memory and your own signals.
//!   Then send the request there with [`on_node`](crate::Cluster::on_node).
//! - **Topic or table?** A topic has no history. If a reader that comes later needs the data, write it to a table and
//!   [watch](crate::Table::watch) the table.
//! - **Timer, alarm or job?** For a cron job, use a timer in a role with one instance. An alarm wakes one saved entity,
//!   for example after a timeout. A job is one piece of work that may fail, such as sending a mail.
//!
//! None of these tools is a lock or a transaction. If several keys must change together, keep them in a database, and
//! let it check the [fencing token](crate::role::FencingToken) of the role that writes.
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
//! [timer]: crate::timer
//! [load signals]: crate::load
//! [`Lww`]: crate::Lww
//! [`Counter`]: crate::Counter
//! [`Set`]: crate::Set
