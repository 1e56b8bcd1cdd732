//! Checks that several settings share: durations, addresses, labels and targets.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use super::error::ConfigError;
use crate::discovery::{LocalAddress, Target, is_interface_of_this_host};
use crate::roles::RoleSpec;

/// Minimum duration of a setting that cannot be zero.
const MIN_CONFIG_DURATION: Duration = Duration::from_millis(1);

/// Maximum duration of a setting. A longer one is probably in the wrong unit, and a much longer one overflows timers.
pub(super) const MAX_CONFIG_DURATION: Duration = Duration::from_secs(24 * 60 * 60);

/// Maximum length of a host name, and of one of its labels (RFC 1035, 2.3.4).
const MAX_HOST_NAME_BYTES: usize = 253;
const MAX_HOST_NAME_LABEL_BYTES: usize = 63;

pub(crate) fn check_duration(field: &'static str, value: Duration) -> Result<Duration, ConfigError> {
    check_duration_up_to(MAX_CONFIG_DURATION, field, value)
}

pub(super) fn check_duration_up_to(
    max: Duration,
    field: &'static str,
    value: Duration,
) -> Result<Duration, ConfigError> {
    check_duration_between(MIN_CONFIG_DURATION, max, field, value)
}

pub(super) fn check_duration_between(
    min: Duration,
    max: Duration,
    field: &'static str,
    value: Duration,
) -> Result<Duration, ConfigError> {
    if (min..=max).contains(&value) { Ok(value) } else { Err(ConfigError::Span { field, value, min, max }) }
}

/// Checks a duration that may be zero, such as a stop grace: with zero, the task is aborted at once.
pub(super) fn check_duration_or_zero(field: &'static str, value: Duration) -> Result<Duration, ConfigError> {
    check_duration_between(Duration::ZERO, MAX_CONFIG_DURATION, field, value)
}

pub(super) fn check_labels(labels: &BTreeMap<String, String>) -> Result<(), ConfigError> {
    if labels.len() > RoleSpec::MAX_CONSTRAINTS {
        return Err(ConfigError::Labels { count: labels.len() });
    }
    match labels.iter().flat_map(|(label, value)| [label, value]).find(|text| !RoleSpec::is_valid_name(text)) {
        Some(text) => Err(ConfigError::Label { text: text.clone() }),
        None => Ok(()),
    }
}

pub(super) fn parse_local_address(field: &'static str, text: &str) -> Result<LocalAddress, ConfigError> {
    text.parse().map_err(|_| ConfigError::Host { field, value: text.to_owned() })
}

/// Whether a text has the form of a host name (RFC 1123, 2.1), or of a service of Docker, which may contain `_`. Its
/// last label is no number: the resolver would read `10.5` as an address.
fn is_host_name(text: &str) -> bool {
    let name = text.strip_suffix('.').unwrap_or(text);
    let is_label = |label: &str| {
        (1..=MAX_HOST_NAME_LABEL_BYTES).contains(&label.len())
            && !label.starts_with('-')
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    let is_number = |label: &str| label.bytes().all(|byte| byte.is_ascii_digit());
    name.len() <= MAX_HOST_NAME_BYTES
        && name.split('.').all(is_label)
        && !name.rsplit('.').next().is_some_and(is_number)
}

/// Parses the name of an interface or of a host, or an address that other nodes can send to, which excludes wildcards.
/// The port is 0 if the text has none. Only the start can tell the two kinds of names apart.
pub(super) fn parse_advertised_address(text: &str) -> Result<(LocalAddress, u16), ConfigError> {
    let with_port = text.trim().parse().ok().filter(|address: &SocketAddr| address.port() > 0);
    let advertised = match with_port {
        Some(address) => (LocalAddress::Address(address.ip()), address.port()),
        None if is_host_name(text.trim()) => (LocalAddress::Interface(text.trim().to_owned()), 0),
        None => (parse_local_address("advertise", text)?, 0),
    };
    match &advertised.0 {
        LocalAddress::Address(ip) if ip.is_unspecified() => {
            Err(ConfigError::Address { field: "advertise", value: text.to_owned() })
        }
        // More likely a mistyped host name, such as one with a port.
        LocalAddress::Interface(name) if !is_host_name(name) && !is_interface_of_this_host(name) => {
            Err(ConfigError::Host { field: "advertise", value: text.to_owned() })
        }
        _ => Ok(advertised),
    }
}

pub(super) fn parse_discovery_targets(field: &'static str, texts: &[String]) -> Result<Vec<Target>, ConfigError> {
    let target = |text: &String| text.parse().map_err(|why| ConfigError::Target { field, why });
    texts.iter().map(target).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advertise_takes_a_host_name_and_no_mistyped_address() {
        for name in ["larry", "parking-0.parking.default.svc.cluster.local.", "3f2a9c1d7b6e", "shop_web_1"] {
            assert_eq!(parse_advertised_address(name).unwrap(), (LocalAddress::Interface(name.to_owned()), 0));
        }
        for text in ["", ".", "10.5", "10.0.0.256", "two words", "-larry", &"a".repeat(64)] {
            assert_eq!(parse_advertised_address(text).unwrap_err().field(), "advertise", "{text:?}");
        }
    }
}
