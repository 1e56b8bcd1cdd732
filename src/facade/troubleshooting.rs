//! Something is wrong: from the symptom to the remedy.
//!
//! **Do not restart all nodes.** Tables that are not [durable](crate::storage) exist only in their memory. Begin here:
//!
//! ```sh
//! unisono doctor                  # each problem with its remedy
//! unisono doctor --config FILE    # the same for a node that has not started
//! unisono events                  # what happened, and why
//! unisono top                     # members, roles and events, live
//! ```
//!
//! Install the command with `cargo install --path . --features cli` in the repository. It asks one node, which must
//! serve the inspector (feature `inspector`). Commands that change something need `allow_changes` there. Each node has
//! its own view, so ask a second one with `--at HOST:PORT` before you act. Without an inspector, read the log, and
//! print the result of [`Cluster::doctor`](crate::Cluster::doctor).
//!
//! # Common symptoms
//!
//! | Symptom | Remedy |
//! |---|---|
//! | Each node stays alone. | Give all nodes the same cluster name and `net`. Without broadcast, set up [discovery](crate::discovery). |
//! | Pods do not find each other. | Read `kubectl logs`. After a 403, grant the rule that the message names. After a 401, mount a token that Kubernetes renews. Otherwise check the selector, the namespace and the network policy. |
//! | Nodes list different members, or a role runs twice. | Repair the network, and wait. Restart neither side: each holds the only copy of its writes. |
//! | A host is gone for good. | Run `unisono forget NODE`. Never forget a node that still runs behind a split. |
//! | A role has moved. | `unisono moves` says why. The setting `balance` can prevent moves between healthy nodes. |
//! | Calls to saved entities time out. | Start enough nodes to confirm a save. |
//! | Jobs wait too long. | Look at `unisono jobs`. Add workers, raise `concurrency`, set a `timeout`, or resume the queue. New workers take jobs as soon as they are ready. |
//! | Writes fail with `NotReady`. | Await `wait_ready` first. Its error says what is missing. |
//! | A write was overwritten. | Use a `Counter`, a `Set`, or a single writer. |
//! | Rows were removed by mistake. | [Restore](crate::Cluster::restore) an export. Try `unisono restore FILE --dry-run` first. |
//! | A node refuses its data directory. | The [`StorageError`](crate::error::StorageError) names the remedy. Each node needs its own writable directory, from the same cluster and in a format that its release knows. |
//! | Rows are gone after all nodes restarted. | Make the table durable, and give each node a data directory. |
//! | Rows are old after all nodes restarted. | Start the remaining nodes. `founding.min_nodes` makes a cluster wait for them. |
//! | Memory grows. | Look at `unisono tables`. If rows grow, set a time to live or a quota. If tombstones grow, start or forget the member that is Down. |
//! | `wait_durable` times out. | Use a faster disk, or write less. |
//! | A subscriber misses messages. | Read faster, raise its capacity, or use `publish_within`. |
//! | A trace ends at a call. | Compare `cargo tree -d` with the versions that [`traces`](crate::traces) names. |
//! | The program deadlocks, or does not end. | See [`embedding`](crate::embedding). |
//!
//! # Problems that the doctor finds
//!
//! The doctor reports each of these problems for as long as it lasts. The name in parentheses is the
//! [`Event`](crate::Event) or the metric that also shows it. The last column is the [check](crate::doctor::Check) in
//! `unisono doctor --json`.
//!
//! ## Network and members
//!
//! | Problem | Remedy | Check |
//! |---|---|---|
//! | A member seems dead (`Down`). | If it refuses connections, start its process. Otherwise check its host and the network. | `unreachable` |
//! | Two nodes do not reach each other (`LinkBroken`, `Unanswered`). | Let TCP, and datagrams of 1,200 bytes, pass in both directions. | `udp_blocked`, `tcp_blocked`, `path_mtu`, `unreachable` |
//! | A node answers, but joining it fails (`CannotJoin`). | Open the TCP port, or correct `advertise`. | `advertise`, `tcp_blocked` |
//! | Discovery gave no answer at the start (`Unconfirmed`). | Repair the lookup. Stop no other node until `/ready` answers 200 here. | `unconfirmed` |
//! | Discovery found no node (`FoundedAfterEmptyLookup`). | Unless this is the first node, correct the name or selector. Test it with `unisono discover --config FILE`. | `empty_lookup` |
//! | The node listens on loopback, and its peers do not (`LoopbackOnly`). | Set `net` to their subnet. | `subnet` |
//! | Two processes have one name (`NameTaken`). | Give each its own `node` setting. | `duplicate_name` |
//! | A process has another key (`NotAuthentic`, `KeyRefused`). | If it belongs here, give it the cluster key. | `other_key` |
//! | The key file is invalid (`KeyFileIgnored`). | Correct it before the next start. | `key_file` |
//! | The host lost its address (`AddressLost`). | Check its network interface. | `subnet` |
//! | Round trips are too slow. | Use the preset `wan` on all nodes. | `round_trip` |
//! | This node was repeatedly taken for dead (`Unready`). | Check its load and its network link. | `unready` |
//! | An application is blocked, so calls time out (`Stalled`). | Move blocking code into `spawn_blocking`, or add processor time. | `stalled` |
//! | Two members keep different rows (`table_difference_seconds`). | Let TCP pass in both directions, and check that the link carries all writes. | `tables_differ` |
//! | A member's clock is ahead (`ClockAhead`). | Run NTP there. | `clock` |
//! | The cluster's time differs from most clocks (`clock_offset_seconds`). | Wait a minute for it to follow them. | `cluster_time` |
//!
//! ## Roles, entities and jobs
//!
//! | Problem | Remedy | Check |
//! |---|---|---|
//! | A role runs nowhere (`RoleUnplaced`). | Register its kind, or give a node the required labels. If you dropped an entity type, run `unisono remove-entity-type NAME`. | `role_unplaced` |
//! | Too few or too many instances run (`RoleGap`, `RoleOverlap`). | `unisono explain ROLE` says why. | `role_count` |
//! | A role keeps failing (`RoleGaveUp`). | Read its error. Returning `Ok` too early is a failure too. | `role_fails` |
//! | A role hangs in its start (`RoleStartSlow`). | Find what it waits for, or set `role_start_deadline`. | `role_start_slow` |
//! | Missing nodes prevent a majority (`MajorityLost`, `EvictedStillCount`). | Start them, or forget those that are gone for good. | `majority_lost`, `evicted_still_count` |
//! | Web nodes vote (`VotersWithoutDisk`, `NonVotersVote`). | Upgrade all nodes, and set `founding.non_voting` on those without a disk. | `unwanted_voters` |
//! | A timer does not tick (`timer_overdue_seconds`). | Look for work that hangs, or never calls `done`. | `timer_overdue` |
//! | A node has no room for more entities (`entities_active`). | Raise `max_active`, or add nodes. | `entities_full` |
//! | An entity hangs (`EntityStartSlow`). | Run `unisono end-entity TYPE KEY`. Look for entities that call each other, and set timeouts and `start_deadline`. | `entities_hang` |
//! | A saved entity lacks updates after a conflict (`EntityConflicts`). | Repeat them from the [kept version](crate::entity), then dismiss that version. | `kept_versions` |
//! | An entity's alarm fails, or its job is refused (`EntityRetries`). | Remove the cause that the event names. | `entities_retry` |
//! | A job has failed for good (`JobFailed`). | Read its error with `unisono jobs QUEUE`, then `retry` or `discard` it. | `jobs_failed` |
//! | The workers of some jobs keep dying. | Find out why. If no job is the cause, raise `max_attempts`. | `jobs_suspect` |
//! | A queue has jobs and no worker. | Start a node with its handler and its labels. | `no_worker` |
//! | A mailbox gets more calls than it can answer in time. | Spread them over more keys or instances, or let callers back off. | `mailbox_overload` |
//!
//! ## Disks and memory
//!
//! | Problem | Remedy | Check |
//! |---|---|---|
//! | Calls wait for disks after all nodes restarted (`DisksAwaited`). | Start the named nodes. If one is lost, forget it, or start a node with its name and an empty disk. | `disks_awaited` |
//! | An awaited node is back without its disk (`DiskReplaced`). | If the volume exists, restart the node with it, and look for kept versions. | `disk_replaced` |
//! | A disk is full or fails (`StorageFailed`, `HostDiskFails`). | Free space, or repair the disk. To make room, clear a table or remove neighbouring keys. Keep the node running: it tries again. | `disk_fails` |
//! | A damaged or stale data file was renamed (`DataSetAside`). | Check the disk. If no rows are missing, delete the file. Otherwise [import a backup, or adopt the stale file](crate::storage). | `data_set_aside` |
//! | The container has too little memory for a restart. | Raise its limit. A start needs up to twice the memory of the rows. | `memory_limit` |
//! | A presence is nearly full (`presence_bytes`). | Drop the guards of closed connections, or raise the quota. | `presence_full` |
//!
//! ## Upgrades
//!
//! | Problem | Remedy | Check |
//! |---|---|---|
//! | Two versions share no protocol (`NoCommonProtocol`). | Upgrade the older nodes. | `no_common_protocol` |
//! | A setting has no effect (`RoleSpecDiffers`, `RoleRemoved`, `BalanceDiffers`). | Make it equal on all nodes. To change a role, raise its `revision`. | `setting_differs` |
//! | A dropped role still runs, or a rollback has no effect (`RolesUndeclared`). | Run `unisono reset-role NAME`. Set `declarative_roles` on all nodes. | `role_undeclared` |
//! | Nodes differ in their number of shards (`EntityShardsDiffer`). | Correct this node. To change the number, stop all nodes. | `setting_differs` |
//! | Nodes use different types for a table (`SchemaDiffers`). | Finish or undo the upgrade. | `schema_differs` |
//! | Messages or presence entries do not decode (`NotUnderstood`). | Finish or undo the upgrade. In future, use [field names](crate::versions). | `undecodable_messages` |
//! | The disk has other types than the program (`StoredTypesDiffer`). | Undo the upgrade soon, then [migrate](crate::storage) the rows. | `stored_types_differ` |
//! | Stored rows do not decode (`Table::skipped`). | Migrate or remove them. | `undecodable_rows` |
//!
//! ## Settings and the host
//!
//! | Finding | Remedy | Check |
//! |---|---|---|
//! | A setting keeps the node from starting. | Correct the setting that the finding names. | `config` |
//! | Broadcasts reach no other node. | Open the cluster port for UDP, or set up [discovery](crate::discovery). | `broadcast` |
//! | A process has another cluster name. | If it belongs here, give it this name. | `other_cluster` |
//! | Discovery finds hosts, but not their port. | Set `own_port` on all nodes, or the `port` of the strategy. | `port_unknown` |
//! | Lookups keep failing. | `unisono discover --config FILE` prints the error. | `discovery_stale` |
//! | Kubernetes refuses the service account. | Mount its token, and grant the rule that the finding names. | `rbac` |
//! | The metadata service of AWS gives no token. | Raise the hop limit of the instance to 2. | `hop_limit` |
//! | A node with a key accepts plain traffic. | Set the mode `require`, once all nodes have the key. | `plain_traffic` |
//! | A node has durable tables, and no data directory. | Set `storage.data_dir`. | `no_data_dir` |
//! | Changes wait for the disk. | Use a faster disk, or write less. | `disk_lags` |
//! | Some checks have no result. | Run the doctor again, also on another node. | `incomplete` |
//!
//! # Metrics that are off
//!
//! For metrics that are not here, ask the doctor.
//!
//! | Metric | Remedy |
//! |---|---|
//! | `unisono_agreed` stays 0. | `unisono top` names the member that lags. |
//! | `unisono_health_score` or `unisono_suspicions_refuted_total` rises. | Give the node processor time, and check its link. |
//! | `unisono_probe_rtt_seconds` nears 0.1. | Use the preset `wan`. |
//! | `unisono_streams_total` counts failures. | Open the TCP port. |
//! | `unisono_repair_sessions_total` or `unisono_topic_retransmissions_total` rises faster than usual. | Look for lost datagrams, and for streams that break. |
//! | `unisono_role_takeover_seconds` is long. | Let the tasks start and end sooner. |
//! | `unisono_role_overlap_seconds_total` rises. | The network was split. Protect resources with fencing tokens. |
//! | `unisono_timer_missed_total` rises without an outage. | The work takes longer than its period: change one of them. |
//! | `unisono_entity_starts_total` rises fast. | Raise `idle`. |
//! | `unisono_entities_starting` stays at `max_starting`. | Raise that, or add nodes. |
//! | `unisono_entity_repeated_calls_total` rises fast. | Look for broken links. |
//! | `unisono_calls_total` counts timeouts. | Look for a stalled member. |
//! | `unisono_topic_copies_total` counts refusals. | Start the member that is Down, or use `publish_within`. |
//! | `unisono_topic_subscribers` or `unisono_presence_tracked` only rises. | Drop the subscriptions and guards of closed connections. |
//! | `unisono_table_tombstones` or `unisono_presence_hidden` only rises. | Start or forget the member that is Down. |
//! | `unisono_table_conflicts_total` rises. | Use a `Counter`, a `Set`, or a single writer. |
//! | `unisono_storage_file_bytes` exceeds the free space. | Enlarge the disk: the file may double. |
//!
//! # Warnings about past events
//!
//! These events are over when they are logged, so the doctor does not report them.
//!
//! | What happened | Remedy |
//! |---|---|
//! | A node left with the only copy of some rows (`RowsLost`). | Write them again. Keep one node running, or make the table durable. |
//! | A role started without the last writes of its previous host (`HandoverIncomplete`). | Check TCP between the members. |
//! | A task did not end in time (`RoleAborted`, `EntityAborted`). | Let it end when it is asked to, or raise `stop_grace`. |
//! | A role failed while it was stopping (`RoleCleanupFailed`). | Read its error, and check its last writes. |
//! | A leave stopped a role before its successor was up (`HandoverTimedOut`). | Set `leave_timeout` to more than twice the role's start time. |
//! | An evicted member returned with old jobs (`JobsMayRepeat`). | Check the effects of jobs that are not idempotent. |
//! | Casts were lost (`CastsDropped`). | Use `cast_within` if a queue was full, or calls if nothing may be lost. |
//! | A running machine may have been cloned (`ReplicaChanged`, `Rekeyed`). | Start nodes only after cloning. |
//! | A task failed, and is restarted (`RoleStopped`). | Read its error in the event. |
//! | The cluster's time jumped (`TimeCorrected`, `TimerRewound`). | Check the clocks. |
//! | A node ended because its data directory is a copy (`DirectoryCopied`). | Empty the copy, or set `storage.detach`. |
//! | A node bootstrapped a cluster while its link was down (`FoundedWithoutCarrier`). | If other hosts run, set `founding.min_nodes` to a majority of the voters. |
//! | The cluster stopped waiting for some disks (`DisksGivenUp`). | When they return, look for conflicts and repeated jobs. Raise `wait_for_disks`. |
//! | A disk was slow to record a new member (`DiskListLags`). | Check the load of that disk. |
//!
//! If nothing here fits, `unisono record` prints the last events with their causes. The [`recorder`](crate::recorder)
//! can also record a whole run for replay.
