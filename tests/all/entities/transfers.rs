//! The example `transfers`: refunds, late credits, absent accounts, and the size of its states.

use std::io::Cursor;

use unisono::Builder;

use super::*;
use crate::transfer_workload::*;
use crate::workloads::backups::export;
use crate::workloads::jobs::holds_within;
use crate::workloads::{LONG, sample};

/// The node `bank` has the accounts, and `worker` the queue. Returns a third one.
async fn open_bank(cluster: &TestCluster, balances: &[u64]) -> Cluster {
    cluster.start("bank", |builder: Builder| builder.saved_entity::<Account>(account_spec())).await.unwrap();
    cluster.start("worker", |builder: Builder| builder.job_queue(transfer_spec(), transfer)).await.unwrap();
    let web = cluster.start("web", |builder| builder).await.unwrap();
    cluster.settle().await.unwrap();
    for (number, balance) in balances.iter().enumerate() {
        deposit(&web, number, *balance).await;
    }
    web
}

fn state(node: &Cluster, number: usize) -> Account {
    node.saved_state("account", &number.to_string()).unwrap().unwrap()
}

async fn assert_ends_with(cluster: &TestCluster, balances: &[u64]) {
    let node = cluster.node("bank");
    cluster.advance(10 * SECOND).await;
    assert!(holds_within(6 * LONG, || sum_at_rest(&node).is_some()).await);
    assert_eq!(Vec::from_iter((0..balances.len()).map(|number| state(&node, number).balance)), balances);
}

#[test]
fn mutual_transfers_arrive_and_a_refused_one_is_refunded() {
    TestCluster::run(1, |cluster| async move {
        let web = open_bank(&cluster, &[100, 100, MAX_BALANCE]).await;
        let pay = async |payer, payee, amount| account(&web, payer).call(payment(payee, amount)).await.unwrap();
        let replies = tokio::join!(pay(0, 1, 30), pay(1, 0, 5), pay(0, 2, 50), pay(1, 1, 7), pay(0, 1, 999));
        assert_eq!(replies, (Reply::Yes, Reply::Yes, Reply::Yes, Reply::Yes, Reply::No));
        assert_ends_with(&cluster, &[75, 125, MAX_BALANCE]).await;
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn neither_a_late_credit_nor_a_second_job_counts_after_the_id_is_forgotten() {
    TestCluster::run(1, |cluster| async move {
        let web = open_bank(&cluster, &[100, 0]).await;
        let queue = cluster.node("worker").jobs::<Transfer>("transfers").unwrap();
        queue.pause().unwrap();
        account(&web, 0).call(payment(1, 30)).await.unwrap();
        cluster.advance(SECOND).await;
        let backup = export(&web).await;
        let (id, amount) = state(&web, 0).pending_debits.pop_first().unwrap();
        let payee = account(&web, 1);
        let Ok(Reply::Ticket(ticket)) = payee.call(Call::GetTicket { id: id.clone() }).await else { panic!() };
        queue.resume().unwrap();
        assert_ends_with(&cluster, &[70, 30]).await;

        payee.call(Call::GetTicket { id: id.clone() }).await.unwrap();
        payee.call(Call::Credit { id, amount, ticket }).await.unwrap_err();
        let restored = web.restore(Cursor::new(backup), &["entity:jobs:transfers"]).await.unwrap().total();
        assert_eq!(restored.added + restored.changed, 1);
        assert_ends_with(&cluster, &[70, 30]).await;
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn transfers_outlast_ten_minutes_without_their_accounts_or_their_queue() {
    for absent in sample(["bank", "worker"]) {
        TestCluster::run_seeds(sample(0..5), |cluster| async move {
            let web = open_bank(&cluster, &[100, 0]).await;
            for _ in 0..20 {
                account(&web, 0).call(payment(1, 1)).await.unwrap();
            }
            assert!(state(&web, 0).pending_debits.len() > 3);
            cluster.freeze(absent);
            cluster.advance(10 * LONG).await;
            cluster.resume(absent);
            assert_ends_with(&cluster, &[80, 20]).await;
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn the_state_of_a_payee_does_not_grow_with_its_senders() {
    let senders = sample([100, 10_000]).last().unwrap();
    TestCluster::run(1, |cluster| async move {
        let web = open_bank(&cluster, &vec![1; senders + 1]).await;
        let size = || serde_json::to_string(&state(&web, 0)).unwrap().len();
        let mut largest = 0;
        for sender in 1..=senders {
            account(&web, sender).call(payment(0, 1)).await.unwrap();
            largest = largest.max(size());
        }
        assert_ends_with(&cluster, &[senders as u64 + 1]).await;
        println!("{largest} bytes as JSON, and {} at rest", size());
        assert!(largest < 1_000 && size() < 100);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn only_the_oldest_of_too_many_tickets_ends() {
    TestCluster::run(1, |cluster| async move {
        let payee = account(&open_bank(&cluster, &[]).await, 0);
        for number in 1..=501 {
            assert_eq!(payee.call(Call::GetTicket { id: number.to_string() }).await, Ok(Reply::Ticket(number)));
        }
        let credit = |ticket: u64| payee.call(Call::Credit { id: ticket.to_string(), amount: 1, ticket });
        assert_eq!((credit(1).await.ok(), credit(2).await.ok()), (None, Some(Reply::Yes)));
    });
}
