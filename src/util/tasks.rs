//! Tokio compiles 170 functions for each type of task, in every user's build. So tasks off the hot paths share types:
//! futures are boxed, and blocking calls go through [`spawn_blocking`].

use std::any::Any;

use tokio::task::JoinError;

type ErasedResult = Box<dyn Any + Send>;

/// As [`tokio::task::spawn_blocking`], but the call begins when this is first polled.
pub(crate) async fn spawn_blocking<T: Send + 'static>(
    call: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    tokio::task::spawn_blocking(erase_call(call)).await.map(downcast_result)
}

pub(super) fn erase_call<T: Send + 'static>(
    call: impl FnOnce() -> T + Send + 'static,
) -> Box<dyn FnOnce() -> ErasedResult + Send> {
    Box::new(|| Box::new(call()))
}

/// `T` must be the type that [`erase_call`] has erased.
pub(super) fn downcast_result<T: 'static>(result: ErasedResult) -> T {
    *result.downcast().expect("the call returns this type")
}
