//! A coordination library for tokio applications that run as several processes.
//!
//! unisono is AP by default, in CAP terms, and needs no database server: every node holds all data and can run alone.
//! SWIM membership (through `foca`) detects node failures. A delta-CRDT map replicates *tables* to every node. A
//! deterministic assigner places *roles*: tasks that run on a given number of nodes, and fail over when a node dies. By
//! default, the assigner picks the least busy nodes and breaks ties by rendezvous hashing; optionally, it uses
//! rendezvous hashing alone.
//!
//! A role with one instance is a cluster singleton, which gives you leader election. Split brain is allowed by default:
//! in a network partition, each side accepts writes and runs its own leader.
//! [`PartitionPolicy::Majority`](crate::role::PartitionPolicy::Majority) makes a role require a quorum.
//!
//! ```text
//!       larry                     gary                      harry
//!   ┌────────────────┐       ┌────────────────┐        ┌────────────────┐
//!   │ your program   │       │ your program   │        │ your program   │
//!   │ gate-1  gate-2 │       │ gate-3         │        │ gate-4         │   roles
//!   ├────────────────┤       ├────────────────┤        ├────────────────┤
//!   │ cars: 417 rows │◀─────▶│ cars: 417 rows │◀──────▶│ cars: 417 rows │   tables, in full
//!   └────────────────┘       └────────────────┘        └────────────────┘
//! ```
//!
//! # A first program
//!
//! This node joins the cluster `parking`, or bootstraps it. The node registers a `gate` role and writes to a table. If
//! you start the program several times, the processes discover each other, and one of them runs the gate.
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
//! // Maps each car's plate to its gate. `Lww` is last-writer-wins.
//! let cars = cluster.table::<String, Lww<u32>>("cars")?;
//! cars.insert("ABC 123", &1)?; // visible here at once, elsewhere within milliseconds
//! assert_eq!(cars.get("ABC 123"), Some(1));
//!
//! cluster.converged().await?; // the nodes agree, and the gate is running
//! # assert_eq!(cluster.lookup("gate").len(), 1);
//! cluster.leave().await?; // hands the gate and the rows over to the other nodes
//! # Ok(())
//! # }
//! ```
//!
//! # Guides
//!
//! | Question | Page |
//! |---|---|
//! | Which API fits my problem? | [`choosing`] |
//! | How does unisono differ from Beethoven, libcluster or Horde? | [`migrating`] |
//! | How do I build something? | [`tutorial`] |
//! | How do I elect a leader, cache or rate-limit? | [`recipes`] |
//! | What about threads, logs and shutdown? | [`embedding`] |
//! | How do I change my types? | [`versions`] |
//! | How do I use OpenTelemetry? | [`traces`] |
//! | What must I know before production? | [`guide`], [limits](operations::limits), [time](operations::time), [performance](operations::performance) |
//! | How do I deploy and monitor? | [`operations`], [Kubernetes](operations::kubernetes), [services](operations::service) |
//! | Something is wrong. What now? | [`troubleshooting`] |
//! | What does a term mean? | [`glossary`] |
//!
//! # API
//!
//! Start with [`Cluster`] and its [`Builder`].
//!
//! | Module | Subject |
//! |---|---|
//! | [`member`] | cluster membership and its events |
//! | [`table`] | replicated data that every node reads and writes |
//! | [`storage`] | tables on disk, and backups |
//! | [`role`] | tasks that run on a given number of nodes, and calls to them |
//! | [`timer`] | scheduled work in a role |
//! | [`entity`] | virtual actors: one task per key, with saved state |
//! | [`job`] | background job queues, with delays and retries |
//! | [`server`] | servers that keep their state in a table |
//! | [`presence`] | tracking who is online |
//! | [`topic`] | publish and subscribe by name |
//! | [`load`] | load signals, and picking the least busy node for new work |
//! | [`discovery`] | peer discovery where broadcast is unavailable |
//! | [`security`] | cluster keys for encryption and authentication, and key rotation |
//! | [`recorder`] | the event log, and recordings for replay |
//! | [`config`] | settings in code, from TOML, from the environment |
//! | [`doctor`] | diagnosing why nodes cannot connect: firewalls, clocks, names, keys |
//! | [`error`] | errors, and how to handle them |
//! | `testkit` | simulated clusters for your tests |
//! | `metrics` | Prometheus metrics |
//! | `inspector` | a status web page and health probes |
//! | `clouds` | preemption notices from cloud providers |
//!
//! # Feature flags
//!
//! Default:
//!
//! - `config`: TOML and environment loaders
//! - `encryption`: cluster keys; needs a C compiler
//! - `monitor`: CPU and memory load signals
//! - `shutdown`: `shutdown_signal`
//!
//! Optional (`cargo doc --all-features` shows their items):
//!
//! - `storage`: durable tables (Rust 1.90)
//! - `dns`, `kubernetes`: discovery strategies; `kubernetes-unversioned` selects no `k8s-openapi` version
//! - `metrics`, `metrics-facade`, `metrics-data`: Prometheus text, the `metrics` crate, or plain values
//! - `opentelemetry`: distributed tracing
//! - `clouds`, `inspector`, `testkit`: the modules above
//! - `cli`: the `unisono` command
//! - `crdts-all`: all `crdts` types
//!
//! # Example programs
//!
//! Run an example in the repository with `cargo run --example NAME`. Read `tables` and `messages` first.
//!
//! | Name | Shows |
//! |---|---|
//! | `parking_lot` | a parking lot application whose processes are killed, partitioned and restarted; add `-- --web` for a browser |
//! | `parking_lot -- node larry` | one interactive parking lot node; type `help` |
//! | `shop` | a web service with chat rooms and carts, under injected faults; add `-- --web` for a browser |
//! | `tables` | rows, counters, sets, indexes, and rows that expire |
//! | `messages` | calls and casts (one-way messages) to a role, and a per-node handler |
//! | `distr_server` | a server that keeps its state in a table |
//! | `signals` | picking the least busy node for new work |
//! | `devices` | saved entities whose alarms enqueue webhooks |
//! | `transfers` | money transfers between saved entities, without loss or duplication |
//! | `job_runner` | a queue that loses no job while its processes are killed |
//! | `flags` | feature flags, with two versions of the program side by side |
//! | `threads` | a node in a program with a synchronous `main` |
//! | `inspect --features inspector` | a node with the inspector's web page |
//! | `discover -- unisono.toml` | which nodes a configuration discovers, without starting a node |

#![cfg_attr(docsrs, feature(doc_cfg))]
#![cfg_attr(all(test, not(feature = "slow-tests")), allow(dead_code, unused_imports, reason = "slow tests use them"))]
#![cfg_attr(not(feature = "internals"), allow(unreachable_pub, unused_imports, reason = "`internal` exports them"))]
// An item may serve only an optional feature. So `.ci/run dead_code` takes all features for users, without `internals`,
// whose exports count as uses.
#![cfg_attr(
    not(any(
        feature = "internals",
        all(
            feature = "cli",
            feature = "clouds",
            feature = "dns",
            feature = "inspector",
            feature = "kubernetes",
            feature = "metrics-facade",
            feature = "monitor",
            feature = "opentelemetry",
            feature = "shutdown",
            feature = "storage",
            feature = "testkit",
        )
    )),
    allow(dead_code, reason = "other features use it")
)]

#[cfg(feature = "clouds")]
pub mod clouds;
pub mod discovery;
mod facade;
#[cfg(feature = "testkit")]
#[cfg_attr(not(feature = "internals"), allow(dead_code, reason = "the simulator also serves our own tests"))]
pub mod testkit;

mod agreement;
mod backup;
mod configuration;
mod crdt;
mod driver;
mod encryption;
mod engine;
mod id;
mod membership;
mod persistence;
mod recording;
mod replication;
mod roles;
mod sabotage;
mod signals;
mod store;
mod time;
mod util;
mod values;
mod wire;

// rustdoc lists the methods of `Cluster` in the order of these modules, so `builder` comes first.
mod start;

mod cluster;
mod patterns;

mod operator;

pub use facade::{
    choosing, config, doctor, embedding, entity, error, glossary, guide, job, load, member, migrating, presence,
    recipes, recorder, role, security, server, storage, table, timer, topic, traces, troubleshooting, tutorial,
    versions,
};

#[cfg(feature = "inspector")]
pub use facade::inspector;
#[cfg(feature = "metrics-data")]
pub use facade::metrics;
#[cfg(all(doc, not(doctest)))]
pub use facade::operations;

/// The version of `crdts` whose `CvRDT` is the bound of [`table::Merge`].
pub use crdts;

pub use cluster::{Cluster, RoleContext, Table, TableConfig};
pub use configuration::Config;
pub use engine::{Event, Member, Status};
pub use id::{NodeId, ReplicaId};
pub use patterns::DistrServer;
pub use roles::RoleSpec;
pub use start::Builder;
#[cfg(feature = "shutdown")]
pub use util::shutdown::shutdown_signal;
pub use values::{Counter, Lww, Set};

/// The parts that the library is made of. They are public for its own tests, simulations, fuzz targets and macros only,
/// and change without notice.
#[doc(hidden)]
pub use facade::internal;

/// Runs the code of the README as a test.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadmeDoctests;
