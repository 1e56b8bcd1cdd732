//! [`PauseFence`]: tells the application that its process has been paused, before the engine can.
//!
//! After a pause, the threads of the application may run before that of the engine. So the fence is a lease: the engine
//! renews it in each turn, and a pause lets it run out.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::Waker;

use crate::time::Instant;
use crate::util::sync::IgnorePoison as _;

/// Open, except from a pause of the process until the node has caught up with the other members.
#[derive(Debug)]
pub(crate) struct PauseFence {
    /// In nanoseconds of the engine's clock; 0 while it is closed.
    open_until: AtomicU64,
    /// How many pauses have let another node take over a role of this one.
    takeovers: AtomicU64,
    /// The roles that stay closed while the fence is open, because another instance has taken their place.
    held_roles: Mutex<BTreeSet<String>>,
    has_held_roles: AtomicBool,
    has_waiters: AtomicBool,
    waiters: Mutex<Vec<Waker>>,
}

impl Default for PauseFence {
    fn default() -> Self {
        Self {
            open_until: u64::MAX.into(),
            takeovers: 0.into(),
            held_roles: Mutex::default(),
            has_held_roles: false.into(),
            has_waiters: false.into(),
            waiters: Mutex::default(),
        }
    }
}

impl PauseFence {
    #[inline]
    pub(crate) fn is_open(&self, now: Instant, role: Option<&str>) -> bool {
        now.as_nanos() < self.open_until.load(Ordering::SeqCst)
            && !(self.has_held_roles.load(Ordering::SeqCst) && role.is_some_and(|role| self.is_held(role)))
    }

    fn is_held(&self, role: &str) -> bool {
        self.held_roles.lock().ignore_poison().contains(role)
    }

    /// Closes the fence for these roles, and for no other.
    pub(crate) fn hold_roles(&self, roles: BTreeSet<String>) {
        let mut held = self.held_roles.lock().ignore_poison();
        if !roles.is_subset(&held) {
            self.takeovers.fetch_add(1, Ordering::SeqCst);
        }
        *held = roles;
        self.has_held_roles.store(!held.is_empty(), Ordering::SeqCst);
    }

    /// Wakes a task at the next renewal. Check [`Self::is_open`] again afterwards.
    pub(crate) fn register(&self, waker: &Waker) {
        let mut waiters = self.waiters.lock().ignore_poison();
        if !waiters.last().is_some_and(|last| last.will_wake(waker)) {
            waiters.push(waker.clone());
        }
        self.has_waiters.store(true, Ordering::SeqCst);
    }

    /// With `None`, no pause closes it.
    pub(crate) fn renew(&self, until: Option<Instant>) {
        self.open_until.store(until.map_or(u64::MAX, Instant::as_nanos), Ordering::SeqCst);
        if self.has_waiters.load(Ordering::SeqCst) && self.has_waiters.swap(false, Ordering::SeqCst) {
            let waiters = std::mem::take(&mut *self.waiters.lock().ignore_poison());
            for waiter in waiters {
                waiter.wake();
            }
        }
    }

    pub(crate) fn close(&self) {
        self.open_until.store(0, Ordering::SeqCst);
    }

    pub(crate) fn takeovers(&self) -> u64 {
        self.takeovers.load(Ordering::SeqCst)
    }
}
