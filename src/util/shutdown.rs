//! [`shutdown_signal`]: the request of the system to stop the process.

use std::future::poll_fn;
use std::io;
use std::task::Poll;

/// Returns a future that completes when the process is asked to shut down. Requires the default feature `shutdown`.
///
/// On Unix, the future completes on SIGTERM or SIGINT (Ctrl-C). On Windows, it completes on Ctrl-C, Ctrl-Break, console
/// close or system shutdown. **Windows terminates the process 5 s after a console close or system shutdown**; a service
/// gets 20 s at system shutdown. A graceful shutdown that takes longer becomes a crash, so use
/// [`leave_within`](crate::Cluster::leave_within) on Windows.
///
/// The signal handlers are installed by this call, so call it first, and a signal during startup is not lost. **From
/// then on, these signals no longer terminate the process**; on Unix, not even after the future is dropped. The library
/// never calls this function itself.
///
/// # Errors
///
/// Returns an error if the operating system fails to install a signal handler.
///
/// # Panics
///
/// Panics if called outside a tokio runtime with I/O enabled.
///
/// # Cancel safety
///
/// The future is cancel safe: a signal that arrives while the future is not being polled completes it on the next poll.
///
/// # Examples
///
/// ```no_run
/// # async fn f() -> Result<(), Box<dyn std::error::Error>> {
/// let stop = unisono::shutdown_signal()?;
/// let cluster = unisono::Cluster::builder().name("parking").start().await?;
/// let ended = tokio::select! {
///     () = stop => Ok(()),
///     ended = cluster.wait_ended() => ended, // `Ok` after a drain; an error if the node stopped on its own
/// };
/// cluster.leave().await?;
/// Ok(ended?)
/// # }
/// ```
#[doc(alias("ctrl_c", "sigterm"))]
pub fn shutdown_signal() -> io::Result<impl Future<Output = ()> + Send + Unpin + 'static> {
    let mut listeners = listen()?;
    Ok(poll_fn(move |context| {
        if listeners.iter_mut().any(|listener| listener(context).is_ready()) { Poll::Ready(()) } else { Poll::Pending }
    }))
}

type Listener = Box<dyn FnMut(&mut std::task::Context<'_>) -> Poll<Option<()>> + Send>;

/// The kinds of signals have different types on Windows.
macro_rules! listener {
    ($signal:expr) => {{
        let mut signal = $signal?;
        Box::new(move |context| signal.poll_recv(context))
    }};
}

#[cfg(unix)]
fn listen() -> io::Result<Vec<Listener>> {
    use tokio::signal::unix::{SignalKind, signal};

    Ok(vec![listener!(signal(SignalKind::terminate())), listener!(signal(SignalKind::interrupt()))])
}

#[cfg(windows)]
fn listen() -> io::Result<Vec<Listener>> {
    use tokio::signal::windows::{ctrl_break, ctrl_c, ctrl_close, ctrl_shutdown};

    Ok(vec![listener!(ctrl_c()), listener!(ctrl_break()), listener!(ctrl_close()), listener!(ctrl_shutdown())])
}
