//! Settings of a node: in code, from a TOML file, or from the environment.
//!
//! Every setting has a default. Without any, nodes on one host find each other. For several hosts, set [`Config::net`]
//! to their subnet.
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
//! - **[`Settings`] holds a [`Config`] and the newer settings**, such as [`FoundingConfig`]. The loaders of `Config`
//!   refuse their keys.
//! - **Nothing is read implicitly**: call [`Settings::from_toml_file`] and [`Settings::with_env`]. A variable of the
//!   environment is `UNISONO_` and the key in capitals, as in `UNISONO_OWN_PORT=4871`.
//! - **The later source wins**: defaults, file, environment, calls on the [`Builder`]. Call [`Builder::settings`]
//!   first, because it replaces all settings made before.
//! - **A misspelt key in a file is an error**, and [`ConfigError`] names the key. A misspelt variable of the
//!   environment is only logged.
//! - **A duration without a unit is in milliseconds**: `stop_grace = 10` is 10 ms. The loaders log such doubtful values
//!   as warnings, so install the subscriber of `tracing` before you call them.
//! - **All nodes need the same `cluster` and the same `port`** to find each other by broadcast. The timers should be
//!   the same too. Set [`Preset`] first, and single timers in [`TimingConfig`] only if no preset fits.
//! - **Changes at run time** are possible for timers ([`Cluster::set_timing`]), discovery ([`Cluster::set_discovery`])
//!   and roles ([`Cluster::add_role`]).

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
