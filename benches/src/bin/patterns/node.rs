//! One node, which carries out the commands of the benchmark on a runtime with one thread.

use std::time::Duration;

use tokio::task::JoinSet;
use unisono::entity::{EntityContext, EntitySpec};
use unisono::member::ReplicateTo;
use unisono::presence::{Presence, Tracked};
use unisono::role::{Message, RoleProtocol, RoleResult};
use unisono::{Cluster, Lww, RoleContext, RoleSpec, Table};
use unisono_benches::{Value, value};

use crate::process::{Result, now};
use crate::valkey;

const TIMEOUT: Duration = Duration::from_secs(120);
const GROUPS: u64 = 1_000;
const CALLERS: u64 = 64;

/// The answer is the id of the process.
struct Locate;

impl RoleProtocol for Locate {
    type Call = ();
    type Reply = u32;
    type Cast = ();
}

async fn role(context: RoleContext) -> RoleResult {
    let (mut mailbox, process) = (context.mailbox::<Locate>(), std::process::id());
    while let Some(Message::Call((), responder)) = mailbox.next().await {
        responder.reply(process);
    }
    Ok(())
}

async fn entity(context: EntityContext<u64>) -> RoleResult {
    let (mut mailbox, process) = (context.mailbox::<Locate>(), std::process::id());
    while let Some(Message::Call((), responder)) = mailbox.next().await {
        responder.reply(process);
    }
    Ok(())
}

fn answer(numbers: &[u64]) {
    println!("{}", numbers.iter().map(u64::to_string).collect::<Vec<_>>().join(" "));
}

/// A value that begins with the present time.
fn stamped() -> Value {
    let mut value = value(0);
    value.0[..8].copy_from_slice(&now().to_le_bytes());
    value
}

/// Says that it is ready. Returns the time of the last message, and then the delay of each.
async fn collect(count: u64, mut next: impl AsyncFnMut() -> Result<Value>) -> Result<Vec<u64>> {
    answer(&[]);
    let mut numbers = vec![0];
    for _ in 0..count {
        let sent = u64::from_le_bytes(next().await?.0[..8].try_into()?);
        numbers[0] = now();
        numbers.push(numbers[0] - sent);
    }
    Ok(numbers)
}

struct Node {
    cluster: Cluster,
    table: Table<u64, Lww<Value>>,
    presence: Presence<u64, Value>,
    tracked: Vec<Tracked<Value>>,
    /// The keys of the entities on one process.
    found: Vec<u64>,
}

/// The arguments are `plain` or `entities`, and the port of a peer.
pub fn run(arguments: &[String]) -> Result<()> {
    let (sender, mut commands) = tokio::sync::mpsc::unbounded_channel();
    std::thread::spawn(move || std::io::stdin().lines().map_while(|line| line.ok()).try_for_each(|it| sender.send(it)));
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut node = Node::start(arguments[0] == "entities", arguments.get(1)).await?;
        answer(&[node.cluster.address().port().into()]);
        while let Some(command) = commands.recv().await {
            answer(&node.execute(&command.split(' ').collect::<Vec<_>>()).await?);
        }
        Ok(())
    })
}

impl Node {
    async fn start(has_entities: bool, peer: Option<&String>) -> Result<Self> {
        let mut builder = Cluster::builder().name("bench-patterns").bind("127.0.0.1").port(0);
        builder = match peer {
            Some(port) => builder.peer(format!("127.0.0.1:{port}")),
            None => builder.role_kind("role", role).role(RoleSpec::new("role")),
        };
        if has_entities {
            builder = builder.entity_kind(EntitySpec::new("entity").max_active(1_000_000).idle(10 * TIMEOUT), entity);
        }
        let cluster = builder.start().await?;
        cluster.wait_ready(TIMEOUT).await?;
        let (table, presence) = (cluster.table("rows")?, cluster.presence("online")?);
        Ok(Self { cluster, table, presence, tracked: Vec::new(), found: Vec::new() })
    }

    async fn execute(&mut self, command: &[&str]) -> Result<Vec<u64>> {
        match *command {
            ["converge"] => self.converge().await?,
            ["send", channel, count, pause] => self.send(channel, count.parse()?, pause.parse()?).await?,
            ["receive", channel, count] => return self.receive(channel, count.parse()?).await,
            ["traffic"] => return self.traffic().await,
            ["track", count] => self.track(count.parse()?).await?,
            ["await-departure"] => return self.await_departure().await,
            ["compare-calls", process] => return self.compare_calls(process.parse()?).await,
            ["activate", count] => self.activate(count.parse()?).await?,
            ["find-entities", process] => self.find_entities(process.parse()?).await?,
            ["call-found"] => return self.call_found().await,
            _ => return Err(format!("{command:?} is no command").into()),
        }
        Ok(Vec::new())
    }

    /// Waits until all three are members, and each has its part of the shards.
    async fn converge(&self) -> Result<()> {
        let is_balanced = |status: &unisono::Status| {
            let hosts = status.roles.iter().flat_map(|role| role.running());
            let own = hosts.filter(|host| host.replica == status.replica).count();
            status.members.len() == 3 && own.abs_diff(status.roles.len() / 3) <= 1
        };
        self.cluster.wait_until(is_balanced, TIMEOUT).await?;
        Ok(self.cluster.wait_converged(TIMEOUT).await?)
    }

    /// `channel` is `table`, `presence`, `topic`, or the port of Valkey.
    async fn send(&mut self, channel: &str, count: u64, pause_us: u64) -> Result<()> {
        let topic = self.cluster.topic::<Value>("t")?;
        let mut valkey = match channel.parse() {
            Ok(port) => Some(valkey::Publisher::connect(port).await?),
            Err(_) => None,
        };
        for left in (0..count).rev() {
            match (&mut valkey, channel) {
                (Some(valkey), _) => valkey.publish(&stamped(), pause_us > 0 || left == 0).await?,
                (None, "table") => self.table.insert(&now(), &stamped())?,
                (None, "presence") => self.tracked.push(self.presence.track(&GROUPS, &stamped())?),
                (None, _) => _ = topic.publish_within(&stamped(), TIMEOUT).await?,
            }
            if pause_us > 0 {
                tokio::time::sleep(Duration::from_micros(pause_us)).await;
            }
        }
        Ok(())
    }

    async fn receive(&self, channel: &str, count: u64) -> Result<Vec<u64>> {
        const ENDED: &str = "the node has ended";
        match channel {
            "table" => {
                let mut watch = self.table.watch();
                collect(count, async || Ok(watch.next().await.ok_or(ENDED)??.new.ok_or("a removal")?)).await
            }
            "presence" => {
                let (_, mut watch) = self.presence.watch(&GROUPS);
                collect(count, async || Ok(watch.next().await.ok_or(ENDED)??.new.ok_or("a removal")?)).await
            }
            "topic" => {
                let mut messages = self.cluster.topic::<Value>("t")?.subscribe()?;
                messages.ready(TIMEOUT).await?;
                collect(count, async || Ok(messages.next().await.ok_or(ENDED)??)).await
            }
            port => {
                let mut messages = valkey::Subscriber::connect(port.parse()?).await?;
                collect(count, async || messages.next().await).await
            }
        }
    }

    /// The bytes of the datagrams that this node has sent. A repair session counts as a megabyte.
    async fn traffic(&self) -> Result<Vec<u64>> {
        let metrics = self.cluster.metrics().await?;
        let bytes = metrics.iter().filter(|metric| metric.name == "unisono_datagram_bytes_total");
        let sent = bytes.flat_map(|metric| &metric.samples).filter(|sample| sample.labels[0].1 == "sent");
        let sessions = metrics.get("unisono_repair_sessions_total", &[]).ok_or("no metric")?;
        Ok(vec![(sent.map(|sample| sample.value).sum::<f64>() + sessions * 1e6) as u64])
    }

    async fn track(&mut self, count: u64) -> Result<()> {
        for number in 0..count {
            self.tracked.push(self.presence.track(&(number % GROUPS), &value(0))?);
        }
        Ok(self.cluster.wait_replicated(ReplicateTo::All, TIMEOUT).await?)
    }

    /// Says that it is ready, and returns when a watcher has seen a third of a group go.
    async fn await_departure(&self) -> Result<Vec<u64>> {
        let (present, mut watch) = self.presence.watch(&0);
        answer(&[]);
        for _ in 0..present.len() / 3 {
            assert!(watch.next().await.ok_or("the node has ended")??.new.is_none());
        }
        let at = now();
        assert_eq!((0..GROUPS).map(|group| self.presence.count(&group)).sum::<usize>(), 2 * self.tracked.len());
        Ok(vec![at])
    }

    async fn find_entities(&mut self, process: u32) -> Result<()> {
        self.found.clear();
        for key in 0..1_000 {
            if self.cluster.entity::<Locate>("entity", &key)?.call(()).await? == process {
                self.found.push(key);
            }
        }
        Ok(())
    }

    /// The times of calls to an entity and to a role on that process, in turn.
    async fn compare_calls(&mut self, process: u32) -> Result<Vec<u64>> {
        self.find_entities(process).await?;
        let (entity, role) =
            (self.cluster.entity::<Locate>("entity", &self.found[0])?, self.cluster.role::<Locate>("role"));
        let mut times = Vec::new();
        for turn in 0..20_000 {
            let began = now();
            let host = if turn % 2 == 0 { entity.call(()).await? } else { role.call(()).await? };
            times.push(now() - began);
            assert_eq!(host, process);
        }
        Ok(times)
    }

    async fn activate(&self, count: u64) -> Result<()> {
        let call_part = |first: u64| {
            let cluster = self.cluster.clone();
            async move {
                for key in (first..count).step_by(CALLERS as usize) {
                    cluster.entity::<Locate>("entity", &key)?.call(()).await?;
                }
                Result::Ok(())
            }
        };
        (0..CALLERS).map(call_part).collect::<JoinSet<_>>().join_all().await.into_iter().collect()
    }

    /// Calls the entities that were found, and returns when the last has answered. A call to a dying node may fail.
    async fn call_found(&self) -> Result<Vec<u64>> {
        let mut calls = JoinSet::new();
        for key in &self.found {
            let entity = self.cluster.entity::<Locate>("entity", key)?;
            calls.spawn(async move { while entity.call(()).await.is_err() {} });
        }
        calls.join_all().await;
        Ok(vec![now()])
    }
}
