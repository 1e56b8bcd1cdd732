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
//! The example `threads` also calls a role from its threads.
//!
//! # Threads and runtimes
//!
//! | Where | Runs |
//! |---|---|
//! | the node's thread, `unisono` | all network traffic and decisions; indexes, for rows of other nodes |
//! | the runtime that called [`start`](crate::Builder::start) | roles, entities, servers, handlers, discovery strategies |
//! | the thread that calls | encoding and decoding; indexes, for its own writes |
//! | `unisono-disk`, `unisono-record`, `unisono-lookup` | the data directory, a recording, lookups of names |
//!
//! Reads and writes of tables, casts, replies and `publish` need no runtime. They never wait for the network, and write
//! no line of the log. So a logger may call them, a thread of low priority, or the destructor of a thread-local.
//!
//! A method that awaits works on any tokio runtime with timers. Workers with runtimes of their own, as in actix-web,
//! call other nodes without the runtime that started the node. That runtime must still turn: if it is blocked for
//! [`stall_timeout`](crate::Config::stall_timeout), the roles move to other nodes, and if it is dropped, the node ends.
//! A single-threaded runtime turns only within `block_on`.
//!
//! With [`own_thread`](crate::Config::own_thread) off, the node runs on that runtime. Calls are then faster, but the
//! other nodes find this one Down if the runtime blocks.
//!
//! # Your code within the library
//!
//! An index, the `Ord` of a key and the closure of an update run while the tables are locked. If such code waits for a
//! lock of yours, the node waits too, and so does each thread that uses a table. Therefore:
//!
//! - Hold that lock briefly. After a second or so, the other nodes suspect this one.
//! - **Use no table while you hold it**, nor `Cluster::now`: that deadlocks. The lock of your logger is such a lock, if
//!   the logger writes to a table and an index logs.
//! - A lock that is held across an await counts as held by all other tasks of that thread. Entities, servers and timers
//!   are such tasks, and use tables by themselves.
//!
//! Elsewhere the library holds no lock while it logs, or drops a message of yours.
//!
//! # The log
//!
//! A node logs through `tracing`, in a span `unisono` that names it and has no parent. If the thread that starts the
//! node has a subscriber of its own, the node and its roles keep that one. Otherwise they use the global subscriber. If
//! you install that after the start, it gets the lines, but without the span.
//!
//! A subscriber runs on the node's thread, so it must not block for long.
//!
//! # Signals
//!
//! The library installs no handler unless you call `unisono::shutdown_signal`, which waits for Ctrl-C and SIGTERM. It
//! raises no SIGPIPE. One exception needs Rust 1.90: the inspector on a Unix socket.
//!
//! # Shutdown
//!
//! Await [`leave`](crate::Cluster::leave) before the runtime ends. Dropping the last handle stops the node as a crash
//! would.
//!
//! # Three traps
//!
//! **`call` and `leave` panic without tokio's timers**: on another executor, or on a runtime without `enable_time`.
//! Hand the future to a runtime that has them. Any executor can await the result.
//!
//! ```
//! # async fn leave(runtime: tokio::runtime::Handle, cluster: unisono::Cluster) -> Result<(), Box<dyn std::error::Error>> {
//! runtime.spawn(async move { cluster.leave().await }).await??;
//! # Ok(())
//! # }
//! ```
//!
//! **After `tokio::time::pause()`, calls to other nodes time out.** A paused clock jumps to the next timer whenever its
//! runtime is idle, as it is while a call is on the network. Test with `testkit::TestCluster`, whose network is on that
//! clock too. Or call `tokio::time::resume()` before you use a real node.
//!
//! **The graceful shutdown of axum waits for ever for a subscription** that it serves as server-sent events. The stream
//! ends only with the node. So leave when the signal comes, and not after the server has ended:
//!
//! ```no_run
//! # async fn serve(cluster: unisono::Cluster, listener: tokio::net::TcpListener, routes: axum::Router) -> std::io::Result<()> {
//! let stop = unisono::shutdown_signal()?;
//! let shutdown = async move {
//!     stop.await;
//!     if let Err(why) = cluster.leave().await {
//!         eprintln!("{why}");
//!     }
//! };
//! axum::serve(listener, routes).with_graceful_shutdown(shutdown).await
//! # }
//! ```
//!
//! Requests that still run then find the node gone. If they must finish, end your streams first instead, for example
//! with `take_until` of the crate `futures`, and leave last.
