//! The default name of a node: host name and port.

use std::net::SocketAddr;

use crate::id::NodeId;

/// The name of this host, if the system offers it as a file or a variable.
fn read_host_name() -> Option<String> {
    // The standard library has no call for it, and one file is not worth a dependency.
    std::fs::read_to_string("/proc/sys/kernel/hostname")
        .or_else(|_| std::env::var("HOSTNAME"))
        .or_else(|_| std::env::var("COMPUTERNAME"))
        .ok()
}

/// `larry:4871`; or the address and port, if the host has no usable name.
pub(crate) fn default_node_name(address: SocketAddr) -> NodeId {
    node_name_from_host(read_host_name().as_deref().unwrap_or_default(), address)
}

fn node_name_from_host(host: &str, address: SocketAddr) -> NodeId {
    // Six bytes are left for a colon and five digits.
    const MAX_HOST_NAME_BYTES: usize = NodeId::MAX_BYTES - 6;
    let host: String = host.trim().chars().filter(char::is_ascii_graphic).take(MAX_HOST_NAME_BYTES).collect();
    let name = if host.is_empty() { address.to_string() } else { format!("{host}:{}", address.port()) };
    NodeId::new(name).expect("at most 64 printable characters of ASCII")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_host_name_makes_a_node_name() {
        let address: SocketAddr = "127.0.0.1:4871".parse().unwrap();
        assert_eq!(node_name_from_host("larry\n", address).as_str(), "larry:4871");
        assert_eq!(node_name_from_host("", address).as_str(), "127.0.0.1:4871");
        assert_eq!(node_name_from_host("größe 1", address).as_str(), "gre1:4871");
        assert_eq!(node_name_from_host(&"h".repeat(200), "[::1]:65535".parse().unwrap()).as_str().len(), 64);
        let long_v6 = "[fe80:1111:2222:3333:4444:5555:6666:7777%4294967295]:65535".parse().unwrap();
        assert!(node_name_from_host("", long_v6).as_str().starts_with("[fe80"));
    }
}
