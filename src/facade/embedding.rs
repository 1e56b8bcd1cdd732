//! A node within your program: threads, runtimes, the log, signals and shutdown.
//!
//! A program does not have to be asynchronous. It needs one tokio runtime that keeps running:
//!
//! ```
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! use std::time::Duration;
//! use unisono::{Cluster, Lww};
//!
//! let runtime = tokio::runtime::Runtime::new()?;
//! let builder = Cluster::builder().name("parking");
//! # let builder = builder.name("doc-embedding").port(0);
//! let cluster = runtime.block_on(builder.start())?;
//! runtime.block_on(cluster.wait_ready(Duration::from_secs(10)))?;
//!
//! let cars = cluster.table::<String, Lww<u32>>("cars")?;
//! std::thread::spawn(move || cars.insert("ABC 123", &1)).join().unwrap()?; // on any thread
//!
//! runtime.block_on(cluster.leave())?;
//! # Ok(())
//! # }
//! ```
//!
//! # Threads and runtimes
//!
//! A node handles the network on its own thread, `unisono`, and files and name lookups on threads named `unisono-*`.
//! Your roles, entities, servers and handlers run on the runtime that called [`start`](crate::Builder::start). If that
//! runtime is blocked for [`stall_timeout`](crate::Config::stall_timeout), the roles move to other nodes. If it is
//! dropped, the node ends. A single-threaded runtime runs only within `block_on`.
//!
//! Mailboxes spend tokio's cooperative budget, as its channels do, so a busy role lets other tasks run. Watches and
//! subscriptions do not: in a loop that may fall behind, await `tokio::task::coop::consume_budget()` after each item.
//!
//! Reads and writes of tables, casts, replies and `publish` need no runtime. They never wait for the network and never
//! log, so even a logger or the destructor of a thread-local may use them.
//!
//! Async methods work on any tokio runtime that has timers, and **`call` and `leave` panic without them**. So workers
//! with runtimes of their own, as in actix-web, can share one node. From another executor, hand the future to tokio:
//!
//! ```
//! # async fn leave(runtime: tokio::runtime::Handle, cluster: unisono::Cluster)
//! # -> Result<(), Box<dyn std::error::Error>> {
//! runtime.spawn(async move { cluster.leave().await }).await??;
//! # Ok(())
//! # }
//! ```
//!
//! After `tokio::time::pause()`, calls to other nodes time out, because the clock jumps ahead while they wait. For such
//! tests, use `testkit::TestCluster`.
//!
//! # Latency
//!
//! - [`Builder::spin`](crate::Builder::spin) lets the node's thread poll for a moment before it sleeps. Calls in a
//!   series then return sooner, and cost more processor time.
//! - With [`own_thread`](crate::Config::own_thread) off, the node runs on your runtime. Calls are faster, but the other
//!   nodes consider this one Down if that runtime blocks.
//! - A thread of very low priority can delay the calls of other threads. A cast or a write briefly holds a lock of the
//!   node. On busy cores the thread can be preempted just then, and the others wait until it runs again
//!   (`docs/performance.md` has the figure). If latency matters, let such a thread pass its work to one of normal
//!   priority.
//!
//! # Your code within the library
//!
//! The function of an index, the `Ord` of a key and the closure of an update run while the tables are locked. If such
//! code takes a lock of yours, the whole node waits for that lock. Therefore:
//!
//! - Hold that lock only briefly. After about a second, the other nodes suspect this one.
//! - **Use neither a table nor `Cluster::now` while you hold it**, because that deadlocks. For example, an index must
//!   not log if your logger writes to a table.
//! - Do not hold it across an await. Entities, servers and timers may use tables on the same thread meanwhile.
//!
//! # The log
//!
//! A node logs each event through `tracing`, in a span `unisono`. It keeps the subscriber of the thread that starts it,
//! or else uses the global one. Install the subscriber before the start, or the lines lack the span. The subscriber
//! runs on the node's thread, so it must not block for long.
//!
//! A node survives the panics of a subscriber. That of `tracing_subscriber::fmt` panics if standard error is a closed
//! pipe or a full disk, and then keeps the unwritten lines in memory. Turn that off with `log_internal_errors(false)`,
//! which also protects your own tasks.
//!
//! # Signals and shutdown
//!
//! The library installs no signal handler unless you call `unisono::shutdown_signal`. It raises no SIGPIPE, although
//! the inspector on a Unix socket can if you build with Rust before 1.90.
//!
//! A node can also end without a signal: by `unisono drain`, or by itself, such as when another process has its name.
//! [`wait_ended`](crate::Cluster::wait_ended) awaits that, and [`ended`](crate::Cluster::ended) reports it. Exit then,
//! so that your service manager notices.
//!
//! Await [`leave`](crate::Cluster::leave) before the runtime ends. If axum serves a subscription as server-sent events,
//! **its graceful shutdown waits until the node ends**. So leave as soon as the signal comes:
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
//! Requests that still run then find the node gone. If they must finish, end your streams first, and leave last.
