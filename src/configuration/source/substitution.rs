//! Replaces `${NAME}` in a TOML text by the value of an environment variable.
//!
//! A value is data: it cannot end its string or add a key. So the scanner follows the strings and comments of the text.
//! A TOML parser cannot do that, because `port = ${PORT}` is not TOML yet.

use std::ffi::OsString;
use std::fmt::Write as _;

use toml::de::DeValue;

use super::document::check_toml_size;
use crate::configuration::error::ConfigError;
use crate::util::text::excerpt;

/// How deep defaults may be nested, as in `${A:-${B:-c}}`.
const MAX_DEFAULT_DEPTH: usize = 8;

/// Replaces the variables outside of comments. `lookup` gives the value of a variable.
pub(super) fn substitute_variables(
    text: &str,
    lookup: impl Fn(&str) -> Option<OsString>,
) -> Result<String, ConfigError> {
    let mut scanner =
        SubstitutionScanner { lookup, output: String::new(), context: TomlContext::Bare, expects_value: false };
    scanner.scan(text, 0)?;
    Ok(scanner.output)
}

/// Where in the syntax of TOML the scanner is.
#[derive(Clone, Copy)]
enum TomlContext {
    /// Outside of strings and comments.
    Bare,
    Comment,
    /// In a string between these quotes. A literal string has no escapes, so one with a variable is written as a basic
    /// string: it is `converted`.
    String {
        quotes: &'static str,
        converted: bool,
    },
}

struct SubstitutionScanner<F> {
    lookup: F,
    output: String,
    context: TomlContext,
    /// Whether the last token was one that a value may follow.
    expects_value: bool,
}

impl<F: Fn(&str) -> Option<OsString>> SubstitutionScanner<F> {
    /// Appends the file, or a default in it, to the output.
    fn scan(&mut self, mut rest: &str, depth: usize) -> Result<(), ConfigError> {
        while let Some(letter) = rest.chars().next() {
            let substitutes = match self.context {
                TomlContext::Bare => true,
                TomlContext::Comment => false,
                TomlContext::String { quotes, converted } => converted || quotes.starts_with('"'),
            };
            let consumed = match self.context {
                _ if substitutes && rest.starts_with("$${") => self.copy("${") + 1,
                _ if substitutes && rest.starts_with("${") => self.on_reference(rest, depth)?,
                TomlContext::Bare => self.on_bare(letter, rest),
                TomlContext::String { quotes, converted } => self.on_string(letter, rest, quotes, converted),
                TomlContext::Comment => {
                    if letter == '\n' {
                        self.context = TomlContext::Bare;
                    }
                    self.copy(&rest[..letter.len_utf8()])
                }
            };
            rest = &rest[consumed..];
        }
        Ok(())
    }

    /// Returns the number of bytes that were consumed, as the handlers below do.
    fn copy(&mut self, text: &str) -> usize {
        self.output += text;
        text.len()
    }

    fn on_bare(&mut self, letter: char, rest: &str) -> usize {
        if letter == '#' {
            self.context = TomlContext::Comment;
        } else if !letter.is_whitespace() {
            self.expects_value = "=[,".contains(letter);
        }
        let Some(quotes) = ["\"\"\"", "'''", "\"", "'"].into_iter().find(|quotes| rest.starts_with(quotes)) else {
            return self.copy(&rest[..letter.len_utf8()]);
        };
        let converted = letter == '\'' && rest[quotes.len()..].split(quotes).next().is_some_and(|it| it.contains("${"));
        self.context = TomlContext::String { quotes, converted };
        self.push_quotes(quotes, converted);
        quotes.len()
    }

    fn on_string(&mut self, letter: char, rest: &str, quotes: &'static str, converted: bool) -> usize {
        // Up to two quotes before the end of a multi-line string belong to its text.
        let is_end = rest.starts_with(quotes) && (quotes.len() == 1 || !rest[1..].starts_with(quotes));
        if is_end {
            self.context = TomlContext::Bare;
            self.push_quotes(quotes, converted);
            return quotes.len();
        }
        match letter {
            // The string lacks its end, which the parser reports.
            '\n' if quotes.len() == 1 => self.context = TomlContext::Bare,
            '\\' | '"' if converted => self.output.push('\\'),
            '\\' if quotes.starts_with('"') => {
                return self.copy(&rest[..1 + rest[1..].chars().next().map_or(0, char::len_utf8)]);
            }
            _ => {}
        }
        self.copy(&rest[..letter.len_utf8()])
    }

    fn push_quotes(&mut self, quotes: &str, converted: bool) {
        self.output += if converted { &"\"\"\""[..quotes.len()] } else { quotes };
    }

    /// `rest` begins with `${`.
    fn on_reference(&mut self, rest: &str, depth: usize) -> Result<usize, ConfigError> {
        let Some(end) = find_closing_brace(rest) else {
            return Err(self.error("", "`${` has no closing `}`; add it, or write `$${` for a literal `${`"));
        };
        let inside = &rest[2..end];
        let (name, default) = inside.split_once(':').map_or((inside, None), |(name, default)| (name, Some(default)));
        let name = name.trim();
        if default.is_some_and(|default| default.starts_with('+')) {
            return Err(self.error(name, "`:+` is not supported; for a default that begins with `+`, write `:-+`"));
        }
        let value = (self.lookup)(name).map(OsString::into_string).transpose();
        let value = value.map_err(|_| self.error(name, "the variable's value is not valid UTF-8"))?;
        // A shell leaves the carriage return in a value that comes from a file with the line ends of Windows.
        let value = value.as_deref().map(|value| value.trim_end_matches('\r')).filter(|value| !value.is_empty());
        match (value, default.filter(|default| !default.starts_with('?'))) {
            (Some(value), _) => self.push_value(name, value)?,
            (None, None) => return Err(ConfigError::Unset { variable: excerpt(name) }),
            (None, Some(_)) if depth == MAX_DEFAULT_DEPTH => {
                return Err(self
                    .error(name, &format!("variable defaults are nested more than {MAX_DEFAULT_DEPTH} levels deep")));
            }
            (None, Some(default)) => self.scan(default.strip_prefix(['-', '=']).unwrap_or(default), depth + 1)?,
        }
        check_toml_size(&self.output)?;
        Ok(end + 1)
    }

    fn push_value(&mut self, name: &str, value: &str) -> Result<(), ConfigError> {
        if let TomlContext::String { .. } = self.context {
            push_escaped(&mut self.output, value);
            return Ok(());
        }
        let value = value.trim();
        let is_word = value.chars().all(|letter| letter.is_ascii_alphanumeric() || "_+-.:".contains(letter));
        if !(is_word || self.expects_value && is_list_of_values(value)) {
            // The value may be a secret, so the message does not show it.
            let why = "an unquoted variable must contain only a TOML value; for a string, put the variable in quotes";
            return Err(self.error(name, why));
        }
        self.expects_value = false;
        self.output += value;
        Ok(())
    }

    fn error(&self, name: &str, why: &str) -> ConfigError {
        let (key, line) = (excerpt(name), self.output.split('\n').count());
        let subject = if key.is_empty() { String::new() } else { format!("${{{}}}: ", key.escape_debug()) };
        ConfigError::Toml { key, message: format!("line {line}: {subject}{why}") }
    }
}

/// The position of the `}` that closes the first `{`.
fn find_closing_brace(text: &str) -> Option<usize> {
    let mut open = 0;
    text.bytes().position(|byte| {
        open += i32::from(byte == b'{') - i32::from(byte == b'}');
        byte == b'}' && open == 0
    })
}

/// Whether the text is one TOML value, or several with commas between them, as for `peers = [${PEERS}]`.
fn is_list_of_values(text: &str) -> bool {
    let array = format!("[{text}]");
    DeValue::parse(&array).is_ok_and(|value| value.span().end == array.len())
}

/// Appends a value as the text of a basic string.
fn push_escaped(output: &mut String, value: &str) {
    for letter in value.chars() {
        match letter {
            '\\' | '"' => output.extend(['\\', letter]),
            _ if letter.is_control() => {
                write!(output, "\\u{:04x}", u32::from(letter)).expect("a String takes any text");
            }
            _ => output.push(letter),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The table that a text stands for if the variable `X` has this value.
    fn parse_with(text: &str, value: &str) -> Result<toml::Table, ConfigError> {
        let text = substitute_variables(text, |name| (name == "X").then(|| value.into()))?;
        Ok(toml::from_str(&text).unwrap_or_else(|error| panic!("{text}: {error}")))
    }

    #[test]
    fn a_reference_stands_for_its_value_or_its_default() {
        for (text, value, meant) in [
            ("a = ${X}", " 4870\r", "a = 4870"),
            ("a = ${ X :1}0", "2", "a = 20"),
            ("a = ${X:-1}", "", "a = 1"),
            ("a = ${Y:--1}", "", "a = -1"),
            ("a = ${X}", "['b', \"c\"]", "a = ['b', 'c']"),
            ("a = [ # first\n${X}, 3]", "1, 2", "a = [1, 2, 3]"),
            ("a = ${X:{ b = 1 }}", "{ c = '#' }", "a.c = '#'"),
            ("a = ${Y:{ b = \"#${X}\" }} # ${Y}", "c", "a.b = '#c'"),
            ("${X} = 1", "a", "a = 1"),
            ("a = '${Y:-${X:?why}}'", "b\r", "a = 'b'"),
            ("a = \"$${X} \\\"#${X}\"", "b", "a = '${X} \"#b'"),
            (r#"a = 'C:\"${X}\' # ${Y}"#, r"b\c", r#"a = 'C:\"b\c\'"#),
            ("a = ['', '\\', \"\", '${X}']", "b", "a = ['', '\\', '', 'b']"),
            ("a = ''''${X}\n#''''' # ${Y}", "b", "a = \"'b\\n#''\""),
            ("a = \"\"\"${X}\"\"\"\" # ${Y}", "b", "a = 'b\"'"),
        ] {
            assert_eq!(parse_with(text, value), Ok(toml::from_str(meant).unwrap()), "{text}");
        }
    }

    #[test]
    fn a_value_outside_of_quotes_cannot_add_a_key() {
        for (text, value) in [
            ("a = ${X}", "1\nb = 2"),
            ("a = { b = ${X} }", "1, c = 2"),
            ("a = { b = [${X}] }", "1], c = [2"),
            ("a = [${X}, 2]", "1] #"),
            ("a = 1\n${X}", "b = 2"),
            ("a = 1\n${X}", "['b']"),
            ("a = ${X}", "'''"),
        ] {
            let error = parse_with(text, value).unwrap_err();
            assert!(
                error.field() == "X" && error.to_string().contains("put the variable in quotes"),
                "{value}: {error}"
            );
        }
    }

    #[test]
    fn a_wrong_reference_is_named() {
        let nested = format!("a = {}1{}", "${Y:".repeat(1_000), "}".repeat(1_000));
        for (text, said) in [
            ("a = ${Y}", "write ${Y:-default}"),
            ("\na = '${X'\nb = { c = 1 }", "line 2: `${` has no closing `}`"),
            ("a = '${X:+b}'", "line 1: ${X}: `:+` is not supported"),
            (&nested, "nested more than 8 levels deep"),
            (&"${X}".repeat(3_000), "2048 KiB"),
        ] {
            let error = parse_with(text, &"x".repeat(1_000)).unwrap_err().to_string();
            assert!(error.contains(said), "{error}");
        }
    }

    proptest! {
        #[test]
        fn a_value_in_any_kind_of_string_arrives_unchanged(value in r#"['"\\\n\r\t\x7f#=${}, aä]{0,12}['"\\\na]"#) {
            for quotes in ["\"", "'", "\"\"\"", "'''"] {
                let table = parse_with(&format!("a = {quotes}${{X}}{quotes}"), &value).unwrap();
                prop_assert_eq!(table, toml::Table::from_iter([("a".to_owned(), value.as_str().into())]));
            }
        }
    }
}
