//! A server that gives out numbers, and keeps the last one in its memory and in its table.

use unisono::{Builder, RoleSpec};

use super::*;

pub(super) const ROLE: &str = "desk";

#[derive(Clone)]
pub(super) struct Numberer {
    pub(super) config: ServerConfig,
    pub(super) log: Log,
    /// How long `init` and `terminate` take.
    pub(super) init: Duration,
    pub(super) end: Duration,
    pub(super) is_pinned: bool,
    pub(super) last: u64,
}

#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub(super) enum Request {
    Next,
    Last,
    NextThenRefuse,
    /// Writes a row with this key.
    Note(String),
}

impl Numberer {
    pub(super) fn new() -> Self {
        let (config, log) = (ServerConfig::new("numbers"), Log::default());
        Self { config, log, init: Duration::ZERO, end: Duration::ZERO, is_pinned: false, last: 0 }
    }

    pub(super) fn with(self, change: impl FnOnce(ServerConfig) -> ServerConfig) -> Self {
        Self { config: change(self.config.clone()), ..self }
    }

    pub(super) fn serve(&self, node: &Cluster) -> LocalServer<Self> {
        let server = self.clone();
        node.serve(move || server.clone()).unwrap()
    }

    pub(super) fn as_role(&self, spec: RoleSpec) -> impl Fn(Builder) -> Builder + Clone + use<> {
        let server = self.clone();
        move |builder| {
            let server = server.clone();
            builder.reachable_server_kind(ROLE, move |_| server.clone()).role(spec.clone())
        }
    }

    /// Starts three nodes with the singleton, whose host is the first.
    pub(super) async fn start_three(&self, cluster: &TestCluster) -> [Cluster; 3] {
        start_in_order(cluster, self.as_role(RoleSpec::new(ROLE))).await
    }

    fn count(&mut self, context: &ServerContext<Self>) -> ServerResult<u64> {
        context.table().insert("last", &(self.last + 1))?;
        self.last += 1;
        Ok(self.last)
    }
}

pub(super) async fn start_in_order(
    cluster: &TestCluster,
    setup: impl Fn(Builder) -> Builder + Clone + 'static,
) -> [Cluster; 3] {
    let mut nodes = Vec::new();
    for name in ["larry", "gary", "harry"] {
        nodes.push(cluster.start(name, setup.clone()).await.unwrap());
        cluster.settle().await.unwrap();
    }
    nodes.try_into().unwrap()
}

pub(super) fn last_number_on(node: &Cluster) -> Option<u64> {
    node.table::<String, Lww<u64>>("numbers").unwrap().get("last")
}

pub(super) async fn ask(node: &Cluster, request: Request) -> Result<u64, MessageError> {
    node.role::<Numberer>(ROLE).call(request).await
}

/// Asks for this many numbers, one each 100 ms. No call waits for another.
pub(super) async fn ask_steadily(node: Cluster, calls: usize) -> Vec<Result<u64, MessageError>> {
    let mut replies = tokio::task::JoinSet::new();
    for _ in 0..calls {
        let node = node.clone();
        replies.spawn(async move { ask(&node, Request::Next).await });
        tokio::time::sleep(SECOND / 10).await;
    }
    replies.join_all().await
}

impl DistrServer for Numberer {
    type Call = Request;
    type Reply = u64;
    type Cast = ();
    type Key = String;
    type Value = Lww<u64>;

    fn config(&self) -> ServerConfig {
        self.config.clone()
    }

    async fn init(&mut self, context: &ServerContext<Self>) -> ServerResult {
        self.log.record(format!("init on {}", context.cluster().node()));
        self.last = context.table().get("last").unwrap_or(0);
        if let Some(role) = context.role().filter(|_| self.is_pinned) {
            std::mem::forget(role.pin().await?);
        }
        tokio::time::sleep(self.init).await;
        Ok(())
    }

    async fn handle_call(&mut self, request: Request, context: &ServerContext<Self>) -> ServerResult<u64> {
        match request {
            Request::Next => self.count(context),
            Request::Last => Ok(self.last),
            Request::NextThenRefuse => Err(Refusal::new(self.count(context)?).into()),
            Request::Note(key) => Ok(context.table().insert(&key, &0).map(|()| 0)?),
        }
    }

    async fn handle_cast(&mut self, (): (), context: &ServerContext<Self>) -> ServerResult {
        self.count(context).map(drop)
    }

    async fn terminate(self, context: &ServerContext<Self>) {
        let is_written = context.table().insert("last", &self.last).is_ok();
        self.log.record(format!("terminate on {}, written: {is_written}", context.cluster().node()));
        tokio::time::sleep(self.end).await;
    }
}
