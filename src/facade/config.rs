//! Node configuration: in code, from a TOML file, or from environment variables.
//!
//! [`Settings`] holds every setting; `docs/reference/settings.md` in the repository lists each with its environment
//! variable.
//!
//! ```
//! use unisono::{Cluster, config::Settings};
//!
//! // Usually a file: `Settings::from_toml_file("unisono.toml")`.
//! let text = r#"
//!     cluster = "parking"
//!     net = "10.20.0.0/16"
//!     stop_grace = "10s"
//!
//!     [security]
//!     key_file = "/etc/parking/cluster.key"
//!
//!     [founding]
//!     min_nodes = 2
//!
//!     [[roles]]
//!     name = "gate-1"
//!     kind = "gate"
//! "#;
//! let settings = Settings::from_toml_str(text)?.with_env(std::env::vars_os())?;
//! let builder = Cluster::builder().settings(settings).node("larry");
//! # Ok::<(), unisono::error::ConfigError>(())
//! ```
//!
//! # Required settings
//!
//! | The node | Needs |
//! |---|---|
//! | any | the name of its [`cluster`](Config::cluster) |
//! | binds or advertises an address other than loopback, as with [`net`](Config::net) | a [cluster key](crate::security), or `security.mode = "off"` on a trusted network |
//! | | [`founding.min_nodes`](FoundingConfig::min_nodes), or else `founding.join_only` or `founding.non_voting` |
//!
//! Set `min_nodes` to a majority of the nodes, so that a node that cannot reach the others waits for them. With 1, a
//! single node can start, but each node that finds no other runs a cluster of its own.
//!
//! [`Builder::start`] fails with one error that lists every missing setting, and every mistake that would leave the
//! node alone: see [`StartupProblem`](crate::error::StartupProblem). [`Builder::check`] reports that list without
//! starting a node. So does `unisono doctor --config FILE`, which cannot see what your code sets.
//!
//! # Caveats
//!
//! - **No file or environment variable is loaded implicitly.** Load settings with [`Settings::from_toml_file`] and
//!   [`Settings::with_env`].
//! - **Later configuration sources override earlier ones.** Call [`Builder::settings`] first, because it replaces all
//!   earlier settings. If it discards one, the node does not start.
//! - **A misspelt key in a file is an error**, but a misspelt environment variable is only logged, so install your
//!   `tracing` subscriber before loading settings.
//! - **A duration needs a unit**, as in `"30s"`, unless it is 0.
//! - **The loaders reject a name, label or path** with a control character, a leading `$`, or white space around it. In
//!   TOML, put a Windows path in single quotes. Write a variable as `${NAME}`.
//! - **All nodes need the same `cluster` and `port`** for broadcast discovery, and should use the same timing
//!   [`Preset`].
//! - **A running node can change** its timing settings ([`Cluster::set_timing`]), discovery settings
//!   ([`Cluster::set_discovery`]) and roles ([`Cluster::add_role`]).

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, values::*,
};

pub use crate::configuration::{
    Config, DiscoveryConfig, DiscoveryKind, MonitorConfig, Preset, SecurityConfig, Settings, TimingConfig,
};
pub use crate::driver::{Plumbing, keep_connected};
pub use crate::engine::FoundingConfig;
pub use crate::recording::RecorderConfig;
