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
use crate::encryption::KeySet;
use crate::engine::Timing;
use crate::id::NodeId;
use crate::recording::RecorderConfig;
use crate::roles::{Balance, RoleSpec};

/// The core settings of a node: names, addresses, discovery, roles, timers and keys.
///
/// `Config` is a part of [`Settings`](crate::config::Settings), which holds every setting. **To load a file or
/// environment variables, use `Settings`.**
///
/// `Config::default()` describes a node on the loopback network, and lacks only the cluster name. Values are validated
/// when the node starts, or by [`Config::check`], not when they are set. An invalid value causes a [`ConfigError`] that
/// names the field and the remedy.
///
/// In a file or an environment variable, a duration is a string such as `"5s"` or `"1m 30s"`. Any duration but 0 needs
/// a unit.
///
/// # Examples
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
    /// The cluster name, 1 to 64 bytes. Nodes ignore clusters with a different name. Default: empty, which means
    /// unset; a node does not start without a name.
    pub cluster: String,
    /// This node's stable name, unique within the cluster: 1 to 64 bytes without spaces or control characters; see
    /// [`NodeId`]. Default: host name and `own_port`, as in `larry:4871`. Set `node` if the name must survive a port
    /// change.
    pub node: Option<String>,
    /// The subnet that the nodes share, in CIDR notation: `10.20.0.0/16` or `fd00::/64`. Default: `127.0.0.0/8`, all
    /// nodes on one host.
    ///
    /// The node listens on its host's address in this subnet and sends discovery broadcasts to the subnet (link-local
    /// multicast for IPv6). For several subnets, use commas or a TOML array: the node listens in the first subnet in
    /// which its host has an address. IPv4 nodes and IPv6 nodes cannot reach each other.
    ///
    /// Outside loopback, a node also needs [`security`](Self::security) and `founding.min_nodes`.
    #[serde(deserialize_with = "string_or_list")]
    pub net: String,
    /// The cluster port: the UDP port for broadcast discovery, shared by all nodes on a host. All nodes must use the
    /// same cluster port. Default: 4870.
    ///
    /// With port 0, the node sends no broadcasts and listens on any free port, and other nodes must list [its
    /// address](crate::Cluster::address) in `peers`. Use port 0 for tests that run in parallel.
    pub port: u16,
    /// The UDP and TCP port on which this node listens. Default: the first free port above the cluster port, so that
    /// many nodes fit on one host. 0 means any free port. Set `own_port` if a firewall needs a fixed port.
    pub own_port: Option<u16>,
    /// The IP address to listen on, or a network interface with an address in `net`, such as `eth1`. Default: this
    /// host's address in `net` (see [`own_address`](crate::discovery::own_address)), or the advertised address if it is
    /// local. Set `bind` if the host has several addresses in `net`. If `advertise` is set, `0.0.0.0` and `::` both
    /// mean all addresses of the advertised IP version.
    pub bind: Option<String>,
    /// The address at which other nodes reach this node through NAT. Use an IP address with an optional port
    /// (`10.0.0.5:4871`, `10.0.0.5`, `fd00::5`), or an interface name or host name without a port; interface names take
    /// precedence. A host name is resolved once, at startup, to its address in `net`. Default: the listen address.
    pub advertise: Option<String>,
    /// The timer preset for the type of network. Default: `local` on a loopback subnet, otherwise `lan`.
    pub preset: Option<Preset>,
    /// Overrides for individual timers of the preset. Default: none.
    pub timing: TimingConfig,
    /// Seed nodes, for networks that block broadcast: addresses such as `10.0.0.5:4871`, or host names, which are
    /// resolved on every attempt. Default: none.
    ///
    /// One live seed node is enough. The node retries its seed nodes for as long as it runs. A host without a port is
    /// assumed to listen on [`own_port`](Self::own_port).
    #[doc(alias("seeds", "seed_nodes"))]
    pub peers: Vec<String>,
    /// Additional discovery strategies for finding other nodes. Default: none.
    pub discovery: Vec<DiscoveryConfig>,
    /// Whether to discover other nodes by UDP broadcast. Default: true. If broadcast is off, the node relies on `peers`
    /// or `discovery`.
    pub broadcast: bool,
    /// Roles that the cluster should keep running. Default: none.
    ///
    /// All nodes may list the same roles. A node declares its roles once it is ready, and hosts the roles whose task
    /// function it has registered. If two specs of a role differ, the higher [`revision`](field@RoleSpec::revision)
    /// wins. At equal revisions, a runtime [change](crate::Cluster::add_role) or [removal](crate::Cluster::remove_role)
    /// wins over a configuration; otherwise the latest declaration wins. After a full-cluster restart without any
    /// [data directory](crate::storage), runtime changes are lost and the configured roles apply.
    #[serde(deserialize_with = "role_specs")]
    pub roles: Vec<RoleSpec>,
    /// Whether running roles are rebalanced so that nodes host similar numbers of instances. One value applies to the
    /// whole cluster: if nodes disagree, the [`Balance`] value that moves the fewest roles wins. Default:
    /// [`Balance::Even`].
    pub balance: Balance,
    /// This node's labels, such as `zone = "a"`. Roles can require a label or be spread across its values. The
    /// environment variable has the form `UNISONO_LABELS=zone=a,disk=ssd`. A node has at most 64 labels, with names and
    /// values of 1 to 128 bytes. Default: none.
    pub labels: BTreeMap<String, String>,
    /// The shutdown grace period, 0 to 1 day: how long a role's task may take to stop before it is aborted. Default:
    /// 5 s. A longer period delays role moves; a shorter one can interrupt cleanup.
    #[serde(with = "crate::time::span")]
    #[doc(alias = "grace_period")]
    pub stop_grace: Duration,
    /// The timeout of [`Cluster::converged`](crate::Cluster::converged), 1 ms to 1 day. Default: 10 s.
    #[serde(with = "crate::time::span")]
    pub converge_timeout: Duration,
    /// How long [`Cluster::leave`](crate::Cluster::leave) tries to hand over this node's roles and unreplicated rows,
    /// 1 ms to 1 day. Default: 5 s.
    ///
    /// Roles that have not moved after half of the timeout are asked to stop, and restart elsewhere after this node has
    /// left. **The timeout excludes the tasks' shutdown grace periods**, so it may be shorter than any `stop_grace`:
    /// only [`Cluster::leave_within`](crate::Cluster::leave_within) cuts a grace period short.
    #[serde(with = "crate::time::span")]
    pub leave_timeout: Duration,
    /// Whether the node runs on a dedicated thread instead of the application's runtime. Default: true.
    ///
    /// With a dedicated thread, the node answers failure detection probes even if the application blocks all runtime
    /// workers for several seconds, so it is not declared Down. Roles, handlers and discovery strategies run on the
    /// runtime that started the node. If tokio's clock is paused, as in tests, the node always runs on that runtime
    /// too.
    ///
    /// The dedicated thread adds a context switch per message and row on both the sender and the receiver. Disable
    /// `own_thread` for the lowest latency if the application never blocks its runtime. See
    /// [`embedding`](crate::embedding).
    pub own_thread: bool,
    /// How long the application's runtime may be blocked before this node's roles fail over to other nodes, 1 ms to 1
    /// day. Default: 30 s. A node whose runtime is blocked for 5 s is reported as [stalled](crate::Event::Stalled).
    /// Without `own_thread`, `stall_timeout` has no effect: the node is blocked too, and is declared Down.
    #[serde(with = "crate::time::span")]
    pub stall_timeout: Duration,
    /// Whether and how often the node samples its host's CPU and memory usage, and how much each counts towards the
    /// node's load. Default: every 30 s.
    #[serde(deserialize_with = "super::monitor::table_or_bool")]
    pub monitor: MonitorConfig,
    /// This node's cluster keys, which encrypt and authenticate traffic. Default: none. Outside loopback, a node
    /// needs a key, or the mode `off`.
    pub security: SecurityConfig,
    /// The flight recorder, which records a node's run for replay. Default: the node keeps its event log in memory, and
    /// records no file.
    pub recorder: RecorderConfig,
}

/// A set of timer values for a type of network. The preset determines, for example, how long a node may be unresponsive
/// before it is suspected.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Preset {
    /// A single host, with round-trip times of microseconds. This preset detects failures fastest, but is the most
    /// likely to suspect a node that is only busy.
    Local,
    /// One data centre, with round-trip times below a millisecond.
    Lan,
    /// Across continents, with round-trip times of hundreds of milliseconds, and packet loss.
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
    /// The name under which releases before 0.2 ran a cluster without one.
    pub(crate) const UNNAMED_CLUSTER: &str = "unisono";

    /// The cluster name of a probe or a simulated node, which need none.
    pub(crate) fn name_or_unnamed(&self) -> &str {
        if self.cluster.is_empty() { Self::UNNAMED_CLUSTER } else { &self.cluster }
    }

    /// Maximum length of a cluster name, in bytes.
    pub const MAX_CLUSTER_NAME: usize = error::MAX_CLUSTER_NAME_BYTES;
    /// The default [cluster port](Config::port), 4870.
    pub const DEFAULT_PORT: u16 = 4_870;

    /// Validates every field and the key file, without using the network. Only the values that are present are
    /// checked: [`Builder::check`](crate::Builder::check) also reports the missing ones.
    ///
    /// [`Settings::check`](crate::config::Settings::check) also validates the settings outside `Config`.
    ///
    /// # Errors
    ///
    /// Returns a [`ConfigError`] for the first invalid field, or if the key file is unreadable or invalid.
    pub fn check(&self) -> Result<(), ConfigError> {
        self.to_validated().map(drop)
    }

    pub(crate) fn to_validated(&self) -> Result<ValidatedConfig, ConfigError> {
        let bytes = self.cluster.len();
        if bytes > Self::MAX_CLUSTER_NAME {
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
            keys: self.security.load_key_set(self.name_or_unnamed())?,
        })
    }
}

impl Config {
    /// Builds the discovery strategies listed in [`Config::peers`] and [`Config::discovery`], to pass to
    /// [`Cluster::set_discovery`](crate::Cluster::set_discovery). A starting node builds them automatically.
    ///
    /// # Errors
    ///
    /// Returns a [`ConfigError`] if a strategy has an invalid setting, needs a fixed `own_port` that is not set, or
    /// needs a Cargo feature that is not enabled.
    pub fn strategies(&self) -> Result<Vec<Box<dyn Strategy>>, ConfigError> {
        let mut strategies: Vec<Box<dyn Strategy>> = Vec::new();
        if !self.peers.is_empty() {
            let peers = StaticList::new(parse_discovery_targets("peers", &self.peers)?);
            if Lookup::needs_port(&peers) && self.fixed_own_port().is_none() {
                return Err(ConfigError::HostPort { field: "peers", strategy: "the peer list".to_owned() });
            }
            strategies.push(Box::new(peers));
        }
        for config in &self.discovery {
            strategies.push(config.build_strategy(self.port)?);
        }
        self.check_strategies(&strategies)?;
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

    /// Checks the settings of each strategy. The node's own port must be fixed if a strategy may find hosts without a
    /// port, because `own_port` is then assumed for those hosts.
    pub(crate) fn check_strategies(&self, strategies: &[Box<dyn Strategy>]) -> Result<(), ConfigError> {
        for strategy in strategies {
            if let Some(why) = strategy.invalid_setting() {
                return Err(ConfigError::DiscoverySetting {
                    strategy: strategy.name().to_owned(),
                    why: why.to_owned(),
                });
            }
        }
        match strategies.iter().find(|strategy| strategy.needs_port() && self.fixed_own_port().is_none()) {
            Some(strategy) => Err(ConfigError::HostPort { field: "discovery", strategy: strategy.name().to_owned() }),
            None => Ok(()),
        }
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            cluster: String::new(),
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
        assert_eq!(error.to_string(), "stop_grace: 1day 1h is out of range; use a duration from 0s to 1day");
    }
}
