//! Node configuration: in code, from a TOML file, or from environment variables.
//!
//! With the defaults, nodes on one host discover each other. For several hosts, set [`Config::net`] to their subnet.
//! [`Settings`] holds every setting; `docs/reference/settings.md` in the repository lists each with its environment
//! variable. Use the loaders of `Settings`: those of [`Config`] reject a `[founding]` or `[storage]` section.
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
//!     [founding]
//!     min_nodes = 3
//!
//!     [[roles]]
//!     name = "gate-1"
//!     kind = "gate"
//! "#;
//! let settings = Settings::from_toml_str(text)?.with_env(std::env::vars_os())?;
//! settings.check()?;
//! let builder = Cluster::builder().settings(settings).node("larry");
//! # Ok::<(), unisono::error::ConfigError>(())
//! ```
//!
//! # Caveats
//!
//! - **No file or environment variable is loaded implicitly.** Load settings with [`Settings::from_toml_file`] and
//!   [`Settings::with_env`].
//! - **Later configuration sources override earlier ones.** Call [`Builder::settings`] first, because it replaces all
//!   earlier settings.
//! - **A misspelt key in a file is an error**, but a misspelt environment variable is only logged, so install your
//!   `tracing` subscriber before loading settings.
//! - **A duration without a unit is in milliseconds**, and `unisono doctor --config FILE` flags durations that may
//!   be missing a unit.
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
