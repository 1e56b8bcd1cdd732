//! Reads a configuration from a TOML file and from the environment.
//!
//! ```text
//!   defaults ◀─ TOML file ◀─ UNISONO_* variables ◀─ calls on the builder        the later one wins
//! ```

mod document;
mod loaded_texts;
mod substitution;
mod unknown_variables;
pub(super) mod variable_table;
mod variables;

use std::ffi::OsStr;
use std::path::Path;

use super::error::{ConfigError, MAX_TOML_BYTES};
use super::settings::Settings;
use crate::util::text::{InvalidText, read_text_file};
use document::{deserialize_toml_table, parse_toml_table, refuse_missing_units, take_toml_value};
use loaded_texts::check_loaded_texts;
use substitution::substitute_variables;
use unknown_variables::warn_of_unknown_variables;
use variable_table::apply_to_settings;
use variables::read_env_variables;

impl Settings {
    /// Parses settings from a TOML string of at most 2 MiB.
    ///
    /// The keys are the fields of [`Config`](crate::Config) and the other fields of `Settings`. Missing keys keep their
    /// defaults. To validate the values, call [`check`](Self::check).
    ///
    /// # Errors
    ///
    /// - [`ConfigError::Toml`] for invalid TOML, an unknown key or a value of the wrong type.
    /// - [`ConfigError::MissingUnits`] if a duration other than 0 has no unit.
    /// - [`ConfigError::Text`] if a name or a path has a control character, a leading `$`, or white space around it.
    /// - [`ConfigError::TomlTooLong`] if the string exceeds the size limit.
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
    ///     security.key_file = "/etc/parking/cluster.key"
    ///
    ///     [founding]
    ///     min_nodes = 2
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
        // An error in a flattened field would not name its line, so each field is read apart.
        let mut table = parse_toml_table(text)?;
        let default = Self::default();
        let settings = Self {
            cordoned: take_toml_value(text, &mut table, "cordoned")?.unwrap_or(default.cordoned),
            declarative_roles: take_toml_value(text, &mut table, "declarative_roles")?
                .unwrap_or(default.declarative_roles),
            founding: take_toml_value(text, &mut table, "founding")?.unwrap_or(default.founding),
            storage: take_toml_value(text, &mut table, "storage")?.unwrap_or(default.storage),
            config: deserialize_toml_table(text, table)?,
            ignored_variables: default.ignored_variables,
        };
        refuse_missing_units(text, &settings)?;
        check_loaded_texts(&Self::default(), &settings)?;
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
        let path = path.as_ref();
        let text = read_text_file(path, MAX_TOML_BYTES, InvalidText::Refuse)
            .map_err(|error| ConfigError::File { path: path.to_owned(), why: error.to_string() })?;
        let text = substitute_variables(&text, |name| std::env::var_os(name));
        text.and_then(|text| Self::from_toml_str(&text)).map_err(|error| match error {
            ConfigError::Toml { key, message } => {
                ConfigError::Toml { key, message: format!("{}: {message}", path.display()) }
            }
            other => other,
        })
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
    /// - `_STOP_GRACE`, `_CONVERGE_TIMEOUT`, `_LEAVE_TIMEOUT`, `_STALL_TIMEOUT`: a duration such as `5s` or `1m 30s`
    /// - for the [monitor](crate::Config::monitor): `_MONITOR` (`true` or `false`), `_MONITOR_INTERVAL` (a duration),
    ///   `_MONITOR_HISTORY`, `_MONITOR_CPU_WEIGHT`, `_MONITOR_MEMORY_WEIGHT`
    /// - for [security](crate::Config::security): `_KEYS` or `_KEY` (separated by commas), `_KEY_FILE`, `_KEY_MODE`
    ///   (`require`, `prefer` or `off`); an empty key or file name is an error
    /// - for the [recorder](crate::Config::recorder): `_RECORD` (a file), `_RECORD_MAX_BYTES`, `_RECORD_HASH_VALUES`,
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
    /// Returns a [`ConfigError`], usually [`ConfigError::Variable`], if a variable's value cannot be parsed. Durations,
    /// names and paths are checked as in [`from_toml_str`](Self::from_toml_str).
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
        let before = self.clone();
        let mut unknown = Vec::new();
        let mut without_unit = Vec::new();
        read_env_variables(variables, |variable| match apply_to_settings(&mut self, variable, &mut unknown) {
            Err(ConfigError::MissingUnits { problems }) => {
                without_unit.extend(problems);
                Ok(())
            }
            applied => applied,
        })?;
        let warnings = warn_of_unknown_variables(&unknown, &self.config);
        self.ignored_variables.0.extend(warnings);
        if !without_unit.is_empty() {
            return Err(ConfigError::MissingUnits { problems: without_unit });
        }
        check_loaded_texts(&before, &self)?;
        Ok(self)
    }
}

#[cfg(test)]
mod tests;
