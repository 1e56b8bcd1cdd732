//! Calls that may block for minutes and cannot be cancelled: the system's resolver, and files that discovery reads.
//!
//! A runtime that is dropped waits for its blocking threads, and their number is limited. So these calls run in a pool
//! that belongs to no application. The process ends without waiting for it.

use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::LazyLock;

use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

use super::tasks::{downcast_result, erase_call};

/// Maximum number of calls that run at once in this process. Further ones wait.
const MAX_DETACHED_THREADS: usize = 512;

/// Only the blocking pool of this runtime is used. It starts threads on demand, and ends those that are idle.
static DETACHED_POOL: LazyLock<io::Result<Runtime>> = LazyLock::new(|| {
    Builder::new_current_thread().thread_name("unisono-lookup").max_blocking_threads(MAX_DETACHED_THREADS).build()
});

/// Runs a blocking call on a thread for which no runtime waits.
///
/// Cancel safe: a call that has not begun is dropped, and one that has begun runs to its end.
pub(crate) async fn run_detached<T: Send + 'static>(call: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    let pool = DETACHED_POOL.as_ref().map_err(io::Error::other)?;
    // Unlike a `JoinHandle`, a set aborts its task when it is dropped.
    let mut task = JoinSet::new();
    task.spawn_blocking_on(erase_call(call), pool.handle());
    Ok(downcast_result(task.join_next().await.ok_or(io::ErrorKind::Interrupted)??))
}

/// The addresses of a host, from the system's resolver. Use it instead of giving a name to tokio. Cancel safe.
pub(crate) async fn resolve_host(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(ip) = host.parse::<IpAddr>() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    let host = host.to_owned();
    run_detached(move || (host, port).to_socket_addrs().map(Iterator::collect)).await?
}
