//! Finds other pods of the same application through the API server of Kubernetes.
//!
//! ```text
//!   service account ─▶ session ─▶ list ─▶ cache ─▶ pods that are not terminating ─▶ addresses
//!                        │          └─ version ─▶ watch ─┬─ events ─▶ cache
//!                        │                               └─ any failure, also 410 ─▶ the next lookup lists again
//!                        └─ created again when the token or the certificate changed
//! ```
//!
//! Only a list reports errors, so the loop of lookups does all retries. The watcher of `kube` is not used: it retries
//! by itself, has no event for a watch that works again, and comes with the dependencies of a controller framework.

mod cache;
mod client;
mod error;
mod query;
mod retry_after;
mod session;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use futures_util::future::select_all;

use super::lookup::Changed;
use super::options::{KubernetesConfig, KubernetesSource};
use super::pods::PodLocation;
use super::static_list::resolve_all_targets;
use super::{Lookup, LookupAnswerState, LookupError, LookupResult, StrategyContext, Target};
use cache::{KUBERNETES_POLL_INTERVAL, PodCache};
pub use error::KubernetesError;
use query::{KubeQuery, has_selector};
use retry_after::RetryAfter;
use session::{KubeCredentials, KubeSession};

use crate::util::sync::IgnorePoison as _;

/// The interval between two lookups while a watch reports no change. They read the token and the cache.
const KUBERNETES_RESYNC_INTERVAL: Duration = Duration::from_secs(120);

/// A discovery strategy that finds a Service's pods, or pods that match a selector, through the Kubernetes API.
///
/// The strategy lists the resources once and then watches them. It lists them again when the watch fails or the token
/// changes, or every five seconds if watching is disabled, and honours `Retry-After`. A Service that does not exist, or
/// a selector that matches nothing, is reported as an error.
///
/// The pod's service account needs permission to `list` and `watch` the resources; `examples/kubernetes` has a Helm
/// chart. The service account token is reread for each lookup. The API server's certificate is always verified, using
/// the rustls crypto provider that the program has installed. If there is no provider, `ring` is installed.
///
/// # Examples
///
/// ```
/// use unisono::Cluster;
/// use unisono::discovery::{Kubernetes, KubernetesConfig};
///
/// let pods = Kubernetes::new(KubernetesConfig { service: Some("parking".into()), ..KubernetesConfig::default() });
/// let builder = Cluster::builder().own_port(4_871).broadcast(false).discovery(pods);
/// ```
#[derive(Debug)]
pub struct Kubernetes {
    config: KubernetesConfig,
    state: Mutex<KubernetesState>,
    retry_after: RetryAfter,
}

#[derive(Debug, Default)]
struct KubernetesState {
    session: Option<KubeSession>,
    /// The results of the last lists of this session, if they succeeded. A pod counts if it is in all of them.
    caches: Vec<PodCache>,
}

impl Kubernetes {
    /// Creates a strategy that finds the pods that `config` selects.
    pub fn new(config: KubernetesConfig) -> Self {
        Self { config, state: Mutex::default(), retry_after: RetryAfter::default() }
    }

    fn lock_state(&self) -> MutexGuard<'_, KubernetesState> {
        // Nothing that holds this lock can panic half way through a change.
        self.state.lock().ignore_poison()
    }

    /// A client for the current service account.
    async fn get_or_create_session(&self) -> Result<KubeSession, LookupError> {
        let credentials = KubeCredentials::read(&self.config).await?;
        if let Some(session) = self.lock_state().session.as_ref().filter(|it| it.credentials == credentials) {
            return Ok(session.clone());
        }
        let session = KubeSession::new(&self.config, credentials, self.retry_after.clone()).await?;
        *self.lock_state() = KubernetesState { session: Some(session.clone()), caches: Vec::new() };
        Ok(session)
    }

    /// The pods, from the cache or from a new list.
    async fn find_pods(&self) -> Result<BTreeSet<PodLocation>, LookupError> {
        if !has_selector(&self.config) {
            return Err(KubernetesError::AnyPod.into());
        }
        let session = self.get_or_create_session().await?;
        let mut caches = std::mem::take(&mut self.lock_state().caches);
        if caches.is_empty() || !caches.iter().all(PodCache::is_current) {
            caches.clear();
            caches = self.list_configured_source(&session).await?;
        }
        let locations = caches.iter_mut().map(PodCache::locations).reduce(|mut pods, others| {
            let ips: BTreeSet<IpAddr> = others.iter().map(|pod| pod.ip).collect();
            pods.retain(|pod| ips.contains(&pod.ip));
            pods
        });
        self.lock_state().caches = caches;
        Ok(locations.unwrap_or_default())
    }

    /// Endpoint slices have the labels of their service, and neither the labels nor the fields of its pods. So
    /// selectors without a service choose pods, unless they match slices that the service account may read. With a
    /// service, a field selector that is invalid for slices (400) chooses among the pods of that service.
    async fn list_configured_source(&self, session: &KubeSession) -> Result<Vec<PodCache>, KubernetesError> {
        let config = &self.config;
        let list = async |config: KubernetesConfig| {
            let query = KubeQuery::new(config, session);
            let list = query.list().await?;
            Ok(PodCache::new(query, list, self.config.watch))
        };
        let pods = || KubernetesConfig { source: KubernetesSource::Pods, ..config.clone() };
        let has_slices = config.source == KubernetesSource::EndpointSlices;
        let may_mean_pods = has_slices && config.service.is_none();
        let listed = match list(config.clone()).await {
            Err(KubernetesError::NoMatch { .. } | KubernetesError::Status { code: 400, .. }) if may_mean_pods => {
                list(pods()).await
            }
            Err(KubernetesError::Status { code: 400, .. }) if has_slices && config.field_selector.is_some() => {
                let of_service = list(KubernetesConfig { field_selector: None, ..config.clone() }).await?;
                return Ok(vec![of_service, list(KubernetesConfig { selector: None, ..pods() }).await?]);
            }
            Err(refusal @ KubernetesError::Forbidden { .. }) if may_mean_pods => match list(pods()).await {
                // Slices may match, so this is no empty answer.
                Err(KubernetesError::NoMatch { .. }) => Err(refusal),
                pods => pods,
            },
            listed => listed,
        };
        Ok(vec![listed?])
    }

    /// The targets of the pods. Fails if a setting fits none of them.
    fn to_targets(&self, pods: &BTreeSet<PodLocation>, own_port: Option<u16>) -> Result<Vec<Target>, KubernetesError> {
        let targets: Vec<Target> = pods.iter().filter_map(PodLocation::to_target).collect();
        let has_port = own_port.is_some() || targets.iter().any(Target::has_port);
        match (pods.first(), &self.config.port_name) {
            (Some(&PodLocation { ip, .. }), _) if targets.is_empty() => Err(KubernetesError::NoHostname { ip }),
            (Some(_), Some(name)) if !has_port => {
                let found: BTreeSet<&String> = pods.iter().flat_map(|pod| &pod.other_port_names).collect();
                Err(KubernetesError::NoNamedPort { name: name.clone(), found: found.into_iter().cloned().collect() })
            }
            _ => Ok(targets),
        }
    }
}

impl Lookup for Kubernetes {
    fn kind(&self) -> &str {
        "kubernetes"
    }

    fn interval(&self) -> Duration {
        if self.config.watch { KUBERNETES_RESYNC_INTERVAL } else { KUBERNETES_POLL_INTERVAL }
    }

    fn needs_port(&self) -> bool {
        self.config.port.is_none() && self.config.port_name.is_none()
    }

    fn timeout(&self) -> Duration {
        self.config.timeout.saturating_add(Duration::from_secs(1) + self.retry_after.remaining().unwrap_or_default())
    }

    fn look_up<'a>(&'a self, context: &'a StrategyContext) -> LookupResult<'a> {
        Box::pin(async move {
            if let Some(pause) = self.retry_after.remaining() {
                tokio::time::sleep(pause).await;
            }
            let timeout = self.config.timeout;
            let pods = tokio::time::timeout(timeout, self.find_pods()).await;
            let pods = pods.map_err(|_| KubernetesError::Slow(timeout))?.inspect_err(|why| {
                if let Some(KubernetesError::NoService { .. } | KubernetesError::NoMatch { .. }) = why.downcast_ref() {
                    context.record_host_name_result(LookupAnswerState::Empty);
                }
            })?;
            resolve_all_targets(&self.to_targets(&pods, context.port())?, context).await
        })
    }

    fn changed(&self) -> Changed<'_> {
        let changes: Vec<_> = self.lock_state().caches.iter().map(|cache| Box::pin(cache.changed())).collect();
        if changes.is_empty() || !self.config.watch {
            return Box::pin(std::future::pending());
        }
        Box::pin(async { _ = select_all(changes).await })
    }
}
