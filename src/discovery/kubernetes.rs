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
mod session;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use super::lookup::Changed;
use super::options::{KubernetesConfig, KubernetesSource};
use super::pods::PodLocation;
use super::static_list::resolve_all_targets;
use super::{Lookup, LookupAnswerState, LookupError, LookupResult, StrategyContext};
use cache::{KUBERNETES_POLL_INTERVAL, PodCache};
pub use error::KubernetesError;
use query::{KubeQuery, has_selector};
use session::{KubeCredentials, KubeSession};

use crate::util::sync::IgnorePoison as _;

/// The interval between two lookups while a watch reports no change. They read the token and the cache.
const KUBERNETES_RESYNC_INTERVAL: Duration = Duration::from_secs(120);

/// A discovery strategy that finds a Service's pods, or pods that match a selector, through the Kubernetes API.
///
/// The strategy lists the resources once and then watches them. It lists them again when the watch fails or the token
/// changes, or every five seconds if watching is disabled. A Service that does not exist, or a selector that matches
/// nothing, is reported as an error.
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
    config: Arc<KubernetesConfig>,
    state: Mutex<KubernetesState>,
}

#[derive(Debug, Default)]
struct KubernetesState {
    session: Option<KubeSession>,
    /// The result of the last list of this session, if that succeeded.
    cache: Option<PodCache>,
}

impl Kubernetes {
    /// Creates a strategy that finds the pods that `config` selects.
    pub fn new(config: KubernetesConfig) -> Self {
        Self { config: Arc::new(config), state: Mutex::default() }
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
        let session = KubeSession::new(&self.config, credentials).await?;
        *self.lock_state() = KubernetesState { session: Some(session.clone()), cache: None };
        Ok(session)
    }

    /// The pods, from the cache or from a new list.
    async fn find_pods(&self) -> Result<BTreeSet<PodLocation>, LookupError> {
        if !has_selector(&self.config) {
            return Err(KubernetesError::AnyPod.into());
        }
        let session = self.get_or_create_session().await?;
        let cache = self.lock_state().cache.take().filter(PodCache::is_current);
        let mut cache = match cache {
            Some(cache) => cache,
            None => self.list_configured_source(&session).await?,
        };
        let locations = cache.locations();
        self.lock_state().cache = Some(cache);
        Ok(locations)
    }

    /// Endpoint slices have the labels of their service, not those of its pods. So a selector without a service chooses
    /// pods, unless it matches slices that the service account may read.
    async fn list_configured_source(&self, session: &KubeSession) -> Result<PodCache, KubernetesError> {
        let KubernetesConfig { source, service, selector, .. } = &*self.config;
        let may_mean_pods = *source == KubernetesSource::EndpointSlices && service.is_none() && selector.is_some();
        match self.list(*source, session).await {
            Err(KubernetesError::NoMatch { .. }) if may_mean_pods => self.list(KubernetesSource::Pods, session).await,
            Err(refusal @ KubernetesError::Forbidden { .. }) if may_mean_pods => {
                match self.list(KubernetesSource::Pods, session).await {
                    // Slices may match, so this is no empty answer.
                    Err(KubernetesError::NoMatch { .. }) => Err(refusal),
                    pods => pods,
                }
            }
            listed => listed,
        }
    }

    async fn list(&self, source: KubernetesSource, session: &KubeSession) -> Result<PodCache, KubernetesError> {
        let query = KubeQuery::new(&self.config, source, session);
        let list = query.list().await?;
        Ok(PodCache::new(query, list, self.config.watch))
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
        self.config.timeout.saturating_add(Duration::from_secs(1))
    }

    fn look_up<'a>(&'a self, context: &'a StrategyContext) -> LookupResult<'a> {
        Box::pin(async move {
            let timeout = self.config.timeout;
            let pods = tokio::time::timeout(timeout, self.find_pods()).await;
            let pods = pods.map_err(|_| KubernetesError::Slow(timeout))?.inspect_err(|why| {
                if let Some(KubernetesError::NoService { .. } | KubernetesError::NoMatch { .. }) = why.downcast_ref() {
                    context.record_host_name_result(LookupAnswerState::Empty);
                }
            })?;
            resolve_all_targets(&pods.into_iter().map(PodLocation::into_target).collect::<Vec<_>>(), context).await
        })
    }

    fn changed(&self) -> Changed<'_> {
        match &self.lock_state().cache {
            Some(cache) if self.config.watch => Box::pin(cache.changed()),
            _ => Box::pin(std::future::pending()),
        }
    }
}
