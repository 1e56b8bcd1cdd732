//! A saved entity that lists its deposits, so that each loss and each repetition shows.

pub mod addresses;
pub mod finished_jobs;
pub mod guarded_replies;
pub mod joiners;
pub mod rules;
pub mod site;
pub mod starts;

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use unisono::Cluster;
use unisono::entity::{EntitySpec, SavedContext, SavedEntity, SavedRef};
use unisono::role::RoleError;

use super::LONG;

/// The entities with keys from this one on resolve their conflicts.
pub const FIRST_MERGING_KEY: u32 = 100;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Ledger {
    pub deposits: Vec<u32>,
    merges: bool,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Order {
    Deposit(u32),
    /// A deposit that takes this long.
    Slow(u32, Duration),
    Read,
    Delete,
    /// These two change the state first.
    Fail,
    Panic,
}

impl SavedEntity for Ledger {
    type Key = u32;
    type Call = Order;
    /// All deposits.
    type Reply = Vec<u32>;

    async fn call(&mut self, order: Order, context: &mut SavedContext<Self>) -> Result<Vec<u32>, RoleError> {
        match order {
            Order::Deposit(id) => self.deposits.push(id),
            Order::Slow(id, time) => {
                tokio::time::sleep(time).await;
                self.deposits.push(id);
            }
            Order::Read => return Ok(self.deposits.clone()),
            Order::Delete => context.delete(),
            Order::Fail => {
                self.deposits.clear();
                return Err("out of paper".into());
            }
            Order::Panic => {
                self.deposits.clear();
                panic!("out of ink");
            }
        }
        self.merges = *context.key() >= FIRST_MERGING_KEY;
        Ok(self.deposits.clone())
    }

    fn resolve(versions: Vec<Self>) -> Option<Self> {
        let merges = versions.iter().any(|version| version.merges);
        let deposits: BTreeSet<u32> = versions.into_iter().flat_map(|version| version.deposits).collect();
        merges.then(|| Self { deposits: deposits.into_iter().collect(), merges })
    }
}

pub fn spec() -> EntitySpec {
    EntitySpec::new("ledger").shards(1)
}

pub fn ledger(node: &Cluster, key: u32) -> SavedRef<Ledger> {
    node.saved_entity("ledger", &key).unwrap()
}

pub async fn read(node: &Cluster, key: u32) -> Vec<u32> {
    ledger(node, key).call_within(Order::Read, LONG).await.unwrap()
}

/// The deposits in the kept versions of a key.
pub fn kept_deposits(node: &Cluster, key: u32) -> BTreeSet<u32> {
    let versions = node.kept_versions::<Ledger>("ledger").unwrap().into_iter().filter(|version| version.key == key);
    versions.flat_map(|version| version.state.unwrap().unwrap_or_default().deposits).collect()
}
