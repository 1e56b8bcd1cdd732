//! The warning about a `UNISONO_*` variable that is no setting.

use super::document::ENV_PREFIX;
use super::variable_table::{VARIABLES, VARIABLES_OF_TOOLS};
use crate::configuration::node_config::Config;
use crate::util::log::log;
use crate::util::suggest::closest_name;
use crate::util::text::{Escaped, excerpt};

/// Call this when all variables are applied. Returns the warnings.
pub(super) fn warn_of_unknown_variables(keys: &[String], config: &Config) -> Vec<String> {
    let has_key = !config.security.keys.is_empty() || config.security.key_file.is_some();
    let warnings: Vec<_> = keys.iter().map(|key| warning(key, has_key)).collect();
    for warning in &warnings {
        log!(warn, "{}", Escaped(warning));
    }
    warnings
}

fn warning(key: &str, has_key: bool) -> String {
    let name = excerpt(&format!("{ENV_PREFIX}{key}"));
    let is_about_keys = key.contains("KEY") || key.starts_with("SECURITY");
    let effect = if is_about_keys && !has_key { ", and no cluster key is configured" } else { "" };
    let remedy =
        intended(key).map_or("check its spelling".to_owned(), |key| format!("did you mean {ENV_PREFIX}{key}?"));
    format!("{name} is not a setting and is ignored{effect}; {remedy}")
}

/// Only some variables begin with the name of their table, so users add one or leave it out.
fn intended(key: &str) -> Option<&'static str> {
    let key =
        key.strip_prefix("SECURITY_").or(key.strip_prefix("CLUSTER_").filter(|it| it.contains("KEY"))).unwrap_or(key);
    let mut known: Vec<_> = VARIABLES.iter().map(|variable| variable.name).chain(VARIABLES_OF_TOOLS).collect();
    known.sort_unstable();
    let lacks_table = |name: &&str| name.split_once('_').is_some_and(|(_, rest)| rest == key);
    known.iter().copied().find(lacks_table).or_else(|| closest_name(key, known))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_intended_variable_is_named() {
        let guesses = ["SECURITY_KEYS", "SECURITY_MODE", "DATA_DIR", "PEER", "COLOUR", "CLUSTER_KEY"];
        assert_eq!(
            guesses.map(intended),
            [Some("KEYS"), Some("KEY_MODE"), Some("STORAGE_DATA_DIR"), Some("PEERS"), None, Some("KEY")]
        );
        assert!(
            warning("SECURITY_KEY_FILE", false)
                .ends_with("no cluster key is configured; did you mean UNISONO_KEY_FILE?")
        );
        assert!(warning("SECURITY_KEY_FILE", true).ends_with("is ignored; did you mean UNISONO_KEY_FILE?"));
    }
}
