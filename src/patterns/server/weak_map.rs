//! Values by name that the map does not keep alive.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use crate::store::SweepSchedule;

/// Values by name, each until its last `Arc` is dropped. Insertions remove the entries of dropped values.
pub(super) struct WeakMap<T: ?Sized> {
    by_name: BTreeMap<String, Weak<T>>,
    sweeps: SweepSchedule,
}

impl<T: ?Sized> WeakMap<T> {
    pub(super) fn get(&self, name: &str) -> Option<Arc<T>> {
        self.by_name.get(name)?.upgrade()
    }

    pub(super) fn insert(&mut self, name: &str, value: &Arc<T>) {
        if self.sweeps.count_change(self.by_name.len()) {
            self.by_name.retain(|_, value| value.strong_count() > 0);
        }
        self.by_name.insert(name.to_owned(), Arc::downgrade(value));
    }
}

impl<T: ?Sized> Default for WeakMap<T> {
    fn default() -> Self {
        Self { by_name: BTreeMap::new(), sweeps: SweepSchedule::default() }
    }
}
