//! [`SecurityConfig`]: where the keys of a node come from.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::error::ConfigError;
use crate::encryption::{Key, KeyError, KeySet, Mode};
use crate::util::text::{InvalidText, read_text_file};

/// Maximum length of a key file, in bytes.
const MAX_KEY_FILE_BYTES: usize = 16 << 10;

/// A node's cluster keys and encryption mode: the `[security]` table of a TOML file. See [`security`](crate::security).
///
/// # Examples
///
/// ```toml
/// [security]
/// key_file = "/run/secrets/unisono"    # or: keys = ["${CLUSTER_KEY}"]
/// mode = "require"
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SecurityConfig {
    /// Up to four cluster keys in order of preference, each 32 random bytes in base64. Default: none. Outside
    /// loopback, a node needs a key, unless `mode` is `off`.
    #[serde(deserialize_with = "non_empty_keys", skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<Key>,
    /// A file with one cluster key per line, as an alternative to `keys`. `#` starts a comment. The node requires the
    /// file at startup, and reloads it every 10 s. Default: none.
    pub key_file: Option<PathBuf>,
    /// Whether the node also communicates, unencrypted, with nodes that have no key. Default:
    /// [`require`](Mode::Require). With `require` or `prefer`, the node never starts without a key. `off` states that
    /// the network is trusted, and is an error beside a key.
    pub mode: Option<Mode>,
}

impl SecurityConfig {
    /// Copies the mode and the keys from `earlier`, where `self` does not set them.
    pub(crate) fn fill_unset_from(&mut self, earlier: Self) {
        self.mode = self.mode.or(earlier.mode);
        if self.keys.is_empty() && self.key_file.is_none() {
            (self.keys, self.key_file) = (earlier.keys, earlier.key_file);
        }
    }

    /// The keys at the start. Reads the file.
    pub(super) fn load_key_set(&self, cluster: &str) -> Result<KeySet, ConfigError> {
        let empty = KeySet::empty(cluster).with_mode(self.mode.unwrap_or_default());
        let keys = match &self.key_file {
            None if self.keys.is_empty() && matches!(self.mode, None | Some(Mode::Off)) => return Ok(empty),
            _ if self.mode == Some(Mode::Off) => {
                return Err(ConfigError::Key { field: "security.mode", why: KeyError::ModeOff });
            }
            None => self.keys.clone(),
            Some(path) if self.keys.is_empty() => read_key_file(path)?,
            Some(_) => return Err(ConfigError::KeysAndFile),
        };
        empty.with_keys(keys).map_err(|why| ConfigError::Key { field: "security.keys", why })
    }
}

/// An empty list is probably a secret that was not filled in.
fn non_empty_keys<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<Key>, D::Error> {
    let checked = KeySet::default().with_keys(Vec::deserialize(deserializer)?);
    checked.map(|set| set.keys().to_vec()).map_err(serde::de::Error::custom)
}

/// Reads and checks a key file. This blocks.
pub(crate) fn read_key_file(path: &Path) -> Result<Vec<Key>, ConfigError> {
    let error = |why: String| {
        let is_key = path.to_str().is_some_and(|path| KeySet::parse(path).is_ok());
        ConfigError::KeyFile { path: if is_key { "(a key, not a path)".into() } else { path.to_owned() }, why }
    };
    let text = read_text_file(path, MAX_KEY_FILE_BYTES, InvalidText::Replace)
        .map_err(|why| error(format!("{why}; specify the path of a readable file with one base64 key per line")))?;
    KeySet::parse(&text).map_err(|why| {
        let has_fault = |line: &str| why != KeyError::Empty && KeySet::parse(line).is_err_and(|other| other == why);
        match text.lines().position(has_fault) {
            Some(index) => error(format!("line {}: {why}", index + 1)),
            None => error(why.to_string()),
        }
    })
}

/// Hides what may be a key, or most of one, in a message that quotes the configuration.
#[cfg(feature = "config")]
pub(super) fn redact_secret_keys(message: &str) -> String {
    let is_other = |letter: char| !letter.is_ascii_alphanumeric() && !"+/".contains(letter);
    let hide = |piece: &str| {
        let (word, rest) = piece.split_at(piece.trim_end_matches(is_other).len());
        let may_be_key = word.len() >= 16 && word.contains(|letter: char| letter.is_ascii_uppercase());
        if may_be_key { "*".repeat(word.len()) + rest } else { piece.to_owned() }
    };
    message.split_inclusive(is_other).map(hide).collect()
}
