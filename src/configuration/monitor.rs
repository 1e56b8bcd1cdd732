//! The settings of the hardware monitor.

use std::fmt;
use std::time::Duration;

use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use super::check::MAX_CONFIG_DURATION;
use super::error::ConfigError;
use crate::time::format_duration;

/// Settings for sampling the host's CPU and memory usage: the `[monitor]` table of a TOML file.
///
/// Sampling is on by default, so that CPU and memory usage count when the cluster picks the least busy node. On Linux
/// it adds one dependency, which you can avoid by disabling the `monitor` feature. Enable sampling on all nodes of a
/// cluster: a node without it appears less busy than it is, by at least the sum of the two weights, which count even on
/// an idle host.
///
/// # Examples
///
/// ```
/// use unisono::config::Settings;
///
/// let settings = Settings::from_toml_str(
///     r#"
///     [monitor]
///     interval = "10s"
///     memory_weight = 0.5
///     "#,
/// )?;
/// assert!(settings.config.monitor.enabled && settings.config.monitor.history == 100_000);
/// assert!(!Settings::from_toml_str("monitor = false")?.config.monitor.enabled);
///
/// let too_frequent = Settings::from_toml_str("[monitor]\ninterval = '10ms'")?;
/// assert_eq!(too_frequent.check().unwrap_err().field(), "monitor.interval");
/// # Ok::<(), unisono::error::ConfigError>(())
/// ```
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MonitorConfig {
    /// Whether to sample CPU and memory usage. Default: true.
    pub enabled: bool,
    /// The sampling interval, 1 s to 1 day. Default: 30 s. CPU usage is averaged over the interval. The first sample is
    /// taken after 1 s. Taking a sample costs 0.2 ms.
    #[serde(with = "crate::time::span")]
    pub interval: Duration,
    /// How many samples are retained, 0 to 10,000,000. Default: 100,000, which is a month and takes 1.6 MB. Memory is
    /// allocated as samples arrive.
    pub history: usize,
    /// The weight of CPU usage when the cluster picks the least busy node: finite and at least 0. CPU usage adds weight
    /// × e^(0.05 × percent) to the node's load. Default: 1.
    #[serde(deserialize_with = "not_nan")]
    pub cpu_weight: f64,
    /// The weight of memory usage when the cluster picks the least busy node, with the same range and formula as
    /// `cpu_weight`. Default: 1.
    #[serde(deserialize_with = "not_nan")]
    pub memory_weight: f64,
}

/// Also accepts `monitor = false`, which stands for a table with `enabled = false`.
pub(super) fn table_or_bool<'de, D: Deserializer<'de>>(deserializer: D) -> Result<MonitorConfig, D::Error> {
    struct Switch;

    impl<'de> Visitor<'de> for Switch {
        type Value = MonitorConfig;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("`true`, `false` or a table `[monitor]`")
        }

        fn visit_bool<E: Error>(self, enabled: bool) -> Result<MonitorConfig, E> {
            Ok(MonitorConfig { enabled, ..MonitorConfig::DEFAULT_ENABLED })
        }

        fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<MonitorConfig, A::Error> {
            MonitorConfig::deserialize(MapAccessDeserializer::new(map))
        }
    }
    deserializer.deserialize_any(Switch)
}

impl MonitorConfig {
    /// A configuration that disables CPU and memory sampling.
    pub const OFF: Self = Self { enabled: false, ..Self::DEFAULT_ENABLED };

    const DEFAULT_ENABLED: Self = Self {
        enabled: true,
        interval: Duration::from_secs(30),
        history: 100_000,
        cpu_weight: 1.0,
        memory_weight: 1.0,
    };

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let wrong = |field, value: String, wanted| Err(ConfigError::Number { field, value, wanted });
        if !(Duration::from_secs(1)..=MAX_CONFIG_DURATION).contains(&self.interval) {
            let interval = format_duration(self.interval);
            return wrong("monitor.interval", interval, "a duration from 1s to 1day, or set monitor.enabled to false");
        }
        if self.history > 10_000_000 {
            return wrong("monitor.history", self.history.to_string(), "a number from 0 to 10000000");
        }
        for (field, weight) in [("monitor.cpu_weight", self.cpu_weight), ("monitor.memory_weight", self.memory_weight)]
        {
            if !weight.is_finite() || weight < 0.0 {
                return wrong(field, weight.to_string(), "a finite number of 0 or more");
            }
        }
        Ok(())
    }
}

/// Refuses NaN: a configuration with NaN would not be equal to itself.
fn not_nan<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    let number = f64::deserialize(deserializer)?;
    if number.is_nan() { Err(D::Error::custom("the weight is NaN; use a number of 0 or more")) } else { Ok(number) }
}

impl Default for MonitorConfig {
    fn default() -> Self {
        Self::DEFAULT_ENABLED
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_wrong_value_names_its_field() {
        let on = MonitorConfig::default();
        assert!(on.enabled && on.check().is_ok() && MonitorConfig::OFF.check().is_ok());
        for (config, field) in [
            (MonitorConfig { interval: Duration::from_millis(999), ..on }, "monitor.interval"),
            (MonitorConfig { interval: Duration::from_millis(86_400_001), ..on }, "monitor.interval"),
            (MonitorConfig { history: 10_000_001, ..on }, "monitor.history"),
            (MonitorConfig { cpu_weight: -1.0, ..on }, "monitor.cpu_weight"),
            (MonitorConfig { memory_weight: f64::INFINITY, ..on }, "monitor.memory_weight"),
        ] {
            let error = config.check().unwrap_err();
            assert_eq!(error.field(), field);
            assert!(error.to_string().starts_with(field), "{error}");
        }
    }
}
