//! The channel between a role's task and the owner of the task.
//!
//! ```text
//!   owner ── stop ───▶ RoleTaskControl::wait_for_stop_request
//!         ── move? ──▶ the check of RoleTaskControl::set_move_check
//!         ◀─ ready ─── the last RoleNotReadyGuard is dropped, or there is none after the first poll
//!         ◀─ state ─── RoleTaskControl::set_handover_state
//!         ── state ──▶ RoleTaskControl::predecessor_state
//!         ── token ──▶ RoleTaskControl::fencing_token, RoleTaskControl::wait_for_token_change
//! ```

use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::{Arc, Mutex, OnceLock};

use bytes::Bytes;
use tokio::sync::{OwnedRwLockReadGuard, RwLock};

use crate::driver::channels::ordered_watch::{WatchReceiver, WatchSender};
use crate::roles::FencingToken;
use crate::util::sync::IgnorePoison as _;

/// The task's end of the channel to its owner. Cheap to clone.
#[derive(Clone, Debug)]
pub struct RoleTaskControl {
    stop: WatchReceiver<bool>,
    token: WatchReceiver<FencingToken>,
    inherited_state: Option<Bytes>,
    output: Arc<RoleReadinessAndHandoverState>,
}

/// Decides whether a role can end now for a move.
pub(crate) trait MoveCheck: std::fmt::Debug + Send + Sync {
    /// After `true`, the role is asked to end.
    fn can_move(&self) -> Pin<Box<dyn Future<Output = bool> + Send + '_>>;
}

/// The values that the task sets.
#[derive(Debug)]
struct RoleReadinessAndHandoverState {
    move_check: AssertUnwindSafe<OnceLock<Arc<dyn MoveCheck>>>,
    handover_state: Mutex<Option<Bytes>>,
    not_ready: Mutex<usize>,
    up: WatchSender<bool>,
    /// Each child task holds a read lock. It guards no data, so a panic does no harm.
    children: AssertUnwindSafe<Arc<RwLock<()>>>,
}

/// While one of these exists, the role is still starting.
#[derive(Debug)]
pub struct RoleNotReadyGuard(Arc<RoleReadinessAndHandoverState>);

impl RoleTaskControl {
    /// Creates the channel. The task is asked to end when `stop` turns true.
    pub(in crate::driver) fn new(
        stop: WatchReceiver<bool>,
        token: WatchReceiver<FencingToken>,
        handed: Option<Bytes>,
    ) -> Self {
        let output = RoleReadinessAndHandoverState {
            move_check: AssertUnwindSafe::default(),
            handover_state: Mutex::new(None),
            not_ready: Mutex::new(0),
            up: WatchSender::new(true),
            children: AssertUnwindSafe::default(),
        };
        Self { stop, token, inherited_state: handed, output: Arc::new(output) }
    }

    /// Waits until the role is asked to end. Cancel safe.
    pub async fn wait_for_stop_request(&self) {
        // `None` means that the driver is gone, which is also a request to stop.
        let _ = self.stop.wait_for(|stop| *stop).await;
    }

    /// Whether the role has been asked to end.
    pub fn is_stop_requested(&self) -> bool {
        self.stop.get_if_open().unwrap_or(true)
    }

    /// The current fencing token.
    pub fn fencing_token(&self) -> FencingToken {
        self.token.get()
    }

    /// Waits until the fencing token differs from `former`, and returns it. Never returns if
    /// the driver is gone. Cancel safe.
    pub async fn wait_for_token_change(&self, former: FencingToken) -> FencingToken {
        match self.token.wait_for(|token| *token != former).await {
            Some(token) => token,
            None => std::future::pending().await,
        }
    }

    /// The state that the predecessor of this instance handed over.
    pub fn predecessor_state(&self) -> Option<&Bytes> {
        self.inherited_state.as_ref()
    }

    /// For a task that begins anew: it has no state from its predecessor, and none for its successor.
    pub(crate) fn forget_handover_state(&mut self) {
        self.inherited_state = None;
        self.take_handover_state();
    }

    /// Sets the state that is handed over to the successor. The last call counts.
    pub fn set_handover_state(&self, state: Bytes) {
        *self.output.handover_state.lock().ignore_poison() = Some(state);
    }

    /// Lets the role decline moves. The first call counts.
    pub(crate) fn set_move_check(&self, check: Arc<dyn MoveCheck>) {
        self.output.move_check.get_or_init(|| check);
    }

    pub(in crate::driver) async fn can_move(&self) -> bool {
        match self.output.move_check.get() {
            Some(check) => check.can_move().await,
            None => true,
        }
    }

    /// Keeps the role in its start phase until the returned guard is dropped.
    pub fn defer_readiness(&self) -> RoleNotReadyGuard {
        *self.output.not_ready.lock().ignore_poison() += 1;
        self.output.up.set(false);
        RoleNotReadyGuard(Arc::clone(&self.output))
    }

    /// For a task that the role spawns: the role has not ended while this exists. `None` if it has ended already.
    pub fn child_guard(&self) -> Option<OwnedRwLockReadGuard<()>> {
        Arc::clone(&self.output.children).try_read_owned().ok()
    }

    /// Waits until all [child guards](Self::child_guard) are dropped.
    pub(in crate::driver) async fn wait_for_children(&self) {
        drop(self.output.children.write().await);
    }

    /// Waits until the role is up. Cancel safe.
    pub(crate) async fn wait_until_ready(&self) {
        let _ = self.output.up.subscribe().wait_for(|up| *up).await;
    }

    /// Takes the state that the task left to its successor.
    pub(in crate::driver) fn take_handover_state(&self) -> Option<Bytes> {
        self.output.handover_state.lock().ignore_poison().take()
    }
}

impl Drop for RoleNotReadyGuard {
    fn drop(&mut self) {
        let mut not_ready = self.0.not_ready.lock().ignore_poison();
        *not_ready -= 1;
        if *not_ready == 0 {
            self.0.up.set(true);
        }
    }
}
