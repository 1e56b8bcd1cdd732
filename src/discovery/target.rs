//! The text form of the address of another node: an IP address or a host name, with or without a port.

use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use super::{LookupAnswerState, LookupError};
use crate::util::blocking::resolve_host;

/// A seed node's IP address or host name, with an optional port.
///
/// Valid forms include `10.0.0.5:4871`, `fd00::5`, `[fd00::5]:4871`, `app.example` and `app:4871`. Without a port, this
/// node's [own port](crate::Config::own_port) is assumed.
///
/// # Examples
///
/// ```
/// use unisono::discovery::Target;
///
/// let target: Target = "app.example:4871".parse()?;
/// assert_eq!(target.to_string(), "app.example:4871");
/// assert!("10.0.0.300".parse::<Target>().is_err());
/// # Ok::<(), unisono::discovery::TargetError>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Target {
    host: DiscoveryTargetHost,
    port: Option<u16>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum DiscoveryTargetHost {
    Ip(IpAddr),
    Name(String),
}

/// The error returned when parsing a [`Target`] from a string that is neither a valid peer address nor a host name.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error(
    "{text:?} is neither a valid peer address nor a host name; use a form such as 10.20.0.5:4871, [fd00::5]:4871 or \
     app.example:4871"
)]
#[non_exhaustive]
pub struct TargetError {
    /// The string that failed to parse.
    pub text: String,
}

/// A host was found, but not the port at which its node listens.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{host} has no port; add one, as in {host}:4871, or set own_port, which is then assumed for all nodes")]
pub(super) struct MissingPortError {
    pub(super) host: String,
}

/// The name of a host could not be resolved.
#[derive(Debug, thiserror::Error)]
#[error("failed to resolve the host name {name:?}: {why}; correct the name, or check its DNS record")]
struct ResolveError {
    name: String,
    why: io::Error,
}

/// Whether the system's resolver says that a name does not exist: in glibc, in musl, on macOS, or on Windows
/// (`WSAHOST_NOT_FOUND`). Except on Windows, the standard library passes on only the text.
pub(super) fn is_unknown_name(why: &io::Error) -> bool {
    let texts = ["Name or service not known", "Name does not resolve", "nodename nor servname provided"];
    why.raw_os_error() == Some(11_001) || texts.iter().any(|text| why.to_string().contains(text))
}

/// Whether the system's resolver says that a name exists without an address (`WSANO_DATA` on Windows).
pub(super) fn is_name_without_address(why: &io::Error) -> bool {
    let texts = ["No address associated with", "Name has no usable address"];
    why.raw_os_error() == Some(11_004) || texts.iter().any(|text| why.to_string().contains(text))
}

/// [`LookupAnswerState::Empty`] if the error proves that the name has no address, otherwise
/// [`LookupAnswerState::Failing`].
pub(super) fn classify_resolve_error(error: &LookupError) -> LookupAnswerState {
    let has_no_address = error
        .downcast_ref()
        .is_some_and(|ResolveError { why, .. }| is_unknown_name(why) || is_name_without_address(why));
    if has_no_address { LookupAnswerState::Empty } else { LookupAnswerState::Failing(error.to_string()) }
}

impl Target {
    #[cfg(feature = "kubernetes-unversioned")]
    pub(super) fn from_ip(ip: IpAddr, port: Option<u16>) -> Self {
        Self { host: DiscoveryTargetHost::Ip(ip), port }
    }

    #[cfg(feature = "kubernetes-unversioned")]
    pub(super) fn from_host_name(name: String, port: Option<u16>) -> Self {
        Self { host: DiscoveryTargetHost::Name(name), port }
    }

    /// Returns whether the target specifies a port.
    pub fn has_port(&self) -> bool {
        self.port.is_some()
    }

    /// The addresses that the target currently stands for. For a name, these are all that the system's resolver
    /// returns.
    pub(crate) async fn resolve(&self, default_port: Option<u16>) -> Result<Vec<SocketAddr>, LookupError> {
        let port = self.port.or(default_port).ok_or_else(|| MissingPortError { host: self.host.to_string() })?;
        match &self.host {
            DiscoveryTargetHost::Ip(ip) => Ok(vec![SocketAddr::new(*ip, port)]),
            DiscoveryTargetHost::Name(name) => {
                Ok(resolve_host(name, port).await.map_err(|why| ResolveError { name: name.clone(), why })?)
            }
        }
    }
}

impl From<SocketAddr> for Target {
    fn from(address: SocketAddr) -> Self {
        Self { host: DiscoveryTargetHost::Ip(address.ip()), port: Some(address.port()) }
    }
}

impl FromStr for Target {
    type Err = TargetError;

    fn from_str(text: &str) -> Result<Self, TargetError> {
        let text = text.trim();
        let wrong = || TargetError { text: text.to_owned() };
        let is_there = |ip: &IpAddr| !ip.is_unspecified() && !ip.is_multicast();
        if let Ok(address) = text.parse::<SocketAddr>() {
            return Some(address).filter(|to| to.port() > 0 && is_there(&to.ip())).map(Self::from).ok_or_else(wrong);
        }
        if let Ok(ip) = text.parse::<IpAddr>() {
            return Some(ip)
                .filter(is_there)
                .map(|ip| Self { host: DiscoveryTargetHost::Ip(ip), port: None })
                .ok_or_else(wrong);
        }
        let (name, port) = match text.split_once(':') {
            Some((name, port)) => (name, Some(port.parse().ok().filter(|port| *port > 0).ok_or_else(wrong)?)),
            None => (text, None),
        };
        if is_host_name(name) {
            Ok(Self { host: DiscoveryTargetHost::Name(name.to_owned()), port })
        } else {
            Err(wrong())
        }
    }
}

/// Whether the text may be a host name (RFC 1123). Underscores are allowed, because service names have them. A name
/// whose last part is a number is a mistyped address.
fn is_host_name(name: &str) -> bool {
    let relative = name.strip_suffix('.').unwrap_or(name);
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
            && !label.starts_with('-')
            && !label.ends_with('-')
    };
    let last = relative.rsplit('.').next().unwrap_or_default();
    relative.len() <= 253 && relative.split('.').all(is_label) && !last.bytes().all(|byte| byte.is_ascii_digit())
}

impl fmt::Display for DiscoveryTargetHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ip(IpAddr::V6(ip)) => write!(f, "[{ip}]"),
            Self::Ip(ip) => write!(f, "{ip}"),
            Self::Name(name) => f.write_str(name),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            Some(port) => write!(f, "{}:{port}", self.host),
            None => write!(f, "{}", self.host),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_names_are_read_with_and_without_a_port() {
        for (text, shown, has_port) in [
            ("10.0.0.5:4871", "10.0.0.5:4871", true),
            (" 10.0.0.5 ", "10.0.0.5", false),
            ("fd00::5", "[fd00::5]", false),
            ("[fd00::5]:4871", "[fd00::5]:4871", true),
            ("app", "app", false),
            ("app.example.", "app.example.", false),
            ("_peers._udp.app-1.example:1", "_peers._udp.app-1.example:1", true),
        ] {
            let target: Target = text.parse().unwrap();
            assert_eq!((target.to_string().as_str(), target.has_port()), (shown, has_port));
        }
        for wrong in [
            "",
            ":4871",
            "app:",
            "app:0",
            "app:65536",
            "10.0.0.5:0",
            "0.0.0.0:1",
            "ff02::1",
            "10.0.0.300",
            "1.2.3",
            "a b",
            "-a",
            "a..b",
            "http://app",
            "app:1:2",
        ] {
            assert_eq!(wrong.parse::<Target>(), Err(TargetError { text: wrong.to_owned() }), "{wrong}");
        }
    }

    #[test]
    fn a_name_that_does_not_exist_is_an_answer_and_a_silent_server_is_none() {
        let answer = |text: &str| {
            let why = io::Error::other(format!("failed to lookup address information: {text}"));
            classify_resolve_error(&ResolveError { name: "app".to_owned(), why }.into())
        };
        assert_eq!(answer("Name or service not known"), LookupAnswerState::Empty);
        assert!(matches!(answer("Temporary failure in name resolution"), LookupAnswerState::Failing(_)));
    }

    #[tokio::test]
    async fn a_name_stands_for_the_addresses_of_its_host_and_needs_a_port() {
        let local: Target = "localhost".parse().unwrap();
        let found = local.resolve(Some(7)).await.unwrap();
        assert!(!found.is_empty() && found.iter().all(|address| address.ip().is_loopback() && address.port() == 7));
        let why = local.resolve(None).await.unwrap_err().to_string();
        assert!(why.contains("localhost:4871") && why.contains("own_port"), "{why}");
        let nowhere: Target = "nowhere.invalid:1".parse().unwrap();
        let why = nowhere.resolve(None).await.unwrap_err().to_string();
        assert!(why.contains("nowhere.invalid"), "{why}");
    }
}
