//! Suggestions for a wrong line of a configuration.

use super::settings::Settings;
use crate::util::suggest::closest_name;
use crate::util::text::BOM;

/// What to write instead, given the key on the line and the message of the parser. Empty if there is nothing to add.
pub(super) fn toml_error_hint(key: &str, message: &str) -> String {
    if let Some((_, names)) = message.split_once("unknown field `") {
        // The message names the unknown field first, then the known ones.
        let mut names = names.split('`').step_by(2);
        let unknown = names.next();
        let mut known: Vec<_> = names.collect();
        let is_top_level = known.contains(&"cluster");
        if is_top_level && ["data_dir", "adopt_stale", "detach", "commit_interval"].contains(&key) {
            return "\nmove this key into the `[storage]` table".to_owned();
        }
        // The parser knows only the keys of `Config`.
        let settings = serde_json::to_value(Settings::default()).unwrap_or_default();
        let mut top_level_keys = settings.as_object().into_iter().flatten().map(|(key, _)| key.as_str());
        if is_top_level {
            known.extend(top_level_keys);
        } else if let Some(setting) = top_level_keys.find(|setting| Some(*setting) == unknown) {
            return format!("\n`{setting}` is a top-level key; move it up, above the first table");
        }
        let meant = unknown.and_then(|unknown| closest_name(unknown, known));
        return meant.map_or_else(String::new, |meant| format!("\ndid you mean `{meant}`?"));
    }
    match key {
        "roles" if message.contains("expected a sequence") => "\nwrite `[[roles]]` above each role",
        "discovery" if message.contains("expected a sequence") => "\nwrite `[[discovery]]` above each strategy",
        "partition" if message.contains("variant") => "\nvalid values are \"overlap\", \"majority\" and { quorum = 3 }",
        _ if is_quoted_scalar(message) => "\nwrite the value without quotes",
        _ => "",
    }
    .to_owned()
}

/// Whether the message refuses a text that would be right as a number or a boolean.
fn is_quoted_scalar(message: &str) -> bool {
    let found = message.strip_prefix("invalid type: string \"").and_then(|rest| rest.split_once("\", expected "));
    match found {
        Some((text, "u8" | "u16" | "u32" | "u64" | "usize" | "f64")) => text.parse::<f64>().is_ok(),
        Some((text, "a boolean")) => text.parse::<bool>().is_ok(),
        _ => false,
    }
}

/// Names a character of the line that only looks like the syntax of TOML, as web pages and word processors write it.
/// Empty if there is none.
pub(super) fn lookalike_hint(line: &str) -> String {
    let hint = |letter: char| {
        let (what, remedy) = match letter {
            '‘' | '’' | '“' | '”' | '„' => ("a typographic quote", "write \" instead"),
            '\u{200b}'..='\u{200f}' | '\u{2060}' | BOM => ("an invisible character", "delete it"),
            _ if letter.is_whitespace() && !letter.is_ascii() => ("a non-ASCII space", "write a plain space instead"),
            _ => return None,
        };
        Some(format!("\nthe line has {what}, U+{:04X}; {remedy}", u32::from(letter)))
    };
    line.chars().find_map(hint).unwrap_or_default()
}
