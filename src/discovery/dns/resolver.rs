//! Asks name servers as resolv.conf(5) describes: each name of the search list, and for each name the servers in order.
//! It serves the queries that the system's resolver cannot make: for SRV records with their hosts, and to a configured
//! server.
//!
//! Hickory sends the queries, but does not walk these two lists. It gives all servers one common timeout, so a silent
//! first server hides the second. It gives up after REFUSED, and it returns the error of the last search name.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolveHosts, ResolverConfig, ResolverOpts};
use hickory_resolver::net::{DnsError as ResponseError, NetError};
use hickory_resolver::proto::op::ResponseCode;
use hickory_resolver::proto::rr::{IntoName, Name, RData, RecordType};
use hickory_resolver::system_conf::read_system_conf;
use hickory_resolver::{Hosts, Resolver};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::sockets::ResolverSockets;
use crate::discovery::AddressRecords;
use crate::util::blocking::run_detached;

/// How often each server is asked for a name while no server answers.
const MAX_ATTEMPTS_PER_SERVER: usize = 2;

/// Why a query gave no records. Of several reasons the greatest counts: a name is absent only if all answers say so.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum QueryError {
    /// NXDOMAIN.
    NoName,
    /// The name exists, without records of this type.
    NoRecords,
    /// No server gave an answer, for this reason.
    Failed(String),
}

type QueryResult = Result<Vec<RData>, QueryError>;

/// A resolver for one lookup, without a cache.
pub(super) struct StubResolver {
    /// One client for each server, in the order in which they are asked.
    servers: Vec<(IpAddr, Resolver<ResolverSockets>)>,
    search_domains: Vec<Name>,
    ndots: usize,
    timeout: Duration,
}

impl StubResolver {
    /// Reads the system's configuration. With `server`, only its hosts file is used.
    pub(super) async fn load(server: Option<SocketAddr>, timeout: Duration) -> Result<Arc<Self>, QueryError> {
        let loaded = run_detached(move || Self::load_blocking(server, timeout)).await;
        let loaded = loaded.unwrap_or_else(|why| Err(why.into()));
        loaded.map(Arc::new).map_err(|why| QueryError::Failed(format!("failed to load resolv.conf: {why}")))
    }

    fn load_blocking(server: Option<SocketAddr>, timeout: Duration) -> Result<Self, NetError> {
        let (config, mut options) = match server {
            Some(address) => {
                let mut connections = vec![ConnectionConfig::udp(), ConnectionConfig::tcp()];
                connections.iter_mut().for_each(|connection| connection.port = address.port());
                let server = NameServerConfig::new(address.ip(), true, connections);
                (ResolverConfig::from_name_servers(vec![server]), ResolverOpts::default())
            }
            None => read_system_conf()?,
        };
        // For hickory, `attempts` are the repetitions.
        (options.timeout, options.attempts, options.cache_size) = (timeout, 0, 0);
        options.use_hosts_file = ResolveHosts::Never;
        let hosts = Arc::new(Hosts::from_system().unwrap_or_default());
        let (local_domain, mut search_domains, servers) = config.into_parts();
        if search_domains.is_empty() {
            search_domains.extend(local_domain);
        }
        let build_client = |server: NameServerConfig| {
            let (ip, config) = (server.ip, ResolverConfig::from_name_servers(vec![server]));
            let builder = Resolver::builder_with_config(config, ResolverSockets::default());
            let mut client = builder.with_options(options.clone()).build()?;
            client.set_hosts(Arc::clone(&hosts));
            Ok((ip, client))
        };
        let servers = servers.into_iter().map(build_client).collect::<Result<_, NetError>>()?;
        Ok(Self { servers, search_domains, ndots: options.ndots, timeout })
    }

    /// The addresses of a name.
    pub(super) async fn resolve_ips(
        self: &Arc<Self>,
        name: &str,
        records: AddressRecords,
    ) -> Result<Vec<IpAddr>, QueryError> {
        if let Ok(ip) = name.parse() {
            return Ok(vec![ip]);
        }
        let types: &[RecordType] = match records {
            AddressRecords::Both => &[RecordType::A, RecordType::AAAA],
            AddressRecords::A => &[RecordType::A],
            AddressRecords::Aaaa => &[RecordType::AAAA],
        };
        Ok(self.search(name, types).await?.iter().filter_map(RData::ip_addr).collect())
    }

    /// The host and the port of each SRV record of a name.
    pub(super) async fn resolve_srv(self: &Arc<Self>, name: &str) -> Result<Vec<(String, u16)>, QueryError> {
        let records = self.search(name, &[RecordType::SRV]).await?;
        let hosts = records.into_iter().filter_map(|record| match record {
            RData::SRV(srv) => Some((srv.target.to_utf8(), srv.port)),
            _ => None,
        });
        Ok(hosts.collect())
    }

    /// The records of the first search name that has any of these types.
    async fn search(self: &Arc<Self>, name: &str, types: &[RecordType]) -> QueryResult {
        let name = name.into_name().map_err(|why| QueryError::Failed(why.to_string()))?;
        let mut names = search_names(&name, &self.search_domains, self.ndots);
        let (mut error, mut batch_size) = (QueryError::NoName, 1);
        while !names.is_empty() {
            let began = Instant::now();
            let batch: Vec<_> = names.drain(..batch_size).map(|name| self.spawn_queries(&name, types)).collect();
            for queries in batch {
                let mut records = Vec::new();
                for answer in queries.join_all().await {
                    match answer {
                        Ok(found) => records.extend(found),
                        Err(why) => error = error.max(why),
                    }
                }
                if !records.is_empty() {
                    return Ok(records);
                }
            }
            // A silent server would cost its timeout for each name, so the other names wait for it together.
            if began.elapsed() >= self.timeout {
                batch_size = names.len();
            }
        }
        Err(error)
    }

    fn spawn_queries(self: &Arc<Self>, name: &Name, types: &[RecordType]) -> JoinSet<QueryResult> {
        types.iter().map(|record_type| Arc::clone(self).query(name.clone(), *record_type)).collect()
    }

    /// Asks one server after the other. The first answer counts, also if it is negative.
    async fn query(self: Arc<Self>, name: Name, record_type: RecordType) -> QueryResult {
        let mut failures = Vec::new();
        for _ in 0..MAX_ATTEMPTS_PER_SERVER {
            failures.clear();
            for (ip, client) in &self.servers {
                match client.lookup(name.clone(), record_type).await {
                    Ok(found) => {
                        let records = found.answers().iter().filter(|record| record.record_type() == record_type);
                        let records: Vec<RData> = records.map(|record| record.data.clone()).collect();
                        return if records.is_empty() { Err(QueryError::NoRecords) } else { Ok(records) };
                    }
                    Err(why) if why.is_nx_domain() => return Err(QueryError::NoName),
                    Err(why) if why.is_no_records_found() => return Err(QueryError::NoRecords),
                    Err(why) => failures.push(format!("{} from {ip}", describe_failure(&why))),
                }
            }
        }
        Err(QueryError::Failed(format!("the query for {name} got {}", failures.join(", "))))
    }
}

/// The failure in the words of `dig` and of the logs of name servers.
fn describe_failure(why: &NetError) -> String {
    match why {
        NetError::Dns(ResponseError::ResponseCode(ResponseCode::ServFail)) => "SERVFAIL".to_owned(),
        NetError::Dns(ResponseError::ResponseCode(ResponseCode::Refused)) => "REFUSED".to_owned(),
        NetError::Timeout => "no answer".to_owned(),
        other => format!("an error ({other})"),
    }
}

/// The absolute names that `name` may mean, in the order in which they are tried.
fn search_names(name: &Name, domains: &[Name], ndots: usize) -> Vec<Name> {
    let mut absolute = name.clone();
    absolute.set_fqdn(true);
    if name.is_fqdn() {
        return vec![absolute];
    }
    let first = (usize::from(name.num_labels()) > ndots || name.is_localhost()).then(|| absolute.clone());
    // A name that gets too long with a domain cannot exist there.
    let in_domains = domains.iter().filter_map(|domain| name.clone().append_domain(domain).ok());
    let mut names = Vec::new();
    for name in first.into_iter().chain(in_domains).chain([absolute]) {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_enough_dots_is_tried_as_it_is_first() {
        let names = |name: &str, domains: &[&str], ndots| {
            let domains: Vec<Name> = domains.iter().map(|domain| domain.parse().unwrap()).collect();
            search_names(&name.parse().unwrap(), &domains, ndots).iter().map(Name::to_utf8).collect::<Vec<_>>()
        };
        assert_eq!(names("app", &["a", "b."], 1), ["app.a.", "app.b.", "app."]);
        assert_eq!(names("app.x", &["a"], 1), ["app.x.", "app.x.a."]);
        assert_eq!(names("app.x", &["a"], 2), ["app.x.a.", "app.x."]);
        assert_eq!(names("app.", &["a"], 5), ["app."]);
        assert_eq!(names("app", &[".", "a", "a"], 1), ["app.", "app.a."]);
        assert_eq!(names("localhost", &["a"], 1), ["localhost.", "localhost.a."]);
    }
}
