//! Settings of a node: in code, from a TOML file, or from the environment.
//!
//! With the defaults, nodes on one host find each other. For several hosts, set [`Config::net`] to their subnet. The
//! fields of [`Settings`] are all settings; in the repository, `docs/reference/settings.md` lists them with their
//! variables.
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
//! # Rules that surprise
//!
//! - **Nothing is read implicitly.** Call [`Settings::from_toml_file`] and [`Settings::with_env`]. The loaders of
//!   [`Config`] refuse `[founding]` and `[storage]`.
//! - **The later source wins.** Call [`Builder::settings`] first, because it replaces all earlier settings.
//! - **A misspelt key in a file is an error**, but a misspelt environment variable is only logged. Install your
//!   `tracing` subscriber before you load settings.
//! - **A duration without a unit is in milliseconds.** `unisono doctor --config FILE` reports such doubtful values.
//! - **All nodes need the same `cluster` and `port`** to meet by broadcast. They should also share one [`Preset`] of
//!   timers.
//! - **A running node can change** its timers ([`Cluster::set_timing`]), its discovery ([`Cluster::set_discovery`]) and
//!   its roles ([`Cluster::add_role`]).

#[cfg(doc)]
use crate::{
    Builder, cluster::*, configuration::*, discovery, engine::*, id::*, patterns::*, roles::*, signals::*, typed::*,
};

pub use crate::configuration::{
    Config, DiscoveryConfig, DiscoveryKind, MonitorConfig, Preset, SecurityConfig, Settings, TimingConfig,
};
pub use crate::driver::{Plumbing, keep_connected};
pub use crate::engine::FoundingConfig;
pub use crate::recording::RecorderConfig;
