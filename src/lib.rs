//! Several tokio processes that act as one application.
//!
//! The processes find each other on the network and agree on which of them are there. They share tables, and they keep
//! each role running on as many nodes as it asks for. When a node dies, its roles start on other nodes. There is no
//! leader, no quorum and no database server: every node holds all data and can run alone.
//!
//! ```text
//!       larry                     gary                      harry
//!   ┌────────────────┐       ┌────────────────┐        ┌────────────────┐
//!   │ your program   │       │ your program   │        │ your program   │
//!   │ gate-1  gate-2 │       │ gate-3         │        │ gate-4         │   roles: each on a given number of nodes
//!   ├────────────────┤       ├────────────────┤        ├────────────────┤
//!   │ cars: 417 rows │◀─────▶│ cars: 417 rows │◀──────▶│ cars: 417 rows │   tables: a full copy on every node
//!   └────────────────┘       └────────────────┘        └────────────────┘
//! ```
//!
//! # A first program
//!
//! This node joins the cluster `parking`, or founds it. It offers to run the gate, and writes to a table. Start more
//! processes of it, and they find each other. The gate runs on one of them.
//!
//! ```
//! use std::time::Duration;
//! use unisono::{Cluster, Lww, RoleContext, RoleSpec};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let gate = |context: RoleContext| async move {
//!     println!("the gate is open on {}", context.cluster().node());
//!     context.stopped().await; // until the cluster moves the role
//!     Ok(())
//! };
//! let builder = Cluster::builder()
//!     .name("parking") // the cluster; .node("larry") names this node
//!     .role_kind("gate", gate) // this node can run roles of the kind "gate"
//!     .role(RoleSpec::new("gate")); // the cluster keeps one running; its kind is its name
//! # let builder = builder.port(0);
//! let cluster = builder.start().await?;
//! cluster.wait_ready(Duration::from_secs(10)).await?;
//!
//! // The plate of each car, and its gate. `Lww`: the last write wins.
//! let cars = cluster.table::<String, Lww<u32>>("cars")?;
//! cars.insert("ABC 123", &1)?; // visible here at once, and on the other nodes within milliseconds
//! assert_eq!(cars.get("ABC 123"), Some(1));
//!
//! cluster.converged().await?; // all nodes see the same, and the gate runs
//! # assert_eq!(cluster.lookup("gate").len(), 1);
//! cluster.leave().await?; // hands the gate and the rows to the other nodes
//! # Ok(())
//! # }
//! ```
//!
//! # Where to read on
//!
//! | Question | Page |
//! |---|---|
//! | Which tool for my job? | [`choosing`] |
//! | I know Beethoven, libcluster or Horde. What differs? | [`migrating`] |
//! | How do I build something? | [`tutorial`] |
//! | What must I know before production? | [`guide`] |
//! | Something is wrong. What now? | [`troubleshooting`] |
//!
//! Each subject has its own page:
//!
//! | Module | Subject |
//! |---|---|
//! | [`member`] | the nodes of the cluster, and their events |
//! | [`table`] | data that every node reads and writes |
//! | [`storage`] | tables on disk, and backups (feature `storage`) |
//! | [`role`] | work that runs on a given number of nodes, and calls to it |
//! | [`timer`] | work that a role does at scheduled times |
//! | [`entity`] | one task for each key, with a saved state |
//! | [`job`] | queues of background jobs, with delays and retries |
//! | [`server`] | servers that keep their state in a table |
//! | [`presence`] | who is online |
//! | [`topic`] | publish and subscribe by name |
//! | [`versions`] | messages and entries whose types change in a rolling update |
//! | [`traces`] | one trace across nodes, with OpenTelemetry (feature `opentelemetry`) |
//! | [`load`] | how busy the nodes are, and which one gets the next piece of work |
//! | [`discovery`] | how nodes find each other where broadcast does not reach |
//! | [`security`] | keys that keep other processes out, and their rotation |
//! | [`recorder`] | the event log, and recordings for replay |
//! | [`embedding`] | threads, runtimes, logs, signals and shutdown |
//! | [`config`] | settings in code, from TOML, from the environment |
//! | [`doctor`] | why nodes do not meet: firewalls, clocks, names, keys |
//! | [`error`] | what can fail, and what to do then |
//! | `testkit` | simulated clusters for your tests (`cargo doc --features testkit`) |
//! | `metrics` | metrics for Prometheus (feature `metrics`) |
//! | `inspector` | a web page with probes (feature `inspector`) |
//! | `clouds` | notices that the provider preempts a machine (feature `clouds`) |
//!
//! # Example programs
//!
//! Run them in the repository with `cargo run --example NAME`. Read `tables` and `messages` first.
//!
//! | Name | Shows |
//! |---|---|
//! | `parking_lot` | a car park whose processes are killed, split and restarted; add `-- --web` for a browser |
//! | `parking_lot -- node larry` | one node of it, which takes commands; type `help` |
//! | `shop` | a web service with chat rooms and carts, under faults; also with `-- --web` |
//! | `tables` | rows, counters, sets, indexes, and rows that expire |
//! | `messages` | calls and casts to a role, and a handler on a node |
//! | `distr_server` | a server that keeps its state in a table |
//! | `signals` | which node gets the next piece of work |
//! | `devices` | saved entities whose alarms enqueue webhooks |
//! | `transfers` | money moves between saved entities, and is neither lost nor doubled |
//! | `job_runner` | a queue that loses no job while its processes are killed |
//! | `flags` | feature flags, with two versions of the program side by side |
//! | `threads` | a node in a program with a synchronous `main` |
//! | `inspect --features inspector` | a node with the web page of the inspector |
//! | `discover -- unisono.toml` | which nodes a configuration finds, without starting a node |

#![cfg_attr(all(test, not(feature = "slow-tests")), allow(dead_code, unused_imports, reason = "slow tests use them"))]
#![cfg_attr(
    not(feature = "testkit"),
    allow(dead_code, unreachable_pub, unused_imports, reason = "only with `testkit` does `internal` export all parts")
)]

#[cfg(feature = "clouds")]
pub mod clouds;
pub mod discovery;
mod facade;
#[cfg(feature = "testkit")]
pub mod testkit;

mod backup;
mod cluster;
mod configuration;
mod convergence;
mod crdt;
mod driver;
mod engine;
mod id;
mod membership;
mod operator;
mod patterns;
mod persistence;
mod recording;
mod replication;
mod roles;
mod sabotage;
mod seal;
mod signals;
mod start;
mod store;
mod time;
mod typed;
mod util;
mod wire;

pub use facade::{
    choosing, config, doctor, embedding, entity, error, guide, job, load, member, migrating, presence, recorder, role,
    security, server, storage, table, timer, topic, traces, troubleshooting, tutorial, versions,
};

#[cfg(feature = "inspector")]
pub use facade::inspector;
#[cfg(feature = "metrics-data")]
pub use facade::metrics;

/// The version of `crdts` whose `CvRDT` is the bound of [`table::Merge`].
pub use crdts;

pub use cluster::{Cluster, RoleContext, Table, TableConfig};
pub use configuration::Config;
pub use engine::{Event, Member, Status};
pub use id::{NodeId, ReplicaId};
pub use patterns::DistrServer;
pub use roles::RoleSpec;
pub use start::Builder;
pub use typed::{Counter, Lww, Set};
#[cfg(feature = "shutdown")]
pub use util::shutdown::shutdown_signal;

/// The parts that the library is made of. They are public for its own tests, simulations, fuzz targets and macros only,
/// and change without notice.
#[doc(hidden)]
pub use facade::internal;

/// Runs the code of the README as a test.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadmeDoctests;
