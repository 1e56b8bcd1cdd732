//! How the concepts of Beethoven, libcluster, peerage, Horde, Akka and other libraries map to unisono.
//!
//! unisono has its own wire protocol, so its nodes cannot join another library's cluster.
//!
//! For [leader election](crate::recipes#leader-election), run a singleton: a [role](crate::role) with one instance.
//!
//! # Beethoven
//!
//! The program below starts two nodes in one process, with a complete configuration and a server that reports its load.
//! The example's code comments name the equivalents in [Beethoven](https://github.com/jimurrito/Beethoven).
//!
//! ```
//! use std::time::Duration;
//! use unisono::server::{ServerConfig, ServerContext, ServerResult};
//! use unisono::{Cluster, DistrServer, Lww, RoleContext, config::Settings};
//!
//! const SETTINGS: &str = r#"
//!     cluster = "parking"
//!     net = "127.0.0.0/24"          # cluster_net and cluster_net_mask
//!     port = 4870                   # listener_port
//!
//!     [timing]                      # common_random_backoff
//!     alone_after_least = "150ms"
//!     alone_after_most = "300ms"
//!
//!     [[roles]]                     # one tuple of roles: name, module, arguments, count
//!     name = "entrance"
//!     kind = "gate"
//!     arguments = "north"
//!     count = 2
//! "#;
//!
//! // Allocator.Agent: each signal has a type, a name and a weight.
//! unisono::signals! {
//!     struct Load {
//!         count admitted_cars: 5.0,
//!     }
//! }
//!
//! struct Gate {
//!     deck: String,
//! }
//!
//! impl DistrServer for Gate {
//!     type Call = String; // the plate of a car that enters
//!     type Reply = usize; // how many cars are inside
//!     type Cast = ();
//!     type Key = String; // a plate
//!     type Value = Lww<String>; // the deck on which the car is parked
//!
//!     fn config(&self) -> ServerConfig {
//!         ServerConfig::new("cars") // tableName
//!     }
//!
//!     async fn handle_call(&mut self, plate: String, context: &ServerContext<Self>) -> ServerResult<usize> {
//!         context.table().insert(&plate, &self.deck)?;
//!         context.cluster().signals::<Load>()?.increment_admitted_cars();
//!         Ok(context.table().len())
//!     }
//! }
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let timeout = Duration::from_secs(30);
//!     let mut nodes: Vec<Cluster> = Vec::new();
//!     for name in ["larry", "gary"] {
//!         let builder = Cluster::builder()
//!             .settings(Settings::from_toml_str(SETTINGS)?)
//!             .node(name)
//!             .reachable_server_kind("gate", |role: &RoleContext| Gate { deck: role.arguments().to_owned() });
//! #       let builder = builder.port(0).monitor(unisono::config::MonitorConfig::OFF);
//! #       let builder = nodes.iter().fold(builder, |builder, node| builder.peer(node.address()));
//!         let node = builder.start().await?;
//!         node.wait_ready(timeout).await?;
//!         nodes.push(node);
//!     }
//!     let (larry, gary) = (&nodes[0], &nodes[1]);
//!     larry.wait_until(|_| larry.lookup("entrance").len() == 2, timeout).await?;
//!
//!     // A call goes to the instance on the caller's node, so larry gets busier.
//!     assert_eq!(larry.role::<Gate>("entrance").call("ABC 123".into()).await?, 1);
//! #   let began = std::time::Instant::now();
//!     while !gary.allocation_list().iter().any(|load| load.part("admitted_cars").is_some()) {
//! #       assert!(began.elapsed() < timeout, "gary has not received the signal");
//!         tokio::time::sleep(Duration::from_millis(50)).await;
//!     }
//!     println!("the least busy node is {}", gary.allocate().ok_or("no node is ready")?.node);
//! #   assert_eq!(gary.allocate().ok_or("no node is ready")?.node.as_str(), "gary");
//!
//!     // The first car is still in the table after larry has left.
//!     larry.leave().await?;
//!     assert_eq!(gary.role::<Gate>("entrance").call("XYZ 789".into()).await?, 2);
//!     gary.leave().await?;
//!     Ok(())
//! }
//! ```
//!
//! | In Beethoven | In unisono | What differs |
//! |---|---|---|
//! | `cluster_net`, `cluster_net_mask` | [`net`](crate::Config::net) | A node finds peers by UDP broadcast instead of scanning the subnet. |
//! | `listener_port` | [`port`](crate::Config::port) | `port` is for UDP discovery; all other traffic uses each node's [`own_port`](crate::Config::own_port). |
//! | `common_random_backoff` | [`alone_after_least`](crate::config::TimingConfig::alone_after_least), `alone_after_most` | The settings bound how long a new node searches for peers before bootstrapping a cluster; they are not a retry backoff. |
//! | `use_az_net` | `Cluster::leave_when_taken` (feature `clouds`) | The node leaves before Azure, AWS or Google Cloud preempts its spot instance. You must still set `net`. |
//! | `roles` | [roles](crate::role) | Instead of a module, a role names a *role kind*: code that you register on the builder. |
//! | `DistrServer` | [`DistrServer`](crate::server) | The server's [table](crate::table) has typed keys and values. Unlike Mnesia, it has no distributed transactions: concurrent writes are merged. |
//! | `create_action`, `entry_point` | [`created`](crate::DistrServer::created), [`init`](crate::DistrServer::init) | Both server initialization callbacks are optional. |
//! | `subscribe?: true` | [`ServerConfig::changes`](crate::server::ServerConfig::changes) | Table changes arrive in `handle_change`. |
//! | `signal` | [`signals!`](crate::signals!) | The macro generates a struct with methods to update each load signal. |
//! | `allocate`, `allocation_list` | [the same names](crate::load) | Both rank nodes by load. For bursts, `allocate_spread` picks the less busy of two random nodes. |
//!
//! # libcluster and peerage
//!
//! A [libcluster](https://github.com/bitwalker/libcluster) topology or a [peerage](https://github.com/mrluc/peerage)
//! provider becomes a `[[discovery]]` section in the TOML settings. [`discovery`](crate::discovery) lists the Cargo
//! feature that each strategy needs.
//!
//! | `Cluster.Strategy` | `Peerage.Via` | unisono's discovery `kind` |
//! |---|---|---|
//! | `Epmd` | `List` | `static`, or the `peers` setting |
//! | `LocalEpmd` | | `local` |
//! | `ErlangHosts` | | `file` |
//! | `Gossip` | `Udp` | `multicast` |
//! | `DNSPoll`, `Kubernetes.DNS` | `Dns` | `dns` |
//! | `Kubernetes.DNSSRV` | | `srv` |
//! | `Kubernetes` | | `kubernetes` |
//! | `Rancher` | | `rancher` |
//! | | `Self` | `self` |
//! | your own strategy | your own `poll` | implement [`Strategy`](crate::discovery::Strategy) or [`Lookup`](crate::discovery::Lookup) |
//!
//! A discovery strategy returns socket addresses, not node names such as `app@host`, so there is no basename to
//! configure. A [cluster key](crate::security) replaces the Erlang cookie, and also encrypts the traffic.
//!
//! # Horde
//!
//! As with [Horde](https://github.com/derekkraan/horde), both sides of a network partition keep working by default, so
//! a singleton can run twice (split brain).
//!
//! | In Horde | In unisono | What differs |
//! |---|---|---|
//! | `DynamicSupervisor.start_child` | [`add_role`](crate::Cluster::add_role) | Every role has a unique name. For one task per user or device, use [entities](crate::entity). |
//! | `Horde.Registry` | [`role`](crate::Cluster::role), or [a connection registry](crate::recipes#a-connection-registry) | You call a role by its name, without registering it. A task that is tied to its node registers a unique entry. |
//! | `UniformQuorumDistribution` | [`Majority`](crate::role::PartitionPolicy::Majority) | The quorum requirement is set per role. |
//! | `process_redistribution` | [`balance`](crate::Config::balance) | By default, running roles are rebalanced onto new nodes. `off` corresponds to `:passive`. |
//! | `members: :auto` | no setting | Every node automatically qualifies for the role kinds that it registers. |
//!
//! # Akka
//!
//! | In Akka | In unisono | What differs |
//! |---|---|---|
//! | Cluster Singleton | a [role](crate::role) with one instance | By default, each side of a partition runs an instance. |
//! | Split Brain Resolver | [`PartitionPolicy`](crate::role::PartitionPolicy) | `Majority` and `Quorum(n)` stop a role on a side without quorum; the nodes keep running. |
//! | Cluster Sharding | [entities](crate::entity) | The first call starts an entity, and `idle` sets its passivation timeout. |
//! | Distributed Data | [tables](crate::table) | Table reads and writes always use the local replica. |
//! | node roles | node labels, selected with [`only_on`](crate::RoleSpec::only_on) | In unisono, a role is a task, not a node tag. |
//!
//! # Others
//!
//! | Library | Its concept | In unisono | What differs |
//! |---|---|---|---|
//! | [memberlist](https://github.com/hashicorp/memberlist) | the member list | [members](crate::member) | Both use SWIM. Within one subnet, a unisono node needs no seed address. |
//! | [chitchat](https://github.com/quickwit-oss/chitchat) | node state | [presence](crate::presence), [tables](crate::table) | A presence entry belongs to its node, but any node can write any key of a table. |
//! | [Swarm](https://github.com/bitwalker/swarm), [syn](https://github.com/ostinelli/syn) | a registered name | [a connection registry](crate::recipes#a-connection-registry) | A later registration replaces the earlier one, whose guard is told. |
//! | [Orleans](https://github.com/dotnet/orleans) | a grain with persistent state | a [saved entity](crate::entity) | The nodes themselves store the state, without a storage provider or a `WriteStateAsync` call. |
//! | [Oban](https://github.com/oban-bg/oban) | queues and workers | [job queues](crate::job) | The nodes themselves store the jobs, so you cannot enqueue a job inside your database transaction. |
