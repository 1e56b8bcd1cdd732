//! [`Config`]: the settings of a node, with a default for each, and their check.
//!
//! Fields come in, set by code, a file or the environment (see `source`). [`ValidatedConfig`] goes out, in which every
//! text is parsed, or the first [`ConfigError`]. Nothing here touches the network: a subnet in which the host has no
//! address is found when the node binds.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize};

use super::check::{
    check_duration, check_duration_or_zero, check_labels, parse_advertised_address, parse_discovery_targets,
    parse_local_address,
};
use super::discovery::{DiscoveryConfig, DiscoveryKind};
use super::error::{self, ConfigError};
use super::monitor::MonitorConfig;
use super::security::SecurityConfig;
use super::timing::TimingConfig;
use crate::discovery::{LocalAddress, Lookup, Nets, StaticList, Strategy};
use crate::engine::Timing;
use crate::id::NodeId;
use crate::recording::RecorderConfig;
use crate::roles::{Balance, RoleSpec};
use crate::seal::KeySet;

/// The settings of a node.
///
/// Every field has a default, so `Config::default()` is a node on the loopback network.
///
/// Texts are checked when the node starts, or by [`Config::check`], not when they are set. A wrong text is a
/// [`ConfigError`] that names the field and says what to do.
///
/// In a file and in the environment, a duration is a text such as `"5s"` or `"1m 30s"`. A number without a unit is
/// in milliseconds, and is logged as a warning.
///
/// ```
/// use unisono::Config;
///
/// let config = Config { net: "10.20.0.0/16".into(), port: 21_000, ..Config::default() };
/// config.check()?;
///
/// let wrong = Config { net: "10.20.0.0".into(), ..Config::default() };
/// assert_eq!(wrong.check().unwrap_err().field(), "net");
/// # Ok::<(), unisono::error::ConfigError>(())
/// ```
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The name of the cluster, 1 to 64 bytes. Nodes ignore clusters with other names. Default: `unisono`.
    pub cluster: String,
    /// The stable name of this node, unique within the cluster; see [`NodeId`]. Default: host name and own port, as in
    /// `larry:4871`. Set it if the node must keep its name when its port changes.
    pub node: Option<String>,
    /// The subnet that the nodes share, as in `10.20.0.0/16` or `fd00::/64`. Default: `127.0.0.0/8`, all nodes on one
    /// host.
    ///
    /// The node listens on its host's address in this subnet and sends broadcasts to it; in an IPv6 subnet, multicast
    /// on the link. Several subnets are separated by commas, or are a list in TOML: the node listens in the first one
    /// in which its host has an address. Nodes that listen on IPv4 and nodes that listen on IPv6 do not reach each
    /// other.
    #[serde(deserialize_with = "string_or_list")]
    pub net: String,
    /// The cluster port, on which the nodes of a subnet find each other: UDP, shared by all nodes of a host. It must be
    /// the same on all nodes. Default: 4870.
    ///
    /// With 0 there is no cluster port: the node sends no broadcasts and listens on any free port, and other nodes need
    /// [its address](crate::Cluster::address) among their `peers`. Use this for tests that run at the same time.
    pub port: u16,
    /// The node's own port, UDP and TCP. Default: the first free port after the cluster port, so that many nodes fit on
    /// one host. 0 means any free port. Set it if a firewall must know the port.
    pub own_port: Option<u16>,
    /// The address to listen on, or the name of the interface that has an address in `net`, as in `eth1`. Default: this
    /// host's address in `net`, see [`own_address`](crate::discovery::own_address), or the advertised address if this
    /// host has it. Set it if the host has several addresses there. With `advertise`, `0.0.0.0` and `::` both mean all
    /// addresses of the advertised version of IP.
    pub bind: Option<String>,
    /// The address at which other nodes reach this one, if there is address translation between them. With or without a
    /// port: `10.0.0.5:4871`, `10.0.0.5`, `fd00::5`. Or, without a port, the name of an interface or else of a host. A
    /// host name is resolved once, at the start, to its address in `net`. Default: the address where the node listens.
    pub advertise: Option<String>,
    /// The timers, by kind of network. Default: `local` on a loopback net, `lan` on any other.
    pub preset: Option<Preset>,
    /// Timers that differ from those of the preset. Default: none.
    pub timing: TimingConfig,
    /// The addresses of other nodes with their own ports, as in `10.0.0.5:4871`, or host names, which are resolved each
    /// time. Default: none.
    ///
    /// For networks where broadcast does not get through. One living node among them is enough. The node tries them as
    /// long as it runs. Hosts without a port are expected to listen at [`own_port`](Self::own_port).
    #[doc(alias("seeds", "seed_nodes"))]
    pub peers: Vec<String>,
    /// More strategies to find other nodes. Default: none.
    pub discovery: Vec<DiscoveryConfig>,
    /// Whether to look for other nodes by broadcast. Default: true. Without it, `peers` or a strategy must find them.
    pub broadcast: bool,
    /// Roles that the cluster should keep running. Default: none.
    ///
    /// All nodes may name the same roles. A node asks for them when it is ready, and hosts the roles whose kind it
    /// registered. If two specs of a role differ, the one with the higher [`revision`](field@RoleSpec::revision) wins.
    /// If the revisions are equal, a role that was [changed](crate::Cluster::add_role) or
    /// [removed](crate::Cluster::remove_role) at run time wins over a configuration, and then the latest request wins.
    /// When all nodes restart together and none has a [data directory](crate::storage), changes at run time are lost,
    /// and the roles named here apply.
    #[serde(deserialize_with = "role_specs")]
    pub roles: Vec<RoleSpec>,
    /// Whether running roles are moved so that the nodes host similar numbers. One value applies to the whole cluster;
    /// see [`Balance`] for which one, if nodes differ. Default: [`Balance::Even`].
    pub balance: Balance,
    /// The labels of this node, as in `zone = "a"`. Roles can require them or be spread over them. In the environment:
    /// `UNISONO_LABELS=zone=a,disk=ssd`. At most 64, each name and value of 1 to 128 bytes. Default: none.
    pub labels: BTreeMap<String, String>,
    /// How long a role's task may take to end after it was asked to; then it is aborted. Default: 5 s. Longer delays
    /// moves; shorter cuts off clean-up.
    #[serde(with = "crate::time::span")]
    #[doc(alias = "grace_period")]
    pub stop_grace: Duration,
    /// How long [`Cluster::converged`](crate::Cluster::converged) waits. Default: 10 s.
    #[serde(with = "crate::time::span")]
    pub converge_timeout: Duration,
    /// How long [`Cluster::leave`](crate::Cluster::leave) tries to hand over the roles of this node and the rows that
    /// only it holds. Default: 5 s.
    ///
    /// Half of it is for roles to move. Roles that have not moved by then are asked to end, and start elsewhere when
    /// this node is gone. **The stop grace of the tasks is not part of this time**, so it may be shorter than any stop
    /// grace: leaving does not cut off work, except by [`Cluster::leave_within`](crate::Cluster::leave_within).
    #[serde(with = "crate::time::span")]
    pub leave_timeout: Duration,
    /// Whether the node runs on a thread of its own, apart from the application's runtime. Default: true.
    ///
    /// With its own thread, the node still answers when the application blocks all workers of its runtime for some
    /// seconds, so other nodes do not consider it dead. Roles, handlers and strategies run on the runtime on which the
    /// node is started. If tokio's clock is paused, as in tests, the node always runs there too.
    ///
    /// Each message and row then changes its thread once on each side. Turn this off for the lowest latency, if the
    /// application never blocks its runtime. See [`embedding`](crate::embedding).
    pub own_thread: bool,
    /// How long the application's runtime may be blocked before other nodes take over the roles of this node. Default:
    /// 30 s. After 5 s the node is [stalled](crate::Event::Stalled). Without `own_thread` this setting has no effect:
    /// the node is blocked too, and is found Down.
    #[serde(with = "crate::time::span")]
    pub stall_timeout: Duration,
    /// Whether and how often the node measures the CPU and the memory of its host, and how much they count when work is
    /// allocated. Default: every 30 s.
    #[serde(deserialize_with = "super::monitor::table_or_bool")]
    pub monitor: MonitorConfig,
    /// The keys of this node. Default: none, so any process that reaches the node can join, read and write.
    pub security: SecurityConfig,
    /// The flight recorder. Default: the node keeps its event log in memory, and records no file.
    pub recorder: RecorderConfig,
}

/// The timers for a kind of network: how long a node may be silent before it is suspected.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Preset {
    /// One host, with round trips of microseconds. Detects a failed node soonest, but is also the first to suspect a
    /// node that is only busy.
    Local,
    /// One data centre, with round trips below a millisecond.
    Lan,
    /// Across continents, with round trips of hundreds of milliseconds, and loss.
    Wan,
}

impl Preset {
    pub(crate) fn timing(self) -> Timing {
        match self {
            Self::Local => Timing::local(),
            Self::Lan => Timing::lan(),
            Self::Wan => Timing::wan(),
        }
    }
}

impl Config {
    /// Maximum length of a cluster name, in bytes.
    pub const MAX_CLUSTER_NAME: usize = error::MAX_CLUSTER_NAME_BYTES;
    /// The default of [`Config::port`].
    pub const DEFAULT_PORT: u16 = 4_870;

    /// Checks every field and the key file, without touching the network. Starting a node does this too.
    pub fn check(&self) -> Result<(), ConfigError> {
        self.to_validated().map(drop)
    }

    pub(crate) fn to_validated(&self) -> Result<ValidatedConfig, ConfigError> {
        let bytes = self.cluster.len();
        if !(1..=Self::MAX_CLUSTER_NAME).contains(&bytes) {
            return Err(ConfigError::Cluster { bytes });
        }
        let node = self.node.as_ref().map(NodeId::new).transpose()?;
        let nets: Nets = self.net.parse().map_err(|_| ConfigError::Net { value: self.net.clone() })?;
        match self.fixed_own_port() {
            Some(port) if port == self.port => return Err(ConfigError::OwnPort { port }),
            None if self.port == u16::MAX => return Err(ConfigError::LastPort),
            _ => {}
        }
        let bind = self.bind.as_ref().map(|text| parse_local_address("bind", text)).transpose()?;
        let advertise = self.advertise.as_ref().map(|text| parse_advertised_address(text)).transpose()?;
        if let (Some(LocalAddress::Address(bind)), None) = (&bind, &advertise)
            && bind.is_unspecified()
        {
            return Err(ConfigError::Wildcard { bind: *bind });
        }
        self.strategies()?;
        RoleSpec::validate_all(&self.roles)?;
        check_labels(&self.labels)?;
        self.monitor.check()?;
        let default_preset = if nets.is_loopback() { Preset::Local } else { Preset::Lan };
        Ok(ValidatedConfig {
            node,
            nets,
            bind,
            advertise,
            timing: self.timing.apply_to_preset(self.preset.unwrap_or(default_preset).timing())?,
            stop_grace: check_duration_or_zero("stop_grace", self.stop_grace)?,
            converge_timeout: check_duration("converge_timeout", self.converge_timeout)?,
            leave_timeout: check_duration("leave_timeout", self.leave_timeout)?,
            stall_timeout: check_duration("stall_timeout", self.stall_timeout)?,
            monitor: self.monitor,
            keys: self.security.load_key_set(&self.cluster)?,
        })
    }
}

impl Config {
    /// Creates the strategies that [`Config::peers`] and [`Config::discovery`] name, for
    /// [`Cluster::set_discovery`](crate::Cluster::set_discovery). Starting a node does this too.
    ///
    /// # Errors
    ///
    /// [`ConfigError`] if a strategy lacks a key, has a key of another kind, or needs a feature that is not built in.
    pub fn strategies(&self) -> Result<Vec<Box<dyn Strategy>>, ConfigError> {
        let mut strategies: Vec<Box<dyn Strategy>> = Vec::new();
        if !self.peers.is_empty() {
            let peers = StaticList::new(parse_discovery_targets("peers", &self.peers)?);
            if Lookup::needs_port(&peers) && self.fixed_own_port().is_none() {
                return Err(ConfigError::HostPort { field: "peers", strategy: "the list".to_owned() });
            }
            strategies.push(Box::new(peers));
        }
        for config in &self.discovery {
            strategies.push(config.build_strategy(self.port)?);
        }
        self.check_ports(&strategies)?;
        Ok(strategies)
    }

    /// Whether a node with this configuration founds a cluster without waiting for discovery: it has no lookups, so any
    /// other node answers its broadcast at once, or it is meant to be alone.
    pub(crate) fn can_found_cluster_immediately(&self) -> bool {
        let is_self = |config: &DiscoveryConfig| matches!(config.kind, DiscoveryKind::Itself {});
        let looks_up = !self.peers.is_empty() || !self.discovery.iter().all(is_self);
        !looks_up && (self.broadcast || self.port == 0 || !self.discovery.is_empty())
    }

    /// The node's own port, if it is the same at every start.
    fn fixed_own_port(&self) -> Option<u16> {
        self.own_port.filter(|port| *port > 0)
    }

    /// Checks that the node's own port is fixed if a strategy may find hosts without a port, because `own_port` is then
    /// assumed for those hosts.
    pub(crate) fn check_ports(&self, strategies: &[Box<dyn Strategy>]) -> Result<(), ConfigError> {
        match strategies.iter().find(|strategy| strategy.needs_port() && self.fixed_own_port().is_none()) {
            Some(strategy) => Err(ConfigError::HostPort { field: "discovery", strategy: strategy.name().to_owned() }),
            None => Ok(()),
        }
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            cluster: "unisono".to_owned(),
            node: None,
            net: "127.0.0.0/8".to_owned(),
            port: Self::DEFAULT_PORT,
            own_port: None,
            bind: None,
            advertise: None,
            preset: None,
            timing: TimingConfig::default(),
            peers: Vec::new(),
            discovery: Vec::new(),
            broadcast: true,
            roles: Vec::new(),
            balance: Balance::default(),
            labels: BTreeMap::new(),
            stop_grace: Duration::from_secs(5),
            converge_timeout: Duration::from_secs(10),
            leave_timeout: Duration::from_secs(5),
            own_thread: true,
            stall_timeout: Duration::from_secs(30),
            monitor: MonitorConfig::default(),
            security: SecurityConfig::default(),
            recorder: RecorderConfig::default(),
        }
    }
}

/// A checked [`Config`], with its texts parsed.
#[derive(Clone, Debug)]
pub(crate) struct ValidatedConfig {
    pub(crate) node: Option<NodeId>,
    pub(crate) nets: Nets,
    pub(crate) bind: Option<LocalAddress>,
    /// The port is 0 if the text has none.
    pub(crate) advertise: Option<(LocalAddress, u16)>,
    pub(crate) timing: Timing,
    pub(crate) stop_grace: Duration,
    pub(crate) converge_timeout: Duration,
    pub(crate) leave_timeout: Duration,
    pub(crate) stall_timeout: Duration,
    pub(crate) monitor: MonitorConfig,
    pub(crate) keys: KeySet,
}

fn role_specs<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<RoleSpec>, D::Error> {
    Vec::deserialize(deserializer).map(fill_default_role_kinds)
}

/// Gives each role without a kind its name as the kind, as [`RoleSpec::new`] does.
pub(super) fn fill_default_role_kinds(mut roles: Vec<RoleSpec>) -> Vec<RoleSpec> {
    for role in roles.iter_mut().filter(|role| role.kind.is_empty()) {
        role.kind.clone_from(&role.name);
    }
    roles
}

/// A text, or a list of texts, which are joined by commas.
fn string_or_list<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged)]
    enum Texts {
        One(String),
        More(Vec<String>),
    }
    Ok(match Texts::deserialize(deserializer)? {
        Texts::One(text) => text,
        Texts::More(texts) => texts.join(", "),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_error(change: impl FnOnce(&mut Config)) -> ConfigError {
        let mut config = Config::default();
        change(&mut config);
        config.check().unwrap_err()
    }

    #[test]
    fn the_default_is_a_node_on_loopback() {
        let settings = Config::default().to_validated().unwrap();
        assert_eq!(settings.timing, Timing::local());
        assert_eq!(settings.node, None);
        let lan = Config { net: "10.0.0.0/8".into(), ..Config::default() };
        assert_eq!(lan.to_validated().unwrap().timing, Timing::lan());
        let all = Config { net: "0.0.0.0/0".into(), ..Config::default() };
        assert_eq!(all.to_validated().unwrap().timing, Timing::lan());
        let wan = Config { preset: Some(Preset::Wan), ..Config::default() };
        assert_eq!(wan.to_validated().unwrap().timing, Timing::wan());
    }

    #[test]
    fn each_wrong_value_names_its_field() {
        let twice = vec![RoleSpec::new("gate"), RoleSpec::new("gate")];
        let local = DiscoveryConfig::new(DiscoveryKind::Local {});
        let cases: Vec<(&str, ConfigError)> = vec![
            ("cluster", check_error(|config| config.cluster = String::new())),
            ("cluster", check_error(|config| config.cluster = "c".repeat(65))),
            ("node", check_error(|config| config.node = Some("two words".into()))),
            ("net", check_error(|config| config.net = "127.0.0.1".into())),
            ("net", check_error(|config| config.net = "10.0.0.0/33".into())),
            ("net", check_error(|config| config.net = "10.0.0.0/8,".into())),
            ("port", check_error(|config| (config.port, config.discovery) = (0, vec![local.clone()]))),
            ("port", check_error(|config| config.port = u16::MAX)),
            ("own_port", check_error(|config| config.own_port = Some(Config::DEFAULT_PORT))),
            ("bind", check_error(|config| config.bind = Some("10.0.0.256".into()))),
            ("bind", check_error(|config| config.bind = Some("0.0.0.0".into()))),
            ("advertise", check_error(|config| config.advertise = Some("10.0.0.1:0".into()))),
            ("advertise", check_error(|config| config.advertise = Some("larry:4871".into()))),
            ("advertise", check_error(|config| config.advertise = Some("0.0.0.0:4871".into()))),
            ("peers", check_error(|config| config.peers = vec!["10.0.0.5:0".into()])),
            ("roles", check_error(|config| config.roles = vec![RoleSpec::new("gate").count(0)])),
            ("roles", check_error(|config| config.roles = twice)),
            ("timing", check_error(|config| config.timing.suspicion = Some(Duration::from_millis(200)))),
            ("timing.settle", check_error(|config| config.timing.settle = Some(Duration::ZERO))),
            ("stop_grace", check_error(|config| config.stop_grace = Duration::MAX)),
            ("converge_timeout", check_error(|config| config.converge_timeout = Duration::MAX)),
            ("leave_timeout", check_error(|config| config.leave_timeout = Duration::ZERO)),
            ("stall_timeout", check_error(|config| config.stall_timeout = Duration::ZERO)),
            ("monitor.interval", check_error(|config| config.monitor.interval = Duration::ZERO)),
        ];
        for (field, error) in cases {
            assert_eq!(error.field(), field, "{error}");
            assert!(error.to_string().starts_with(field), "{error}");
        }
    }

    #[test]
    fn a_duration_out_of_bounds_is_shown_with_its_bounds() {
        let error = check_error(|config| config.stop_grace = Duration::from_secs(90_000));
        assert_eq!(error.to_string(), "stop_grace: 1day 1h is out of bounds; give it 0s to 1day");
    }
}
