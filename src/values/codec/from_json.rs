//! Reads a key or a value from the text that an operator gives: JSON, or a string without its quotes.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::json_losses::check_nothing_is_lost;
use super::to_json::to_json;
use crate::util::text::{has_escaped_control, with_json_escapes};

/// Reads a key. Any text that is not the JSON of a key counts as a string.
pub(in crate::values) fn parse_key<K: Serialize + DeserializeOwned>(text: &str) -> Result<K, String> {
    let parsed = parse_json(text);
    if parsed.is_err() && !begins_like_json(text) && has_escaped_control(text) {
        return Err(
            "the key has an escape sequence but no double quotes, which a shell may have removed; write '\"…\"'"
                .to_owned(),
        );
    }
    parsed.or_else(|why| parse_as_string(text, why))
}

/// Reads a value. Text that begins like an object, an array or a string must be JSON, so that a forgotten bracket is an
/// error and not a string.
pub(in crate::values) fn parse_value<V: Serialize + DeserializeOwned>(text: &str) -> Result<V, String> {
    parse_json(text).or_else(|why| if begins_like_json(text) { Err(why) } else { parse_as_string(text, why) })
}

fn begins_like_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '[', '"'])
}

/// If this fails too, the error is about the reading that the writer has probably meant.
fn parse_as_string<T: DeserializeOwned>(text: &str, json_error: String) -> Result<T, String> {
    let is_json = || begins_like_json(text) || serde_json::from_str::<serde_json::Value>(text).is_ok();
    T::deserialize(serde_json::Value::from(text)).map_err(|why| if is_json() { json_error } else { why.to_string() })
}

fn parse_json<T: Serialize + DeserializeOwned>(text: &str) -> Result<T, String> {
    let text = &with_json_escapes(text);
    let value = deserialize_json(text)?;
    check_nothing_is_lost(text, &value, |json| to_json(&deserialize_json::<T>(&json.to_string()).ok()?).ok())?;
    Ok(value)
}

/// The error begins with the path of the wrong part, unless that is the whole.
fn deserialize_json<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    let mut json = serde_json::Deserializer::from_str(text);
    let value = serde_path_to_error::deserialize(&mut json).map_err(|why| why.to_string())?;
    json.end().map_err(|why| why.to_string())?;
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::util::text::Escaped;

    #[test]
    fn a_key_can_be_given_as_a_list_prints_it() {
        for key in ["a\u{202e}b", "\u{7f}\n", r"a\u{202e}b", "\\\u{2066}", " ann ", "\"ann\""] {
            let printed = Escaped(serde_json::Value::from(key)).to_string();
            assert_eq!(parse_key::<String>(&printed).unwrap(), key);
            assert_eq!(parse_key::<(u8, String)>(&format!("[1,{printed}]")).unwrap().1, key);
        }
    }

    #[test]
    fn an_escape_without_quotes_is_refused() {
        for text in [r"a\u{202e}b", r"a\u202eb"] {
            assert!(parse_key::<String>(text).unwrap_err().contains("no double quotes"));
        }
        assert_eq!(parse_key::<String>(r"C:\users\new\u00e4").unwrap(), r"C:\users\new\u00e4");
    }
}
