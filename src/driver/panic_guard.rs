//! Stops panics of the application's code from spreading, and ends tasks with their owner.

use std::any::Any;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use tokio::task::JoinHandle;

use crate::util::caught_panic::catch_handled_panic;
use crate::util::log::log;

/// Begins the error that a panic becomes.
pub(crate) const PANIC_PREFIX: &str = "panicked: ";

/// Runs a future to its end. A panic becomes an error with the panic's message, and the future is not polled again. A
/// panic while the future is dropped is caught and logged.
pub(crate) fn catch_future_panic<'a, T>(future: impl Future<Output = T> + Send + 'a) -> CatchPanic<'a, T> {
    CatchPanic::new(Box::pin(future))
}

/// See [`catch_future_panic`].
pub(crate) struct CatchPanic<'a, T>(Option<BoxFuture<'a, T>>);

impl<T> Future for CatchPanic<'_, T> {
    type Output = Result<T, String>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let Some(future) = &mut self.0 else { return Poll::Pending };
        let poll = match catch_panic(|| future.as_mut().poll(context)) {
            Ok(Poll::Pending) => return Poll::Pending,
            Ok(Poll::Ready(output)) => Ok(output),
            Err(why) => Err(why),
        };
        self.drop_future();
        Poll::Ready(poll)
    }
}

impl<'a, T> CatchPanic<'a, T> {
    pub(crate) fn new(future: BoxFuture<'a, T>) -> Self {
        Self(Some(future))
    }

    fn drop_future(&mut self) {
        drop_catching_panics(self.0.take());
    }
}

impl<T> Drop for CatchPanic<'_, T> {
    fn drop(&mut self) {
        self.drop_future();
    }
}

/// Drops values of the application one by one. A panic is caught and logged. Otherwise the panic would reach the code
/// that drops, and a second panic would abort the process.
pub(crate) fn drop_catching_panics<T>(values: impl IntoIterator<Item = T>) {
    for value in values {
        if let Err(why) = catch_panic(|| drop(value)) {
            log_panic_in_drop(&why);
        }
    }
}

fn log_panic_in_drop(why: &str) {
    log!(error, why, "an application value panicked while being dropped");
}

/// Calls a function; a panic in it becomes an error with the panic's message.
pub(crate) fn catch_panic<T>(function: impl FnOnce() -> T) -> Result<T, String> {
    catch_handled_panic(function).map_err(into_panic_message)
}

fn into_panic_message(panic: Box<dyn Any + Send>) -> String {
    let why = panic_message(&*panic);
    // The payload of a panic may panic again when it is dropped. The payload of that second panic is leaked.
    let _ = catch_handled_panic(|| drop(panic)).map_err(std::mem::forget);
    why
}

pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().copied().or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    format!("{PANIC_PREFIX}{}", text.unwrap_or("without a message"))
}

/// A task that ends when this is dropped.
#[derive(Debug)]
pub(crate) struct AbortOnDrop(pub(crate) JoinHandle<()>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort();
    }
}
