//! Troubleshooting: symptoms and their remedies.
//!
//! **Do not restart all nodes:** tables that are not [durable](crate::storage) exist only in memory. Run these commands
//! first:
//!
//! ```sh
//! unisono doctor                  # each problem with its remedy
//! unisono doctor --config FILE    # check a node before it starts
//! unisono events                  # what happened, and why
//! unisono top                     # members, roles and events, live
//! ```
//!
//! Install the `unisono` CLI with `cargo install --path . --features cli` in the repository. The CLI queries one node,
//! which must serve the HTTP inspector (feature `inspector`). Commands that make changes require the inspector's
//! `allow_changes` option and its token. Nodes can disagree about the cluster state, so query a second node with
//! `--at HOST:PORT` before you act. Without an inspector, read the log and print the result of
//! [`Cluster::doctor`](crate::Cluster::doctor).
//!
//! # Common symptoms
//!
//! | Symptom | Remedy |
//! |---|---|
//! | Each node forms its own cluster. | Give all nodes the same cluster name, key and `net`, and set `founding.min_nodes` to a majority. If UDP broadcast is unavailable, set up [discovery](crate::discovery). |
//! | Pods do not discover each other. | Read `kubectl logs`: each discovery error names its remedy. Otherwise check the selector, namespace and network policy. |
//! | Nodes list different members, or a role runs twice (split brain). | Fix the network partition and wait. Restart neither side: each holds the only copy of its writes. |
//! | A host is permanently lost. | Run `unisono forget NODE`. Never forget a node that is still running behind a partition. |
//! | A role moved to another node. | `unisono moves` shows why. The `balance` setting can disable rebalancing between healthy nodes. |
//! | Calls to saved entities time out. | Start enough nodes to acknowledge each write of an entity's state. |
//! | Jobs wait too long. | Check `unisono jobs`. Add workers, raise `concurrency`, set a job `timeout`, or resume a paused queue. New workers take jobs as soon as they are ready. |
//! | A concurrent write overwrote a value (`unisono_table_conflicts_total`). | Use a `Counter`, a `Set`, or a single writer. |
//! | Rows were removed by mistake. | Restore a backup with [`Cluster::restore`](crate::Cluster::restore). Preview it with `unisono restore FILE --dry-run`. |
//! | A node rejects its data directory. | The [`StorageError`](crate::error::StorageError) names the remedy. Each node needs its own writable directory, from the same cluster and in a format that its release supports. |
//! | Rows are lost after a full-cluster restart. | Make the table durable, and give each node a data directory. |
//! | Rows are stale after a full-cluster restart. | Start the remaining nodes. Remove `founding.wait_for_disks`, so that startup waits for a quorum of the disks. |
//! | Memory usage grows. | Check `unisono tables`. If rows accumulate, set a TTL or a quota. If tombstones accumulate, restart any Down member or run `unisono forget NODE`. |
//! | A subscriber misses messages. | Consume faster, raise the subscription's capacity, or use `publish_within` for backpressure. |
//! | A distributed trace breaks at a call. | Look for duplicate OpenTelemetry crates with `cargo tree -d`; [`traces`](crate::traces) lists the required versions. |
//! | The program deadlocks or does not exit. | See [`embedding`](crate::embedding). |
//!
//! # Problems that the doctor finds
//!
//! `unisono doctor` reports each problem below while it persists. A name in parentheses is the [`Event`](crate::Event)
//! or metric that also signals the problem. The last column names the [`Check`](crate::doctor::Check) in the output of
//! `unisono doctor --json`.
//!
//! ## Network and members
//!
//! | Problem | Remedy | Check |
//! |---|---|---|
//! | A member appears dead (`Down`). | If it refuses connections, start its process. Otherwise check its host and the network. | `unreachable` |
//! | Two nodes cannot reach each other (`LinkBroken`, `Unanswered`). | Allow TCP and 1,200-byte UDP datagrams in both directions. | `udp_blocked`, `tcp_blocked`, `path_mtu`, `unreachable` |
//! | A seed node responds, but joining it fails (`CannotJoin`). | Open the TCP port, or correct the `advertise` address. | `advertise`, `tcp_blocked` |
//! | Discovery did not respond at startup, so this node may have missed a running cluster (`Unconfirmed`). | Fix the discovery lookup. Stop no other node until this node's `/ready` returns 200. | `unconfirmed` |
//! | Discovery found no node (`FoundedAfterEmptyLookup`). | Unless this is the first node, correct the DNS name or selector. Test it with `unisono discover --config FILE`. | `empty_lookup` |
//! | The node listens on loopback, but discovery finds nodes elsewhere (`LoopbackOnly`). | Set `net` to the peers' subnet. | `subnet` |
//! | Discovery finds only addresses of the other IP version (`OtherIpVersion`). | Set `net` to a subnet of that version alone. | `unreachable` |
//! | Two processes share a node name (`NameTaken`). | Give each a unique `node` setting. | `duplicate_name` |
//! | A process uses a different cluster key (`NotAuthentic`, `KeyRefused`). | If it belongs to this cluster, give it this cluster's key. | `other_key` |
//! | The cluster key file is invalid (`KeyFileIgnored`). | Fix it before the next restart. | `key_file` |
//! | The host lost its IP address (`AddressLost`). | Check its network interface. | `subnet` |
//! | Round-trip times exceed the probe timeout. | Use the `wan` preset on all nodes. | `round_trip` |
//! | This node is flapping: peers repeatedly declared it dead (`Unready`). | Check its load and its network link. | `unready` |
//! | A member's async runtime is blocked, so calls time out (`Stalled`). | Move blocking code into `spawn_blocking`, or add CPU. | `stalled` |
//! | Two members' tables do not converge (`table_difference_seconds`). | Allow TCP in both directions, and ensure enough bandwidth for the write rate. | `tables_differ` |
//! | A member's clock is ahead (`ClockAhead`). | Run NTP on its host. | `clock` |
//! | Cluster time differs from most members' clocks (`clock_offset_seconds`). | Wait a minute: cluster time corrects itself. | `cluster_time` |
//!
//! ## Roles, entities and jobs
//!
//! | Problem | Remedy | Check |
//! |---|---|---|
//! | No node can run a role (`RoleUnplaced`). | Register its role kind, or give a node the required labels. For an entity type deleted from your code, run `unisono remove-entity-type NAME`. | `role_unplaced` |
//! | A role has too few or too many instances (`RoleGap`, `RoleOverlap`). | `unisono explain ROLE` shows why. | `role_count` |
//! | A role uses fewer zones than it could. | `unisono explain ROLE` shows why. Roles that are kept apart can block each other's zones. | `role_zones` |
//! | A role keeps failing (`RoleGaveUp`). | Read its error. A role that returns `Ok` without being asked to stop also counts as failed. | `role_fails` |
//! | A role hangs during startup (`RoleStartSlow`). | Find what it is waiting for, or set `role_start_deadline`. | `role_start_slow` |
//! | Quorum is lost because nodes are missing (`MajorityLost`, `EvictedStillCount`). | Start them, or run `unisono forget` for permanently lost nodes. | `majority_lost`, `evicted_still_count` |
//! | Diskless nodes count towards the quorum (`VotersWithoutDisk`). | Set `founding.non_voting` on diskless nodes. | `unwanted_voters` |
//! | A server keeps failing (`ServerDown`). | Fix the cause that the event names. | `server_down` |
//! | A timer is overdue (`timer_overdue_seconds`). | Look for a tick handler that hangs or never calls `done`. | `timer_overdue` |
//! | A node has reached its entity limit (`entities_active`). | Raise `max_active`, or add nodes. | `entities_full` |
//! | An entity hangs (`EntityStartSlow`). | Run `unisono end-entity TYPE KEY`. Look for entities that call each other, and set timeouts and `start_deadline`. | `entities_hang` |
//! | A saved entity is missing updates after a write conflict (`EntityConflicts`). | Reapply the updates from the [conflicting version](crate::entity), then discard that version with `dismiss_kept_version`. | `kept_versions` |
//! | An entity's alarm handler fails, or a queue rejects a job from the entity's transactional outbox (`EntityRetries`). | Fix the cause that the event names. | `entities_retry` |
//! | A job is dead-lettered (`JobFailed`). | Read its error with `unisono jobs QUEUE`, then `retry` or `discard` it. | `jobs_failed` |
//! | Workers keep crashing on suspected poison jobs. | Investigate the crashes. If no job is the cause, raise `max_attempts`. | `jobs_suspect` |
//! | A queue has jobs but no worker. | Start a node with the queue's handler and required labels. | `no_worker` |
//! | An overloaded mailbox is rejecting calls (load shedding). | Spread the calls over more entities or role instances, or make callers back off. | `mailbox_overload` |
//!
//! ## Disks and memory
//!
//! | Problem | Remedy | Check |
//! |---|---|---|
//! | After a full-cluster restart, a node is not ready (`RestartWaits`) or calls block (`DisksAwaited`) until nodes with persisted data rejoin. | Start the listed nodes. For a lost node, run `unisono forget`, or start a replacement with its name and an empty disk. | `disks_awaited` |
//! | After a full-cluster restart, a node rejoined without its previous data volume (`DiskReplaced`). | If the volume still exists, restart the node with it, and check saved entities for write conflicts. | `disk_replaced` |
//! | A disk is full or failing (`StorageFailed`, `HostDiskFails`). | Repair the disk, or free space: clear a table or remove a contiguous key range. Keep the node running: it retries automatically. | `disk_fails` |
//! | A corrupt or stale data file was quarantined (`DataSetAside`). | Check the disk. If no rows are missing, delete the file. Otherwise [import a backup, or load the stale file with `adopt_stale`](crate::storage). | `data_set_aside` |
//! | The container has too little memory for a restart. | Raise its memory limit. Startup needs up to twice the memory that the rows occupy. | `memory_limit` |
//! | A presence set is near its size quota (`presence_bytes`). | Drop disconnected clients' presence entries (`Tracked` guards), or raise the quota. | `presence_full` |
//!
//! ## Upgrades
//!
//! | Problem | Remedy | Check |
//! |---|---|---|
//! | Two nodes share no protocol version (`NoCommonProtocol`). | Upgrade the older nodes. | `no_common_protocol` |
//! | A member runs a release older than 0.2.0, so new nodes stop at startup (`MemberTooOld`). | Upgrade all members to 0.2.0 first. | `no_common_protocol` |
//! | Changing a role's configuration or the balancing mode has no effect (`RoleSpecDiffers`, `RoleKeepsOwnArguments`, `RoleRemoved`, `BalanceDiffers`). | Use the same value on all nodes. To change a role, raise its `revision`. To change its arguments from one node, call `add_role`. | `setting_differs` |
//! | No member declares a role any more, or its effective spec (`RolesUndeclared`). | It stops within five minutes: to keep it, call `add_role`. If a node disables `declarative_roles`, it stays until `unisono reset-role NAME`. | `role_undeclared` |
//! | Nodes disagree on an entity type's shard count (`EntityShardsDiffer`). | Correct this node's setting. Changing the count requires a full-cluster shutdown. | `setting_differs` |
//! | Nodes use different types for a table (`SchemaDiffers`). | Finish or roll back the upgrade. | `schema_differs` |
//! | Messages or presence entries fail to deserialize (`NotUnderstood`). | Finish or roll back the upgrade, and make only [safe changes](crate::versions). | `undecodable_messages` |
//! | A field of a message or a job does not arrive. | Finish the upgrade, or give the renamed field an alias. | `dropped_fields` |
//! | The types of a table have changed (`TypesDiffer`, `StoredTypesDiffer`). | Roll back the upgrade, then accept the change or [migrate](crate::versions) the rows. | `stored_types_differ` |
//! | Stored rows fail to deserialize (`Table::skipped`). | Migrate or remove them. | `undecodable_rows` |
//!
//! ## Settings and the host
//!
//! | Finding | Remedy | Check |
//! |---|---|---|
//! | An invalid setting prevents startup. | Correct the setting that the finding names. | `config` |
//! | Broadcasts reach no other node. | Open the cluster's UDP port, or set up [discovery](crate::discovery). | `broadcast` |
//! | A process uses a different cluster name. | If it belongs to this cluster, correct the name. | `other_cluster` |
//! | Discovery finds hosts, but not their port. | Pin each node's port with `own_port`, or set the discovery strategy's `port`. | `port_unknown` |
//! | Discovery lookups keep failing. | `unisono discover --config FILE` prints the error. | `discovery_stale` |
//! | Kubernetes rejects the service account. | Mount its token, and grant the RBAC rule that the finding names. | `rbac` |
//! | The AWS metadata service returns no token. | Raise the instance's metadata hop limit to 2. | `hop_limit` |
//! | A node with a cluster key accepts unencrypted traffic. | Set the encryption mode to `require` once all nodes have the key. | `plain_traffic` |
//! | A node has durable tables but no data directory. | Set `storage.data_dir`. | `no_data_dir` |
//! | Disk commits are lagging, or `wait_durable` times out. | Use a faster disk, or write less. | `disk_lags` |
//! | Some checks did not complete. | Rerun the doctor, on another node too. | `incomplete` |
//!
//! # Abnormal metrics
//!
//! For metrics not listed here, run `unisono doctor`.
//!
//! | Metric | Remedy |
//! |---|---|
//! | `unisono_agreed` stays 0: the members disagree on membership or roles. | `unisono top` shows the lagging member. |
//! | `unisono_health_score` (0 is healthy) or `unisono_suspicions_refuted_total` (false failure suspicions) rises. | Give the node more CPU, and check its network link. |
//! | `unisono_repair_sessions_total` or `unisono_topic_retransmissions_total` rises faster than usual. | Look for UDP packet loss and dropped TCP connections. |
//! | `unisono_role_takeover_seconds` is high. | Make role tasks start and stop faster. |
//! | `unisono_role_overlap_seconds_total` rises. | A network partition caused duplicate role instances. Protect resources with fencing tokens. |
//! | `unisono_timer_missed_total` rises without an outage. | Ticks take longer than the timer's period: speed them up, or lengthen the period. |
//! | `unisono_entity_starts_total` rises fast. | Raise `idle`, the passivation timeout. |
//! | `unisono_entities_starting` stays at `max_starting`. | Raise `max_starting`, or add nodes. |
//! | `unisono_entity_repeated_calls_total` (deduplicated retries) rises fast. | Look for broken network links. |
//! | `unisono_calls_total` shows timeouts. | Look for a stalled member. |
//! | `unisono_topic_copies_total` shows messages rejected by the send queue to a peer. | Restart that peer if it is Down, or use `publish_within` for backpressure. |
//! | `unisono_topic_subscribers` or `unisono_presence_tracked` keeps growing. | Drop disconnected clients' subscriptions and presence entries (`Tracked` guards). |
//! | `unisono_table_tombstones` or `unisono_presence_hidden` keeps growing. | A Down member blocks garbage collection: restart it, or run `unisono forget NODE`. |
//! | `unisono_storage_file_bytes` exceeds the free disk space. | Enlarge the disk: the data file may double in size. |
//!
//! # Warnings about past events
//!
//! `unisono doctor` reports only ongoing conditions, not the one-time events below.
//!
//! | What happened | Remedy |
//! |---|---|
//! | A node shut down with the only copy of some rows (`RowsLost`). | Write the rows again. Keep one node running, or make the table durable. |
//! | After a handover, a role started without the previous node's last writes (`HandoverIncomplete`). | Check TCP connectivity between the members. |
//! | A task exceeded its shutdown grace period (`RoleAborted`, `EntityAborted`). | Make it return when asked to stop, or raise `stop_grace`. |
//! | A role failed while stopping (`RoleCleanupFailed`). | Read its error, and check its last writes. |
//! | A graceful shutdown stopped a role before its replacement was up (`HandoverTimedOut`). | Set `leave_timeout` to more than twice the role's startup time. |
//! | A job outlasted the shutdown grace period, and will run again (`JobInterrupted`). | Raise the queue's `stop_grace`, or make the job shorter. |
//! | An evicted member rejoined, so finished jobs may run again (`JobsMayRepeat`). | Check the side effects of non-idempotent jobs. |
//! | Casts (one-way messages) were dropped (`CastsDropped`). | If a queue was full, use `cast_within`. If loss is unacceptable, use calls. |
//! | A running VM may have been cloned (`ReplicaChanged`, `Rekeyed`). | Clone a VM only before its node starts. |
//! | A role's task failed and is being restarted (`RoleStopped`). | Read the error in the event. |
//! | Cluster time jumped (`TimeCorrected`, `TimerRewound`). | Check the hosts' clocks. |
//! | A node stopped because its data directory is a copy of a live member's (`DirectoryCopied`). | Empty the copied directory, or set `storage.detach`. |
//! | A node bootstrapped a cluster while its network link was down (`FoundedWithoutCarrier`). | If other hosts are running, prevent split brain: set `founding.min_nodes` to a majority of the voters. |
//! | A restarted cluster timed out waiting for nodes with persisted data (`DisksGivenUp`). | When they rejoin, check for entity conflicts and repeated jobs. Raise `wait_for_disks`. |
//! | A node was slow to record that a new member stores data, so a full-cluster restart might not have waited for that member (`DiskListLags`). | Check the node's disk load. |
//!
//! If no symptom above matches, run `unisono record`, which prints recent events with their causes. The
//! [`recorder`](crate::recorder) can record all of a node's inputs for replay.
