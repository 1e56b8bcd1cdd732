//! Standard output: JSON, or text for a person.

use std::io::{self, Write};

use serde_json::Value;
use unisono::internal::text::{Escaped, is_control_or_direction};

pub(crate) type CliError = Box<dyn std::error::Error + Send + Sync>;
pub(crate) type CliResult = Result<(), CliError>;

#[derive(Clone, Copy)]
pub(crate) struct CliOutputPrinter {
    pub(crate) json: bool,
}

impl CliOutputPrinter {
    pub(crate) fn print<T: ToString>(self, value: &Value, in_words: impl FnOnce(&Value) -> T) -> CliResult {
        let line = if self.json { json_for_terminal(value) } else { sanitize_lines(&in_words(value).to_string()) };
        Ok(writeln!(io::stdout(), "{}", line.trim_end())?)
    }

    /// Writes to standard error, so that the output stays what scripts expect.
    pub(crate) fn print_warning(self, text: &str) {
        self.print_to_stderr("warning", text, &format!("warning: {}", sanitize_for_terminal(text)));
    }

    pub(crate) fn print_hint(self, text: &str) {
        self.print_to_stderr("hint", text, &format!("hint: {text}"));
    }

    /// As [`print`](Self::print), to standard error: standard output carries a file.
    pub(crate) fn print_beside_file(self, value: &Value, in_words: &str) {
        let line = if self.json { json_for_terminal(value) } else { sanitize_for_terminal(in_words) };
        let _ = writeln!(io::stderr(), "{line}");
    }

    /// Only an error in the settings has several lines: it quotes the file.
    pub(crate) fn print_error(self, why: &CliError) {
        let sanitize = if why.is::<unisono::error::ConfigError>() { sanitize_lines } else { sanitize_for_terminal };
        let text = why.to_string();
        self.print_to_stderr("error", &text, &sanitize(&text));
    }

    fn print_to_stderr(self, field: &str, exact: &str, in_words: &str) {
        let line = if self.json {
            json_for_terminal(&serde_json::json!({ field: exact }))
        } else {
            format!("unisono: {in_words}")
        };
        let _ = writeln!(io::stderr(), "{line}");
    }
}

/// A text on one line. Names and messages come from other nodes, and must not control the terminal.
pub(crate) fn sanitize_for_terminal(text: &str) -> String {
    Escaped(text).to_string()
}

/// For a text whose line ends are its own: the names in it are on one line already.
fn sanitize_lines(text: &str) -> String {
    text.split('\n').map(sanitize_for_terminal).collect::<Vec<_>>().join("\n")
}

/// JSON escapes only the control characters of ASCII by itself.
pub(crate) fn json_for_terminal(value: &Value) -> String {
    let escaped = |letter: char| {
        if is_control_or_direction(letter) { format!("\\u{:04x}", u32::from(letter)) } else { letter.into() }
    };
    value.to_string().chars().map(escaped).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn json_cannot_control_the_terminal() {
        assert_eq!(super::json_for_terminal(&"\u{9b}\u{1b}ä".into()), r#""\u009b\u001bä""#);
    }
}
