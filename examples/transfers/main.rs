//! Money moves between saved entities, and its sum stays the same. The page on entities explains the steps.
//!
//! ```text
//! cargo run --example transfers
//! ```

#![allow(clippy::print_stdout, reason = "a program for a terminal")]

mod account;

use std::error::Error;
use std::time::Duration;

use account::{Account, Call, MAX_BALANCE, transfer};
use unisono::Cluster;
use unisono::config::FoundingConfig;
use unisono::entity::EntitySpec;
use unisono::job::QueueSpec;
use unisono::role::PartitionPolicy::Majority;

/// The size of the deployment.
const HOSTS: usize = 1;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut founding = FoundingConfig::default();
    founding.min_nodes = HOSTS / 2 + 1; // so that no smaller group bootstraps a cluster of its own
    // In production, give each host a data directory.
    let cluster = Cluster::builder()
        .name("transfers")
        .port(0) // any free port
        .founding(founding)
        .saved_entity::<Account>(EntitySpec::new("account").partition(Majority))
        .job_queue(QueueSpec::new("transfers").partition(Majority).max_attempts(u32::MAX), transfer)
        .start()
        .await?;

    for (name, amount) in [("ann", 100), ("bob", 100), ("rich", MAX_BALANCE)] {
        println!("{name} has {amount}");
        cluster.saved_entity::<Account>("account", name)?.call(Call::Deposit { amount }).await?;
    }
    // The last payee refuses, so ann gets a refund.
    for (payer, payee, amount) in [("ann", "bob", 30), ("bob", "ann", 5), ("ann", "rich", 50)] {
        println!("{payer} pays {amount} to {payee}");
        cluster.saved_entity::<Account>("account", payer)?.call(Call::Pay { payee: payee.into(), amount }).await?;
    }
    while cluster
        .saved_states::<Account>("account")?
        .iter()
        .any(|(_, account)| !account.as_ref().is_ok_and(|it| it.pending_debits.is_empty()))
    {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    for (name, account) in cluster.saved_states::<Account>("account")? {
        let account = account?;
        println!("{name} has {}", account.balance);
    }
    cluster.leave().await?;
    Ok(())
}
