//! Names and paths that a file or a variable has mangled. They would be valid, and name something else than was meant.

use std::borrow::Cow;

use crate::configuration::error::ConfigError;
use crate::configuration::security::redact_secret_keys;
use crate::configuration::settings::Settings;
use crate::util::text::excerpt;

/// Checks the names and paths of `loaded` that were not in the settings before.
pub(super) fn check_loaded_texts(before: &Settings, loaded: &Settings) -> Result<(), ConfigError> {
    let before = names_and_paths(before);
    for (field, text) in names_and_paths(loaded).into_iter().filter(|text| !before.contains(text)) {
        let why = if text.contains(char::is_control) {
            "contains a control character; in TOML, put a Windows path in single quotes"
        } else if text.starts_with('$') {
            "begins with `$`, but no variable was substituted; write the value itself, or ${NAME} in a file"
        } else if text.trim() != text {
            "begins or ends with white space; remove it"
        } else {
            continue;
        };
        // A key may have been put in the place of its file.
        let value = if field == "security.key_file" { redact_secret_keys(&text) } else { text.into_owned() };
        return Err(ConfigError::Text { field, value: excerpt(&value), why });
    }
    Ok(())
}

fn names_and_paths(Settings { config, storage, .. }: &Settings) -> Vec<(&'static str, Cow<'_, str>)> {
    let labels = config.labels.iter().flat_map(|(label, value)| [("labels", label), ("labels", value)]);
    let names = [("cluster", &config.cluster)].into_iter().chain(config.node.iter().map(|node| ("node", node)));
    let paths = [
        ("storage.data_dir", &storage.data_dir),
        ("security.key_file", &config.security.key_file),
        ("recorder.file", &config.recorder.file),
        ("recorder.story_dir", &config.recorder.story_dir),
    ];
    let paths = paths.into_iter().filter_map(|(field, path)| Some((field, path.as_ref()?.to_string_lossy())));
    names.chain(labels).map(|(field, name)| (field, name.into())).chain(paths).collect()
}
