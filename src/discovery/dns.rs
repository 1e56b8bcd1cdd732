//! Names that stand for many nodes: A, AAAA and SRV records.

mod resolver;
mod sockets;
mod system_resolver;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use self::resolver::{QueryError, StubResolver};
use self::system_resolver::resolve_with_system;
use super::lookup::DEFAULT_DISCOVERY_LOOKUP_TIMEOUT;
use super::static_list::collect_resolved_addresses;
use super::target::MissingPortError;
use super::{AddressRecords, Lookup, LookupAnswerState, LookupError, LookupResult, StrategyContext};

/// How errors name the records that hold addresses.
const ADDRESS_RECORD_TYPES: &str = "A or AAAA";

/// Default timeout of a name server.
const NAME_SERVER_TIMEOUT: Duration = Duration::from_secs(2);

/// It is long, because glibc waits 5 s for a silent first server in each search domain, and then gets its answer.
const SYSTEM_RESOLVER_TIMEOUT: Duration = Duration::from_secs(120);

/// A discovery strategy that resolves a DNS name's A and AAAA records every five seconds.
///
/// Use the name of a Kubernetes headless Service, or any other name that resolves to the nodes' hosts.
///
/// All nodes must listen on the same port: the one set with [`port`](Self::port), or else this node's own port, which
/// must then be [fixed](crate::Config::own_port).
///
/// Unless you set a [`server`](Self::server), the system resolver (`getaddrinfo`) resolves the name, with the system's
/// hosts file, search domains and timeouts.
///
/// # Examples
///
/// ```
/// use unisono::Cluster;
/// use unisono::discovery::Dns;
///
/// let builder = Cluster::builder().own_port(4_871).discovery(Dns::new("app.default.svc.cluster.local"));
/// ```
#[derive(Clone, Debug)]
pub struct Dns {
    name: String,
    port: Option<u16>,
    records: AddressRecords,
    server: NameServer,
}

/// A discovery strategy that resolves a DNS name's SRV records every five seconds. Each record provides a node's host
/// and port.
///
/// The servers in `resolv.conf` are queried in the listed order. The next server is queried only if a server does not
/// respond or reports a failure. A name counts as nonexistent only if it is missing from every search domain. The hosts
/// in the records are looked up in the hosts file, and then on the same servers.
///
/// # Examples
///
/// ```
/// use unisono::Cluster;
/// use unisono::discovery::Srv;
///
/// let builder = Cluster::builder().discovery(Srv::new("_unisono._udp.app.example"));
/// ```
#[derive(Clone, Debug)]
pub struct Srv {
    name: String,
    server: NameServer,
}

/// The name server that is asked.
#[derive(Clone, Copy, Debug, Default)]
struct NameServer {
    address: Option<SocketAddr>,
    timeout: Option<Duration>,
}

/// The error reported when a [`Dns`] or [`Srv`] lookup yields no addresses.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum DnsError {
    /// The DNS name does not exist (NXDOMAIN).
    #[error("the DNS name {name:?} does not exist (NXDOMAIN); correct the name, or create its DNS records")]
    NoName {
        /// The queried DNS name.
        name: String,
    },
    /// The DNS name exists, but has no records of the requested type.
    #[error(
        "the DNS name {name:?} has no {records} records; for a Kubernetes headless Service, set \
         publishNotReadyAddresses so that it also lists pods that are not ready"
    )]
    NoRecords {
        /// The queried DNS name.
        name: String,
        /// The requested record type, such as `SRV`.
        records: &'static str,
    },
    /// No DNS server responded, or the response was an error.
    #[error(
        "the DNS server failed to resolve {name:?}: {why}; check the DNS server, or set `server` to a different one"
    )]
    Failed {
        /// The queried DNS name.
        name: String,
        /// The resolver's error message.
        why: String,
    },
}

impl NameServer {
    async fn load_resolver(self) -> Result<Arc<StubResolver>, QueryError> {
        StubResolver::load(self.address, self.timeout.unwrap_or(NAME_SERVER_TIMEOUT)).await
    }
}

async fn resolve_addresses(
    resolver: &Arc<StubResolver>,
    (host, port): (&str, u16),
    records: AddressRecords,
) -> Result<Vec<SocketAddr>, QueryError> {
    Ok(resolver.resolve_ips(host, records).await?.into_iter().map(|ip| SocketAddr::new(ip, port)).collect())
}

fn to_dns_error(name: &str, records: &'static str, why: QueryError) -> DnsError {
    let name = name.to_owned();
    match why {
        QueryError::NoName => DnsError::NoName { name },
        QueryError::NoRecords => DnsError::NoRecords { name, records },
        QueryError::Failed(why) => DnsError::Failed { name, why },
    }
}

/// [`LookupAnswerState::Empty`] if the error proves that the name has no address, otherwise
/// [`LookupAnswerState::Failing`].
fn classify_dns_error(error: &LookupError) -> LookupAnswerState {
    match error.downcast_ref() {
        Some(DnsError::NoName { .. } | DnsError::NoRecords { .. }) => LookupAnswerState::Empty,
        _ => LookupAnswerState::Failing(error.to_string()),
    }
}

/// Records the error as the answer for one name of the lookup, and returns the error.
fn record_dns_error(error: DnsError, context: &StrategyContext) -> LookupError {
    let error = error.into();
    context.record_host_name_result(classify_dns_error(&error));
    error
}

macro_rules! server_settings {
    () => {
        /// Sets the DNS server to query instead of the system's DNS servers.
        #[must_use]
        pub fn server(mut self, server: SocketAddr) -> Self {
            self.server.address = Some(server);
            self
        }

        /// Sets the timeout of each DNS query. Each server is tried twice. Default: 2 s.
        ///
        /// The system resolver has its own timeouts, so [`Dns`] accepts this only with a [`server`](Self::server).
        #[must_use]
        pub fn timeout(mut self, timeout: Duration) -> Self {
            self.server.timeout = Some(timeout);
            self
        }
    };
}

impl Dns {
    /// Creates a strategy that resolves this DNS name's A and AAAA records.
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), port: None, records: AddressRecords::default(), server: NameServer::default() }
    }

    /// Sets the port on which all nodes listen. Default: this node's [own port](crate::Config::own_port).
    #[must_use]
    pub fn port(self, port: u16) -> Self {
        Self { port: Some(port), ..self }
    }

    /// Sets which record types to query. Default: A and AAAA.
    #[must_use]
    pub fn records(self, records: AddressRecords) -> Self {
        Self { records, ..self }
    }

    server_settings!();
}

impl Srv {
    /// Creates a strategy that resolves this DNS name's SRV records.
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), server: NameServer::default() }
    }

    server_settings!();
}

impl Lookup for Dns {
    fn kind(&self) -> &str {
        "dns"
    }

    fn needs_port(&self) -> bool {
        self.port.is_none()
    }

    fn timeout(&self) -> Duration {
        if self.server.address.is_none() { SYSTEM_RESOLVER_TIMEOUT } else { DEFAULT_DISCOVERY_LOOKUP_TIMEOUT }
    }

    fn invalid_setting(&self) -> Option<&str> {
        (self.server.timeout.is_some() && self.server.address.is_none()).then_some(
            "`timeout` applies only to a `server`; remove it, and set `options timeout:` in resolv.conf for the system \
             resolver",
        )
    }

    fn look_up<'a>(&'a self, context: &'a StrategyContext) -> LookupResult<'a> {
        Box::pin(async move {
            let port = self.port.or(context.port()).ok_or_else(|| MissingPortError { host: self.name.clone() })?;
            let fail = |why| record_dns_error(to_dns_error(&self.name, ADDRESS_RECORD_TYPES, why), context);
            if self.server.address.is_none() {
                return resolve_with_system(&self.name, port, self.records).await.map_err(fail);
            }
            let resolver = self.server.load_resolver().await.map_err(fail)?;
            resolve_addresses(&resolver, (&self.name, port), self.records).await.map_err(fail)
        })
    }
}

impl Lookup for Srv {
    fn kind(&self) -> &str {
        "srv"
    }

    fn look_up<'a>(&'a self, context: &'a StrategyContext) -> LookupResult<'a> {
        Box::pin(async move {
            let fail = |why| record_dns_error(to_dns_error(&self.name, "SRV", why), context);
            let resolver = self.server.load_resolver().await.map_err(fail)?;
            let hosts = resolver.resolve_srv(&self.name).await.map_err(fail)?;
            let lookups = hosts.into_iter().map(|(host, port)| {
                let resolver = Arc::clone(&resolver);
                async move {
                    let found = resolve_addresses(&resolver, (&host, port), AddressRecords::Both).await;
                    Ok(found.map_err(|why| to_dns_error(&host, ADDRESS_RECORD_TYPES, why))?)
                }
            });
            collect_resolved_addresses(lookups.collect(), classify_dns_error, context).await
        })
    }
}
