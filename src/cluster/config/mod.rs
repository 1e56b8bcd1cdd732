//! The settings of a node: [`Config`], from code, a file or the environment, and its checks.
//!
//! ```text
//!   source: TOML, UNISONO_* ─▶ Config ── check ──▶ Settings, or the first ConfigError
//!                                └─ timing, discovery, monitor, security: its tables
//! ```

mod check;
mod discovery;
mod error;
#[cfg(feature = "config")]
mod hint;
mod monitor;
#[cfg(all(test, feature = "config"))]
mod role_tests;
mod security;
mod settings;
#[cfg(feature = "config")]
mod source;
mod timing;

pub use discovery::{DiscoveryConfig, DiscoveryKind};
pub use error::ConfigError;
pub(super) use error::MAX_HANDLER;
pub use monitor::MonitorConfig;
pub use security::SecurityConfig;
pub(super) use security::read_key_file;
pub(super) use settings::Settings;
pub use settings::{Config, Preset};
pub use timing::TimingConfig;
