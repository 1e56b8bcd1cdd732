//! A web page, probes, metrics and JSON for one node (feature `inspector`). The command `unisono` asks it, too.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! use unisono::inspector::Inspector;
//!
//! let cluster = unisono::Cluster::builder().port(0).start().await?;
//! let address = Inspector::ADDRESS;
//! # let address = std::net::SocketAddr::new(address.ip(), 0);
//! let inspector = Inspector::new(&cluster).serve(address)?; // keep it: it stops when it is dropped
//! println!("open {}", inspector.at());
//! # Ok(())
//! # }
//! ```
//!
//! It shows what this node sees, and what happened since the inspector began: the last 1,000 events, 200 moves and 300
//! changes of the loads. An address other than loopback needs a [token](Inspector::token), and so does a
//! [router](Inspector::router).
//!
//! | Route | Answer |
//! |---|---|
//! | `/` | the page |
//! | `/alive`, `/ready` | 200 or 503; they need no token |
//! | `/metrics` | the [metrics](crate::metrics) |
//! | `/api/state` | the node, its [recording](crate::Cluster::recording), and all lists of the next two lines |
//! | `/api/members`, `roles`, `moves`, `tables`, `load`, `discovery` | one list each; an entity type is one role |
//! | `/api/presences`, `topics`, `entities`, `timers` | one list each; at most 200 topics and 200 timers |
//! | `/api/events`, `/api/load/history?after=AT_MS&limit=100` | what is kept |
//! | `/api/live`, `/api/events/live` | server-sent events: `state` and `event`, or only `event` |
//! | `/api/explain?role=ROLE` | why a role runs where it does |
//! | `/api/what-if?without=NODE&with=NODE&count=ROLE=3` | the moves after up to 256 such changes |
//! | `/api/doctor`, `/api/rtt?from=NODE&to=NODE`, `/api/story` | findings, a round trip, the flight recorder |
//! | `/api/rows?table=NAME&limit=100`, `/api/watch?table=NAME` | rows and their changes, [if allowed](Inspector::show_rows) |
//! | `POST /api/drain`, `POST /api/forget?node=NODE` | [if allowed](Inspector::allow_changes); with `Content-Type: application/json` |
//! | `/api/export?table=NAME&table=NAME` | a [backup](crate::Cluster::export) of these tables or of all, [if allowed](Inspector::show_rows) |
//! | `POST /api/import` | [imports](crate::Cluster::import) the body, [if allowed](Inspector::allow_changes); with `Content-Type: application/octet-stream` |
//!
//! A request that fails gets `{"error": "…"}`, which says what to do.

pub use crate::cluster::inspector::{Inspector, InspectorError, InspectorServer, probes};
