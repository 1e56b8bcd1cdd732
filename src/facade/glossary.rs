//! The terms that have a specific meaning in unisono.
//!
//! | Term | Meaning |
//! |---|---|
//! | node | A process that embeds unisono. Its name is unique in the cluster, and can stay the same across restarts. |
//! | replica id | The identifier of one run of a node. Each restart gets a new replica id. |
//! | member | A node that has joined the cluster. |
//! | roster | The replicated list of all members, including those that are Down. |
//! | view | The members that a node currently considers active: ready, and neither Down nor gone. |
//! | Down | The state of a member that the failure detector has declared dead. The member can still rejoin. |
//! | evicted | Removed from the roster, because the member left, was replaced or forgotten, or was Down for too long. |
//! | forget | An operator's command to evict a Down member immediately, and to stop waiting for its disk. |
//! | drain | An operator's command that makes a node hand over its roles and leave the cluster. |
//! | voter | A member that counts towards a majority. Every member votes unless it sets `founding.non_voting`. |
//! | converged | The members agree on the view, the tables and role placement. [Members](crate::member) has the exact conditions. |
//! | table | A replicated map from keys to CRDT values. Every node holds a full copy. |
//! | row | One key and its value in a table. |
//! | share | One writer's part of a multi-writer value, such as one node's total in a counter. |
//! | durable table | A table that is also stored in each node's data directory. |
//! | role | A named, supervised task that the cluster keeps running. A role with one instance is a cluster singleton. |
//! | role kind | The name under which a node registers the code of a role. Several roles can share one kind. |
//! | instance | One running copy of a role. |
//! | placement | The assignment of role instances to nodes, which every node computes deterministically. |
//! | cast | A fire-and-forget message, in contrast to a call, which has a reply. |
//! | entity | A virtual actor: one task per key, which starts on its first message. |
//! | saved entity | An entity whose state is replicated before it replies. |
//! | shard owner | The node that currently runs one shard of an entity type or a job queue. |
//! | witness | A member that acknowledges a copy of a saved entity's state, and rejects writes of a replaced shard owner. |
//! | load signal | A metric, such as CPU usage, that a node publishes so that work goes to the least busy node. |
//! | doctor | The built-in diagnostics. Each problem that the doctor reports is a *finding*. |
//! | inspector | The optional HTTP server of a node, with a status page, health probes and metrics. |
