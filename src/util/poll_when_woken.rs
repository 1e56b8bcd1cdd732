//! [`poll_when_woken`]: spares a rarely ready future the polls of a busy task.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::task::AtomicWaker;

struct WakeState {
    is_woken: AtomicBool,
    task: AtomicWaker,
}

impl Wake for WakeState {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::SeqCst);
        self.task.wake();
    }
}

/// Polls `future` once, and then only after it has woken its task.
pub(crate) fn poll_when_woken<F: Future>(mut future: Pin<&mut F>) -> impl Future<Output = F::Output> + Unpin {
    let state = Arc::new(WakeState { is_woken: AtomicBool::new(true), task: AtomicWaker::new() });
    let waker = Waker::from(Arc::clone(&state));
    poll_fn(move |context| {
        state.task.register(context.waker());
        if state.is_woken.swap(false, Ordering::SeqCst) {
            future.as_mut().poll(&mut Context::from_waker(&waker))
        } else {
            Poll::Pending
        }
    })
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::pin::pin;

    use futures_util::FutureExt as _;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_future_is_polled_only_after_its_own_wake() {
        let (sender, mut receiver) = oneshot::channel();
        let polls = Cell::new(0);
        let counted = pin!(poll_fn(|context| {
            polls.update(|polls| polls + 1);
            receiver.poll_unpin(context)
        }));
        let mut future = poll_when_woken(counted);
        for _ in 0..3 {
            assert!((&mut future).now_or_never().is_none());
        }
        assert_eq!(polls.get(), 1);
        tokio::spawn(async move { sender.send(7) });
        assert_eq!((future.await, polls.get()), (Ok(7), 2));
    }
}
