//! [`Settings`]: a [`Config`], and the settings that do not fit into it.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::check::{check_duration_between, check_duration_or_zero};
use super::error::ConfigError;
use super::node_config::Config;
use crate::engine::FoundingConfig;
use crate::persistence::StorageConfig;
use crate::wire::MAX_MEMBERS;

/// All settings of a node: the core [`Config`], plus bootstrapping, storage and role deployment settings.
///
/// Load the settings with [`from_toml_file`](Self::from_toml_file) and [`with_env`](Self::with_env), and pass them to
/// [`Builder::settings`](crate::Builder::settings). New settings are added to this type, because a new field in
/// [`Config`] would break existing programs.
///
/// In a TOML file, the keys of [`Config`] are at the top level, next to the other fields. `founding` and `storage` are
/// tables.
///
/// # Examples
///
/// ```
/// use unisono::{Cluster, config::Settings};
///
/// let mut settings = Settings::default();
/// settings.config.cluster = "parking".into();
/// settings.founding.join_only = true;
/// assert_eq!(settings.check(), Ok(()));
/// let builder = Cluster::builder().settings(settings);
/// ```
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Settings {
    /// The core settings: names, addresses, discovery, roles, timers and keys.
    #[serde(flatten)]
    pub config: Config,
    /// Whether [the current members' configurations decide](crate::role#deployments) which roles run, so that a
    /// deployment can remove a role and a rollback undoes a change. Disable it to keep the roles of nodes that
    /// have left. Default: `true`.
    #[doc(alias = "prune")]
    pub declarative_roles: bool,
    /// Whether the node starts [cordoned](crate::role#pinned-instances-and-cordoned-nodes), so that new work goes to
    /// other nodes. Default: `false`.
    pub cordoned: bool,
    /// Controls when a node that finds no existing cluster bootstraps a new one.
    pub founding: FoundingConfig,
    /// Where the node stores its durable tables.
    pub storage: StorageConfig,
    #[serde(skip)]
    pub(crate) ignored_variables: IgnoredVariables,
}

/// A message for each unknown `UNISONO_*` variable that `with_env` has seen.
#[derive(Clone, Default, Debug)]
pub(crate) struct IgnoredVariables(pub(crate) BTreeSet<String>);

/// Such a variable sets nothing, so it makes no two [`Settings`] differ.
impl PartialEq for IgnoredVariables {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Settings {
    /// Validates every setting and the key file, without using the network or the data directory. Only the values that
    /// are present are checked: [`Builder::check`](crate::Builder::check) also reports the missing ones.
    ///
    /// # Errors
    ///
    /// Returns a [`ConfigError`] for the first invalid setting, or if the key file is unreadable or invalid.
    pub fn check(&self) -> Result<(), ConfigError> {
        self.config.check()?;
        check_founding_config(&self.founding)?;
        check_commit_interval(&self.storage)?;
        self.storage.check().map_err(|error| ConfigError::DataDir { why: error.to_string() })
    }
}

impl Default for Settings {
    fn default() -> Self {
        Config::default().into()
    }
}

impl From<Config> for Settings {
    fn from(config: Config) -> Self {
        Self {
            config,
            declarative_roles: true,
            cordoned: false,
            founding: FoundingConfig::default(),
            storage: StorageConfig::default(),
            ignored_variables: IgnoredVariables::default(),
        }
    }
}

/// The longest [`StorageConfig::commit_interval`]. A longer one would save little more, and put more writes at risk.
const MAX_COMMIT_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) fn check_commit_interval(storage: &StorageConfig) -> Result<Duration, ConfigError> {
    check_duration_between(Duration::ZERO, MAX_COMMIT_INTERVAL, "storage.commit_interval", storage.commit_interval)
}

pub(crate) fn check_founding_config(founding: &FoundingConfig) -> Result<(), ConfigError> {
    check_duration_or_zero("founding.wait", founding.wait)?;
    check_duration_or_zero("founding.wait_for_disks", founding.takeover_timeout())?;
    if founding.min_nodes > MAX_MEMBERS {
        return Err(ConfigError::MinNodes { value: founding.min_nodes });
    }
    Ok(())
}
