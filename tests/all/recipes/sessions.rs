#[allow(unreachable_pub, reason = "it is written for a library")]
#[path = "../../../examples/recipes/sessions.rs"]
mod recipe;

use recipe::{IDLE_TIMEOUT, Sessions};

use super::run_on_all_hosts;
use crate::workloads::{LONG, SECOND};

#[cfg(feature = "slow-tests")]
#[test]
fn a_renewal_undoes_no_logout_and_no_edit() {
    for is_split in [false, true] {
        run_on_all_hosts(async |cluster, hosts| {
            let [a, b, c] = &hosts.start(&cluster).await.map(|node| Sessions::open(&node).unwrap());
            for id in ["leaves", "edits"] {
                a.log_in(id, "first".to_owned()).unwrap();
            }
            cluster.advance(SECOND).await;
            let partition = is_split.then(|| cluster.partition(&[&["a"], &["b", "c"]]));
            a.log_out("leaves").unwrap();
            a.edit("edits", "second".to_owned()).unwrap();
            for _ in 0..if is_split { 20 } else { 1 } {
                assert!(["leaves", "edits"].iter().all(|id| b.visit(id).unwrap().is_some()));
                cluster.advance(SECOND).await;
            }
            drop(partition);
            cluster.heal();
            cluster.advance(LONG / 2).await;
            for node in [a, b, c] {
                assert_eq!((node.visit("leaves"), node.visit("edits")), (Ok(None), Ok(Some("second".to_owned()))));
            }
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn visits_keep_a_session_alive_and_none_revives_it() {
    run_on_all_hosts(async |cluster, hosts| {
        let [a, b, _] = &hosts.start(&cluster).await.map(|node| Sessions::open(&node).unwrap());
        a.log_in("ada", String::new()).unwrap();
        for node in [b, a] {
            cluster.advance(IDLE_TIMEOUT - LONG).await;
            assert!(node.visit("ada").unwrap().is_some());
        }
        cluster.advance(IDLE_TIMEOUT + LONG).await;
        assert_eq!([a, b, a].map(|node| node.visit("ada").unwrap()), [None, None, None]);
    });
}
