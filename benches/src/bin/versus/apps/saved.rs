//! The application with saved counters, and plain entities to compare them with. With Valkey, it is its clients.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use unisono::Cluster;
use unisono::entity::{EntitySpec, SavedContext, SavedEntity, SavedRef};
use unisono::role::{PartitionPolicy, RoleError};
use unisono::table::MultiValue;

use super::calls::{Caller, call_in_turn};
use super::entities::{self, CALLERS, Locate};
use super::{Commands, answer, unknown};
use crate::sides::valkey::ReplicatedCounter;
use crate::{median, now};

#[derive(Default, Serialize, Deserialize)]
struct Account {
    balance: u64,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    notes: String,
}

/// The length of the notes of each account.
static NOTES_BYTES: AtomicUsize = AtomicUsize::new(0);

impl SavedEntity for Account {
    type Key = u64;
    type Call = ();
    /// The id of the process.
    type Reply = u64;

    async fn call(&mut self, (): (), _: &mut SavedContext<Self>) -> Result<u64, RoleError> {
        self.balance += 1;
        if self.balance == 1 {
            self.notes = "x".repeat(NOTES_BYTES.load(Ordering::Relaxed));
        }
        Ok(std::process::id().into())
    }
}

pub async fn serve(mut commands: Commands, notes_bytes: usize, policy: PartitionPolicy) -> Result<()> {
    NOTES_BYTES.store(notes_bytes, Ordering::Relaxed);
    let spec = EntitySpec::new("account").idle(Duration::from_millis(200)).partition(policy);
    let configure = |builder, is_first| entities::configure(builder, is_first).saved_entity::<Account>(spec);
    let cluster = commands.start_node(configure).await?;
    let rows = cluster.table::<u64, MultiValue<u64>>("rows")?;
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("converge", &[count]) => entities::converge(&cluster, count.try_into()?).await.map(|()| vec![])?,
            ("compare-calls", &[process, count]) => compare_calls(&cluster, process, count).await?,
            ("call-in-turn", &[process, count]) => {
                let account = cluster.saved_entity::<Account>("account", &find_account(&cluster, process).await?)?;
                vec![call_in_turn(account, count, Duration::ZERO).await?]
            }
            ("call-at-once", &[keys, each]) => {
                vec![call_at_once(&cluster, each, move |caller, call| key_of(caller, call, keys)).await?]
            }
            ("call-one", &[process, each]) => {
                let key = find_account(&cluster, process).await?;
                vec![call_at_once(&cluster, each, move |_, _| key).await?]
            }
            ("open-accounts", &[first, each]) => {
                vec![call_at_once(&cluster, each, move |caller, call| first + call * CALLERS as u64 + caller).await?]
            }
            ("put-rows", &[count]) => {
                for key in 0..count {
                    rows.insert(&key, &1)?;
                }
                vec![]
            }
            _ => return Err(unknown(&word)),
        })?;
    }
}

pub async fn serve_valkey(mut commands: Commands) -> Result<()> {
    let port = *commands.start().await?.first().context("no server")?;
    answer(&[port.into()])?;
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("replicate", &[replica]) => {
                ReplicatedCounter::add_replica(port, replica.try_into()?).await.map(|()| vec![])?
            }
            ("call-in-turn", &[_, count]) => {
                vec![increment_in_turn(port, count).await?]
            }
            ("call-at-once", &[keys, each]) => vec![increment_at_once(port, keys, each).await?],
            _ => return Err(unknown(&word)),
        })?;
    }
}

/// No two callers share a key, if there are enough.
fn key_of(caller: u64, call: u64, keys: u64) -> u64 {
    (call * CALLERS as u64 + caller) % keys
}

impl Caller for SavedRef<Account> {
    async fn echo(&self, number: u64) -> Result<u64> {
        Ok(self.call(()).await.map(|_| number)?)
    }
}

/// Returns the median time.
async fn increment_in_turn(port: u16, count: u64) -> Result<u64> {
    let (mut counter, mut times) = (ReplicatedCounter::connect(port).await?, Vec::new());
    for _ in 0..count {
        let began = now();
        counter.increment(0).await?;
        times.push(now() - began);
    }
    median(times).context("no call")
}

async fn find_account(cluster: &Cluster, process: u64) -> Result<u64> {
    for key in 0..1_000 {
        if cluster.saved_entity::<Account>("account", &key)?.call(()).await? == process {
            return Ok(key);
        }
    }
    anyhow::bail!("process {process} has no account")
}

/// Calls a saved and a plain entity on that process in turn. Returns the median time of each.
async fn compare_calls(cluster: &Cluster, process: u64, count: u64) -> Result<Vec<u64>> {
    let plain = cluster.entity::<Locate>("entity", &entities::find(cluster, process).await?[0])?;
    let saved = cluster.saved_entity::<Account>("account", &find_account(cluster, process).await?)?;
    let mut times = [vec![], vec![]];
    for _ in 0..count {
        for (turn, times) in times.iter_mut().enumerate() {
            let began = now();
            let host = if turn == 0 { saved.call(()).await? } else { plain.call(()).await? };
            times.push(now() - began);
            ensure!(host == process, "process {host} has answered");
        }
    }
    times.into_iter().map(|times| median(times).context("no call")).collect()
}

/// Each caller makes `each` calls. `key_of` gets the numbers of the caller and of its call. Returns the time of all.
async fn call_at_once(
    cluster: &Cluster,
    each: u64,
    key_of: impl Fn(u64, u64) -> u64 + Copy + Send + 'static,
) -> Result<u64> {
    let began = now();
    let mut callers = JoinSet::new();
    for caller in 0..CALLERS as u64 {
        let cluster = cluster.clone();
        callers.spawn(async move {
            for call in 0..each {
                cluster.saved_entity::<Account>("account", &key_of(caller, call))?.call(()).await?;
            }
            Ok(())
        });
    }
    callers.join_all().await.into_iter().collect::<Result<()>>()?;
    Ok(now() - began)
}

async fn increment_at_once(port: u16, keys: u64, each: u64) -> Result<u64> {
    let mut counters = Vec::new();
    for _ in 0..CALLERS {
        counters.push(ReplicatedCounter::connect(port).await?);
    }
    let began = now();
    let mut callers = JoinSet::new();
    for (caller, mut counter) in (0..).zip(counters) {
        callers.spawn(async move {
            for call in 0..each {
                counter.increment(key_of(caller, call, keys)).await?;
            }
            Ok(())
        });
    }
    callers.join_all().await.into_iter().collect::<Result<()>>()?;
    Ok(now() - began)
}
