//! Calls of the application's `tracing` subscriber, whose panics end no thread or task of a node.
//!
//! The usual subscriber panics if standard error is a closed pipe or a full disk. It may also write a line when a span
//! is created, entered, left or closed.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::task::{Context, Poll};

use tracing::{Span, Value};

/// `log!(warn, …)` is the macro `warn` of `tracing`.
macro_rules! log {
    ($level:ident, $($line:tt)*) => {{
        $crate::util::log::write_line(&|| tracing::$level!($($line)*));
    }};
}
pub(crate) use log;

/// Not generic, so that one copy of `catch_unwind` serves all lines.
pub(crate) fn write_line(line: &dyn Fn()) {
    call_subscriber(line);
}

/// `None` after a panic, which only the panic hook reports: there is no log for it.
pub(crate) fn call_subscriber<T>(call: impl FnOnce() -> T) -> Option<T> {
    catch_unwind(AssertUnwindSafe(call)).ok()
}

/// A span that catches the panics of its subscriber.
#[derive(Clone, Debug, Default)]
pub(crate) struct GuardedSpan(Option<Span>);

impl GuardedSpan {
    pub(crate) fn new(create: impl FnOnce() -> Span) -> Self {
        Self(call_subscriber(create))
    }

    /// For the application's own use.
    pub(crate) fn to_span(&self) -> Span {
        self.0.clone().unwrap_or_else(Span::none)
    }

    pub(crate) fn is_disabled(&self) -> bool {
        self.0.as_ref().is_none_or(Span::is_disabled)
    }

    pub(crate) fn record(&self, field: &str, value: impl Value) {
        call_subscriber(|| self.0.as_ref().map(|span| span.record(field, value)));
    }

    #[inline]
    pub(crate) fn in_scope<T>(&self, run: impl FnOnce() -> T) -> T {
        let _entered = self.0.as_ref().filter(|span| !span.is_disabled()).map(Entered::new);
        run()
    }

    pub(crate) fn instrument<F>(self, future: F) -> InSpan<F> {
        InSpan { future, span: self }
    }
}

impl Drop for GuardedSpan {
    #[inline]
    fn drop(&mut self) {
        if let Some(span) = self.0.take() {
            call_subscriber(|| drop(span));
        }
    }
}

/// Leaves the span even if entering has panicked: the subscriber may have got that far.
struct Entered<'a>(&'a Span);

impl<'a> Entered<'a> {
    fn new(span: &'a Span) -> Self {
        call_subscriber(|| span.with_subscriber(|(id, subscriber)| subscriber.enter(id)));
        Self(span)
    }
}

impl Drop for Entered<'_> {
    fn drop(&mut self) {
        call_subscriber(|| self.0.with_subscriber(|(id, subscriber)| subscriber.exit(id)));
    }
}

pin_project_lite::pin_project! {
    /// A future that is polled within a span.
    pub(crate) struct InSpan<F> {
        #[pin]
        future: F,
        span: GuardedSpan,
    }
}

impl<F: Future> Future for InSpan<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        this.span.in_scope(|| this.future.poll(context))
    }
}
