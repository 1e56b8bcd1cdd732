//! Parses a TOML text, from a file or a variable, and words its errors.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::configuration::error::{ConfigError, MAX_TOML_BYTES};
use crate::configuration::hint::{lookalike_hint, toml_error_hint};
use crate::configuration::security::redact_secret_keys;
use crate::time::format_duration;
use crate::util::text::{BOM, elide_middle, excerpt};

/// The prefix of all environment variables.
pub(super) const ENV_PREFIX: &str = "UNISONO_";

/// Maximum length of a line of a message, in bytes. The list of all known keys fits.
const MAX_MESSAGE_LINE_BYTES: usize = 600;

/// Maximum length of the message of the parser, in bytes.
const MAX_MESSAGE_BYTES: usize = 1_500;

/// The settings whose value is one of a few words, in any case.
const CHOICE_SETTINGS: [(&str, &[&str]); 9] = [
    ("preset", &[]),
    ("balance", &[]),
    ("security", &["mode"]),
    ("roles", &["partition"]),
    ("roles", &["handover"]),
    ("discovery", &["kind"]),
    ("discovery", &["records"]),
    ("discovery", &["source"]),
    ("discovery", &["address"]),
];

pub(super) fn check_toml_size(text: &str) -> Result<(), ConfigError> {
    if text.len() > MAX_TOML_BYTES { Err(ConfigError::TomlTooLong) } else { Ok(()) }
}

pub(super) fn parse_toml_table(text: &str) -> Result<Spanned<DeTable<'_>>, ConfigError> {
    check_toml_size(text)?;
    let mut table = DeTable::parse(text).map_err(|error| toml_error(text, error))?;
    for (key, value) in table.get_mut().iter_mut() {
        let key = key.get_ref().trim_start_matches(ENV_PREFIX);
        for (_, path) in CHOICE_SETTINGS.iter().filter(|(first, _)| first.eq_ignore_ascii_case(key)) {
            lowercase_choice(value.get_mut(), path);
        }
    }
    Ok(table)
}

fn lowercase_choice(value: &mut DeValue<'_>, path: &[&str]) {
    match (value, path) {
        (DeValue::Array(items), _) => items.iter_mut().for_each(|item| lowercase_choice(item.get_mut(), path)),
        (DeValue::Table(table), [key, rest @ ..]) => {
            if let Some(value) = table.get_mut(*key) {
                lowercase_choice(value.get_mut(), rest);
            }
        }
        // Only a word: a message hides a misplaced cluster key by its capitals.
        (DeValue::String(text), []) if text.bytes().all(|byte| byte.is_ascii_alphabetic() || b"_+".contains(&byte)) => {
            text.to_mut().make_ascii_lowercase();
        }
        _ => {}
    }
}

/// Reads a value from a table of this text.
pub(super) fn deserialize_toml_table<T: DeserializeOwned>(
    text: &str,
    table: Spanned<DeTable<'_>>,
) -> Result<T, ConfigError> {
    T::deserialize(toml::Deserializer::from(table)).map_err(|error| toml_error(text, error))
}

/// Removes a key from a table of this text, and reads its value.
pub(super) fn take_toml_value<T: DeserializeOwned>(
    text: &str,
    table: &mut Spanned<DeTable<'_>>,
    key: &str,
) -> Result<Option<T>, ConfigError> {
    let read = table.get_mut().remove(key).map(|value| T::deserialize(toml::de::ValueDeserializer::from(value)));
    read.transpose().map_err(|error| toml_error(text, error))
}

pub(super) fn toml_error(text: &str, mut error: toml::de::Error) -> ConfigError {
    error.set_input(Some(text));
    let line = error.span().map_or("", |span| line_at_offset(text, span.start));
    let key = toml_key_of_line(line);
    // Keys are hidden first: the rest of one that was cut would not be recognized.
    let said = redact_secret_keys(&error.to_string());
    // A mark under a line that was shortened would point to the wrong place.
    let is_long_mark = |line: &str| line.len() > MAX_MESSAGE_LINE_BYTES && line.bytes().all(|it| b" |^".contains(&it));
    let lines = said.lines().filter(|line| !is_long_mark(line)).map(|line| elide_middle(line, MAX_MESSAGE_LINE_BYTES));
    let said = elide_middle(lines.collect::<Vec<_>>().join("\n").trim_end(), MAX_MESSAGE_BYTES);
    let message = said + &toml_error_hint(key, error.message()) + &lookalike_hint(line);
    ConfigError::Toml { key: excerpt(&redact_secret_keys(key)), message }
}

/// The line that contains this byte, without the byte order mark of the text.
fn line_at_offset(text: &str, byte: usize) -> &str {
    let before = text.get(..byte).unwrap_or(text);
    let start = before.rfind('\n').map_or(0, |newline| newline + 1);
    let line = text[start..].lines().next().unwrap_or_default();
    if start == 0 { line.strip_prefix(BOM).unwrap_or(line) } else { line }
}

/// For a header such as `[[roles]]`, the key is the name of the table.
fn toml_key_of_line(line: &str) -> &str {
    let key = line.split('=').next().unwrap_or_default();
    key.trim_matches(|c: char| c.is_whitespace() || "[]\"'".contains(c))
}

/// Refuses the durations that `text` gives without a unit. `parsed` was read from the text.
///
/// A number was a duration if `parsed` writes it with a unit. So this needs no list of settings, and `Deserialize`
/// still reads the numbers in recordings.
pub(super) fn refuse_missing_units(text: &str, parsed: &impl Serialize) -> Result<(), ConfigError> {
    let (Ok(written), Ok(parsed)) = (DeTable::parse(text), serde_json::to_value(parsed)) else { return Ok(()) };
    let mut found = BTreeMap::new();
    find_missing_units(&DeValue::Table(written.into_inner()), &parsed, &mut Vec::new(), &mut found);
    let problems: Vec<_> = found.iter().map(|(setting, number)| describe_missing_unit(setting, *number)).collect();
    if problems.is_empty() { Ok(()) } else { Err(ConfigError::MissingUnits { problems }) }
}

pub(super) fn describe_missing_unit(setting: &str, number: u64) -> String {
    format!("{setting}: {number} has no unit; write '{number}ms' for milliseconds, or '{number}s' for seconds")
}

fn find_missing_units<'a>(
    written: &'a DeValue<'_>,
    parsed: &Value,
    path: &mut Vec<&'a str>,
    found: &mut BTreeMap<String, u64>,
) {
    let number = match written {
        DeValue::Table(table) => {
            for (key, value) in table.iter() {
                let key: &str = key.get_ref();
                path.push(key);
                find_missing_units(value.get_ref(), &parsed[key], path, found);
                path.pop();
            }
            None
        }
        DeValue::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                find_missing_units(item.get_ref(), &parsed[index], path, found);
            }
            None
        }
        DeValue::Integer(number) => u64::from_str_radix(number.as_str(), number.radix()).ok(),
        DeValue::String(text) => text.trim().parse().ok(),
        _ => None,
    };
    if let Some(millis @ 1..) = number
        && *parsed == format_duration(Duration::from_millis(millis))
    {
        found.entry(path.join(".")).or_insert(millis);
    }
}
