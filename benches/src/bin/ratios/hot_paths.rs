//! The operations whose counts are committed. Each measures [`OPERATIONS`] of its kind, after as many to warm up.

use serde::{Deserialize, Serialize};
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::job::{JobContext, QueueSpec};
use unisono::role::{Message, RoleError, RoleProtocol, RoleResult};
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster, Lww, RoleContext, RoleSpec};

use crate::lab::{LONG, SECOND, concurrently};
use crate::meter::{awaited, once};

const CALLERS: u32 = 64;
const CALLS_OF_EACH: u32 = 25;
pub const OPERATIONS: u32 = CALLERS * CALLS_OF_EACH;

pub const HOT_PATHS: [(&str, fn()); 6] = [
    ("put", || TestCluster::run(1, put)),
    ("merged-row", || TestCluster::run(1, merged_row)),
    ("call", || TestCluster::run(1, call::<false>)),
    ("named-call", || TestCluster::run(1, call::<true>)),
    ("saved-call", || TestCluster::run(1, saved_call)),
    ("job", || TestCluster::run(1, job)),
];

fn put_rows(node: &Cluster, round: u8) {
    let table = node.table::<(u8, u32), Lww<String>>("rows").unwrap();
    let value = "x".repeat(64);
    for number in 0..OPERATIONS {
        table.insert(&(round, number), &value).unwrap();
    }
}

async fn put(cluster: TestCluster) {
    let [larry] = cluster.start_all(["larry"], |builder| builder).await.unwrap();
    cluster.settle().await.unwrap();
    put_rows(&larry, 0);
    cluster.settle().await.unwrap();
    once(|| put_rows(&larry, 1));
}

/// From the outbox of the writer into the store of its peer.
async fn merged_row(cluster: TestCluster) {
    let [larry, gary] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
    cluster.settle().await.unwrap();
    put_rows(&larry, 0);
    cluster.settle().await.unwrap();
    put_rows(&larry, 1);
    awaited(cluster.advance(SECOND / 10)).await;
    assert_eq!(gary.table::<(u8, u32), Lww<String>>("rows").unwrap().len(), 2 * OPERATIONS as usize);
}

#[derive(Serialize, Deserialize)]
struct Order {
    number: u32,
    article: String,
    price_in_cents: u64,
    is_gift: bool,
}

struct Orders<const NAMED: bool>;

impl<const NAMED: bool> RoleProtocol for Orders<NAMED> {
    const NAMED: bool = NAMED;

    type Call = Order;
    type Reply = Order;
    type Cast = ();
}

async fn echo_orders(context: RoleContext) -> RoleResult {
    let mut mailbox = context.mailbox::<Orders<true>>();
    while let Some(Message::Call(order, responder)) = mailbox.next().await {
        responder.reply(order);
    }
    Ok(())
}

async fn call<const NAMED: bool>(cluster: TestCluster) {
    let set_up = |builder: Builder| builder.role_kind("orders", echo_orders).role(RoleSpec::new("orders"));
    let _host = cluster.start("larry", set_up).await.unwrap();
    let gary = cluster.start("gary", |builder| builder).await.unwrap();
    cluster.settle().await.unwrap();
    let caller = |_| {
        let role = gary.role::<Orders<NAMED>>("orders");
        async move {
            for number in 0..CALLS_OF_EACH {
                let order = Order { number, article: "cheese".to_owned(), price_in_cents: 1_299, is_gift: false };
                assert_eq!(role.call(order).await.unwrap().number, number);
            }
        }
    };
    concurrently(CALLERS, caller).await;
    awaited(concurrently(CALLERS, caller)).await;
}

#[derive(Default, Serialize, Deserialize)]
struct Account {
    balance: u64,
}

impl SavedEntity for Account {
    type Key = u32;
    type Call = ();
    type Reply = u64;

    async fn call(&mut self, (): (), _: &mut SavedContext<Self>) -> Result<u64, RoleError> {
        self.balance += 1;
        Ok(self.balance)
    }
}

async fn saved_call(cluster: TestCluster) {
    let set_up = |builder: Builder| builder.saved_entity::<Account>(EntitySpec::new("account").shards(6));
    let nodes = cluster.start_all(["larry", "gary", "harry"], set_up).await.unwrap();
    // Until the shards are spread.
    cluster.advance(60 * SECOND).await;
    let caller = |key| {
        let account = nodes[0].saved_entity::<Account>("account", &key).unwrap();
        async move {
            for _ in 0..CALLS_OF_EACH {
                account.call(()).await.unwrap();
            }
        }
    };
    concurrently(CALLERS, caller).await;
    awaited(concurrently(CALLERS, caller)).await;
}

/// From `enqueue` until its empty handler has run.
async fn job(cluster: TestCluster) {
    let (counter, mut finished) = tokio::sync::watch::channel(0);
    let handler = move |_: u32, _: JobContext| {
        counter.send_modify(|count| *count += 1);
        async { Ok(()) }
    };
    let set_up = move |builder: Builder| {
        builder.job_queue(QueueSpec::new("jobs").shards(6).concurrency(CALLERS as usize), handler.clone())
    };
    let nodes = cluster.start_all(["larry", "gary", "harry"], set_up).await.unwrap();
    cluster.advance(60 * SECOND).await;
    let producer = |_| {
        let jobs = nodes[0].jobs::<u32>("jobs").unwrap();
        async move {
            for number in 0..CALLS_OF_EACH {
                jobs.enqueue(&number).await.unwrap();
            }
        }
    };
    let mut run_until = async |total| {
        concurrently(CALLERS, producer).await;
        tokio::time::timeout(LONG, finished.wait_for(|count| *count == total)).await.unwrap().unwrap();
    };
    run_until(OPERATIONS).await;
    awaited(run_until(2 * OPERATIONS)).await;
}
