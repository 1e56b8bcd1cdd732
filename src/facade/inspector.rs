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
//! # Who can do what
//!
//! | To | A request needs | The inspector needs |
//! |---|---|---|
//! | ask `/alive` and `/ready`; load the empty page | nothing | |
//! | read `/metrics` | the [metrics token](Inspector::metrics_token), or the token | |
//! | read members, roles, events, findings and the story, which [may have personal data](Inspector::show_rows) | the [token](Inspector::token) | |
//! | read rows, states and jobs, list entities, `export` | the token | [`show_rows`](Inspector::show_rows) |
//! | `set`, `remove`, `import`, `restore`, `drain`, `forget`, `retry`, `discard`, `pause`, `resume`, `end-entity`, `remove-entity-type` | the token | [`allow_changes`](Inspector::allow_changes) |
//!
//! If the inspector has no token, every program on its host can do all that it allows.
//!
//! # Routes
//!
//! | Route | Answer |
//! |---|---|
//! | `/` | the page |
//! | `/alive`, `/ready` | 200 or 503 |
//! | `/metrics` | the [metrics](crate::metrics) |
//! | `/api/state` | the node, its [recording](crate::Cluster::recording), and all lists of the next two lines |
//! | `/api/members`, `roles`, `moves`, `tables`, `load`, `discovery` | one list each; an entity type is one role |
//! | `/api/presences`, `topics`, `entities`, `queues`, `timers` | one list each; at most 200 topics and 200 timers |
//! | `/api/events`, `/api/load/history?after=AT_MS&limit=100` | what is kept |
//! | `/api/live`, `/api/events/live` | server-sent events: `state` and `event`, or only `event` |
//! | `/api/explain?role=ROLE` | why a role runs where it does |
//! | `/api/what-if?without=NODE&with=NODE&count=ROLE=3` | the moves after up to 256 such changes |
//! | `/api/doctor`, `/api/rtt?from=NODE&to=NODE`, `/api/story` | findings, a round trip, the flight recorder |
//! | `/api/entries?table=NAME&search=TEXT&limit=100&from=NEXT` | a page of [rows](#rows) |
//! | `/api/get?table=NAME&key=KEY` | one row, or 404 |
//! | `/api/watch?table=NAME&key=KEY`, `/api/watch?table=NAME&readable=true` | server-sent events: `change`, with key and value in `entry` |
//! | `/api/rows?table=NAME&limit=100`, `/api/watch?table=NAME` | the rows of the store and their changes, as escaped bytes |
//! | `POST /api/set?table=NAME&key=KEY`, `POST /api/remove?table=NAME&key=KEY` | the value is the body |
//! | `POST /api/drain`, `POST /api/forget?node=NODE` | lets this node [leave](crate::Cluster::leave); [forgets](crate::Cluster::forget) another one |
//! | `/api/failed-jobs?queue=NAME&limit=100` | the jobs that have failed for good |
//! | `/api/job?queue=NAME&id=ID` | whether it waits, runs or has failed |
//! | `POST /api/retry-failed-jobs?queue=NAME`, `POST /api/discard-failed-jobs?queue=NAME`, `POST /api/pause-queue?queue=NAME`, `POST /api/resume-queue?queue=NAME` | what was done |
//! | `/api/entity-type?type=NAME` | its ten busiest entities, ten that are stuck, and ten whose alarm or outbox fails |
//! | `/api/entity?type=NAME&key=KEY` | the shard, host, activity, alarm and conflicts of one; its state if rows are shown |
//! | `POST /api/end-entity?type=NAME&key=KEY` | ends it, also if it hangs |
//! | `POST /api/retry-job?queue=NAME&id=ID`, `POST /api/discard-job?queue=NAME&id=ID`, `POST /api/remove-entity-type?type=NAME` | what was done |
//! | `/api/export?table=NAME&table=NAME` | a [backup](crate::Cluster::export) of these tables or of all |
//! | `POST /api/import` | [imports](crate::Cluster::import) the body |
//! | `POST /api/restore?table=NAME&dry_run=true` | [restores](crate::Cluster::restore) these tables of the body or all, or only counts the changes |
//!
//! A `POST` needs `Content-Type: application/json`, or `application/octet-stream` for a backup.
//! A request that fails gets `{"error": "…"}`, which says what to do.
//!
//! # Rows
//!
//! A row has the fields of [`ReadableRow`](crate::table::ReadableRow), with its times as `at_ms` and `expires_at_ms`.
//! [`Table::readable`](crate::Table::readable) says which tables are shown as JSON, and what `set` does. Give keys and
//! values as JSON; a string needs no quotes. With `text=true`, keys and values come as JSON within a string, for
//! readers that round large numbers. Each change appears in the [story](crate::Cluster::story), without its value.
//!
//! `set` refuses a field that the type does not read, and a number that is too large for it. `set` and `remove` answer
//! with the row from before as `former`, if rows are shown. Its value can be given to `set` again, unless JSON cannot
//! hold it: a float that is not finite, a number beyond 64 bits, a map key that is no string or number.
//! Both know only the fields that the program of this node has, so during an update, ask a node of the newer one.
//!
//! `search` finds the keys that contain a text, in any case; a key that equals it comes first. Each page is sorted, but
//! the pages have no order. Pass `next` as `from` until it is null: a page can be short or empty before that. The pages
//! are no snapshot, so while the table is written, a row can appear twice or, rarely, not at all.

pub use crate::operator::inspector::{Inspector, InspectorError, InspectorServer, probes};
