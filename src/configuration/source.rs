//! Reads a configuration from a TOML file and from the environment.
//!
//! ```text
//!   defaults ◀─ TOML file ◀─ UNISONO_* variables ◀─ calls on the builder        the later one wins
//! ```

mod document;
mod substitution;
mod unknown_variables;
pub(super) mod variable_table;
mod variables;

use std::ffi::OsStr;
use std::path::Path;

use toml::Spanned;
use toml::de::DeTable;

use super::error::{ConfigError, MAX_TOML_BYTES};
use super::node_config::Config;
use super::settings::Settings;
use crate::util::text::{InvalidText, read_text_file};
use document::{deserialize_toml_table, parse_toml_table, warn_of_missing_units};
use substitution::substitute_variables;
use unknown_variables::warn_of_unknown_variables;
use variable_table::{apply_to_config, apply_to_settings, toml_keys_only_of_settings};
use variables::read_env_variables;

impl Config {
    /// Reads a configuration from a TOML text.
    ///
    /// The keys are the fields of [`Config`]. Missing keys keep their defaults; an unknown key is an error. The text
    /// has at most 2 MiB. A duration without a unit is in milliseconds, and is logged as a warning.
    ///
    /// ```
    /// use unisono::Config;
    ///
    /// let config = Config::from_toml_str(
    ///     r#"
    ///     cluster = "parking"
    ///     net = "10.20.0.0/16"
    ///     peers = ["10.20.0.5:4871"]
    ///
    ///     [[roles]]
    ///     name = "gate-1"
    ///     kind = "gate"
    ///     "#,
    /// )?;
    /// assert_eq!(config.roles[0].count, 1);
    ///
    /// let error = Config::from_toml_str("prot = 4870").unwrap_err();
    /// assert!(error.to_string().contains("prot"));
    /// # Ok::<(), unisono::error::ConfigError>(())
    /// ```
    pub fn from_toml_str(text: &str) -> Result<Self, ConfigError> {
        Self::from_toml(text, "from_toml_str")
    }

    /// `loader` is the method of [`Settings`] that the caller needs if the text has one of its keys.
    fn from_toml(text: &str, loader: &'static str) -> Result<Self, ConfigError> {
        let table = parse_toml_table(text)?;
        if let Some(key) = toml_keys_only_of_settings().find(|key| table.get_ref().contains_key(*key)) {
            return Err(ConfigError::NeedsSettings { key: key.to_owned(), loader });
        }
        deserialize_toml_table(text, table).inspect(|config| warn_of_missing_units(text, config))
    }

    /// Reads a configuration from a TOML file, see [`Config::from_toml_str`].
    ///
    /// The file is in UTF-8, or in UTF-16 with a byte order mark, and has any line ends. Outside of comments, it may
    /// contain environment variables. An empty variable counts as unset.
    ///
    /// | Text | Stands for |
    /// |---|---|
    /// | `${NAME}`, `${NAME:?text}` | the value; [`ConfigError::Unset`] if there is none |
    /// | `${NAME:-default}`, `${NAME:=default}`, `${NAME:default}` | the value, or else the default |
    /// | `$${` | `${` |
    ///
    /// A value cannot end its string or add a key. Within quotes, it may be any text. Outside of quotes, as in
    /// `port = ${PORT:-4870}`, it must be a TOML value, or the elements of an array. A default may contain variables.
    pub fn from_toml_file(path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        read_config_file(path.as_ref(), |text| Self::from_toml(text, "from_toml_file"))
    }

    /// Applies environment variables, which replace what is set so far. Usually called with [`std::env::vars_os`].
    ///
    /// These variables are read. Empty ones count as unset. Words such as `lan` have any case. Quotes around a value
    /// are dropped, except from the names of cluster and node.
    ///
    /// - `UNISONO_CLUSTER`, `_NODE`, `_NET`, `_PORT`, `_OWN_PORT`, `_BIND`, `_ADVERTISE`
    /// - `_PRESET`: `local`, `lan` or `wan`
    /// - `_BALANCE`: `even`, `rendezvous`, `sticky` or `off`
    /// - `_PEERS`: separated by commas, semicolons or white space, as the subnets of `_NET` are
    /// - `_LABELS`: as in `zone=a,disk=ssd`; only commas separate them, and they replace all labels set before
    /// - `_BROADCAST`, `_OWN_THREAD`: `true` or `false`; also `yes`, `on`, `1` and `no`, `off`, `0`
    /// - `_STOP_GRACE`, `_CONVERGE_TIMEOUT`, `_LEAVE_TIMEOUT`, `_STALL_TIMEOUT`: a duration such as `5s` or `1m 30s`,
    ///   or a number of milliseconds, which is logged as a warning
    /// - for the [monitor](Config::monitor): `_MONITOR` (`true` or `false`), `_MONITOR_INTERVAL` (a duration),
    ///   `_MONITOR_HISTORY`, `_MONITOR_CPU_WEIGHT`, `_MONITOR_MEMORY_WEIGHT`
    /// - for [security](Config::security): `_KEYS` or `_KEY` (separated by commas), `_KEY_FILE`, `_KEY_MODE` (`require`
    ///   or `prefer`); an empty key or file name is an error
    /// - for the [recorder](Config::recorder): `_RECORD` (a file), `_RECORD_MAX_BYTES`, `_RECORD_HASH_VALUES`,
    ///   `_STORY_DIR`
    /// - `_ROLES`, `_DISCOVERY`, `_TIMING`: written as in TOML, on one line, such as
    ///   `UNISONO_ROLES='[{ name = "gate-1", kind = "gate" }]'`; they replace all values that were set before
    ///
    /// Other variables that begin with `UNISONO_` are logged and ignored, since orchestrators set some of their own.
    /// So is `UNISONO_PORT=tcp://10.0.0.1:4871`, which Kubernetes sets for a service named `unisono`.
    ///
    /// ```
    /// use unisono::Config;
    ///
    /// let config = Config::default().with_env([("UNISONO_NODE", "larry"), ("HOME", "/root")])?;
    /// assert_eq!(config.node.as_deref(), Some("larry"));
    /// # Ok::<(), unisono::error::ConfigError>(())
    /// ```
    pub fn with_env<N, V>(mut self, variables: impl IntoIterator<Item = (N, V)>) -> Result<Self, ConfigError>
    where
        N: AsRef<OsStr>,
        V: AsRef<OsStr>,
    {
        let mut unknown = Vec::new();
        read_env_variables(variables, |variable| apply_to_config(&mut self, variable, &mut unknown))?;
        warn_of_unknown_variables(&unknown, &self);
        Ok(self)
    }
}

impl Settings {
    /// Reads all settings from a TOML text: the keys of [`Config::from_toml_str`], and the other fields.
    ///
    /// ```
    /// use unisono::{Config, config::Settings};
    ///
    /// let text = "cluster = 'parking'\n[founding]\nwait = '8s'";
    /// let settings = Settings::from_toml_str(text)?;
    /// assert_eq!((settings.config.cluster.as_str(), settings.founding.wait.as_secs()), ("parking", 8));
    ///
    /// let error = Config::from_toml_str(text).unwrap_err();
    /// assert!(error.to_string().contains("Settings::from_toml_str"));
    /// # Ok::<(), unisono::error::ConfigError>(())
    /// ```
    pub fn from_toml_str(text: &str) -> Result<Self, ConfigError> {
        // An error in a flattened field would not name its line, so `Config` is read apart.
        let mut of_config = parse_toml_table(text)?;
        let mut of_settings = Spanned::new(of_config.span(), DeTable::new());
        for key in toml_keys_only_of_settings() {
            of_settings.get_mut().extend(of_config.get_mut().remove_entry(key));
        }
        let mut settings: Self = deserialize_toml_table(text, of_settings)?;
        settings.config = deserialize_toml_table(text, of_config)?;
        warn_of_missing_units(text, &settings);
        Ok(settings)
    }

    /// Reads all settings from a TOML file. It may contain environment variables, see [`Config::from_toml_file`].
    pub fn from_toml_file(path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        read_config_file(path.as_ref(), Self::from_toml_str)
    }

    /// Applies the environment variables of [`Config::with_env`], and those for [`founding`](Self::founding):
    /// `UNISONO_FOUNDING_WAIT`, `_FOUNDING_WAIT_FOR_DISKS`, `_FOUNDING_JOIN_ONLY`, `_FOUNDING_NON_VOTING`,
    /// `_FOUNDING_MIN_NODES` and `_FOUNDING_CONFIRM_ALONE`; and for [`storage`](Self::storage):
    /// `UNISONO_STORAGE_DATA_DIR`, `_STORAGE_COMMIT_INTERVAL`, `_STORAGE_ADOPT_STALE` and `_STORAGE_DETACH`. Each
    /// other field has its own name in capitals, such as `UNISONO_DECLARATIVE_ROLES`.
    pub fn with_env<N, V>(mut self, variables: impl IntoIterator<Item = (N, V)>) -> Result<Self, ConfigError>
    where
        N: AsRef<OsStr>,
        V: AsRef<OsStr>,
    {
        let mut unknown = Vec::new();
        read_env_variables(variables, |variable| apply_to_settings(&mut self, variable, &mut unknown))?;
        warn_of_unknown_variables(&unknown, &self.config);
        Ok(self)
    }
}

/// Reads a file, fills in its variables, and parses it with `read`.
fn read_config_file<T>(path: &Path, read: impl FnOnce(&str) -> Result<T, ConfigError>) -> Result<T, ConfigError> {
    let text = read_text_file(path, MAX_TOML_BYTES, InvalidText::Refuse)
        .map_err(|error| ConfigError::File { path: path.to_owned(), why: error.to_string() })?;
    let text = substitute_variables(&text, |name| std::env::var_os(name));
    text.and_then(|text| read(&text)).map_err(|error| match error {
        ConfigError::Toml { key, message } => {
            ConfigError::Toml { key, message: format!("{}: {message}", path.display()) }
        }
        other => other,
    })
}

#[cfg(test)]
mod tests;
