//! [`DiscoveryConfig`]: a discovery strategy, as a configuration names it.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::check::{check_duration, parse_discovery_targets};
use super::error::ConfigError;
use crate::discovery::{
    AddressRecords, File, KubernetesConfig, Local, Lookup, Multicast, MulticastConfig, StaticList, Strategy,
};

/// The configuration of one discovery strategy: a `[[discovery]]` table of a TOML file.
///
/// Several strategies can run concurrently, even of the same kind.
///
/// # Examples
///
/// ```
/// use unisono::config::Settings;
///
/// let settings = Settings::from_toml_str(
///     r#"
///     own_port = 4871
///     broadcast = false
///
///     [[discovery]]
///     kind = "static"
///     peers = ["10.20.0.5", "app.example:4872"]
///
///     [[discovery]]
///     kind = "file"
///     path = "/etc/app/peers"
///     interval = "10s"
///     "#,
/// )?;
/// settings.check()?;
/// assert_eq!(settings.config.discovery.len(), 2);
/// # Ok::<(), unisono::error::ConfigError>(())
/// ```
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct DiscoveryConfig {
    /// The strategy's name in events, logs and [`Cluster::discovery`](crate::Cluster::discovery). Default: the value of
    /// `kind`.
    #[serde(default)]
    pub id: Option<String>,
    /// The interval between lookups once other nodes have been found, 1 ms to 1 day. Default: depends on `kind`.
    #[serde(default, with = "crate::time::span::option")]
    pub interval: Option<Duration>,
    /// Whether to log each lookup result. Default: false.
    #[serde(default)]
    pub log_results: bool,
    /// The type of discovery strategy. Each kind has additional keys.
    #[serde(flatten)]
    pub kind: DiscoveryKind,
}

/// The type of a configured discovery strategy, with the settings specific to that type. In TOML, the `kind` key
/// selects the variant.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "lowercase", deny_unknown_fields)]
#[non_exhaustive]
pub enum DiscoveryKind {
    /// A fixed list of seed addresses and host names: [`StaticList`].
    Static {
        /// Addresses or host names, each with an optional port; see [`Target`](crate::discovery::Target).
        peers: Vec<String>,
    },
    /// Reads addresses and host names from a file that may change at runtime: [`File`].
    File {
        /// The file's path.
        path: PathBuf,
    },
    /// Finds other nodes on this host without broadcast: [`Local`].
    Local {},
    /// Finds no other nodes. Use it to run a standalone node. In TOML: `kind = "self"`.
    #[serde(rename = "self")]
    #[doc(alias = "standalone")]
    Itself {},
    /// Sends discovery beacons to a multicast group: [`Multicast`].
    Multicast(MulticastConfig),
    /// Resolves a DNS name's A and AAAA records. Requires the `dns` feature.
    Dns {
        /// The DNS name to resolve.
        name: String,
        /// The port on which all nodes listen. Default: [`Config::own_port`](crate::Config::own_port).
        #[serde(default)]
        port: Option<u16>,
        /// The record types to query. Default: `a+aaaa`.
        #[serde(default)]
        records: AddressRecords,
        /// The DNS server, such as `10.0.0.2:53`. Default: the system resolver.
        #[serde(default)]
        server: Option<SocketAddr>,
        /// The timeout of a query, 1 ms to 1 day; only with `server`. Default: 2 s.
        #[serde(default, with = "crate::time::span::option")]
        timeout: Option<Duration>,
    },
    /// Resolves a DNS name's SRV records. Requires the `dns` feature.
    Srv {
        /// The DNS name to resolve.
        name: String,
        /// The DNS server, such as `10.0.0.2:53`. Default: the system's DNS servers.
        #[serde(default)]
        server: Option<SocketAddr>,
        /// The DNS query timeout, 1 ms to 1 day. Default: 2 s.
        #[serde(default, with = "crate::time::span::option")]
        timeout: Option<Duration>,
    },
    /// Finds pods through the Kubernetes API. Requires the `kubernetes` feature.
    Kubernetes(Box<KubernetesConfig>),
    /// Finds the containers of the node's own service through Rancher's metadata service. Requires the `clouds`
    /// feature.
    Rancher {
        /// The metadata service's `http://` URL. Default: `http://rancher-metadata`.
        #[serde(default)]
        url: Option<String>,
        /// The port on which all nodes listen. Default: [`Config::own_port`](crate::Config::own_port).
        #[serde(default)]
        port: Option<u16>,
        /// The metadata request timeout, 1 ms to 1 day. Default: 5 s.
        #[serde(default, with = "crate::time::span::option")]
        timeout: Option<Duration>,
    },
}

impl DiscoveryKind {
    fn name(&self) -> &'static str {
        match self {
            Self::Static { .. } => "static",
            Self::File { .. } => "file",
            Self::Local {} => "local",
            Self::Itself {} => "self",
            Self::Multicast(_) => "multicast",
            Self::Dns { .. } => "dns",
            Self::Srv { .. } => "srv",
            Self::Kubernetes(_) => "kubernetes",
            Self::Rancher { .. } => "rancher",
        }
    }
}

impl DiscoveryConfig {
    /// Creates the configuration for a strategy of this kind, with defaults for the other fields.
    pub fn new(kind: DiscoveryKind) -> Self {
        Self { id: None, interval: None, log_results: false, kind }
    }

    pub(super) fn build_strategy(&self, cluster_port: u16) -> Result<Box<dyn Strategy>, ConfigError> {
        match &self.kind {
            DiscoveryKind::Static { peers } => {
                self.apply_common_settings(StaticList::new(parse_discovery_targets("discovery", peers)?))
            }
            DiscoveryKind::File { path } => self.apply_common_settings(File::new(path)),
            DiscoveryKind::Local {} if cluster_port == 0 => Err(ConfigError::PortZero),
            DiscoveryKind::Local {} => self.apply_common_settings(Local::new(cluster_port)),
            DiscoveryKind::Itself {} => self.apply_common_settings(StaticList::new([])),
            DiscoveryKind::Multicast(config) => {
                let mut calls = Multicast::new(config.clone()).named(self.name());
                if let Some(interval) = self.validated_interval()? {
                    calls = calls.every(interval);
                }
                Ok(Box::new(if self.log_results { calls.log_results() } else { calls }))
            }
            #[cfg(feature = "dns")]
            DiscoveryKind::Dns { name, port, records, server, timeout } => {
                let mut dns = crate::discovery::Dns::new(name).records(*records);
                dns = if let Some(port) = port { dns.port(*port) } else { dns };
                dns = if let Some(server) = server { dns.server(*server) } else { dns };
                let timeout = check_lookup_timeout(*timeout)?;
                self.apply_common_settings(if let Some(timeout) = timeout { dns.timeout(timeout) } else { dns })
            }
            #[cfg(feature = "dns")]
            DiscoveryKind::Srv { name, server, timeout } => {
                let mut srv = crate::discovery::Srv::new(name);
                srv = if let Some(server) = server { srv.server(*server) } else { srv };
                let timeout = check_lookup_timeout(*timeout)?;
                self.apply_common_settings(if let Some(timeout) = timeout { srv.timeout(timeout) } else { srv })
            }
            #[cfg(feature = "kubernetes-unversioned")]
            DiscoveryKind::Kubernetes(config) => {
                check_lookup_timeout(Some(config.timeout))?;
                self.apply_common_settings(crate::discovery::Kubernetes::new(*config.clone()))
            }
            #[cfg(feature = "clouds")]
            DiscoveryKind::Rancher { url, port, timeout } => {
                let mut rancher = crate::discovery::Rancher::new();
                rancher = if let Some(url) = url { rancher.at(url) } else { rancher };
                rancher = if let Some(port) = port { rancher.port(*port) } else { rancher };
                let timeout = check_lookup_timeout(*timeout)?;
                self.apply_common_settings(if let Some(timeout) = timeout { rancher.timeout(timeout) } else { rancher })
            }
            #[cfg(not(feature = "dns"))]
            DiscoveryKind::Dns { .. } | DiscoveryKind::Srv { .. } => self.not_built_in("dns"),
            #[cfg(not(feature = "kubernetes-unversioned"))]
            DiscoveryKind::Kubernetes(_) => self.not_built_in("kubernetes"),
            #[cfg(not(feature = "clouds"))]
            DiscoveryKind::Rancher { .. } => self.not_built_in("clouds"),
        }
    }

    #[cfg(not(all(feature = "dns", feature = "kubernetes-unversioned", feature = "clouds")))]
    fn not_built_in(&self, feature: &'static str) -> Result<Box<dyn Strategy>, ConfigError> {
        Err(ConfigError::DiscoveryFeature { kind: self.kind.name(), feature })
    }

    fn name(&self) -> String {
        self.id.clone().unwrap_or_else(|| self.kind.name().to_owned())
    }

    fn validated_interval(&self) -> Result<Option<Duration>, ConfigError> {
        self.interval.map(|interval| check_duration("discovery.interval", interval)).transpose()
    }

    /// Applies the settings that all kinds have.
    fn apply_common_settings(&self, lookup: impl Lookup) -> Result<Box<dyn Strategy>, ConfigError> {
        let interval = self.validated_interval()?.unwrap_or(lookup.interval());
        let tuned = lookup.named(self.name()).every(interval);
        Ok(if self.log_results { Box::new(tuned.log_results()) } else { Box::new(tuned) })
    }
}

#[cfg(any(feature = "dns", feature = "kubernetes-unversioned", feature = "clouds"))]
fn check_lookup_timeout(timeout: Option<Duration>) -> Result<Option<Duration>, ConfigError> {
    timeout.map(|timeout| check_duration("discovery.timeout", timeout)).transpose()
}

#[cfg(all(test, feature = "config"))]
mod tests {
    use super::*;
    use crate::configuration::Settings;

    fn strategy_names(text: &str) -> Result<Vec<String>, ConfigError> {
        let config = Settings::from_toml_str(text)?.config;
        config.check()?;
        Ok(config.strategies()?.iter().map(|strategy| strategy.name().to_owned()).collect())
    }

    #[test]
    fn each_kind_is_read_and_may_have_a_name() {
        let text = r#"
            own_port = 4871
            peers = ["app"]
            discovery = [{ kind = "static", peers = ["fd00::5"], id = "old site", log_results = true }, { kind = "local" },
                { kind = "file", path = "peers", interval = "50ms" }, { kind = "self" },
                { kind = "multicast", interfaces = ["eth1"], ttl = 2, interval = "9s" }]
        "#;
        assert_eq!(strategy_names(text).unwrap(), ["static", "old site", "local", "file", "self", "multicast"]);
    }

    #[cfg(feature = "dns")]
    #[test]
    fn dns_and_srv_strategies_are_parsed() {
        let text = r#"discovery = [{ kind = "dns", name = "app", port = 1, records = "aaaa", server = "[::1]:53" },
            { kind = "srv", name = "app", timeout = "500ms" }]"#;
        assert_eq!(strategy_names(text).unwrap(), ["dns", "srv"]);
    }

    #[cfg(feature = "dns")]
    #[test]
    fn a_dns_timeout_is_refused_without_a_server() {
        let text = r#"discovery = [{ kind = "dns", name = "app", port = 1, timeout = "500ms", id = "east" }]"#;
        let error = strategy_names(text).unwrap_err().to_string();
        assert!(error.contains(r#""east", `timeout` applies only to a `server`"#), "{error}");
        assert_eq!(strategy_names(&text.replace("id =", r#"server = "[::1]:53", id ="#)).unwrap(), ["east"]);
    }

    #[cfg(all(feature = "kubernetes", feature = "clouds"))]
    #[test]
    fn kubernetes_and_rancher_strategies_are_parsed() {
        let text = r#"own_port = 4871
            discovery = [{ kind = "kubernetes", service = "parking", source = "endpoints", address = "hostname" },
            { kind = "rancher", url = "http://10.0.0.1:81", timeout = "500ms" }]"#;
        assert_eq!(strategy_names(text).unwrap(), ["kubernetes", "rancher"]);
    }

    #[cfg(not(feature = "clouds"))]
    #[test]
    fn a_kind_that_is_not_built_in_names_its_feature() {
        let error = strategy_names(r#"discovery = [{ kind = "rancher" }]"#).unwrap_err();
        assert!(error.to_string().contains("`clouds`"), "{error}");
    }

    #[test]
    fn each_mistake_is_named_with_its_field() {
        for (text, field, said) in [
            (r#"discovery = [{ kind = "file" }]"#, "discovery", "missing field `path`"),
            (r#"discovery = [{ kind = "static" }]"#, "discovery", "missing field `peers`"),
            (r#"discovery = [{ kind = "local", name = "app" }]"#, "discovery", "`name`"),
            (r#"discovery = [{ kind = "static", peers = ["app"] }]"#, "discovery", "own_port"),
            (r#"discovery = [{ kind = "static", peers = ["a b"] }]"#, "discovery", "a b"),
            (r#"discovery = [{ kind = "local", interval = 0 }]"#, "discovery.interval", "0s is out of range"),
            (r#"discovery = [{ kind = "local", interval = "soon" }]"#, "discovery", "a duration such as"),
            (r#"discovery = [{ kind = "local", poll_interval = 1 }]"#, "discovery", "poll_interval"),
            (r#"discovery = [{ kind = "epmd" }]"#, "discovery", "epmd"),
            (r#"peers = ["app"]"#, "peers", "own_port"),
        ] {
            let error = strategy_names(text).unwrap_err();
            assert_eq!(error.field(), field, "{error}");
            assert!(error.to_string().contains(said), "{error}");
        }
    }
}
