//! [`shutdown_signal`]: the request of the system to stop the process.

use std::future::poll_fn;
use std::io;
use std::task::Poll;

/// A future for "this process was asked to stop" (feature `shutdown`, a default).
///
/// On Unix these are SIGTERM and SIGINT, which Ctrl-C sends. On Windows they are Ctrl-C, Ctrl-Break, the closing of the
/// console and the shutdown of the system. **Windows ends the process 5 s after these last two**, whatever it does; a
/// service has 20 s at a shutdown. A leave that takes longer is a crash, so use
/// [`leave_within`](crate::Cluster::leave_within) there.
///
/// It listens from this call on, so call it first: a request during the start is then not lost. **From then on, these
/// signals no longer end the process**; on Unix, also after the future is dropped. The library calls this nowhere.
///
/// ```no_run
/// # async fn f() -> Result<(), Box<dyn std::error::Error>> {
/// let stop = unisono::shutdown_signal()?;
/// let cluster = unisono::Cluster::builder().start().await?;
/// let ended = tokio::select! {
///     () = stop => Ok(()),
///     ended = cluster.wait_ended() => ended, // `Ok` after a drain; an error if the node has ended by itself
/// };
/// cluster.leave().await?;
/// Ok(ended?)
/// # }
/// ```
///
/// # Errors
/// If the system refuses a handler.
///
/// # Panics
/// Outside a tokio runtime with IO.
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
