//! No line of the log takes text as it is. A subscriber escapes fields of the type `&str`, and `{:?}` escapes by
//! itself. All other text passes `Escaped`.

use super::sources;

/// Values that hold no text of users: addresses, ids, numbers, errors of the operating system, and names of settings.
const PLAIN: &[&str] =
    &["address", "self.address", "ip", "to", "from", "group", "error", "setting", "millis", "unacked"];

/// The values in calls of `tracing` that are displayed without `Escaped`.
fn unescaped(source: &str) -> Vec<String> {
    let mut found = Vec::new();
    for call in source.replace("log!(", "tracing::log!(").split("tracing::").skip(1) {
        let Some((_, call)) = call.split_once("!(").filter(|(name, _)| !name.contains([' ', ';'])) else { continue };
        let mut depth = 1;
        let is_end = |letter| {
            depth += i32::from(letter == '(') - i32::from(letter == ')');
            depth == 0
        };
        let call = call.split(is_end).next().unwrap();
        let fields = call.split('%').skip(1).filter_map(|rest| rest.split([',', '(']).next());
        let placeholders = call.split('{').skip(1).filter_map(|rest| rest.split('}').next());
        let named = fields.chain(placeholders).filter(|value| !value.is_empty() && !value.ends_with('?'));
        found.extend(named.filter(|value| !PLAIN.contains(value) && !value.ends_with("Escaped")).map(str::to_owned));
        if call.matches("{}").count() > call.matches("Escaped(").count() - call.matches("%Escaped(").count() {
            found.push("{}".to_owned());
        }
    }
    found
}

#[test]
fn text_in_the_log_is_escaped() {
    let found = sources().iter().map(|(file, text)| (file, unescaped(text))).filter(|(_, found)| !found.is_empty());
    assert_eq!(found.collect::<Vec<_>>(), []);
}

#[test]
fn planted_text_is_found() {
    let source = r#"log!(warn, %role, %address, why = %Escaped(why), "{table} ({kind:?}): {}", name);"#;
    assert_eq!(unescaped(source), ["role", "table", "{}"]);
}

#[test]
fn each_line_is_guarded_against_a_panic_of_the_subscriber() {
    let macros =
        ["error!(", "warn!(", "info!(", "debug!(", "trace!(", "event!("].map(|name| format!("tracing::{name}"));
    for (file, text) in sources().iter().filter(|(_, text)| text.contains("tracing::")) {
        for line in text.lines().filter(|line| !line.trim_start().starts_with("//")) {
            assert!(!macros.iter().any(|name| line.contains(name)), "{file:?}: use `log!` in {line}");
        }
    }
}
