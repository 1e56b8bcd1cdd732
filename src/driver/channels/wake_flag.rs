//! Tells a task which of its sources have woken it, so that it polls only those.

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Wake, Waker};

use crate::util::sync::AtomicBool;

/// The waker of one source. It begins as woken.
pub(in crate::driver) struct WakeFlag {
    state: Arc<WakeFlagState>,
    waker: Waker,
}

struct WakeFlagState {
    is_woken: AtomicBool,
    task: OnceLock<Waker>,
}

impl Default for WakeFlag {
    fn default() -> Self {
        let state = Arc::new(WakeFlagState { is_woken: AtomicBool::new(true), task: OnceLock::new() });
        Self { waker: Waker::from(Arc::clone(&state)), state }
    }
}

impl WakeFlag {
    /// Names the task to wake. Call this before the first [`Self::take`].
    pub(in crate::driver) fn set_task(&self, task: &Waker) {
        self.state.task.get_or_init(|| task.clone());
    }

    /// Lowers the flag. If it was raised, returns the context with which to poll the source.
    pub(in crate::driver) fn take(&self) -> Option<Context<'_>> {
        (self.is_woken() && self.state.is_woken.swap(false, Ordering::AcqRel)).then(|| Context::from_waker(&self.waker))
    }

    pub(in crate::driver) fn is_woken(&self) -> bool {
        self.state.is_woken.load(Ordering::Acquire)
    }

    /// Raises the flag from within the task, which looks at its flags before it waits.
    pub(in crate::driver) fn raise(&self) {
        // A plain store could hide from the next `take` what a waker has just published.
        self.state.is_woken.swap(true, Ordering::AcqRel);
    }

    pub(in crate::driver) fn waker(&self) -> &Waker {
        &self.waker
    }

    /// A function that wakes the source, and does not keep the task's memory.
    pub(in crate::driver) fn callback(&self) -> Box<dyn Fn() + Send + Sync> {
        let state = Arc::downgrade(&self.state);
        Box::new(move || Weak::upgrade(&state).into_iter().for_each(Wake::wake))
    }
}

impl Wake for WakeFlagState {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.is_woken.swap(true, Ordering::AcqRel)
            && let Some(task) = self.task.get()
        {
            task.wake_by_ref();
        }
    }
}
