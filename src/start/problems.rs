//! [`StartupProblem`]: what a node must be told before it starts, and the mistakes that would leave it alone.

use std::fmt;
use std::net::IpAddr;

use crate::configuration::Config;
use crate::util::text::{Escaped, excerpt};

/// A missing or misplaced setting that [`Builder::start`](crate::Builder::start) refuses.
///
/// A *networked* node binds or advertises an address other than loopback. The message begins with the setting, and
/// names the remedy.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartupProblem {
    /// The cluster has no name.
    #[error(
        "cluster: the cluster has no name, so it would merge with other programs; set `cluster` (`Builder::name`, \
         UNISONO_CLUSTER). An existing unnamed cluster is called `{}`, and must keep that name",
        Config::UNNAMED_CLUSTER
    )]
    NoClusterName,
    /// A networked node has no cluster key, and its security mode is not [`Off`](crate::security::Mode::Off).
    #[error(
        "security: without a cluster key, any process that reaches this node can read and change all data; create a \
         key with `openssl rand -base64 32 > cluster.key`, and give it to all nodes as `security.key_file` \
         (`Builder::key_file`, UNISONO_KEY_FILE). If the network is trusted, set `security.mode = \"off\"` instead \
         (`Builder::key_mode`, UNISONO_KEY_MODE)"
    )]
    NoKey,
    /// A networked node has none of the settings `founding.min_nodes`, `founding.join_only` and `founding.non_voting`.
    #[error(
        "founding.min_nodes: this node needs to know when it may bootstrap a cluster; set `founding.min_nodes` \
         (`Builder::min_nodes`, UNISONO_FOUNDING_MIN_NODES), or else `founding.join_only` or `founding.non_voting`. \
         With a majority of the nodes, such as 2 of 3, a node that cannot reach the others waits for them. With 1, a \
         single node can start, but each node that finds no other runs a cluster of its own"
    )]
    NoBootstrapRule,
    /// A label has the name of a setting that is unset. In TOML, every key below `[labels]` is a label.
    #[error(
        "{setting}: this setting is unset, but a label has its name; move the line above `[labels]` and all other \
         tables, or rename the label"
    )]
    #[non_exhaustive]
    SettingAsLabel {
        /// The name of the setting: `cluster` or `net`.
        setting: &'static str,
    },
    /// The node would listen on loopback, but one of its `peers` does not resolve to this host.
    #[error(
        "net: this node would listen on loopback, but its peer {:?} is not an address of this host; set `net` to the \
         subnet that the nodes share",
        excerpt(peer)
    )]
    #[non_exhaustive]
    RemotePeer {
        /// The first such entry of `peers`.
        peer: String,
    },
    /// All `peers` have another IP version than the address on which the node would listen.
    #[error(
        "peers: this node would listen on {own}, but all its peers have {} addresses; correct `peers`, or set `net` \
         to a subnet of their IP version alone",
        if own.is_ipv4() { "IPv6" } else { "IPv4" }
    )]
    #[non_exhaustive]
    OtherIpVersion {
        /// The address on which the node would listen.
        own: IpAddr,
    },
    /// [`Builder::settings`](crate::Builder::settings) or [`Builder::config`](crate::Builder::config) has discarded the
    /// values of earlier calls.
    #[error(
        "settings: a call of `Builder::settings` or `Builder::config` has discarded earlier values of {}; make it the \
         first call on the builder, or remove the earlier calls{}",
        Escaped(excerpt(&settings.join(", "))),
        rename_warning(settings)
    )]
    #[non_exhaustive]
    Discarded {
        /// The names of the discarded settings, such as `cluster` and `roles`.
        settings: Vec<String>,
    },
}

fn rename_warning(discarded: &[String]) -> String {
    if !discarded.iter().any(|setting| setting == "cluster") {
        return String::new();
    }
    format!(
        ". If this cluster is already running, its name has been `{}`: keep that name, because a new one would split \
         the cluster during a rolling upgrade",
        Config::UNNAMED_CLUSTER
    )
}

impl StartupProblem {
    /// Returns the name of the setting to change, such as `founding.min_nodes`.
    pub fn field(&self) -> &str {
        match self {
            Self::NoClusterName => "cluster",
            Self::NoKey => "security",
            Self::NoBootstrapRule => "founding.min_nodes",
            Self::SettingAsLabel { setting } => setting,
            Self::RemotePeer { .. } => "net",
            Self::OtherIpVersion { .. } => "peers",
            Self::Discarded { .. } => "settings",
        }
    }

    /// Whether a setting is merely absent, so that another source may still supply it.
    pub(crate) fn is_omission(&self) -> bool {
        matches!(self, Self::NoClusterName | Self::NoKey | Self::NoBootstrapRule)
    }
}

/// All reasons for which a node refuses to start, so that one restart fixes them. See [`StartupProblem`].
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
pub struct StartupProblems {
    pub(super) problems: Vec<StartupProblem>,
    /// A message for each unknown `UNISONO_*` variable that the loader has seen.
    pub(super) ignored_variables: Vec<String>,
}

impl StartupProblems {
    /// Returns the problems. There is at least one.
    pub fn problems(&self) -> &[StartupProblem] {
        &self.problems
    }
}

/// Formats a heading, and one line for each problem.
impl fmt::Display for StartupProblems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the node cannot start with these settings:")?;
        self.problems.iter().try_for_each(|problem| write!(f, "\n- {problem}."))?;
        if self.problems.iter().any(StartupProblem::is_omission) {
            f.write_str("\nEnvironment variables apply only if the program loads them with `Settings::with_env`.")?;
            self.ignored_variables.iter().try_for_each(|message| write!(f, "\n{}", Escaped(message)))?;
        }
        Ok(())
    }
}

/// Formats the message, because a `main` that returns this error prints its `Debug` form.
impl fmt::Debug for StartupProblems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
