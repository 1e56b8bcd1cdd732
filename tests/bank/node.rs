//! A node with accounts, each deposit of which enqueues a job. It takes its settings from the environment.
//!
//! It answers each line of its input with a line of JSON, and leaves at the end of the input. `.ci/mixed` also builds the
//! last release's copy of this file. With `BANK_TICKETS`, the node also has the server of `tickets.rs`.

#![allow(clippy::print_stdout, reason = "the output is the interface")]

mod tickets;

use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::task::JoinSet;
use unisono::Cluster;
use unisono::config::Settings;
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::job::{JobContext, QueueSpec};
use unisono::role::{PartitionPolicy, RoleError};

const ACCOUNTS: u32 = 48;
const JOB_TIME: Duration = Duration::from_millis(50);
const PERSIST_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Default, Serialize, Deserialize)]
struct Account {
    balance: u64,
}

impl SavedEntity for Account {
    type Key = u32;
    type Call = u64;
    type Reply = u64;

    async fn call(&mut self, amount: u64, context: &mut SavedContext<Self>) -> Result<u64, RoleError> {
        if amount > 0 {
            self.balance += amount;
            context.enqueue("receipts", &amount)?;
        }
        Ok(self.balance)
    }
}

async fn write_receipt(path: PathBuf, job: JobContext) -> Result<(), RoleError> {
    tokio::time::sleep(JOB_TIME).await;
    let mut file = std::fs::File::options().create(true).append(true).open(path)?;
    Ok(file.write_all(format!("{}\n", job.id()).as_bytes())?)
}

/// Calls all accounts at once.
async fn deposit(cluster: &Cluster, amount: u64, timeout: Duration) -> Result<Value, RoleError> {
    let mut calls = JoinSet::new();
    for key in 0..ACCOUNTS {
        let account = cluster.saved_entity::<Account>("account", &key)?;
        calls.spawn(async move { account.call_within(amount, timeout).await });
    }
    let answers = calls.join_all().await;
    let balances: Vec<u64> = answers.iter().flatten().copied().collect();
    let error = answers.iter().find_map(|answer| Some(answer.as_ref().err()?.to_string()));
    Ok(json!({ "acknowledged": balances.len(), "total": balances.iter().sum::<u64>(), "error": error }))
}

async fn answer(cluster: &Cluster, line: &str) -> Result<Value, RoleError> {
    match line.split(' ').collect::<Vec<_>>()[..] {
        ["deposit", amount, millis] => deposit(cluster, amount.parse()?, Duration::from_millis(millis.parse()?)).await,
        ["forget", node] => Ok(json!(cluster.forget(&node.parse()?).await.map_err(|why| why.to_string()))),
        ["persist"] => {
            cluster.wait_converged(PERSIST_TIMEOUT).await?;
            Ok(json!(cluster.wait_durable(PERSIST_TIMEOUT).await?))
        }
        ["draw"] => Ok(json!(tickets::draw_for_ever(cluster, std::env::var("BANK_RECEIPTS")?.as_ref())?)),
        ["ticket"] => {
            Ok(json!(cluster.role::<tickets::Tickets>(tickets::ROLE).call_within((), PERSIST_TIMEOUT).await?))
        }
        ["hosts_tickets"] => Ok(json!(cluster.server::<tickets::Tickets>(tickets::ROLE).is_ok())),
        ["doctor"] => Ok(json!(cluster.doctor().await?.iter().map(ToString::to_string).collect::<Vec<_>>())),
        ["state"] if !cluster.is_ready() => Ok(json!({ "is_ready": false, "view": cluster.active_nodes().len() })),
        ["state"] => {
            let queue = cluster.jobs::<u64>("receipts")?.status()?;
            let kept = cluster.kept_versions::<Account>("account")?.len();
            let view = cluster.active_nodes().len();
            let jobs = queue.waiting + queue.running;
            Ok(json!({ "is_ready": true, "view": view, "kept": kept, "jobs": jobs }))
        }
        _ => Err(format!("{line:?} is no command").into()),
    }
}

#[tokio::main]
async fn main() -> Result<(), RoleError> {
    let receipts = PathBuf::from(std::env::var("BANK_RECEIPTS")?);
    let mut accounts = EntitySpec::new("account").shards(6).wait_for_disk();
    if std::env::var_os("BANK_MAJORITY").is_some() {
        accounts = accounts.partition(PartitionPolicy::Majority);
    }
    let queue = QueueSpec::new("receipts").shards(6).concurrency(2);
    let builder = Cluster::builder().settings(Settings::default().with_env(std::env::vars_os())?);
    let builder = builder.job_queue(queue, move |_: u64, job| write_receipt(receipts.clone(), job));
    let builder = match std::env::var("BANK_TICKETS") {
        Ok(table) => tickets::add_server(builder, table == "durable"),
        Err(_) => builder,
    };
    let cluster = builder.saved_entity::<Account>(accounts).start().await?;
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        println!("{}", answer(&cluster, &line).await?);
    }
    cluster.leave().await?;
    Ok(())
}
