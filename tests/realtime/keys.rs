//! Nodes on loopback whose keys do not match.

use unisono::Cluster;
use unisono::security::Protection;

use crate::workloads::SECOND;
use crate::workloads::keys::{TIMEOUT, key, protections};

#[tokio::test]
async fn a_node_with_a_wrong_key_is_not_ready_and_says_why() {
    let larry = Cluster::builder().name("test").port(0).key(key(0)).start().await.unwrap();
    let at = larry.address();
    // With these timers, a node waits one to two seconds before it founds a cluster.
    let peer = || Cluster::builder().name("test").port(0).preset(unisono::config::Preset::Wan).peer(at);
    let (gary, harry) = (peer().key(key(1)).start().await.unwrap(), peer().start().await.unwrap());
    let (garys, harrys) = tokio::join!(gary.wait_ready(3 * SECOND), harry.wait_ready(3 * SECOND));
    assert!(garys.unwrap_err().to_string().contains(&format!("at {at} does not accept this node's {}", key(1))));
    assert!(harrys.unwrap_err().to_string().contains(&format!("the node at {at} requires a cluster key")));
    gary.keyring().add(key(0)).await.unwrap();
    gary.wait_ready(TIMEOUT).await.unwrap();
    assert_eq!(protections(&gary).await, [Protection::Sealed(key(0).id())]);
}
