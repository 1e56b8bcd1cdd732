//! [`ConfigError`]: what can be wrong with a configuration, with the field and a remedy.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use crate::discovery::TargetError;
use crate::encryption::KeyError;
use crate::id::NodeIdError;
use crate::membership::TimingError;
use crate::roles::{RoleSpec, RoleSpecError};
use crate::time::format_duration;
use crate::util::text::excerpt;

/// Maximum length of a cluster name, in bytes.
pub(super) const MAX_CLUSTER_NAME_BYTES: usize = 64;

/// Maximum length of a handler name, in bytes.
pub(crate) const MAX_HANDLER_NAME: usize = 256;

/// Maximum length of a TOML text, in bytes. The parser may need some hundred times as much memory.
pub(super) const MAX_TOML_BYTES: usize = 2 << 20;

/// The error returned when a node's [settings](crate::config::Settings) are invalid or cannot be loaded.
///
/// The message begins with the offending field, and names the remedy.
///
/// # Examples
///
/// ```
/// use unisono::{config::Settings, error::ConfigError};
///
/// let mut settings = Settings::default();
/// settings.founding.min_nodes = 5_000;
/// let error = settings.check().unwrap_err();
/// assert_eq!(error, ConfigError::MinNodes { value: 5_000 });
/// assert_eq!(error.field(), "founding.min_nodes");
/// ```
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The configuration file cannot be read.
    #[error("{}: {why}; specify the path of a readable TOML file", path.display())]
    File {
        /// The path of the configuration file.
        path: PathBuf,
        /// The operating system's error message.
        why: String,
    },
    /// The configuration is not valid TOML, has an unknown key, or has a value of the wrong type.
    #[error("{message}\nfix that line, or remove it to use the default")]
    Toml {
        /// The key on the offending line; empty if the line has no key.
        key: String,
        /// A description of the problem that quotes the offending line.
        message: String,
    },
    /// An environment variable has an invalid value.
    #[error("{variable}: {value:?} is not {wanted}; correct the environment variable or unset it{hint}")]
    Variable {
        /// The name of the environment variable.
        variable: String,
        /// The invalid value.
        value: String,
        /// A description of the allowed values.
        wanted: &'static str,
        /// The likely source of the invalid value; empty if unknown.
        hint: &'static str,
    },
    /// The configuration file references an environment variable that is not set, and gives no default.
    #[error(
        "{variable}: not set in the environment, and the configuration file gives no default; set the variable, or \
         write ${{{variable}:-default}}"
    )]
    Unset {
        /// The name of the environment variable.
        variable: String,
    },
    /// The cluster name is too long.
    #[error("cluster: the name is {bytes} bytes long; use a name of 1 to {} bytes", MAX_CLUSTER_NAME_BYTES)]
    Cluster {
        /// The length of the cluster name, in bytes.
        bytes: usize,
    },
    /// The node name is not valid.
    #[error("node: {0}")]
    Node(#[from] NodeIdError),
    /// `net` is not a subnet, or a list of subnets, in CIDR notation.
    #[error("net: {:?} is not a valid subnet; use CIDR notation, as in 10.20.0.0/16", excerpt(value))]
    Net {
        /// The invalid value of `net`.
        value: String,
    },
    /// The cluster port is 0, but `local` discovery needs a fixed cluster port, because it probes the ports above it.
    #[error(
        "port: `local` discovery cannot find other nodes on this host if the cluster port is 0; set a non-zero port, \
         or list the addresses in `peers`"
    )]
    PortZero,
    /// `own_port` equals the cluster port, which all nodes on a host share.
    #[error(
        "own_port: {port} is the cluster port, which all nodes on a host share; choose a different port, or leave \
         own_port unset"
    )]
    OwnPort {
        /// The port number used for both settings.
        port: u16,
    },
    /// The cluster port is 65535 and `own_port` is not fixed, so there is no higher port for the node to listen on.
    #[error(
        "port: the node listens on the first free port above the cluster port, and there is none above 65535; choose \
         a lower port, or set own_port"
    )]
    LastPort,
    /// `bind` is a wildcard address such as `0.0.0.0`, and `advertise` is not set, so other nodes have no address to
    /// connect to.
    #[error(
        "bind: {bind} is a wildcard address, which other nodes cannot connect to; bind to a specific address, or also \
         set `advertise`"
    )]
    Wildcard {
        /// The wildcard address.
        bind: IpAddr,
    },
    /// A setting such as `bind` is neither an IP address nor a network interface name.
    #[error(
        "{field}: {:?} is neither an IP address nor a network interface name; use a value such as 10.20.0.5 or eth0, \
         or for `advertise` a host name without a port",
        excerpt(value)
    )]
    Host {
        /// The name of the setting.
        field: &'static str,
        /// The invalid value.
        value: String,
    },
    /// A setting such as `advertise` is not an address that other nodes can connect to.
    #[error(
        "{field}: {:?} is not an address that other nodes can connect to; use a specific IP address, as in 10.20.0.5 \
         or 10.20.0.5:4871",
        excerpt(value)
    )]
    Address {
        /// The name of the setting.
        field: &'static str,
        /// The invalid value.
        value: String,
    },
    /// A seed node is neither a valid address nor a host name.
    #[error("{field}: {}", excerpt(why))]
    Target {
        /// The setting that lists the seed node: `peers` or `discovery`.
        field: &'static str,
        /// The parse error, which holds the invalid value.
        why: TargetError,
    },
    /// A discovery strategy may find hosts without a port number. Such hosts are assumed to listen on `own_port`, but
    /// `own_port` is not set to a fixed port.
    #[error(
        "{field}: {} may yield hosts without a port; set own_port, which is then assumed for all nodes, or add a port \
         to each host",
        excerpt(strategy)
    )]
    HostPort {
        /// The setting that configures the strategy: `peers` or `discovery`.
        field: &'static str,
        /// The name of the strategy that may find hosts without a port.
        strategy: String,
    },
    /// A discovery strategy requires a Cargo feature that is not enabled.
    #[error("discovery: the kind `{kind}` is not compiled in; build unisono with the feature `{feature}`")]
    DiscoveryFeature {
        /// The kind of the strategy, such as `dns`.
        kind: &'static str,
        /// The Cargo feature that the strategy requires.
        feature: &'static str,
    },
    /// A discovery strategy has an [invalid setting](crate::discovery::Strategy::invalid_setting).
    #[error("discovery: in the strategy {strategy:?}, {why}")]
    DiscoverySetting {
        /// The name of the strategy.
        strategy: String,
        /// The mistake, and its remedy.
        why: String,
    },
    /// A duration setting is outside its allowed range.
    #[error(
        "{field}: {} is out of range; use a duration from {} to {}",
        format_duration(*value), format_duration(*min), format_duration(*max)
    )]
    #[doc(alias = "DurationOutOfRange")]
    Span {
        /// The name of the setting.
        field: &'static str,
        /// The configured duration.
        value: Duration,
        /// The shortest allowed duration.
        min: Duration,
        /// The longest allowed duration.
        max: Duration,
    },
    /// A numeric setting is outside its allowed range.
    #[error("{field}: {value} is out of range; use {wanted}")]
    Number {
        /// The name of the setting.
        field: &'static str,
        /// The configured value.
        value: String,
        /// A description of the allowed values.
        wanted: &'static str,
    },
    /// A cluster key, or the list of cluster keys, is invalid.
    #[error("{field}: {why}")]
    Key {
        /// The name of the setting or environment variable.
        field: &'static str,
        /// The reason why the key or list was rejected.
        why: KeyError,
    },
    /// The key file cannot be read, or holds no valid list of keys.
    #[error("security.key_file: {}: {why}", excerpt(&path.display()))]
    KeyFile {
        /// The path of the key file.
        path: PathBuf,
        /// A description of the problem and its remedy.
        why: String,
    },
    /// Both `security.keys` and `security.key_file` are set; only one is allowed.
    #[error("security.key_file: `security.keys` is also set; move those keys into the key file, or unset key_file")]
    KeysAndFile,
    /// The [timing settings](crate::config::TimingConfig) are inconsistent with each other.
    #[error("timing: {0}")]
    Timing(#[from] TimingError),
    /// A role's [`RoleSpec`] is invalid.
    #[error("{}", excerpt(.0))]
    Role(RoleSpecError),
    /// The name or value of one of this node's labels is empty or too long.
    #[error(
        "labels: {:?} is {} bytes long; use label names and values of 1 to {} bytes",
        excerpt(text), text.len(), RoleSpec::MAX_NAME
    )]
    Label {
        /// The invalid label name or value.
        text: String,
    },
    /// This node has too many labels.
    #[error("labels: this node has {count} labels, which is too many; use at most {}", RoleSpec::MAX_CONSTRAINTS)]
    Labels {
        /// The number of configured labels.
        count: usize,
    },
    /// The name of a registered [role kind](crate::Builder::role_kind) is empty or too long.
    #[error(
        "role_kind: the kind {kind:?} is {} bytes long; use a name of 1 to {} bytes",
        kind.len(), RoleSpec::MAX_NAME
    )]
    Kind {
        /// The invalid name of the role kind.
        kind: String,
    },
    /// A [role kind](crate::Builder::role_kind) was registered twice.
    #[error(
        "role_kind: the kind {kind:?} is registered twice; register each kind once (several roles can share a kind)"
    )]
    KindTwice {
        /// The name of the role kind.
        kind: String,
    },
    /// The name of a handler is empty or too long.
    #[error(
        "handler: the name {handler:?} is {} bytes long; use a name of 1 to {MAX_HANDLER_NAME} bytes",
        handler.len()
    )]
    HandlerName {
        /// The invalid handler name.
        handler: String,
    },
    /// Two handlers were registered under one name.
    #[error("handler: {handler:?} is registered twice; give each handler a unique name")]
    HandlerTwice {
        /// The duplicate handler name.
        handler: String,
    },
    /// [`min_nodes`](crate::config::FoundingConfig::min_nodes) exceeds the maximum cluster size.
    #[error("founding.min_nodes: {value} is out of range; use a number from 1 to {}", crate::wire::MAX_MEMBERS)]
    MinNodes {
        /// The configured value of `min_nodes`.
        value: usize,
    },
    /// The TOML configuration exceeds 2 MiB, including the values of substituted variables.
    #[error(
        "the configuration exceeds the size limit of {} KiB; shorten it, or add roles in code with Builder::role",
        MAX_TOML_BYTES >> 10
    )]
    TomlTooLong,
    /// The path of the data directory is not valid, or the program was built without the feature `storage`.
    #[error("storage.data_dir: {why}")]
    #[non_exhaustive]
    DataDir {
        /// A description of the problem and its remedy.
        why: String,
    },
    /// A setting of an [entity type](crate::entity::EntitySpec) is out of range.
    #[error("entity_kind: {entity:?}: {why}")]
    #[non_exhaustive]
    Entity {
        /// The name of the entity type.
        entity: String,
        /// A description of the problem and its remedy.
        why: String,
    },
    /// A file or an environment variable gives durations without a unit.
    #[error("{}", problems.join("\n"))]
    #[non_exhaustive]
    MissingUnits {
        /// For each duration: its setting or variable, and both of its readings.
        problems: Vec<String>,
    },
    /// A name or a path in a file or an environment variable has a control character, a leading `$`, or white space
    /// around it.
    #[error("{field}: {value:?} {why}")]
    #[non_exhaustive]
    Text {
        /// The name of the setting.
        field: &'static str,
        /// The invalid value.
        value: String,
        /// A description of the problem and its remedy.
        why: &'static str,
    },
}

// With `#[from]`, a report of the chain of errors would repeat the message.
impl From<RoleSpecError> for ConfigError {
    fn from(error: RoleSpecError) -> Self {
        Self::Role(error)
    }
}

impl ConfigError {
    /// Returns the name of the offending setting, TOML key or environment variable, or an empty string if the error
    /// concerns the whole file.
    pub fn field(&self) -> &str {
        match self {
            Self::File { .. } | Self::TomlTooLong => "",
            Self::Toml { key, .. } => key,
            Self::MinNodes { .. } => "founding.min_nodes",
            Self::DataDir { .. } => "storage.data_dir",
            Self::Variable { variable, .. } | Self::Unset { variable } => variable,
            Self::Cluster { .. } => "cluster",
            Self::Node(_) => "node",
            Self::Net { .. } => "net",
            Self::OwnPort { .. } => "own_port",
            Self::Timing(_) => "timing",
            Self::Role(_) => "roles",
            Self::Label { .. } | Self::Labels { .. } => "labels",
            Self::Kind { .. } | Self::KindTwice { .. } => "role_kind",
            Self::Entity { .. } => "entity_kind",
            Self::HandlerName { .. } | Self::HandlerTwice { .. } => "handler",
            Self::DiscoveryFeature { .. } | Self::DiscoverySetting { .. } => "discovery",
            Self::LastPort | Self::PortZero => "port",
            Self::Wildcard { .. } => "bind",
            Self::KeyFile { .. } | Self::KeysAndFile => "security.key_file",
            Self::MissingUnits { problems } => problems[0].split(':').next().unwrap_or_default(),
            Self::Host { field, .. }
            | Self::Text { field, .. }
            | Self::Key { field, .. }
            | Self::Target { field, .. }
            | Self::HostPort { field, .. }
            | Self::Address { field, .. }
            | Self::Number { field, .. }
            | Self::Span { field, .. } => field,
        }
    }
}
