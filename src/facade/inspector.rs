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
//! The inspector shows the cluster as this node sees it. It also keeps the last 1,000 events, and the latest moves of
//! roles and changes of load. By default it changes nothing and shows no rows.
//!
//! # Who can do what
//!
//! | To | A request needs | The inspector needs |
//! |---|---|---|
//! | ask `/alive` and `/ready`; load the empty page | nothing | |
//! | read `/metrics` | the [metrics token](Inspector::metrics_token), or the token | |
//! | read members, roles, events, findings and the event log, which [may have personal data](Inspector::show_rows) | the [token](Inspector::token) | |
//! | read rows, states and jobs, list entities, `export` | the token | [`show_rows`](Inspector::show_rows) |
//! | `set`, `remove`, `import`, `restore`, `drain`, `forget`, `retry`, `discard`, `pause`, `resume`, `end-entity`, `reset-role`, `remove-entity-type` | the token | [`allow_changes`](Inspector::allow_changes) |
//!
//! If the inspector has no token, every program on its host can do all that it allows. A token is required for an
//! address other than loopback, and for a [router](Inspector::router) that you add to your own web server.
//!
//! **Behind a reverse proxy, set a token even on loopback.** nginx rewrites `Host`, so every host that reaches the
//! proxy counts as local. `docs/service.md` has a recipe.
//!
//! Tokens travel unencrypted, so use a proxy with TLS on a network that others can read. Give Prometheus only the
//! metrics token. Then a reader of the scrape configuration cannot change rows or drain a node.
//!
//! # Routes
//!
//! | Route | Answer |
//! |---|---|
//! | `/` | the web page |
//! | `/alive` | 200 while the event loop of the node answers within 5 s, otherwise 503 |
//! | `/ready` | 200 once the node has fetched the tables or founded a cluster; 503 before that, while it is [unconfirmed](crate::Status::unconfirmed), and when it leaves |
//! | `/metrics` | the [metrics](crate::metrics), for Prometheus |
//! | `/api/…` | JSON for your own tools; [`Inspector`] lists these routes |
//!
//! If you need only `/alive` and `/ready`, add [`probes`] to your own web server.
//!
//! # Rows
//!
//! The inspector shows a table as JSON if the table is [readable](crate::Table::readable), and as encoded bytes
//! otherwise. Give keys and values to `unisono set` as JSON, too. A string needs no quotes.
//!
//! - **`set` refuses a value that does not fit the type**, such as one with an unknown field. A node knows only the
//!   fields of its own program, so during an update, ask a node that runs the newer version.
//! - **JSON cannot hold every value**, for example `Some(None)`. `get` says so, and `set` refuses to edit such a value.
//! - **Each change appears in the [event log](crate::Cluster::story)**, without its value. `unisono record` prints that
//!   log.

pub use crate::operator::inspector::{Inspector, InspectorError, InspectorServer, probes};
