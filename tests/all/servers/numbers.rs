//! A server that hands out numbers from its table gives none twice when its host leaves.

use unisono::{Builder, RoleContext, RoleSpec};

use super::*;
use crate::workloads::sample;

struct Numbers;

impl DistrServer for Numbers {
    type Call = ();
    type Reply = u64;
    type Cast = ();
    type Key = String;
    type Value = Lww<u64>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("numbers")
    }

    async fn handle_call(&mut self, (): (), context: &ServerContext<Self>) -> ServerResult<u64> {
        Ok(context.table().update(&"last".to_owned(), |last| Some(last.unwrap_or(0) + 1))?.unwrap_or(0))
    }
}

/// Whether a number is given twice while the host leaves, and 20 % of the datagrams are lost.
async fn gives_a_number_twice(cluster: TestCluster) -> bool {
    let setup = |builder: Builder| {
        builder.reachable_server_kind("numbers", |_: &RoleContext| Numbers).role(RoleSpec::new("numbers"))
    };
    let nodes = cluster.start_all(["larry", "gary", "mary"], setup).await.unwrap();
    cluster.settle().await.unwrap();
    let host = cluster.node(cluster.running("numbers")[0].as_str());
    let caller = nodes.iter().find(|node| node.node() != host.node()).unwrap().role::<Numbers>("numbers");
    let mut given = vec![caller.call_within((), LONG).await.unwrap()];
    let _loss = cluster.network().add(NetworkRule::loss(0.2));
    let until = cluster.elapsed() + SECOND / 4;
    let calls = async {
        while cluster.elapsed() < until {
            given.extend(caller.call_within((), LONG).await);
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        given.push(caller.call_within((), LONG).await.unwrap());
    };
    let (left, ()) = tokio::join!(host.leave(), calls);
    left.unwrap();
    !given.is_sorted_by(|one, next| one < next)
}

#[test]
fn no_number_is_given_twice_when_the_host_leaves() {
    #[cfg(feature = "sabotage")]
    let _guard = unisono::internal::sabotage::break_rules(&crate::workloads::broken_rules());
    let twice: Vec<u64> = sample(0..40).filter(|seed| TestCluster::run(*seed, gives_a_number_twice)).collect();
    assert_eq!(twice, [0; 0]);
}
