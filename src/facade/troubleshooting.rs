//! Something is wrong: from the symptom to the command to the remedy.
//!
//! **Do not restart all nodes.** Tables that are not [durable](crate::storage) are only in their memory. Begin here:
//!
//! ```sh
//! unisono doctor    # each problem with its remedy
//! unisono events    # what happened, and why
//! unisono top       # members, roles and events, live
//! ```
//!
//! Install the command with `cargo install --path . --features cli` in the repository. It asks one node, whose program
//! must serve the inspector (feature `inspector`). Each node has its own view, so ask a second one with
//! `--at HOST:PORT` before you act. Without an inspector, read the log, and print
//! [`Cluster::doctor`](crate::Cluster::doctor) and [`Cluster::explain`](crate::Cluster::explain).
//!
//! The tables leave out the word `unisono`. A name such as `udp_blocked` is the [check](crate::doctor::Check) of a
//! finding, which `doctor --json` shows. A name such as `RoleAborted` is an [`Event`](crate::Event), whose text
//! `events` shows.
//!
//! # Nodes do not meet
//!
//! Before a node starts, `unisono doctor --config FILE` checks its settings on its host.
//!
//! | Symptom | Command | Remedy |
//! |---|---|---|
//! | each node is alone | `doctor`: `broadcast`, `subnet` | set `net`; without broadcast, set `peers` or a strategy |
//! | one node is alone | `doctor`: `other_cluster`, `other_key` | give it the name and the key of the cluster |
//! | a lookup finds no node | `discover --config FILE` | correct the name or the selector |
//! | `wait_ready` times out | `doctor`: `tcp_blocked`, `advertise` | open the TCP port, or correct `advertise` |
//! | `wait_ready` fails with `NameTaken` | `members` | give each process its own `node` |
//! | `/ready` answers 503 | `doctor`: `unconfirmed` | repair the lookup; stop no other node meanwhile |
//! | a new version does not join | `doctor`: `no_common_protocol` | update the older nodes |
//!
//! # Members go Down
//!
//! | Symptom | Command | Remedy |
//! |---|---|---|
//! | a member is Down | `members` says why | refused: start its process; no answer: check host and network |
//! | members come and go | `doctor`: `udp_blocked`, `path_mtu` | let datagrams of 1,200 bytes pass in both directions |
//! | live members are suspected | `doctor`: `round_trip`; `load` | use the preset `wan`; or add processor time |
//! | nodes list different members | `members` on each | repair the network and wait; do not restart the smaller side |
//! | a host is gone for good | `forget NODE` | that ends the wait for it; never forget a node behind a split |
//!
//! `forget` needs an inspector with `allow_changes`.
//!
//! # Roles, calls, entities, jobs and timers
//!
//! | Symptom | Command | Remedy |
//! |---|---|---|
//! | a role runs nowhere | `explain ROLE` | register its kind, or give a node the labels that it needs |
//! | a `Majority` role runs nowhere | `doctor`: `evicted_still_count`, `disks_awaited` | start the missing nodes, or `forget` them |
//! | a role keeps restarting | `doctor`: `role_fails` | read its error; a task that returns `Ok` early also fails |
//! | a role runs twice | `members` on each host | end the split; protect resources with fencing tokens |
//! | a role has moved | `moves` says why | if it moved for balance and should not, change `balance` |
//! | a changed spec has no effect | `doctor`: `setting_differs` | raise the `revision` of the role |
//! | a task is cut off | `events`: `RoleAborted` | end it when `stopped` returns, or raise `stop_grace` |
//! | calls time out | `doctor`: `stalled` | move code that blocks into `spawn_blocking` |
//! | calls fail, or users are missing, during an update | `doctor`: `undecodable_messages` | finish or undo it; give the types [names](crate::versions) |
//! | a trace ends at a call | `cargo tree -d` | use the feature and the versions of the crates that [`traces`](crate::traces) names |
//! | casts are missing | `events`: `CastsDropped` | use `cast_within`; if none may be lost, use calls |
//! | calls to entities fail with `Full` | `doctor`: `entities_full` | raise `max_active`, or add nodes |
//! | one entity does not answer | `entity TYPE KEY`; `entity TYPE` | `end-entity TYPE KEY`; give what it waits for a timeout; look for a cycle |
//! | a pod is killed for memory whenever it starts | `doctor` on another node: `memory_limit` | raise the limit: a start needs up to twice the memory of the rows |
//! | a dropped entity type is unplaced | `doctor`: `role_unplaced` | `remove-entity-type NAME` |
//! | a saved entity lacks updates | `doctor`: `kept_versions` | take them from the [kept version][conflicts] |
//! | calls to saved entities time out | `members` | start or upgrade enough nodes to confirm a save |
//! | a plain entity has lost updates | `events`: `Down` | see [what its state risks][risks] |
//! | an alarm has no effect | `doctor`: `entities_retry` | remove the cause of its error |
//! | jobs fail | `jobs QUEUE` | remove the cause, then `retry` or `discard` them |
//! | jobs wait for long | `jobs` | start workers, raise `concurrency`, set a `timeout`, or `resume` the queue |
//! | a timer does not tick | `doctor`: `timer_overdue` | look for work that hangs, or does not call `done` |
//! | a timer repeats slots | `events`: `Down`, `TimerRewound` | use the slot as an idempotency key; check the clocks |
//!
//! # Tables, topics and presence
//!
//! | Symptom | Command | Remedy |
//! |---|---|---|
//! | writes fail with `NotReady` | none | await `wait_ready` first; its error names what is missing |
//! | rows are missing on some nodes | `doctor`: `schema_differs` | use the same types; finish or undo the upgrade |
//! | a write was overwritten | `get TABLE KEY` names the author | use a `Counter`, a `Set`, or one writer |
//! | rows were removed by mistake | `restore FILE --dry-run` | [restore] the tables from an export |
//! | memory grows | `tables` | rows: set a ttl or a quota; tombstones: start or `forget` the member that is Down |
//! | rows expire early or late | `doctor`: `clock`, `cluster_time` | run NTP, and start the service after it |
//! | a subscriber gets `Missed::Count` | none | read faster, raise its capacity, or use `publish_within` |
//! | a subscriber gets `Missed::Unknown` | `events`: `Down` | read the state again, for example from a table |
//! | `track` fails at the quota | `doctor`: `presence_full` | raise the quota; drop the guards of closed connections |
//!
//! `get` needs an inspector with `show_rows`, and `restore` one with `allow_changes`.
//!
//! # Disks
//!
//! | Symptom | Command | Remedy |
//! |---|---|---|
//! | rows are gone after a stop of all | `doctor`: `no_data_dir` | use durable tables and a data directory |
//! | rows are old after a stop of all | `members` | start the other nodes; set `founding.min_nodes` |
//! | calls fail with `AwaitsDisks` | `doctor`: `disks_awaited` | start the named nodes, or `forget` those that are gone |
//! | `wait_durable` fails | `doctor`: `disk_fails` | free space, and keep the node running: it tries again |
//! | `wait_durable` times out | `doctor`: `disk_lags` | use a faster disk, or write less |
//! | a data file was renamed | `doctor`: `data_set_aside` | check the disk; delete the file if no rows are missing |
//! | wrong values after an upgrade | `doctor`: `stored_types_differ` | undo the upgrade, and [migrate] the rows |
//!
//! # If nothing here fits
//!
//! - A panic in `call` or `leave`, a deadlock, or a shutdown that hangs: see [`embedding`](crate::embedding).
//! - `unisono record` prints the last events of a node with their causes. The [`recorder`](crate::recorder) can also
//!   record a whole run, which `unisono replay FILE` repeats.
//! - In the repository, `docs/operations.md` lists all warning events and all metrics.
//!
//! [conflicts]: crate::entity#conflicts
//! [risks]: crate::entity#what-state-in-a-table-risks
//! [restore]: crate::Cluster::restore
//! [migrate]: crate::storage#changing-types
