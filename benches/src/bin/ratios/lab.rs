//! The cluster on which a case runs, and what many cases set up.

use std::ops::Deref;
use std::time::Duration;

use tokio::task::JoinSet;
use unisono::entity::{EntityContext, EntitySpec};
use unisono::role::{Message, RoleResult};
use unisono::server::{ServerConfig, ServerContext, ServerResult};
use unisono::table::TableValue;
use unisono::testkit::TestCluster;
use unisono::timer::Every;
use unisono::{Builder, Cluster, DistrServer, Lww, RoleContext, RoleSpec, Table};

pub const SECOND: Duration = Duration::from_secs(1);

/// A timeout in virtual time, longer than any case.
pub const LONG: Duration = Duration::from_secs(3_600);

/// A cluster with one node, to which this dereferences.
pub struct Lab {
    pub cluster: TestCluster,
    node: Cluster,
}

impl Lab {
    pub async fn start(cluster: TestCluster) -> Self {
        let node = start_ready(&cluster, "larry", with_kinds).await;
        Self { cluster, node }
    }

    /// Adds a node that hosts no roles.
    pub async fn join(&self, name: &str) -> Cluster {
        let node = start_ready(&self.cluster, name, |builder| builder).await;
        self.settle().await;
        node
    }

    pub async fn settle(&self) {
        self.cluster.settle().await.unwrap();
    }

    pub fn open<T: TableValue>(&self) -> Table<u32, T> {
        self.table("cars").unwrap()
    }

    /// A table in which each number below `count` is the key and the value of a row.
    pub fn rows(&self, count: u32) -> Table<u32, Lww<u32>> {
        let table = self.open::<Lww<u32>>();
        table.insert_many((0..count).map(|number| (number, number))).unwrap();
        table
    }

    /// Tables with one row each.
    pub fn tables(&self, count: u32) -> Vec<Table<u32, Lww<u32>>> {
        let tables: Vec<Table<u32, Lww<u32>>> = many(count, |number| self.table(name(number)).unwrap());
        tables.iter().for_each(|table| table.insert(&0, &0).unwrap());
        tables
    }

    /// Adds roles of this kind all at once, and waits until they run.
    pub async fn run_roles(&self, count: u32, kind: &str) {
        concurrently(count, |number| {
            let (node, spec) = (self.node.clone(), RoleSpec::new(name(number)).kind(kind));
            async move { drop(node.add_role(spec).await.unwrap()) }
        })
        .await;
        self.settle().await;
    }
}

impl Deref for Lab {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.node
    }
}

async fn start_ready(cluster: &TestCluster, name: &str, setup: fn(Builder) -> Builder) -> Cluster {
    let node = cluster.start(name, setup).await.unwrap();
    node.wait_ready(LONG).await.unwrap();
    node
}

fn with_kinds(builder: Builder) -> Builder {
    builder
        .role_kind("echo", echo)
        .role_kind("timer", timer)
        .reachable_server_kind("server", |_| Echo("cars".to_owned()))
}

pub fn with_entities(builder: Builder) -> Builder {
    builder.entity_kind(EntitySpec::new("echo").shards(4), |context: EntityContext<u32>| async move {
        let mut mailbox = context.mailbox::<Echo>();
        while let Some(Message::Call(number, responder)) = mailbox.next().await {
            responder.reply(number);
        }
        Ok(())
    })
}

/// A name of the same length for each number.
pub fn name(number: u32) -> String {
    format!("n{number:06}")
}

pub fn many<T>(count: u32, make: impl FnMut(u32) -> T) -> Vec<T> {
    (0..count).map(make).collect()
}

/// Runs a task for each number below `count`, and waits for all.
pub async fn concurrently<F: Future<Output = ()> + Send + 'static>(count: u32, task: impl FnMut(u32) -> F) {
    (0..count).map(task).collect::<JoinSet<()>>().join_all().await;
}

/// Answers each call with its number: the protocol of the kind `echo`, and a server with the name of its table.
pub struct Echo(pub String);

impl DistrServer for Echo {
    type Call = u32;
    type Reply = u32;
    type Cast = u32;
    type Key = u32;
    type Value = Lww<u32>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new(self.0.as_str())
    }

    async fn handle_call(&mut self, number: u32, _: &ServerContext<Self>) -> ServerResult<u32> {
        Ok(number)
    }

    async fn handle_cast(&mut self, _: u32, _: &ServerContext<Self>) -> ServerResult<()> {
        Ok(())
    }
}

async fn echo(context: RoleContext) -> RoleResult {
    let mut mailbox = context.mailbox::<Echo>();
    while let Some(message) = mailbox.next().await {
        if let Message::Call(number, responder) = message {
            responder.reply(number);
        }
    }
    Ok(())
}

async fn timer(context: RoleContext) -> RoleResult {
    let mut ticks = context.ticks("each second", Every::new(SECOND))?;
    while let Some(tick) = ticks.next().await {
        tick.done()?;
    }
    Ok(())
}
