//! Reads `UNISONO_*` variables, however their values are spelt.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::str::FromStr;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::document::{ENV_PREFIX, describe_missing_unit, parse_toml_table, refuse_missing_units, take_toml_value};
use crate::configuration::error::ConfigError;
use crate::configuration::node_config::Preset;
use crate::configuration::security::redact_secret_keys;
use crate::encryption::{Key, KeySet, Mode};
use crate::time::span;
use crate::util::log::log;
use crate::util::text::{BOM, Escaped, excerpt, strip_quotes};

/// A variable that has the prefix.
pub(super) struct EnvVariable<'a> {
    pub(super) name: &'a str,
    /// The name without the prefix.
    pub(super) key: &'a str,
    /// The value without the white space around it.
    raw: &'a str,
    /// The value without quotes around it either. The env files of Docker and the lists of Compose pass them on.
    pub(super) value: &'a str,
}

/// Calls `set` with each variable that has the prefix and is not empty.
pub(super) fn read_env_variables<N: AsRef<OsStr>, V: AsRef<OsStr>>(
    variables: impl IntoIterator<Item = (N, V)>,
    mut set: impl FnMut(&EnvVariable<'_>) -> Result<(), ConfigError>,
) -> Result<(), ConfigError> {
    let is_padding = |letter: char| letter.is_whitespace() || letter == BOM;
    for (name, value) in variables {
        let Some(name) = name.as_ref().to_str() else { continue };
        let meant = name.trim_matches(is_padding).to_ascii_uppercase();
        let Some(key) = meant.strip_prefix(ENV_PREFIX) else { continue };
        if name != meant {
            log!(warn, "the environment variable {:?} is ignored; rename it to {:?}", excerpt(name), excerpt(&meant));
            continue;
        }
        let value = value.as_ref().to_string_lossy();
        let raw = value.trim_matches(is_padding);
        let value = strip_quotes(raw).trim();
        // An empty key is probably a secret that was not filled in. The node must not run unprotected then.
        if !value.is_empty() || ["KEYS", "KEY", "KEY_FILE"].contains(&key) {
            set(&EnvVariable { name, key, raw, value })?;
        }
    }
    Ok(())
}

impl EnvVariable<'_> {
    pub(super) fn keys(&self, field: &'static str) -> Result<Vec<Key>, ConfigError> {
        KeySet::parse(self.value).map_err(|why| ConfigError::Key { field, why })
    }

    /// Kubernetes sets `<SERVICE>_PORT=tcp://10.0.0.1:4870` in every container of the namespace of a service.
    pub(super) fn is_service_link(&self) -> bool {
        self.name.ends_with("_PORT") && ["tcp://", "udp://", "sctp://"].iter().any(|it| self.value.starts_with(it))
    }

    fn has_comment(&self) -> bool {
        self.raw.contains(" #") || self.raw.contains("\t#")
    }

    /// A name, with its quotes: without them, the node would not be in the cluster of nodes that keep them.
    pub(super) fn verbatim(&self) -> String {
        if self.raw != self.value || self.has_comment() {
            let (name, raw) = (self.name, excerpt(self.raw));
            log!(
                warn,
                "{}: quotes and comments are treated as part of the name {raw:?}; remove them if that is unintended",
                Escaped(name)
            );
        }
        self.raw.to_owned()
    }

    /// A number, or a word in any case.
    pub(super) fn parse<T: FromStr>(&self, wanted: &'static str) -> Result<T, ConfigError> {
        self.value.to_ascii_lowercase().parse().map_err(|_| self.error(wanted))
    }

    pub(super) fn boolean(&self) -> Result<bool, ConfigError> {
        match self.value.to_ascii_lowercase().as_str() {
            "true" | "yes" | "on" | "1" => Ok(true),
            "false" | "no" | "off" | "0" => Ok(false),
            _ => Err(self.error("`true` or `false`")),
        }
    }

    pub(super) fn weight(&self) -> Result<f64, ConfigError> {
        self.value
            .parse()
            .ok()
            .filter(|weight: &f64| !weight.is_nan())
            .ok_or_else(|| self.error("a number such as 0.5"))
    }

    pub(super) fn duration(&self) -> Result<Duration, ConfigError> {
        if let Ok(number @ 1..) = self.value.parse() {
            return Err(ConfigError::MissingUnits { problems: vec![describe_missing_unit(self.name, number)] });
        }
        span::parse_duration(self.value).ok_or_else(|| self.error(span::EXPECTED_DURATION_FORMAT))
    }

    /// Labels, as in `zone=a,disk=ssd`. Only commas separate them, because a value may hold spaces.
    pub(super) fn labels(&self) -> Result<BTreeMap<String, String>, ConfigError> {
        let wrong = || self.error("a list of labels such as `zone=a,disk=ssd`, with each name used once");
        let mut labels = BTreeMap::new();
        for part in self.value.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            let (label, value) = part.split_once('=').ok_or_else(wrong)?;
            let (label, value) = (label.trim(), value.trim());
            if label.is_empty() || value.is_empty() || labels.insert(label.to_owned(), value.to_owned()).is_some() {
                return Err(wrong());
            }
            if let Some(several) = respell_as_several_labels(value) {
                let (name, one, several) = (self.name, excerpt(part), excerpt(&format!("{label}={several}")));
                log!(warn, "{}: {one:?} is parsed as one label; for several labels, write {several:?}", Escaped(name));
            }
        }
        Ok(labels)
    }

    /// A value that is written as in TOML.
    pub(super) fn toml<T: Serialize + DeserializeOwned>(&self) -> Result<T, ConfigError> {
        let text = format!("{} = {}", self.name, self.value);
        let wrong = |message| ConfigError::Toml { key: self.name.to_owned(), message };
        let name_variable = |error| match error {
            ConfigError::Toml { message, .. } => wrong(message),
            other => other,
        };
        let mut table = parse_toml_table(&text).map_err(name_variable)?;
        let read: Option<T> = take_toml_value(&text, &mut table, self.name).map_err(name_variable)?;
        let read = read.filter(|_| table.get_ref().is_empty());
        let read = read.ok_or_else(|| wrong(format!("{} has more than one value", self.name)))?;
        let mut document = serde_json::Value::Null;
        document[self.name] = serde_json::to_value(&read).unwrap_or_default();
        refuse_missing_units(&text, &document)?;
        Ok(read)
    }

    fn error(&self, wanted: &'static str) -> ConfigError {
        let hint = if self.has_comment() { " (in an env file, a comment must be on its own line)" } else { "" };
        let value = excerpt(&redact_secret_keys(self.raw));
        ConfigError::Variable { variable: self.name.to_owned(), value, wanted, hint }
    }
}

/// `a,disk=ssd` for the value `a disk=ssd`. `None` if the value does not look as if it held further labels.
fn respell_as_several_labels(value: &str) -> Option<String> {
    let is_separator = |letter: char| letter.is_whitespace() || letter == ';';
    let (before, last) = value.rsplit_once('=')?;
    let pieces = before.split('=').map(|piece| match piece.trim().rsplit_once(is_separator) {
        Some((value, label)) => format!("{},{label}", value.trim_end_matches(is_separator)),
        None => piece.trim().to_owned(),
    });
    let respelt = pieces.chain([last.trim().to_owned()]).collect::<Vec<_>>().join("=");
    respelt.contains(',').then_some(respelt)
}

impl FromStr for Mode {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "require" => Ok(Self::Require),
            "prefer" => Ok(Self::Prefer),
            "off" => Ok(Self::Off),
            _ => Err("unknown security mode; use `require`, `prefer` or `off`"),
        }
    }
}

impl FromStr for Preset {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "local" => Ok(Self::Local),
            "lan" => Ok(Self::Lan),
            "wan" => Ok(Self::Wan),
            _ => Err("unknown preset; use `local`, `lan` or `wan`"),
        }
    }
}
