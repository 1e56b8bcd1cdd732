//! The settings of the hardware monitor.

use std::fmt;
use std::time::Duration;

use humantime::format_duration;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use super::check::MAX_CONFIG_DURATION;
use super::error::ConfigError;

/// How a node measures its own host; the table `[monitor]` of a file.
///
/// It is on by default, because the least busy node of a cluster should be chosen by its CPU and memory too. On Linux
/// it adds one dependency; leave out the feature `monitor` of this crate to avoid it. All nodes of a cluster should
/// measure: a node that does not measure looks less busy than it is, by at least the two weights, which count even if
/// CPU and memory are idle.
///
/// ```
/// use unisono::Config;
///
/// let config = Config::from_toml_str(
///     r#"
///     [monitor]
///     interval = "10s"
///     memory_weight = 0.5
///     "#,
/// )?;
/// assert!(config.monitor.enabled && config.monitor.history == 100_000);
/// assert!(!Config::from_toml_str("monitor = false").unwrap().monitor.enabled);
/// let hasty = Config::from_toml_str("[monitor]\ninterval = \"10ms\"").unwrap();
/// assert_eq!(hasty.check().unwrap_err().field(), "monitor.interval");
/// # Ok::<(), unisono::error::ConfigError>(())
/// ```
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct MonitorConfig {
    /// Whether to measure at all. Default: true.
    pub enabled: bool,
    /// The pause between two measurements, from a second to a day. Default: 30 s. The CPU usage is averaged over it.
    /// The first measurement comes after a second. Each one takes a fifth of a millisecond.
    #[serde(with = "crate::time::span")]
    pub interval: Duration,
    /// How many measurements are kept, at most 10,000,000. Default: 100,000, which is a month and takes 1.6 MB. Memory
    /// is allocated as the measurements come.
    pub history: usize,
    /// How much the CPU adds to the load of the node: weight × e^(0.05 × percent). Default: 1.
    #[serde(deserialize_with = "not_nan")]
    pub cpu_weight: f64,
    /// How much the memory adds, by the same formula. Default: 1.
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
    /// No measurements.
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
            let interval = format_duration(self.interval).to_string();
            return wrong("monitor.interval", interval, "1s to 1day, or set enabled to false");
        }
        if self.history > 10_000_000 {
            return wrong("monitor.history", self.history.to_string(), "0 to 10000000");
        }
        for (field, weight) in [("monitor.cpu_weight", self.cpu_weight), ("monitor.memory_weight", self.memory_weight)]
        {
            if !weight.is_finite() || weight < 0.0 {
                return wrong(field, weight.to_string(), "0 or more, and finite");
            }
        }
        Ok(())
    }
}

/// Refuses NaN: a configuration with NaN would not be equal to itself.
fn not_nan<'de, D: Deserializer<'de>>(deserializer: D) -> Result<f64, D::Error> {
    let number = f64::deserialize(deserializer)?;
    if number.is_nan() { Err(D::Error::custom("not a number; give 0 or more")) } else { Ok(number) }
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
