//! [`ConfigError`]: what can be wrong with a configuration, with the field and a remedy.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use humantime::format_duration;

use crate::discovery::TargetError;
use crate::encryption::KeyError;
use crate::id::NodeIdError;
use crate::membership::TimingError;
use crate::roles::{RoleSpec, RoleSpecError};
use crate::util::text::excerpt;

/// Maximum length of a cluster name, in bytes.
pub(super) const MAX_CLUSTER_NAME_BYTES: usize = 64;

/// Maximum length of a handler name, in bytes.
pub(crate) const MAX_HANDLER_NAME: usize = 256;

/// Maximum length of a TOML text, in bytes. The parser may need some hundred times as much memory.
pub(super) const MAX_TOML_BYTES: usize = 2 << 20;

/// Why a [`Config`](super::Config) is refused. The message begins with the field and says what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("{}: {why}; specify the path of a readable TOML file", path.display())]
    File {
        /// Its path.
        path: PathBuf,
        /// The message of the operating system.
        why: String,
    },
    /// The text is not valid TOML, has an unknown key, or has a value of the wrong type.
    #[error("{message}\nfix that line, or remove it to use the default")]
    Toml {
        /// The key on the line at fault; empty where there is none.
        key: String,
        /// What is wrong, with the text of the line.
        message: String,
    },
    /// An environment variable has a value that is not allowed.
    #[error("{variable}: {value:?} is not {wanted}; correct the environment variable or unset it{hint}")]
    Variable {
        /// Its name.
        variable: String,
        /// Its value.
        value: String,
        /// The allowed values.
        wanted: &'static str,
        /// Where such a value probably comes from; empty if that is not known.
        hint: &'static str,
    },
    /// A variable that the file names is not set.
    #[error(
        "{variable}: not set in the environment, and the configuration file gives no default; set the variable, or \
         write ${{{variable}:-default}}"
    )]
    Unset {
        /// Its name.
        variable: String,
    },
    /// The cluster name is empty or too long.
    #[error("cluster: the name is {bytes} bytes long; use a name of 1 to {} bytes", MAX_CLUSTER_NAME_BYTES)]
    Cluster {
        /// Its length.
        bytes: usize,
    },
    /// The node name is not valid.
    #[error("node: {0}")]
    Node(#[from] NodeIdError),
    /// The subnet is not valid.
    #[error("net: {:?} is not a valid subnet; use CIDR notation, as in 10.20.0.0/16", excerpt(value))]
    Net {
        /// The text.
        value: String,
    },
    /// The cluster port is 0, but a discovery strategy looks at the ports after it.
    #[error(
        "port: `local` discovery cannot find other nodes on this host if the cluster port is 0; set a non-zero port, \
         or list the addresses in `peers`"
    )]
    PortZero,
    /// The node's own port is the cluster port.
    #[error(
        "own_port: {port} is the cluster port, which all nodes on a host share; choose a different port, or leave \
         own_port unset"
    )]
    OwnPort {
        /// The port.
        port: u16,
    },
    /// The cluster port is 65535, so no port after it is left for the node itself.
    #[error(
        "port: the node listens on the first free port above the cluster port, and there is none above 65535; choose \
         a lower port, or set own_port"
    )]
    LastPort,
    /// `bind` is a wildcard address, and `advertise` does not say which address other nodes can send to.
    #[error(
        "bind: {bind} is a wildcard address, which other nodes cannot connect to; bind to a specific address, or also \
         set `advertise`"
    )]
    Wildcard {
        /// The address.
        bind: IpAddr,
    },
    /// Neither the address of a host nor the name of an interface.
    #[error(
        "{field}: {:?} is neither an IP address nor a network interface name; use a value such as 10.20.0.5 or eth0, \
         or for `advertise` a host name without a port",
        excerpt(value)
    )]
    Host {
        /// The field.
        field: &'static str,
        /// The text.
        value: String,
    },
    /// Not an address that other nodes can send to.
    #[error(
        "{field}: {:?} is not an address that other nodes can connect to; use a specific IP address, as in 10.20.0.5 \
         or 10.20.0.5:4871",
        excerpt(value)
    )]
    Address {
        /// The field.
        field: &'static str,
        /// The text.
        value: String,
    },
    /// Neither an address nor the name of a host.
    #[error("{field}: {}", excerpt(why))]
    Target {
        /// The field.
        field: &'static str,
        /// What is wrong.
        why: TargetError,
    },
    /// Hosts may be found without a port, but this node's own port may change at every start.
    #[error(
        "{field}: {} may yield hosts without a port; set own_port, which is then assumed for all nodes, or add a port \
         to each host",
        excerpt(strategy)
    )]
    HostPort {
        /// The field.
        field: &'static str,
        /// The strategy that finds them.
        strategy: String,
    },
    /// A discovery strategy is not built in.
    #[error("discovery: the kind `{kind}` is not compiled in; build unisono with the feature `{feature}`")]
    DiscoveryFeature {
        /// Its kind.
        kind: &'static str,
        /// The feature that it needs.
        feature: &'static str,
    },
    /// A duration is zero or too long.
    #[error(
        "{field}: {} is out of range; use a duration from {} to {}",
        format_duration(*value), format_duration(*min), format_duration(*max)
    )]
    #[doc(alias = "DurationOutOfRange")]
    Span {
        /// The field.
        field: &'static str,
        /// Its value.
        value: Duration,
        /// The minimum.
        min: Duration,
        /// The maximum.
        max: Duration,
    },
    /// A number is out of bounds.
    #[error("{field}: {value} is out of range; use {wanted}")]
    Number {
        /// The field.
        field: &'static str,
        /// Its value.
        value: String,
        /// The allowed values.
        wanted: &'static str,
    },
    /// A key or the list of keys is wrong.
    #[error("{field}: {why}")]
    Key {
        /// The field or the variable.
        field: &'static str,
        /// What is wrong.
        why: KeyError,
    },
    /// The key file cannot be read, or holds no valid list of keys.
    #[error("security.key_file: {}: {why}", excerpt(&path.display()))]
    KeyFile {
        /// Its path.
        path: PathBuf,
        /// What is wrong, and what to do.
        why: String,
    },
    /// Both keys and a key file are set.
    #[error("security.key_file: `security.keys` is also set; move those keys into the key file, or unset key_file")]
    KeysAndFile,
    /// Timers do not work together.
    #[error("timing: {0}")]
    Timing(#[from] TimingError),
    /// The declaration of a role is wrong.
    #[error("{}", excerpt(.0))]
    Role(RoleSpecError),
    /// A label of this node, or its value, is empty or too long.
    #[error(
        "labels: {:?} is {} bytes long; use label names and values of 1 to {} bytes",
        excerpt(text), text.len(), RoleSpec::MAX_NAME
    )]
    Label {
        /// The label or the value.
        text: String,
    },
    /// This node has too many labels.
    #[error("labels: this node has {count} labels, which is too many; use at most {}", RoleSpec::MAX_CONSTRAINTS)]
    Labels {
        /// Their number.
        count: usize,
    },
    /// A factory was registered for a kind that no role can have.
    #[error(
        "role_kind: the kind {kind:?} is {} bytes long; use a name of 1 to {} bytes",
        kind.len(), RoleSpec::MAX_NAME
    )]
    Kind {
        /// The kind.
        kind: String,
    },
    /// Two factories were registered for one kind.
    #[error(
        "role_kind: the kind {kind:?} is registered twice; register each kind once (several roles can share a kind)"
    )]
    KindTwice {
        /// The kind.
        kind: String,
    },
    /// The name of a handler is empty or too long.
    #[error(
        "handler: the name {handler:?} is {} bytes long; use a name of 1 to {MAX_HANDLER_NAME} bytes",
        handler.len()
    )]
    HandlerName {
        /// The name.
        handler: String,
    },
    /// Two handlers were registered under one name.
    #[error("handler: {handler:?} is registered twice; give each handler a unique name")]
    HandlerTwice {
        /// The name.
        handler: String,
    },
    /// [`min_nodes`](crate::config::FoundingConfig::min_nodes) is 0, or more than a cluster can have.
    #[error("founding.min_nodes: {value} is out of range; use a number from 1 to {}", crate::wire::MAX_MEMBERS)]
    MinNodes {
        /// The number that was given.
        value: usize,
    },
    /// A loader of [`Config`](crate::Config) met a setting that only [`Settings`](crate::config::Settings) has.
    #[error(
        "{key}: Config has no such setting; load the configuration with Settings::{loader}, and pass the result to \
         Builder::settings"
    )]
    NeedsSettings {
        /// The key in the file, or the environment variable.
        key: String,
        /// The method of `Settings` that reads it.
        loader: &'static str,
    },
    /// A TOML text, with the values of its variables, has more than 2 MiB.
    #[error(
        "the configuration exceeds the size limit of {} KiB; shorten it, or add roles in code with Builder::role",
        MAX_TOML_BYTES >> 10
    )]
    TomlTooLong,
    /// The path of the data directory is not valid, or the program was built without the feature `storage`.
    #[error("storage.data_dir: {why}")]
    #[non_exhaustive]
    DataDir {
        /// What is wrong, and what to do.
        why: String,
    },
    /// A setting of an [entity type](crate::entity::EntitySpec) is out of range.
    #[error("entity_kind: {entity:?}: {why}")]
    #[non_exhaustive]
    Entity {
        /// The entity type.
        entity: String,
        /// What is wrong, and what to do.
        why: String,
    },
}

// With `#[from]`, a report of the chain of errors would repeat the message.
impl From<RoleSpecError> for ConfigError {
    fn from(error: RoleSpecError) -> Self {
        Self::Role(error)
    }
}

impl ConfigError {
    /// The field at fault: of the configuration, the key in the file, or the environment variable. Empty if the whole
    /// file is at fault.
    pub fn field(&self) -> &str {
        match self {
            Self::File { .. } | Self::TomlTooLong => "",
            Self::Toml { key, .. } | Self::NeedsSettings { key, .. } => key,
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
            Self::DiscoveryFeature { .. } => "discovery",
            Self::LastPort | Self::PortZero => "port",
            Self::Wildcard { .. } => "bind",
            Self::KeyFile { .. } | Self::KeysAndFile => "security.key_file",
            Self::Host { field, .. }
            | Self::Key { field, .. }
            | Self::Target { field, .. }
            | Self::HostPort { field, .. }
            | Self::Address { field, .. }
            | Self::Number { field, .. }
            | Self::Span { field, .. } => field,
        }
    }
}
