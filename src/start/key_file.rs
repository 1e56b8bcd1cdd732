//! Reads the key file again while the node runs.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;

use crate::cluster::Cluster;
use crate::configuration::read_key_file;
use crate::engine::Event;
use crate::util::tasks::spawn_blocking;

/// The pause between two reads. Kubernetes replaces a secret by renaming a directory, which notifications often miss.
const KEY_FILE_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Starts a task that applies each change of the file, until the node is gone. It does not check whether members lose
/// their last common key: a key that has leaked must go, whichever process still uses it.
pub(super) fn spawn_key_file_reloader(cluster: &Cluster, path: PathBuf) {
    let (node, gone) = (Arc::downgrade(&cluster.node), cluster.node.context.node_gone_signal());
    let mut applied = cluster.node.keys.borrow().keys().to_vec();
    let mut told = None;
    let reload = async move {
        while tokio::time::timeout(KEY_FILE_POLL_INTERVAL, gone.wait_for(|gone| *gone)).await.is_err() {
            let path = path.clone();
            let read = spawn_blocking(move || read_key_file(&path)).await;
            let (Ok(read), Some(node)) = (read, node.upgrade()) else { return };
            let before = std::mem::replace(&mut told, read.clone().err());
            if read.is_ok() {
                node.event_log.end_problem(|event| matches!(event, Event::KeyFileIgnored { .. }));
            }
            match read {
                Ok(keys) if keys != applied => {
                    applied.clone_from(&keys);
                    node.keys.send_if_modified(|set| set.with_keys(keys).map(|new| *set = new).is_ok());
                }
                Err(why) if told != before => node.emit_event(Event::KeyFileIgnored { why: why.to_string() }),
                _ => {}
            }
        }
    };
    tokio::spawn(reload.boxed());
}
