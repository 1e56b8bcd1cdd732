//! The settings of a node: [`Settings`] and the [`Config`] in them, from code, a file or the environment, and its
//! checks.
//!
//! ```text
//!   source: TOML, UNISONO_* ─▶ Config ── check ──▶ ValidatedConfig, or the first ConfigError
//!                                └─ timing, discovery, monitor, security: its tables
//! ```

mod check;
mod discovery;
mod error;
#[cfg(feature = "config")]
mod hint;
mod monitor;
mod node_config;
#[cfg(all(test, feature = "config"))]
mod role_tests;
mod security;
mod settings;
#[cfg(feature = "config")]
mod source;
mod timing;

pub(crate) use check::check_duration;
pub use discovery::{DiscoveryConfig, DiscoveryKind};
pub use error::ConfigError;
pub(crate) use error::MAX_HANDLER_NAME;
pub use monitor::MonitorConfig;
pub(crate) use node_config::ValidatedConfig;
pub use node_config::{Config, Preset};
pub use security::SecurityConfig;
pub(crate) use security::read_key_file;
pub use settings::Settings;
pub(crate) use settings::{check_commit_interval, check_founding_config};
#[cfg(feature = "config")]
pub use source::variable_table::variables_by_toml_key;
pub use timing::TimingConfig;
