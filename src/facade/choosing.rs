//! Which tool for which job, and what a crash or a split costs with each.
//!
//! A *crash* is the sudden end of one node. In a *split*, the network separates the nodes, and each side goes on by
//! itself. The page of each tool has an example and the exact promise.
//!
//! | Tool | Job | Promise | A crash costs | A split costs |
//! |---|---|---|---|---|
//! | [table] | data for all nodes | all copies become equal | unsent writes | the earlier of two [`Lww`] writes |
//! | [durable table] | data on disk too | outlasts a stop of all | writes neither sent nor on disk | as for a table |
//! | [role] | a task on n nodes | starts again elsewhere | a gap, its memory, open calls | it runs on each side |
//! | [server] | calls to one state | one call at a time | unsent writes, open calls | one server on each side |
//! | [saved entity] | a state for each key | answered changes stay | nothing | two versions, both kept |
//! | [job] | background work | runs at least once | begun jobs run again | jobs run on each side |
//! | [plain entity] | a task for each key | one for each key | open calls, [answered updates] | one side's updates |
//! | [topic] | live messages | at most once; losses are reported | unsent messages | messages between the sides |
//! | [presence] | who is online | an entry ends with its node | that node's entries | each side sees only its own |
//! | [load signals] | find an idle node | loads are seconds old | it is named until Down | each side picks its nodes |
//! | [timer] | scheduled work | the newest slot runs | a slot may run twice | slots run on each side |
//!
//! *Unsent* means that it had reached no other node. An *open call* fails, and may have been carried out.
//!
//! # Close calls
//!
//! - **Table or entity?** Begin with a table: any node reads and writes it without a call, and a [`Counter`] or a
//!   [`Set`] merges concurrent writes. Take a saved entity if the calls for one key must take turns, as for a cart.
//! - **Role, server or entity?** A role is a task that you name in advance, such as a consumer of a queue. A
//!   [`DistrServer`](crate::DistrServer) adds the loop over calls, and a table for its state. Entities are for many
//!   keys that come and go.
//! - **Job or `allocate`?** A job runs on a worker that is free, and is retried. For a session that should go
//!   to an idle node, ask [`allocate_spread`](crate::Cluster::allocate_spread), and send it there yourself.
//! - **Topic or table?** A topic has no history. If a late reader needs the data, write it to a table and
//!   [watch](crate::Table::watch) that. A chat room uses a topic for new lines, and a presence for its users.
//! - **Presence or a row with a ttl?** An entry ends with its guard or its node, and needs no renewal. A row outlives
//!   the node that wrote it.
//! - **Timer, alarm or job?** A cron job is a timer in a role with one instance. An [alarm] wakes one saved entity, as
//!   for a timeout. A job is one piece of work that may be slow or fail, such as a mail.
//! - **None of them is a lock or a transaction.** A saved entity guards one key, within its promise. If several keys
//!   must change together, keep them in a database, and let it check the [fencing token](crate::role::FencingToken).
//!
//! [table]: crate::table
//! [durable table]: crate::storage
//! [role]: crate::role
//! [server]: crate::server
//! [saved entity]: crate::entity
//! [job]: crate::job
//! [alarm]: crate::entity#alarms
//! [plain entity]: crate::entity#plain-entities
//! [topic]: crate::topic
//! [presence]: crate::presence
//! [timer]: crate::timer
//! [load signals]: crate::load
//! [answered updates]: crate::entity#what-state-in-a-table-risks
//! [`Lww`]: crate::Lww
//! [`Counter`]: crate::Counter
//! [`Set`]: crate::Set
