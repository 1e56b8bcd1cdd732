//! A node's HTTP server (feature `inspector`): web UI, health probes, metrics, and the JSON API for the `unisono` CLI.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! use unisono::inspector::Inspector;
//!
//! let cluster = unisono::Cluster::builder().name("parking").port(0).start().await?;
//! let address = Inspector::ADDRESS;
//! # let address = std::net::SocketAddr::new(address.ip(), 0);
//! let inspector = Inspector::new(&cluster).serve(address)?; // dropping this stops the server
//! println!("open {}", inspector.at());
//! # Ok(())
//! # }
//! ```
//!
//! The inspector shows the cluster as its node sees it, and retains the last 1,000 events plus recent role moves and
//! load changes. By default, the inspector is read-only, and hides table contents and the arguments of roles.
//!
//! # Who can do what
//!
//! | Action | Required token | Required inspector option |
//! |---|---|---|
//! | query `/alive` and `/ready`; load the web UI without data | none | |
//! | read `/metrics` | the [metrics token](Inspector::metrics_token) or the main token | |
//! | read members, roles, events, findings and the event log, which may contain personal data (see [`show_rows`](Inspector::show_rows)) | the [main token](Inspector::token) | |
//! | read rows, role arguments, entity states and jobs, list entities, `export` | the main token | [`show_rows`](Inspector::show_rows) |
//! | `set`, `remove`, `import`, `restore`, `cordon`, `uncordon`, `drain`, `forget`, `retry`, `discard`, `pause`, `resume`, `end-entity`, `remove-role`, `reset-role`, `remove-entity-type` | the main token | [`allow_changes`](Inspector::allow_changes) |
//!
//! Without a token, every program on the host can read members, roles, events and metrics. A token is required for
//! `show_rows` and `allow_changes`, to listen on a non-loopback address, and to mount the [router](Inspector::router)
//! in your own web server. A [Unix socket](Inspector::serve_unix) needs none, because only its owner can connect.
//!
//! The `unisono` CLI reads the token from `UNISONO_TOKEN`, or from the file in `--token-file` or `UNISONO_TOKEN_FILE`.
//! A link of the form `http://127.0.0.1:4869/#token=TOKEN` signs in to the web UI.
//!
//! **Behind a reverse proxy, set a token even on loopback:** nginx rewrites the `Host` header, so the inspector treats
//! every proxied request as local. See the [nginx configuration](crate::operations::service).
//!
//! Tokens are sent unencrypted, so use a TLS proxy on untrusted networks. Give Prometheus only the metrics token, so
//! that readers of the scrape configuration cannot change rows or drain a node.
//!
//! # Routes
//!
//! | Route | Response |
//! |---|---|
//! | `/` | the web UI |
//! | `/alive` | liveness probe: 200 if the node's event loop responds within 5 s, otherwise 503 |
//! | `/ready` | readiness probe: 200 once the node has finished its initial sync or bootstrapped a cluster; 503 before that, while [incomplete discovery may be hiding an existing cluster](crate::Status::unconfirmed), and during shutdown |
//! | `/metrics` | Prometheus [metrics](crate::metrics) |
//! | `/api/…` | the JSON API; [`Inspector`] lists its routes |
//!
//! If you need only `/alive` and `/ready`, add [`probes`] to your own web server.
//!
//! # Rows
//!
//! The inspector shows a table as JSON if the table is marked [readable](crate::Table::readable), and as encoded bytes
//! otherwise. `unisono set` takes keys and values as JSON; strings need no quotes.
//!
//! - **`unisono set` rejects a value that does not match the table's type**, such as a value with an unknown field.
//!   During a rolling upgrade, send `unisono set` to an upgraded node, because older nodes do not know new fields.
//! - **`unisono get` flags values that JSON cannot represent**, such as `Some(None)`, and `unisono set` refuses to edit
//!   them.
//! - **The [event log](crate::Cluster::story) records each change made through the inspector**, without the value.
//!   So does the Events tab.

pub use crate::operator::inspector::{Inspector, InspectorError, InspectorServer, probes};
