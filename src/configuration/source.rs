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
    /// Parses a `Config` from a TOML string. **Prefer [`Settings::from_toml_str`]**, which accepts every setting and
    /// documents the format.
    ///
    /// # Errors
    ///
    /// Fails like [`Settings::from_toml_str`]. Also returns [`ConfigError::NeedsSettings`] for a key that only
    /// [`Settings`] has, such as `[founding]` or `[storage]`.
    ///
    /// # Examples
    ///
    /// ```
    /// use unisono::Config;
    ///
    /// let config = Config::from_toml_str("cluster = 'parking'")?;
    /// assert_eq!(config.cluster, "parking");
    ///
    /// let error = Config::from_toml_str("[founding]\nwait = '8s'").unwrap_err();
    /// assert!(error.to_string().contains("Settings::from_toml_str"));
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

    /// Loads a `Config` from a TOML file. **Prefer [`Settings::from_toml_file`]**, which accepts every setting and
    /// documents the format.
    ///
    /// # Errors
    ///
    /// Fails like [`Settings::from_toml_file`]. Also returns [`ConfigError::NeedsSettings`] for a key that only
    /// [`Settings`] has, such as `[founding]` or `[storage]`.
    pub fn from_toml_file(path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        read_config_file(path.as_ref(), |text| Self::from_toml(text, "from_toml_file"))
    }

    /// Overrides fields with `UNISONO_*` environment variables. **Prefer [`Settings::with_env`]**, which accepts every
    /// variable and lists them.
    ///
    /// # Errors
    ///
    /// Fails like [`Settings::with_env`]. Also returns [`ConfigError::NeedsSettings`] for a variable that only
    /// [`Settings`] has, such as `UNISONO_STORAGE_DATA_DIR`.
    ///
    /// # Examples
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
    /// Parses settings from a TOML string of at most 2 MiB.
    ///
    /// The keys are the fields of [`Config`] and the other fields of `Settings`. Missing keys keep their defaults. A
    /// duration without a unit is read as milliseconds, and logs a warning. To validate the values, call
    /// [`check`](Self::check).
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::Toml`] for invalid TOML, an unknown key or a value of the wrong type, and
    /// [`ConfigError::TomlTooLong`] if the string exceeds the size limit.
    ///
    /// # Examples
    ///
    /// ```
    /// use unisono::config::Settings;
    ///
    /// let settings = Settings::from_toml_str(
    ///     r#"
    ///     cluster = "parking"
    ///     net = "10.20.0.0/16"
    ///     peers = ["10.20.0.5:4871"]
    ///
    ///     [founding]
    ///     wait = "8s"
    ///
    ///     [[roles]]
    ///     name = "gate-1"
    ///     kind = "gate"
    ///     "#,
    /// )?;
    /// assert_eq!(settings.config.roles[0].count, 1);
    /// assert_eq!(settings.founding.wait.as_secs(), 8);
    ///
    /// let error = Settings::from_toml_str("prot = 4870").unwrap_err();
    /// assert!(error.to_string().contains("prot"));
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

    /// Loads settings from a TOML file, substituting the environment variables that the file references.
    ///
    /// The keys are those of [`from_toml_str`](Self::from_toml_str). The file must be UTF-8, or UTF-16 with a byte
    /// order mark, and may use any line endings. Variables are substituted everywhere except in comments. An empty
    /// variable counts as unset.
    ///
    /// | Syntax | Expands to |
    /// |---|---|
    /// | `${NAME}`, `${NAME:?text}` | the variable's value, which must be set |
    /// | `${NAME:-default}`, `${NAME:=default}`, `${NAME:default}` | the variable's value, or else the default |
    /// | `$${` | a literal `${` |
    ///
    /// A substituted value cannot terminate its string or add a key. Inside quotes, the value may be any text. Outside
    /// quotes, as in `port = ${PORT:-4870}`, it must be a TOML value or the elements of an array. A default may itself
    /// contain variables.
    ///
    /// # Errors
    ///
    /// Returns [`ConfigError::File`] if the file cannot be read, and [`ConfigError::Unset`] if a variable without a
    /// default is not set. Otherwise fails like [`from_toml_str`](Self::from_toml_str).
    ///
    /// # Examples
    ///
    /// ```
    /// use unisono::config::Settings;
    ///
    /// let path = std::env::temp_dir().join(format!("parking-{}.toml", std::process::id()));
    /// std::fs::write(&path, r#"cluster = "${PARKING_CLUSTER_NAME:-parking}""#)?;
    /// let settings = Settings::from_toml_file(&path)?;
    /// assert_eq!(settings.config.cluster, "parking");
    /// # std::fs::remove_file(path)?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn from_toml_file(path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        read_config_file(path.as_ref(), Self::from_toml_str)
    }

    /// Overrides settings with `UNISONO_*` environment variables. Usually called with [`std::env::vars_os`].
    ///
    /// An empty variable counts as unset. Keywords such as `lan` are case-insensitive. Quotes around a value are
    /// stripped, except from the cluster name and the node name. These variables are read:
    ///
    /// - `UNISONO_CLUSTER`, `_NODE`, `_NET`, `_PORT`, `_OWN_PORT`, `_BIND`, `_ADVERTISE`
    /// - `_PRESET`: `local`, `lan` or `wan`
    /// - `_BALANCE`: `even`, `rendezvous`, `sticky` or `off`
    /// - `_PEERS`: separated by commas, semicolons or whitespace, like the subnets in `_NET`
    /// - `_LABELS`: as in `zone=a,disk=ssd`, separated only by commas; replaces all earlier labels
    /// - `_BROADCAST`, `_OWN_THREAD`: `true` or `false`; also `yes`, `on`, `1` and `no`, `off`, `0`
    /// - `_STOP_GRACE`, `_CONVERGE_TIMEOUT`, `_LEAVE_TIMEOUT`, `_STALL_TIMEOUT`: a duration such as `5s` or `1m 30s`,
    ///   or a number of milliseconds, which logs a warning
    /// - for the [monitor](Config::monitor): `_MONITOR` (`true` or `false`), `_MONITOR_INTERVAL` (a duration),
    ///   `_MONITOR_HISTORY`, `_MONITOR_CPU_WEIGHT`, `_MONITOR_MEMORY_WEIGHT`
    /// - for [security](Config::security): `_KEYS` or `_KEY` (separated by commas), `_KEY_FILE`, `_KEY_MODE` (`require`
    ///   or `prefer`); an empty key or file name is an error
    /// - for the [recorder](Config::recorder): `_RECORD` (a file), `_RECORD_MAX_BYTES`, `_RECORD_HASH_VALUES`,
    ///   `_STORY_DIR`
    /// - `_ROLES`, `_DISCOVERY`, `_TIMING`: inline TOML on one line, such as `UNISONO_ROLES='[{ name = "gate-1", kind =
    ///   "gate" }]'`; each replaces all earlier values
    /// - for [`founding`](Self::founding): `_FOUNDING_WAIT`, `_FOUNDING_WAIT_FOR_DISKS`, `_FOUNDING_JOIN_ONLY`,
    ///   `_FOUNDING_NON_VOTING`, `_FOUNDING_MIN_NODES`, `_FOUNDING_CONFIRM_ALONE`
    /// - for [`storage`](Self::storage): `_STORAGE_DATA_DIR`, `_STORAGE_COMMIT_INTERVAL`, `_STORAGE_ADOPT_STALE`,
    ///   `_STORAGE_DETACH`
    /// - for each other field of `Settings`, its name in upper case, such as `_DECLARATIVE_ROLES`
    ///
    /// Other variables that begin with `UNISONO_` are logged and ignored, because orchestrators set some of their own.
    /// So is `UNISONO_PORT=tcp://10.0.0.1:4871`, which Kubernetes sets for a Service named `unisono`.
    ///
    /// # Errors
    ///
    /// Returns a [`ConfigError`], usually [`ConfigError::Variable`], if a variable's value cannot be parsed.
    ///
    /// # Examples
    ///
    /// ```
    /// use unisono::config::Settings;
    ///
    /// let variables = [("UNISONO_NODE", "larry"), ("UNISONO_FOUNDING_MIN_NODES", "3"), ("HOME", "/root")];
    /// let settings = Settings::default().with_env(variables)?;
    /// assert_eq!(settings.config.node.as_deref(), Some("larry"));
    /// assert_eq!(settings.founding.min_nodes, 3);
    /// # Ok::<(), unisono::error::ConfigError>(())
    /// ```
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
