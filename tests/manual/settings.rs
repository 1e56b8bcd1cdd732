//! Writes the reference of the settings from their fields, their variables and their default values.

use std::collections::BTreeMap;

use serde_json::Value;
use unisono::RoleSpec;
use unisono::config::Settings;
use unisono::internal::configuration::variables_by_toml_key;

use crate::generated::check_page;
use crate::items::ITEMS;
use crate::{markdown, source};

const HEAD: &str = "# Settings

All TOML keys and their environment variables. [Configuration](../manual/config.md) explains how to load settings. A
duration is written as `5s` or `1m 30s`. `UNISONO_TIMING`, `UNISONO_ROLES` and `UNISONO_DISCOVERY` take inline TOML,
such as `UNISONO_TIMING='{ settle = \"1s\" }'`.
";

/// The table in a TOML file, and the file and the name of its struct.
const TABLES: [(&str, &str, &str); 10] = [
    ("", "src/configuration/node_config.rs", "Config"),
    ("", "src/configuration/settings.rs", "Settings"),
    ("founding", "src/engine/api/founding.rs", "FoundingConfig"),
    ("storage", "src/persistence/config.rs", "StorageConfig"),
    ("security", "src/configuration/security.rs", "SecurityConfig"),
    ("monitor", "src/configuration/monitor.rs", "MonitorConfig"),
    ("recorder", "src/recording/config.rs", "RecorderConfig"),
    ("timing", "src/configuration/timing.rs", "TimingConfig"),
    ("roles", "src/roles/spec/mod.rs", "RoleSpec"),
    ("discovery", DISCOVERY_FILE, "DiscoveryConfig"),
];
const DISCOVERY_FILE: &str = "src/configuration/discovery.rs";
const COLUMNS: &str = "| Setting | Default | Meaning |\n|---|---|---|\n";

/// The variable of each setting. Of two, the later one counts.
fn variables() -> BTreeMap<String, String> {
    variables_by_toml_key().map(|(key, name)| (key.to_owned(), format!("UNISONO_{name}"))).collect()
}

/// Takes the variables that it shows.
fn rows(
    table: &str,
    file: &str,
    owner: &str,
    fields: &syn::Fields,
    variables: &mut BTreeMap<String, String>,
) -> String {
    let mut defaults = serde_json::to_value(Settings::default()).unwrap();
    defaults["roles"] = if table == "roles" { serde_json::to_value(RoleSpec::new("")).unwrap() } else { Value::Null };
    let mut rows = String::new();
    for field in fields {
        let name = field.ident.as_ref().unwrap().to_string();
        let setting = if table.is_empty() { name.clone() } else { format!("{table}.{name}") };
        if setting == "config" || matches!(field.vis, syn::Visibility::Restricted(_)) {
            continue;
        }
        let variable = variables.remove(&setting).map(|variable| format!("<br>`{variable}`")).unwrap_or_default();
        let mut meaning = markdown::member_cell(file, owner, &field.attrs) + " ";
        let mut default = String::new();
        if table == "timing" && !meaning.contains(" Default: ") {
            meaning = meaning.replacen(": ", ". Default: ", 1);
        }
        if let Some((before, rest)) = meaning.split_once(" Default: ") {
            let (described, after) = rest.split_once(". ").unwrap();
            default = described.to_owned();
            meaning = format!("{before} {after}");
        }
        match defaults.pointer(&format!("/{}", setting.replace('.', "/"))) {
            Some(Value::String(text)) if text.is_empty() => {}
            Some(Value::Object(inner)) if !inner.is_empty() && table == "roles" => {
                let pairs: Vec<_> = inner.iter().map(|(key, value)| format!("{key} = {value}")).collect();
                default = format!("`{{ {} }}`", pairs.join(", "));
            }
            Some(Value::Object(inner)) if !inner.is_empty() => {
                assert!(TABLES.iter().any(|(table, ..)| *table == name), "add the table {name}");
                default = format!("[below](#{name})");
            }
            Some(value @ (Value::Bool(_) | Value::Number(_) | Value::String(_))) => default = format!("`{value}`"),
            _ => {}
        }
        if default.is_empty() {
            default = "none".to_owned();
        }
        rows += &format!("| `{name}`{variable} | {default} | {meaning}{}|\n", allowed_values(&field.ty));
    }
    rows
}

/// If the setting is an enum, each of its values in TOML with the first sentence of its documentation.
fn allowed_values(setting: &syn::Type) -> String {
    let mut values = String::new();
    let Some((owner, file)) = ITEMS.enum_within(setting).filter(|(name, _)| *name != "DiscoveryKind") else {
        return values;
    };
    for variant in source::variants_of(file, owner) {
        let name = source::serde_name(&variant);
        let value = if variant.fields.is_empty() { format!("{name:?}") } else { format!("{{ {name} = n }}") };
        let about = markdown::member_cell(file, owner, &variant.attrs) + " ";
        values += &format!("<br>`{value}`: {}. ", about.split_once(". ").unwrap().0);
    }
    values
}

fn kinds_of_discovery() -> String {
    let mut text = String::new();
    for kind in source::variants_of(DISCOVERY_FILE, "DiscoveryKind") {
        let name = source::serde_name(&kind);
        let about = markdown::member_cell(DISCOVERY_FILE, "DiscoveryKind", &kind.attrs);
        text += &format!("\n### `kind = \"{name}\"`\n\n{about}\n");
        let (file, owner) = match name.as_str() {
            "multicast" => ("src/discovery/multicast.rs", "MulticastConfig"),
            "kubernetes" => ("src/discovery/options.rs", "KubernetesConfig"),
            _ => (DISCOVERY_FILE, "DiscoveryKind"),
        };
        let fields = if file == DISCOVERY_FILE { kind.fields } else { source::fields_of(file, owner) };
        if !fields.is_empty() {
            text += &format!("\n{COLUMNS}{}", rows("discovery", file, owner, &fields, &mut BTreeMap::new()));
        }
    }
    text
}

fn page() -> String {
    let mut variables = variables();
    assert_eq!(variables["recorder.file"], "UNISONO_RECORD");
    let mut page = format!("{HEAD}\n{COLUMNS}");
    for (table, file, name) in TABLES {
        match table {
            "" => {}
            "roles" | "discovery" => page += &format!("\n## `[[{table}]]`\n\n{COLUMNS}"),
            _ => page += &format!("\n## `[{table}]`\n\n{COLUMNS}"),
        }
        page += &rows(table, file, name, &source::fields_of(file, name), &mut variables);
    }
    page += &kinds_of_discovery();
    assert!(variables.is_empty(), "no setting was found for {variables:?}");
    page
}

#[test]
fn the_reference_has_each_setting_and_variable() {
    check_page(&source::path("docs/reference/settings.md"), "the fields of `Settings`", &page());
}

#[test]
fn the_listed_values_are_accepted() {
    let page = page();
    let mut table = "";
    let mut required = "";
    let mut count = 0;
    for line in page.lines() {
        match line {
            "## `[[roles]]`" => required = "name = 'gate'",
            "### `kind = \"dns\"`" => required = "kind = 'dns'\nname = 'nodes.example'",
            "### `kind = \"kubernetes\"`" => required = "kind = 'kubernetes'\nservice = 'nodes'",
            _ => {}
        }
        if let Some(heading) = line.strip_prefix("## ") {
            table = heading.trim_matches('`');
        }
        for listed in line.split("<br>`").skip(1).filter(|text| text.starts_with(['"', '{'])) {
            let setting = line.split('`').nth(1).unwrap();
            let value = listed.split('`').next().unwrap().replace("= n", "= 2");
            let text = format!("{table}\n{required}\n{setting} = {value}");
            Settings::from_toml_str(&text).unwrap_or_else(|error| panic!("{text}: {error}"));
            count += 1;
        }
    }
    assert!(count >= 12 && page.contains("`\"sticky\"`") && page.contains("`{ quorum = n }`"), "{count}");
}
