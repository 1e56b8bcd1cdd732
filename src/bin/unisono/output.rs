//! Standard output: JSON, or text for a person.

use std::io::{self, Write};

use serde_json::Value;

pub(crate) type CliError = Box<dyn std::error::Error + Send + Sync>;
pub(crate) type Done = Result<(), CliError>;

#[derive(Clone, Copy)]
pub(crate) struct Printer {
    pub(crate) json: bool,
}

impl Printer {
    pub(crate) fn print<T: ToString>(self, value: &Value, in_words: impl FnOnce(&Value) -> T) -> Done {
        let line = if self.json { harmless_json(value) } else { harmless(&in_words(value).to_string()) };
        Ok(writeln!(io::stdout(), "{}", line.trim_end())?)
    }
}

/// Names and messages come from other nodes, and must not control the terminal.
pub(crate) fn harmless(text: &str) -> String {
    text.replace(|letter: char| letter.is_control() && letter != '\n', "\u{fffd}")
}

/// JSON escapes only the control characters of ASCII by itself.
fn harmless_json(value: &Value) -> String {
    let escaped =
        |letter: char| if letter.is_control() { format!("\\u{:04x}", u32::from(letter)) } else { letter.into() };
    value.to_string().chars().map(escaped).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn json_cannot_control_the_terminal() {
        assert_eq!(super::harmless_json(&"\u{9b}\u{1b}ä".into()), r#""\u009b\u001bä""#);
    }
}
