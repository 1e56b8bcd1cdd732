//! Servers, through the public interface on virtual time: what callers get, what runs when, and
//! where a table is created.

mod calls;
mod changes;
mod creation;
mod duplicates;
mod failures;
mod islands;
#[cfg(feature = "storage")]
mod lone_starts;
mod numberer;
mod numbers;
mod pauses;
mod refusals;
mod replies;
mod roles;
mod staying_up;
mod views;

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use unisono::error::WaitError;
use unisono::member::Ended;
use unisono::testkit::{NetworkRule, TestCluster};
use unisono::{
    Cluster, DistrServer, Lww, Table,
    error::{CallError, CastError, MessageError, ServeError, ServerLookupError, StopError},
    server::{LocalServer, Refusal, ServerConfig, ServerContext, ServerResult, ServerState},
    table::{Change, Lagged},
};

use crate::workloads::{LONG, SECOND};

/// The actions of servers, in order.
#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<String>>>);

impl Log {
    fn record(&self, what: impl Into<String>) {
        self.0.lock().unwrap().push(what.into());
    }

    fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.0.lock().unwrap())
    }

    /// Counts the entries that start with this text.
    fn count(&self, begin: &str) -> usize {
        self.0.lock().unwrap().iter().filter(|entry| entry.starts_with(begin)).count()
    }
}

/// A server that follows its settings and logs its actions.
#[derive(Clone)]
struct Probe {
    config: ServerConfig,
    log: Log,
    /// Number of rows that `created` writes, and the pause after each.
    rows: u32,
    pace: Duration,
    /// How often `created` still fails at its end.
    fails: Arc<AtomicUsize>,
    /// How long `init` and `terminate` take.
    init: Duration,
    end: Duration,
}

enum Ask {
    Put(&'static str, u32),
    Sleep(Duration),
    Fail(&'static str),
    Panic(&'static str),
    SleepAndPanic(&'static str),
    /// The entries of all servers that share this log.
    Log,
}

enum Tell {
    Note(u32),
    Sleep(Duration),
    Fail(&'static str),
}

type Rows = Table<String, Lww<u32>>;

impl Probe {
    fn new(log: &Log) -> Self {
        Self {
            config: ServerConfig::new("rows"),
            log: log.clone(),
            rows: 1,
            pace: Duration::ZERO,
            fails: Arc::default(),
            init: Duration::ZERO,
            end: Duration::ZERO,
        }
    }

    fn with(&self, change: impl FnOnce(ServerConfig) -> ServerConfig) -> Self {
        Self { config: change(self.config.clone()), ..self.clone() }
    }

    fn serve(&self, cluster: &Cluster) -> LocalServer<Self> {
        let probe = self.clone();
        cluster.serve(move || probe.clone()).unwrap()
    }
}

impl DistrServer for Probe {
    type Call = Ask;
    type Reply = Vec<String>;
    type Cast = Tell;
    type Key = String;
    type Value = Lww<u32>;

    fn config(&self) -> ServerConfig {
        self.config.clone()
    }

    async fn created(&mut self, context: &ServerContext<Self>) -> ServerResult {
        let node = context.cluster().node();
        self.log.record(format!("creating on {node}"));
        for row in 0..self.rows {
            tokio::time::sleep(self.pace).await;
            context.table().insert(&format!("first {row}"), &row)?;
        }
        if self.fails.fetch_update(Ordering::SeqCst, Ordering::SeqCst, |fails| fails.checked_sub(1)).is_ok() {
            return Err("no paper".into());
        }
        self.log.record(format!("created on {node}"));
        Ok(())
    }

    async fn init(&mut self, context: &ServerContext<Self>) -> ServerResult {
        let rows = context.table().iter().filter(|(key, _)| key.starts_with("first")).count();
        self.log.record(format!("init with {rows}"));
        tokio::time::sleep(self.init).await;
        Ok(())
    }

    async fn handle_call(&mut self, ask: Ask, context: &ServerContext<Self>) -> ServerResult<Vec<String>> {
        match ask {
            Ask::Put(key, value) => context.table().insert(&key.to_owned(), &value)?,
            Ask::Sleep(span) => {
                self.log.record(format!("sleep {}", span.as_secs()));
                tokio::time::sleep(span).await;
                self.log.record("woke");
            }
            Ask::Fail(why) => return Err(why.into()),
            Ask::Panic(why) => panic!("{why}"),
            Ask::SleepAndPanic(why) => {
                tokio::time::sleep(SECOND).await;
                panic!("{why}");
            }
            Ask::Log => {}
        }
        Ok(self.log.0.lock().unwrap().clone())
    }

    async fn handle_cast(&mut self, tell: Tell, _: &ServerContext<Self>) -> ServerResult {
        match tell {
            Tell::Note(number) => self.log.record(number.to_string()),
            Tell::Sleep(span) => tokio::time::sleep(span).await,
            Tell::Fail(why) => return Err(why.into()),
        }
        Ok(())
    }

    async fn handle_change(
        &mut self,
        change: Result<Change<String, u32>, Lagged>,
        _: &ServerContext<Self>,
    ) -> ServerResult {
        match change {
            Ok(change) if change.key == "poison" => return Err("poisoned".into()),
            Ok(change) => {
                self.log.record(format!("{} {:?} {:?} {:?}", change.key, change.old, change.new, change.origin));
            }
            Err(lagged) => self.log.record(format!("missed {}", lagged.missed)),
        }
        Ok(())
    }

    async fn terminate(self, context: &ServerContext<Self>) {
        tokio::time::sleep(self.end).await;
        self.log.record("terminated");
        context.table().insert("last words", &1).unwrap();
    }
}

fn rows(cluster: &Cluster) -> Rows {
    cluster.table("rows").unwrap()
}

/// Starts one node and waits until it is ready.
async fn start_single_node(cluster: &TestCluster) -> Cluster {
    let larry = cluster.start("larry", |builder| builder).await.unwrap();
    larry.wait_ready(LONG).await.unwrap();
    larry
}

/// Starts a node and a server on it.
async fn start_node_with_server(cluster: &TestCluster, probe: &Probe) -> (Cluster, LocalServer<Probe>) {
    let larry = start_single_node(cluster).await;
    let server = probe.serve(&larry);
    running(&server).await;
    probe.log.take();
    (larry, server)
}

async fn running(server: &LocalServer<Probe>) {
    server.wait_until(|state| *state == ServerState::Running, LONG).await.unwrap();
}

/// Lets all tasks that are awake run.
async fn settle_tasks() {
    for _ in 0..20 {
        tokio::task::yield_now().await;
    }
}
