//! [`Extensions`]: what the modules above the handle keep for each node, one value of each type.

use std::any::Any;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use super::aborted::Aborted;
use crate::util::sync::IgnorePoison as _;

/// The end of an extension's part in a leave: the tasks that it had to abort.
pub(crate) type LeaveFuture = Pin<Box<dyn Future<Output = Vec<Aborted>> + Send>>;

/// The time limits of a leave.
#[derive(Clone, Copy)]
pub(crate) struct LeaveLimits {
    pub(crate) began: Instant,
    pub(crate) stop_grace: Duration,
    /// For the whole leave; [`Duration::MAX`] if there is none.
    pub(crate) deadline: Duration,
}

/// State that lives as long as its node.
pub(crate) trait Extension: Any + Send + Sync {
    /// What has to happen while the node is still a member. The extension limits its own time.
    fn before_leave(self: Arc<Self>, _limits: LeaveLimits) -> Option<LeaveFuture> {
        None
    }

    /// For how long that may take, if it has another stop grace than the node.
    #[cfg(feature = "clouds")]
    fn own_stop_grace(&self) -> Option<Duration> {
        None
    }

    /// Encodes the key of a saved entity anew, if the extension knows its type. This runs code of the application.
    fn entity_key_with_names(&self, _entity: &str, _key: &[u8]) -> Option<Vec<u8>> {
        None
    }
}

/// The extensions of a node, oldest first.
#[derive(Default)]
pub(crate) struct Extensions(Mutex<Vec<Arc<dyn Extension>>>);

impl Extensions {
    /// The value of this type. `make` creates it at the first call, and must not use the extensions.
    pub(crate) fn get_or_insert_with<T: Extension>(&self, make: impl FnOnce() -> T) -> Arc<T> {
        let mut all = self.0.lock().ignore_poison();
        for extension in all.iter().filter(|extension| (&***extension as &dyn Any).is::<T>()) {
            if let Ok(found) = (Arc::clone(extension) as Arc<dyn Any + Send + Sync>).downcast() {
                return found;
            }
        }
        let made = Arc::new(make());
        all.push(Arc::<T>::clone(&made));
        made
    }

    pub(crate) fn get_or_default<T: Extension + Default>(&self) -> Arc<T> {
        self.get_or_insert_with(T::default)
    }

    #[cfg(feature = "clouds")]
    pub(crate) fn longest_own_stop_grace(&self) -> Option<Duration> {
        self.0.lock().ignore_poison().iter().filter_map(|extension| extension.own_stop_grace()).max()
    }

    pub(crate) fn entity_key_with_names(&self, entity: &str, key: &[u8]) -> Option<Vec<u8>> {
        let all = self.0.lock().ignore_poison().clone();
        all.iter().find_map(|extension| extension.entity_key_with_names(entity, key))
    }

    /// Lets each extension prepare the leave. The newest goes first, because it may still use an older one.
    pub(crate) async fn before_leave(&self, limits: LeaveLimits) -> Vec<Aborted> {
        let all = self.0.lock().ignore_poison().clone();
        let mut aborted = Vec::new();
        for extension in all.into_iter().rev() {
            if let Some(preparation) = extension.before_leave(limits) {
                aborted.extend(preparation.await);
            }
        }
        aborted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Default)]
    struct Numbered<const N: u64>;

    impl<const N: u64> Extension for Numbered<N> {
        fn before_leave(self: Arc<Self>, limits: LeaveLimits) -> Option<LeaveFuture> {
            Some(Box::pin(async move { vec![Aborted::Role { role: N.to_string(), after: limits.stop_grace }] }))
        }
    }

    #[tokio::test]
    async fn each_type_has_one_value_and_the_newest_leaves_first() {
        let extensions = Extensions::default();
        let first = extensions.get_or_default::<Numbered<1>>();
        extensions.get_or_default::<Numbered<2>>();
        assert!(Arc::ptr_eq(&first, &extensions.get_or_default()));
        let aborted = extensions
            .before_leave(LeaveLimits { began: Instant::now(), stop_grace: Duration::ZERO, deadline: Duration::MAX })
            .await;
        assert_eq!(aborted, ["2", "1"].map(|role| Aborted::Role { role: role.to_owned(), after: Duration::ZERO }));
    }
}
