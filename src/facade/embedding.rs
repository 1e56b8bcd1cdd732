//! Embedding a node in your program: threads, runtimes, logging, signals and shutdown.
//!
//! Your program can be synchronous, and only needs one tokio runtime that keeps running, as in the example `threads`.
//!
//! # Threads and runtimes
//!
//! | Thread | What runs there |
//! |---|---|
//! | The runtime that called [`start`](crate::Builder::start) | your roles and their factories, servers, entities with their alarms and `resolve`, job handlers, message handlers, timers and discovery strategies |
//! | `unisono`, the node's own thread | network I/O, membership, replication and the shutdown; your `tracing` subscriber; index functions and a key's `Ord`, for rows from other nodes |
//! | `unisono-*` | file I/O and DNS lookups |
//! | The calling thread | update closures; index functions and a key's `Ord`, for local writes |
//!
//! Code that blocks your runtime therefore does not make the node look Down. If your runtime is blocked for
//! [`stall_timeout`](crate::Config::stall_timeout), the roles fail over to other nodes. If your runtime is dropped, the
//! node stops. A single-threaded runtime runs only within `block_on`.
//!
//! Mailboxes take part in tokio's cooperative scheduling: a busy role or entity gets the messages that are already
//! queued, and then yields to other tasks. To take a batch without waiting, use
//! [`try_next`](crate::role::Mailbox::try_next). Table watches and topic subscriptions never yield while items are
//! ready: in a loop that may fall behind, await `tokio::task::coop::consume_budget()` after each item.
//!
//! Table reads and writes, casts, replies and `publish` need no runtime, never wait for the network and never log, so
//! even a logger or a thread-local's destructor may use them.
//!
//! Async methods work on any tokio runtime with timers enabled; **without timers, `call` panics, and so does a task
//! that `leave` spawns**. Worker threads with their own runtimes, as in actix-web, can therefore share one node. From
//! another executor, spawn the future on tokio:
//!
//! ```
//! # async fn converge(runtime: tokio::runtime::Handle, cluster: unisono::Cluster)
//! # -> Result<(), Box<dyn std::error::Error>> {
//! runtime.spawn(async move { cluster.converged().await }).await??;
//! # Ok(())
//! # }
//! ```
//!
//! After `tokio::time::pause()`, calls to other nodes time out, because the paused clock auto-advances while they wait.
//! For tests in virtual time, use `testkit::TestCluster`.
//!
//! # Latency
//!
//! - [`Builder::spin`](crate::Builder::spin) makes the node's thread busy-poll briefly before it sleeps. Spinning
//!   lowers the latency of back-to-back calls, and costs more CPU.
//! - With [`own_thread`](crate::Config::own_thread) off, the node runs on your runtime. Sharing your runtime makes
//!   calls faster, but if it blocks, the other nodes declare this node Down.
//! - A very low-priority thread can delay other threads' calls (priority inversion): a cast or a write briefly holds an
//!   internal lock, and on busy cores its holder can be preempted ([measured](crate::operations::performance)). If
//!   latency matters, have low-priority threads pass their casts and writes to a normal-priority thread.
//!
//! # Callbacks and locks
//!
//! Index functions, a key's `Ord` implementation and update closures run while the tables are locked. If one of these
//! callbacks takes an application lock, the whole node waits for that lock. Follow these rules for any lock that a
//! callback takes:
//!
//! - Hold the lock only briefly. If the node is blocked for about a second, the other nodes suspect it has failed.
//! - **Do not use a table or `Cluster::now` while holding the lock**, because that deadlocks. For example, an index
//!   function must not log if your logger writes to a table.
//! - Do not hold the lock across an await: an entity, server or timer may meanwhile use a table on the same thread, and
//!   deadlock.
//!
//! # Logging
//!
//! A node logs each event through `tracing`, in a span named `unisono`. The node uses the subscriber of the thread that
//! starts it, or else the global subscriber. Install the subscriber before starting the node, or log lines lack the
//! `unisono` span. The subscriber runs on the node's thread, so it must not block for long.
//!
//! A node survives panics in the `tracing` subscriber. The `tracing_subscriber::fmt` subscriber panics if standard
//! error is a closed pipe or a file on a full disk, and then keeps the unwritten lines in memory.
//! `log_internal_errors(false)` prevents the subscriber's panic, in your own tasks too.
//!
//! # Signals and shutdown
//!
//! The library installs no signal handler unless you call `unisono::shutdown_signal`. The library raises no SIGPIPE,
//! although the inspector on a Unix socket can if you build with Rust before 1.90.
//!
//! A node can also stop without a signal: through `unisono drain`, or on its own, for example when another process has
//! its name. [`wait_ended`](crate::Cluster::wait_ended) waits for the node to stop, and
//! [`ended`](crate::Cluster::ended) reports whether it has. Exit the process when the node stops, so that your service
//! manager notices.
//!
//! Await [`leave`](crate::Cluster::leave) before the runtime shuts down. If axum serves a subscription as server-sent
//! events, **axum's graceful shutdown waits until the node stops**, so call `leave` as soon as the shutdown signal
//! arrives:
//!
//! ```no_run
//! # async fn serve(cluster: unisono::Cluster, listener: tokio::net::TcpListener, routes: axum::Router)
//! # -> std::io::Result<()> {
//! let stop = unisono::shutdown_signal()?;
//! let shutdown = async move {
//!     tokio::select! {
//!         () = stop => {}
//!         _ = cluster.wait_ended() => {}
//!     }
//!     if let Err(why) = cluster.leave().await {
//!         eprintln!("{why}");
//!     }
//! };
//! axum::serve(listener, routes).with_graceful_shutdown(shutdown).await
//! # }
//! ```
//!
//! After `leave`, in-flight HTTP requests can no longer use the node. If in-flight requests must finish, close your
//! server-sent event streams first, and call `leave` last.
