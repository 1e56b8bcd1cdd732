//! What an application needs around saved entities: its own values, reads without a call, and imports.

use std::io::Cursor;

use serde::{Deserialize, Serialize};
use unisono::Builder;
use unisono::entity::{SavedContext, SavedEntity};
use unisono::role::RoleError;

use super::*;
use crate::workloads::LONG;
use crate::workloads::backups::export;
use crate::workloads::saved::{self, Ledger, Order, kept_deposits, ledger, read};

struct Pool(&'static str);

/// The pools that it has used.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Client(String);

impl SavedEntity for Client {
    type Key = u32;
    type Call = ();
    type Reply = String;

    async fn call(&mut self, (): (), context: &mut SavedContext<Self>) -> Result<String, RoleError> {
        self.0 += context.app_state::<Pool>()?.0;
        Ok(self.0.clone())
    }
}

#[test]
fn an_entity_gets_the_value_of_its_present_host() {
    TestCluster::run(1, |cluster| async move {
        let spec = || EntitySpec::new("client").shards(1);
        let web = cluster.start("web", |builder| builder).await.unwrap();
        let client = web.saved_entity::<Client>("client", &1).unwrap();
        for (name, expected) in [("a", "a"), ("b", "ab")] {
            let host = cluster.start(name, move |it| it.saved_entity_with::<Client>(spec(), Pool(name))).await.unwrap();
            cluster.settle().await.unwrap();
            assert_eq!(client.call(()).await.unwrap(), expected);
            host.leave().await.unwrap();
        }
        cluster.start("c", move |builder| builder.saved_entity_with::<Client>(spec(), "no pool")).await.unwrap();
        let error = client.call_within((), LONG).await.unwrap_err().to_string();
        assert!(error.contains("::Pool; pass a value of exactly that type"), "{error}");
    });
}

/// Only the first node has the type.
async fn open_ledgers(cluster: &TestCluster) -> [Cluster; 2] {
    let setup = |builder: Builder| builder.saved_entity::<Ledger>(saved::spec().idle(SECOND));
    let nodes = [cluster.start("host", setup).await.unwrap(), cluster.start("web", |it| it).await.unwrap()];
    cluster.settle().await.unwrap();
    nodes
}

#[test]
fn states_are_read_on_any_node_without_a_start() {
    TestCluster::run(1, |cluster| async move {
        let nodes = open_ledgers(&cluster).await;
        for (key, order) in [(1, Order::Deposit(7)), (2, Order::Deposit(8)), (2, Order::Delete)] {
            ledger(&nodes[1], key).call(order).await.unwrap();
        }
        cluster.advance(5 * SECOND).await;
        for node in &nodes {
            let [one, deleted, unknown] = [1, 2, 3].map(|key| node.saved_state::<Ledger>("ledger", &key).unwrap());
            let one = one.unwrap();
            assert_eq!((&one.deposits[..], deleted, unknown), (&[7][..], None, None));
            assert_eq!(node.saved_states::<Ledger>("ledger"), Ok(vec![(1, Ok(one))]));
            assert!(matches!(node.saved_states::<Client>("ledger").as_deref(), Ok([(1, Err(_))])));
        }
        assert_eq!(nodes[0].metrics().await.unwrap().get("unisono_entities_active", &["ledger"]), Some(0.0));
        assert_eq!(nodes[0].doctor().await.unwrap(), []);
    });
}

#[test]
fn an_import_keeps_the_states_that_it_skips() {
    for importer in ["host", "web"] {
        TestCluster::run(1, |cluster| async move {
            let [host, _] = open_ledgers(&cluster).await;
            for key in [1, 2] {
                ledger(&host, key).call(Order::Deposit(7)).await.unwrap();
            }
            let backup = export(&host).await;
            let import = async || cluster.node(importer).import(Cursor::new(backup.clone())).await.unwrap();
            ledger(&host, 1).call(Order::Deposit(8)).await.unwrap();
            assert_eq!(import().await.kept_states, 0, "the present state is made from that of the backup");

            cluster.unplug("host");
            cluster.unplug("web");
            let [host, web] = open_ledgers(&cluster).await;
            ledger(&host, 1).call(Order::Deposit(9)).await.unwrap();
            let counts = import().await;
            assert_eq!((counts.imported, counts.not_newer, counts.kept_states), (1, 1, 1));
            cluster.settle().await.unwrap();
            assert_eq!((read(&web, 1).await, kept_deposits(&web, 1)), (vec![9], [7].into()));
            assert_eq!(ledger(&web, 2).call(Order::Deposit(9)).await.unwrap(), [7, 9]);
            assert_eq!(import().await.kept_states, 0);
            assert_eq!(host.doctor().await.unwrap()[0].check, unisono::doctor::Check::KeptVersions);
        });
    }
}
