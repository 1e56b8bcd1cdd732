//! A socket that the node lends to the application's runtime, while the application waits for what arrives on it.
//!
//! ```text
//!   with the node ── 8 deliveries in quick succession ─▶ offered ── the application's runtime turns ─▶ lent
//!         ▲                                                 │                                           │
//!         └────────────────────────── a period without a delivery ──────────────────────────────────────┘
//! ```
//!
//! Bytes on a socket of the node's runtime wake the node's thread, which then wakes a thread of the application. On a
//! lent socket they wake only the latter, which polls the socket's [shared task](super::shared_task). An application
//! that blocks makes no deliveries, so the node has the socket back within two periods.

use std::cell::Cell;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UdpSocket};
use tokio::runtime::Handle;
use tokio::task::AbortHandle;
use tokio::time::{Instant, Sleep};

use super::panic_guard::AbortOnDrop;
use super::shared_task::{Guest, poll_guest_budget, run_woken_tasks};

/// How often the node's thread checks a loan. Only deliveries that are more frequent save wake-ups.
const LOAN_PERIOD: Duration = Duration::from_millis(10);
/// After this many deliveries, each within a period of the last, a socket is offered.
const DELIVERIES_UNTIL_LOAN: u32 = 8;

thread_local! {
    static HAS_WOKEN_APPLICATION: Cell<bool> = const { Cell::new(false) };
}

/// Notes that the change which this thread is making has a watcher in the application.
pub(crate) fn note_application_wakeup() {
    HAS_WOKEN_APPLICATION.set(true);
}

/// Whether a socket had deliveries: inputs that the application waits for. Clones share the value.
#[derive(Clone, Debug, Default)]
pub(super) struct Deliveries(Arc<AtomicBool>);

impl Deliveries {
    pub(super) fn add(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// Runs `handle`, which is a delivery if it calls [`note_application_wakeup`].
    pub(super) fn observe<T>(&self, handle: impl FnOnce() -> T) -> T {
        HAS_WOKEN_APPLICATION.set(false);
        let result = handle();
        if HAS_WOKEN_APPLICATION.get() {
            self.add();
        }
        result
    }

    /// Whether there was one since the last call.
    fn take(&self) -> bool {
        self.0.swap(false, Ordering::Relaxed)
    }
}

/// A socket of tokio.
pub(super) trait RuntimeSocket: Sized {
    /// Moves the socket to the present runtime.
    fn register_here(self) -> io::Result<Self>;
}

impl RuntimeSocket for TcpStream {
    fn register_here(self) -> io::Result<Self> {
        Self::from_std(self.into_std()?)
    }
}

impl RuntimeSocket for UdpSocket {
    fn register_here(self) -> io::Result<Self> {
        Self::from_std(self.into_std()?)
    }
}

/// A socket of one shared task.
pub(super) struct LendableSocket<S> {
    /// `None` if the system refused to register it with the other runtime.
    socket: Option<S>,
    /// The application's runtime, if the node has another one.
    borrower: Option<Handle>,
    deliveries: Deliveries,
    /// The number of deliveries in quick succession, and the time of the last.
    streak: (u32, Instant),
    loan: Option<Loan>,
    /// A runtime that hangs does not drop it, and gets no further one.
    last_stand_in: Option<AbortHandle>,
}

struct Loan {
    /// Wakes the task on the application's runtime that stands in for the socket's task. Set when that has begun.
    stand_in_waker: Arc<OnceLock<Waker>>,
    stand_in: AbortOnDrop,
    period: Pin<Box<Sleep>>,
    is_taken: bool,
}

impl Loan {
    fn offer(borrower: &Handle, task: &Waker) -> Self {
        let stand_in_waker = Arc::<OnceLock<Waker>>::default();
        let (own_waker, task) = (Arc::clone(&stand_in_waker), task.clone());
        let stand_in = borrower.spawn(poll_fn(move |context| {
            own_waker.get_or_init(|| context.waker().clone());
            run_woken_tasks(Guest::Reader, || task.wake_by_ref());
            Poll::Pending
        }));
        let period = Box::pin(tokio::time::sleep(LOAN_PERIOD));
        Self { stand_in_waker, stand_in: AbortOnDrop(stand_in), period, is_taken: false }
    }
}

impl<S: RuntimeSocket> LendableSocket<S> {
    /// `socket` belongs to the node's runtime.
    pub(super) fn new(socket: S, borrower: Option<Handle>, deliveries: Deliveries) -> Self {
        // Whether a socket can change its runtime is tried only there.
        let borrower = borrower.filter(|_| cfg!(unix));
        Self {
            socket: Some(socket),
            borrower,
            deliveries,
            streak: (0, Instant::now()),
            loan: None,
            last_stand_in: None,
        }
    }

    /// Takes another socket of the node's runtime.
    pub(super) fn replace(&mut self, socket: S) {
        (self.socket, self.loan) = (Some(socket), None);
    }

    /// The socket; `None` if it was lost.
    pub(super) fn get(&self) -> Option<&S> {
        self.socket.as_ref()
    }

    fn is_lent(&self) -> bool {
        self.loan.as_ref().is_some_and(|loan| loan.is_taken)
    }

    /// Begins or ends the loan if that is due, and polls the socket for reading.
    pub(super) fn poll_incoming<T>(
        &mut self,
        context: &mut Context<'_>,
        poll: impl FnOnce(&mut S, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        ready!(poll_guest_budget(context));
        self.update_loan(context)?;
        let socket = self.socket.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        match self.loan.as_ref().filter(|loan| loan.is_taken).and_then(|loan| loan.stand_in_waker.get()) {
            Some(stand_in) => poll(socket, &mut Context::from_waker(stand_in)),
            None => poll(socket, context),
        }
    }

    /// Polls the socket for writing. A write does not wait for the application's runtime: it ends the loan.
    fn poll_outgoing<T>(
        &mut self,
        context: &mut Context<'_>,
        poll: impl FnOnce(&mut S, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let polled = poll(self.socket.as_mut().ok_or(io::ErrorKind::NotConnected)?, context);
        if polled.is_pending() && self.is_lent() {
            self.end_loan(context)?;
        }
        polled
    }

    fn update_loan(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        let Some(borrower) = &self.borrower else { return Ok(()) };
        if self.loan.is_none() && self.deliveries.take() {
            let (now, (count, last)) = (Instant::now(), self.streak);
            self.streak = (if now - last < LOAN_PERIOD { count.saturating_add(1) } else { 1 }, now);
            if self.streak.0 >= DELIVERIES_UNTIL_LOAN
                && self.last_stand_in.as_ref().is_none_or(AbortHandle::is_finished)
            {
                let loan = self.loan.insert(Loan::offer(borrower, context.waker()));
                self.last_stand_in = Some(loan.stand_in.0.abort_handle());
            }
        }
        let Some(loan) = &mut self.loan else { return Ok(()) };
        while loan.period.as_mut().poll(context).is_ready() {
            if !(loan.is_taken && self.deliveries.take()) {
                return self.end_loan(context);
            }
            loan.period.as_mut().reset(Instant::now() + LOAN_PERIOD);
        }
        if !loan.is_taken && loan.stand_in_waker.get().is_some() {
            loan.is_taken = true;
            let _entered = borrower.enter();
            return move_to_present_runtime(&mut self.socket, context);
        }
        Ok(())
    }

    fn end_loan(&mut self, context: &Context<'_>) -> io::Result<()> {
        self.streak.0 = 0;
        match self.loan.take() {
            Some(loan) if loan.is_taken => move_to_present_runtime(&mut self.socket, context),
            _ => Ok(()),
        }
    }
}

fn move_to_present_runtime<S: RuntimeSocket>(socket: &mut Option<S>, context: &Context<'_>) -> io::Result<()> {
    // The former runtime forgets who waits for the socket.
    context.waker().wake_by_ref();
    *socket = socket.take().map(S::register_here).transpose()?;
    Ok(())
}

impl AsyncRead for LendableSocket<TcpStream> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll_incoming(context, |tcp, context| Pin::new(tcp).poll_read(context, buffer))
    }
}

impl AsyncWrite for LendableSocket<TcpStream> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.get_mut().poll_outgoing(context, |tcp, context| Pin::new(tcp).poll_write(context, bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.get_mut().poll_outgoing(context, |tcp, context| Pin::new(tcp).poll_write_vectored(context, parts))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().poll_outgoing(context, |tcp, context| Pin::new(tcp).poll_shutdown(context))
    }
}
