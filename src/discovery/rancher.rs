//! Finds the other containers of a service through Rancher's metadata service.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use serde::Deserialize;

use super::target::MissingPortError;
use super::{Lookup, LookupResult, StrategyContext};
use crate::clouds::http::CloudMetadataClient;

const RANCHER_METADATA_URL: &str = "http://rancher-metadata";
const RANCHER_OWN_SERVICE_URL_PATH: &str = "/latest/self/service";

/// A discovery strategy that finds the containers of this node's service by polling the Rancher 1 metadata service
/// every five seconds.
///
/// All nodes must listen on the same port: the one set with [`port`](Self::port), or else this node's own port, which
/// must then be [fixed](crate::Config::own_port).
///
/// # Examples
///
/// ```
/// use unisono::Cluster;
/// use unisono::discovery::Rancher;
///
/// let builder = Cluster::builder().own_port(4_871).discovery(Rancher::new());
/// ```
#[derive(Clone, Debug)]
pub struct Rancher {
    url: String,
    port: Option<u16>,
    timeout: Duration,
}

impl Default for Rancher {
    fn default() -> Self {
        Self::new()
    }
}

impl Rancher {
    /// Creates a strategy that queries the metadata service at `http://rancher-metadata`.
    pub fn new() -> Self {
        Self { url: RANCHER_METADATA_URL.to_owned(), port: None, timeout: Duration::from_secs(5) }
    }

    /// Sets the metadata service's `http://` URL.
    #[must_use]
    #[doc(alias = "with_url")]
    pub fn at(self, url: impl Into<String>) -> Self {
        Self { url: url.into(), ..self }
    }

    /// Sets the port on which all nodes listen. Default: this node's [own port](crate::Config::own_port).
    #[must_use]
    pub fn port(self, port: u16) -> Self {
        Self { port: Some(port), ..self }
    }

    /// Sets the timeout of a metadata request. Default: 5 s.
    #[must_use]
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }
}

#[derive(Deserialize)]
struct RancherService {
    #[serde(default)]
    containers: Vec<RancherContainer>,
}

#[derive(Deserialize)]
struct RancherContainer {
    #[serde(default)]
    ips: Vec<IpAddr>,
}

impl Lookup for Rancher {
    fn kind(&self) -> &str {
        "rancher"
    }

    fn needs_port(&self) -> bool {
        self.port.is_none()
    }

    fn look_up<'a>(&'a self, context: &'a StrategyContext) -> LookupResult<'a> {
        Box::pin(async move {
            let port = self.port.or(context.port()).ok_or_else(|| MissingPortError { host: self.url.clone() })?;
            let http = CloudMetadataClient::new(&self.url, self.timeout);
            let service: RancherService = http
                .get(RANCHER_OWN_SERVICE_URL_PATH, &[("Accept", "application/json")])
                .await?
                .error_for_status()?
                .json()?;
            let first = service.containers.iter().filter_map(|container| container.ips.first());
            Ok(first.map(|ip| SocketAddr::new(*ip, port)).collect())
        })
    }
}
