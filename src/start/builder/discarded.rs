//! [`DiscardedValues`]: the values of earlier calls that `Builder::settings` or `Builder::config` has dropped.
//!
//! A later source may override a value with one of its own. A value counts as discarded only if its setting is back at
//! the default, or if it is a role that is gone. The settings are compared as JSON, so that this module needs no list
//! of them.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::configuration::{SecurityConfig, Settings};

/// Each value with the keys that lead to its setting.
#[derive(Default)]
pub(super) struct DiscardedValues(Vec<(Vec<String>, Value)>);

impl DiscardedValues {
    /// Notes what a replacement has dropped. `initial`: the settings before the first call on the builder.
    pub(super) fn note_replacement(&mut self, initial: &Settings, before: &Settings, after: &Settings) {
        let mut changed = Vec::new();
        find_changes(&to_json(initial), &to_json(before), &mut Vec::new(), &mut changed);
        self.0.extend(lost_in(after, &changed).cloned());
    }

    /// The names of the settings that no later call has set again.
    pub(super) fn settings_still_lost_in(&self, settings: &Settings) -> Vec<String> {
        let mut names: Vec<_> = lost_in(settings, &self.0).map(|(keys, _)| keys.join(".")).collect();
        names.sort_unstable();
        names.dedup();
        names
    }
}

/// Without the settings that a replacement keeps.
fn to_json(settings: &Settings) -> Value {
    let mut settings = settings.clone();
    settings.config.security = SecurityConfig::default();
    settings.storage.data_dir = None;
    serde_json::to_value(settings).unwrap_or_default()
}

fn find_changes(initial: &Value, now: &Value, keys: &mut Vec<String>, changed: &mut Vec<(Vec<String>, Value)>) {
    match now {
        Value::Object(table) => {
            for (key, value) in table {
                keys.push(key.clone());
                find_changes(&initial[key], value, keys, changed);
                keys.pop();
            }
        }
        _ if now != initial => changed.push((keys.clone(), now.clone())),
        _ => {}
    }
}

fn lost_in<'a>(
    settings: &Settings,
    values: &'a [(Vec<String>, Value)],
) -> impl Iterator<Item = &'a (Vec<String>, Value)> + use<'a> {
    let [default, now] = [&Settings::default(), settings].map(to_json);
    values.iter().filter(move |(keys, value)| {
        let [default, now] = [&default, &now].map(|root| keys.iter().fold(root, |table, key| &table[key]));
        match (value, now) {
            (Value::Array(earlier), Value::Array(kept)) if *keys == ["roles"] => {
                let kept: BTreeSet<_> = kept.iter().filter_map(|role| role["name"].as_str()).collect();
                earlier.iter().filter_map(|role| role["name"].as_str()).any(|name| !kept.contains(name))
            }
            _ => now == default && now != value,
        }
    })
}
