//! A split of the network without root: a node takes a key that no other one has, and so hears none of them.
//!
//! Meanwhile all nodes warn of datagrams with an unknown key. A real split has no such warnings.

use std::error::Error;

use tokio::process::Command;
use unisono::Cluster;
use unisono::config::Settings;
use unisono::security::Key;

use crate::demo::options::Options;

/// The key for the nodes of a demo. There is none if the user has chosen the keys, or may add nodes without it.
pub(crate) fn demo_key(options: &Options) -> Option<Key> {
    let has_own_keys = std::env::vars_os().any(|(name, _)| name.to_string_lossy().starts_with("UNISONO_KEY"));
    if has_own_keys || options.other_version.is_some() || options.cluster.is_some() {
        return None;
    }
    Key::generate().ok()
}

pub(crate) fn give_key(node: &mut Command, key: Option<&Key>) {
    if let Some(key) = key {
        node.env("UNISONO_KEYS", key.expose_base64());
    }
}

/// Cuts this node off from all others, or ends that.
pub(crate) async fn set_cut_off(cluster: &Cluster, is_cut_off: bool) -> Result<(), Box<dyn Error + Send + Sync>> {
    let shared_keys = Settings::default().with_env(std::env::vars_os())?.config.security.keys;
    if shared_keys.is_empty() {
        return Err("start all nodes with the same UNISONO_KEYS, such as that of `openssl rand -base64 32`".into());
    }
    let keys = if is_cut_off { vec![Key::generate()?] } else { shared_keys };
    Ok(cluster.keyring().forced().set(keys).await?)
}
