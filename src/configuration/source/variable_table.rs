//! The table of `UNISONO_*` variables. The loaders, the suggestions for misspelt names and the reference of the
//! settings all follow from it, and so do the TOML keys that only [`Settings`] has.

use super::variables::EnvVariable;
use crate::configuration::error::ConfigError;
use crate::configuration::node_config::{Config, fill_default_role_kinds};
use crate::configuration::settings::Settings;
use crate::util::log::log;
use crate::util::text::{Escaped, excerpt, split_list};

/// The variable of one setting.
pub(super) struct Variable {
    /// Without the prefix.
    pub(super) name: &'static str,
    /// With its table, as in `founding.wait`.
    pub(super) toml_key: &'static str,
    apply: Apply,
}

/// Parses the value of a variable, and assigns it.
enum Apply {
    ToConfig(fn(&mut Config, &EnvVariable<'_>) -> Result<(), ConfigError>),
    ToSettings(fn(&mut Settings, &EnvVariable<'_>) -> Result<(), ConfigError>),
}

/// The path of the field is also the TOML key.
macro_rules! variable {
    ($name:literal, config . $($field:ident).+ = |$it:ident| $value:expr) => {
        variable!(@ToConfig $name, $($field).+, $it, $value)
    };
    ($name:literal, settings . $($field:ident).+ = |$it:ident| $value:expr) => {
        variable!(@ToSettings $name, $($field).+, $it, $value)
    };
    (@$apply:ident $name:literal, $first:ident $(. $rest:ident)*, $it:ident, $value:expr) => {
        Variable {
            name: $name,
            toml_key: concat!(stringify!($first) $(, ".", stringify!($rest))*),
            apply: Apply::$apply(|target, $it| {
                target.$first$(.$rest)* = $value;
                Ok(())
            }),
        }
    };
}

/// In the order of their names.
pub(super) const VARIABLES: &[Variable] = &[
    variable!("ADVERTISE", config.advertise = |it| Some(it.value.to_owned())),
    variable!("BALANCE", config.balance = |it| it.parse("`rendezvous`, `even`, `sticky` or `off`")?),
    variable!("BIND", config.bind = |it| Some(it.value.to_owned())),
    variable!("BROADCAST", config.broadcast = |it| it.boolean()?),
    variable!("CLUSTER", config.cluster = |it| it.verbatim()),
    variable!("CONVERGE_TIMEOUT", config.converge_timeout = |it| it.duration()?),
    variable!("CORDONED", settings.cordoned = |it| it.boolean()?),
    variable!("DECLARATIVE_ROLES", settings.declarative_roles = |it| it.boolean()?),
    variable!("DISCOVERY", config.discovery = |it| it.toml()?),
    variable!("FOUNDING_CONFIRM_ALONE", settings.founding.confirm_alone = |it| it.boolean()?),
    variable!("FOUNDING_JOIN_ONLY", settings.founding.join_only = |it| it.boolean()?),
    variable!("FOUNDING_MIN_NODES", settings.founding.min_nodes = |it| it.parse("a number of nodes")?),
    variable!("FOUNDING_NON_VOTING", settings.founding.non_voting = |it| it.boolean()?),
    variable!("FOUNDING_WAIT", settings.founding.wait = |it| it.duration()?),
    variable!("FOUNDING_WAIT_FOR_DISKS", settings.founding.wait_for_disks = |it| it.duration()?),
    variable!("KEY", config.security.keys = |it| it.keys("UNISONO_KEY")?),
    variable!("KEYS", config.security.keys = |it| it.keys("UNISONO_KEYS")?),
    variable!("KEY_FILE", config.security.key_file = |it| Some(it.value.into())),
    variable!("KEY_MODE", config.security.mode = |it| Some(it.parse("`require`, `prefer` or `off`")?)),
    variable!("LABELS", config.labels = |it| it.labels()?),
    variable!("LEAVE_TIMEOUT", config.leave_timeout = |it| it.duration()?),
    variable!("MONITOR", config.monitor.enabled = |it| it.boolean()?),
    variable!("MONITOR_CPU_WEIGHT", config.monitor.cpu_weight = |it| it.weight()?),
    variable!("MONITOR_HISTORY", config.monitor.history = |it| it.parse("a number of samples")?),
    variable!("MONITOR_INTERVAL", config.monitor.interval = |it| it.duration()?),
    variable!("MONITOR_MEMORY_WEIGHT", config.monitor.memory_weight = |it| it.weight()?),
    variable!("NET", config.net = |it| split_list(it.value).collect::<Vec<_>>().join(", ")),
    variable!("NODE", config.node = |it| Some(it.verbatim())),
    variable!("OWN_PORT", config.own_port = |it| Some(it.parse("a port")?)),
    variable!("OWN_THREAD", config.own_thread = |it| it.boolean()?),
    variable!("PEERS", config.peers = |it| split_list(it.value).map(str::to_owned).collect()),
    variable!("PORT", config.port = |it| it.parse("a port")?),
    variable!("PRESET", config.preset = |it| Some(it.parse("`local`, `lan` or `wan`")?)),
    variable!("RECORD", config.recorder.file = |it| Some(it.value.into())),
    variable!("RECORD_HASH_VALUES", config.recorder.hash_values = |it| it.boolean()?),
    variable!("RECORD_MAX_BYTES", config.recorder.max_bytes = |it| it.parse("a number of bytes")?),
    variable!("ROLES", config.roles = |it| fill_default_role_kinds(it.toml()?)),
    variable!("STALL_TIMEOUT", config.stall_timeout = |it| it.duration()?),
    variable!("STOP_GRACE", config.stop_grace = |it| it.duration()?),
    variable!("STORAGE_ADOPT_STALE", settings.storage.adopt_stale = |it| it.boolean()?),
    variable!("STORAGE_COMMIT_INTERVAL", settings.storage.commit_interval = |it| it.duration()?),
    variable!("STORAGE_DATA_DIR", settings.storage.data_dir = |it| Some(it.value.into())),
    variable!("STORAGE_DETACH", settings.storage.detach = |it| it.boolean()?),
    variable!("STORY_DIR", config.recorder.story_dir = |it| Some(it.value.into())),
    variable!("TIMING", config.timing = |it| it.toml()?),
];

/// These are for the command `unisono`, and for the inspector.
pub(super) const VARIABLES_OF_TOOLS: [&str; 4] = ["AT", "METRICS_TOKEN", "TOKEN", "TOKEN_FILE"];

fn find_in_table(variable: &EnvVariable<'_>) -> Option<&'static Apply> {
    VARIABLES.iter().find(|row| row.name == variable.key).map(|row| &row.apply)
}

pub(super) fn apply_to_settings(
    settings: &mut Settings,
    variable: &EnvVariable<'_>,
    unknown: &mut Vec<String>,
) -> Result<(), ConfigError> {
    let EnvVariable { name, key, value, .. } = *variable;
    match find_in_table(variable) {
        Some(_) if variable.is_service_link() => log!(
            warn,
            "{}={:?} is ignored: Kubernetes injects this variable for a Service with a matching name; set the \
             variable to a port number, or set enableServiceLinks to false",
            Escaped(name),
            excerpt(value)
        ),
        Some(Apply::ToConfig(apply)) => apply(&mut settings.config, variable)?,
        Some(Apply::ToSettings(apply)) => apply(settings, variable)?,
        None if VARIABLES_OF_TOOLS.contains(&key) => {}
        // Kubernetes sets these for a service named `unisono` or `unisono-web`.
        None if name.contains("_SERVICE_") || name.contains("_PORT_") || variable.is_service_link() => {}
        None => unknown.push(key.to_owned()),
    }
    Ok(())
}

/// Each TOML key that has a variable, and the name of that variable without its prefix.
pub fn variables_by_toml_key() -> impl Iterator<Item = (&'static str, &'static str)> {
    VARIABLES.iter().map(|variable| (variable.toml_key, variable.name))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_field_of_the_settings_has_a_variable() {
        let config = serde_json::to_value(Config::default()).unwrap();
        let settings = serde_json::to_value(Settings::default()).unwrap();
        let fields = settings.as_object().unwrap().keys().filter(|key| config.get(key).is_none()).cloned().collect();
        let of_settings = VARIABLES.iter().filter(|variable| matches!(variable.apply, Apply::ToSettings(_)));
        let keys = of_settings.filter_map(|variable| variable.toml_key.split('.').next());
        assert_eq!(keys.map(str::to_owned).collect::<BTreeSet<_>>(), fields);
    }
}
