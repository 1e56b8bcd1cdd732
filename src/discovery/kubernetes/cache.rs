//! The pods of one list, which a watch keeps up to date.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use kube::api::WatchEvent;
use kube::{Resource as _, ResourceExt as _};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_stream::StreamExt as _;

use super::query::{KubeList, KubeQuery};
use crate::discovery::LookupError;
use crate::discovery::pods::PodLocation;
use crate::util::log::log;

/// The interval between two lists without a watch, also if each watch fails at once.
pub(super) const KUBERNETES_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// After how many seconds the API server ends a watch request. The next request continues from the last event.
const KUBERNETES_WATCH_SECONDS: u32 = 60;

/// A watch request that lasts longer has lost its connection without notice.
const MAX_KUBERNETES_WATCH_DURATION: Duration = Duration::from_secs(KUBERNETES_WATCH_SECONDS as u64 + 10);

/// The pods that each object names, by the name of the object.
type PodLocationsByObject = BTreeMap<String, Vec<PodLocation>>;

/// The pods that a query names. Dropping it ends the watch.
#[derive(Debug)]
pub(super) struct PodCache {
    /// Closed when no watch runs.
    objects: watch::Receiver<PodLocationsByObject>,
    listed_at: Instant,
    _watch_task: JoinSet<()>,
}

impl PodCache {
    pub(super) fn new(query: KubeQuery, list: KubeList, watches: bool) -> Self {
        let objects = list.objects.iter().map(|object| (object.name_any(), query.locations_in(object))).collect();
        let (sender, objects) = watch::channel(objects);
        let mut watch_task = JoinSet::new();
        if let Some(version) = list.version.filter(|_| watches) {
            watch_task.spawn(async move {
                let Err(why) = watch_objects(&query, version, &sender).await;
                log!(debug, why = why.to_string(), "the Kubernetes watch stopped; falling back to a list request");
            });
        }
        Self { objects, listed_at: Instant::now(), _watch_task: watch_task }
    }

    /// Whether the cache can answer in place of a list. If the last object is gone, a list says what is missing.
    pub(super) fn is_current(&self) -> bool {
        self.objects.has_changed().is_ok() && !self.objects.borrow().is_empty()
    }

    /// The pods, each one once.
    pub(super) fn locations(&mut self) -> BTreeSet<PodLocation> {
        self.objects.borrow_and_update().values().flatten().cloned().collect()
    }

    /// Returns when the pods have changed since [`Self::locations`], or when the watch has ended and a list is due.
    pub(super) fn changed(&self) -> impl Future<Output = ()> + use<> {
        let (mut objects, next_list) = (self.objects.clone(), self.listed_at + KUBERNETES_POLL_INTERVAL);
        async move {
            if objects.changed().await.is_err() {
                tokio::time::sleep_until(next_list).await;
            }
        }
    }
}

/// Applies all events after `version`, until a request fails. After that, events may be missing.
async fn watch_objects(
    query: &KubeQuery,
    mut version: String,
    objects: &watch::Sender<PodLocationsByObject>,
) -> Result<Infallible, LookupError> {
    loop {
        let began = Instant::now();
        tokio::time::timeout(MAX_KUBERNETES_WATCH_DURATION, apply_events(query, &mut version, objects)).await??;
        if began.elapsed() < KUBERNETES_POLL_INTERVAL {
            return Err("the API server closed the watch early".into());
        }
    }
}

/// Applies the events of one watch request, and advances `version`. Most events change no address, and notify no one.
async fn apply_events(
    query: &KubeQuery,
    version: &mut String,
    objects: &watch::Sender<PodLocationsByObject>,
) -> Result<(), kube::Error> {
    let params = query.watch_params().timeout(KUBERNETES_WATCH_SECONDS);
    let mut events = pin!(query.api.watch(&params, version).await?);
    while let Some(event) = events.next().await {
        let object = match event? {
            WatchEvent::Added(object) | WatchEvent::Modified(object) => {
                let locations = query.locations_in(&object);
                objects.send_if_modified(|objects| {
                    objects.insert(object.name_any(), locations.clone()).unwrap_or_default() != locations
                });
                object
            }
            WatchEvent::Deleted(object) => {
                objects.send_if_modified(|objects| objects.remove(&object.name_any()).is_some());
                object
            }
            WatchEvent::Bookmark(bookmark) => {
                *version = bookmark.metadata.resource_version;
                continue;
            }
            WatchEvent::Error(status) => return Err(kube::Error::Api(status)),
        };
        if let Some(newer) = &object.meta().resource_version {
            version.clone_from(newer);
        }
    }
    Ok(())
}
