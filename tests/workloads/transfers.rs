//! The example `transfers`, and the check of its sum.

#![allow(dead_code, reason = "each test target uses a part of it")]

#[path = "../../examples/transfers/account.rs"]
mod account;

pub(crate) use account::*;
use unisono::Cluster;
use unisono::entity::{EntitySpec, SavedRef};
use unisono::job::{QueueSpec, QueueStatus};

use crate::workloads::{LONG, SECOND};

pub(crate) fn account_spec() -> EntitySpec {
    EntitySpec::new("account").shards(3)
}

pub(crate) fn transfer_spec() -> QueueSpec {
    QueueSpec::new("transfers").shards(2).backoff(SECOND, 8 * SECOND).max_attempts(u32::MAX)
}

pub(crate) fn account(node: &Cluster, number: usize) -> SavedRef<Account> {
    node.saved_entity("account", &number.to_string()).unwrap()
}

pub(crate) async fn deposit(node: &Cluster, number: usize, amount: u64) {
    assert_eq!(account(node, number).call_within(Call::Deposit { amount }, LONG).await, Ok(Reply::Yes));
}

pub(crate) fn payment(payee: usize, amount: u64) -> Call {
    Call::Pay { payee: payee.to_string(), amount }
}

/// The sum of all balances. `None` while this node knows of a transfer or of its id.
pub(crate) fn sum_at_rest(node: &Cluster) -> Option<u64> {
    if node.jobs::<Transfer>("transfers").unwrap().status().unwrap() != QueueStatus::default() {
        return None;
    }
    let states = node.saved_states::<Account>("account").unwrap();
    let accounts: Vec<_> = states.into_iter().map(|(name, account)| (name, account.unwrap())).collect();
    let is_at_rest = accounts.iter().all(|(_, it)| it.pending_debits.is_empty() && it.answered_credits.is_empty());
    is_at_rest.then(|| accounts.iter().map(|(_, account)| account.balance).sum())
}
