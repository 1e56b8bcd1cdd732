//! A node that takes messages in every way. Each receiver opens a span `work`.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tracing::{Instrument as _, info_span};
use unisono::entity::{EntityContext, EntitySpec, SavedContext, SavedEntity};
use unisono::job::QueueSpec;
use unisono::role::{Message, RoleError, RoleProtocol, RoleResult};
use unisono::server::{ServerConfig, ServerContext, ServerResult};
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster, DistrServer, Lww, RoleContext, RoleSpec};

/// A call says how long its work takes.
pub(super) struct Desk;

impl RoleProtocol for Desk {
    type Call = Duration;
    type Reply = ();
    type Cast = ();
}

async fn work(takes: Duration) {
    tokio::time::sleep(takes).instrument(info_span!("work")).await;
}

async fn handle(message: Message<Desk>) {
    match message {
        Message::Call(takes, responder) => {
            work(takes).await;
            responder.reply(());
        }
        Message::Cast(()) => work(Duration::ZERO).await,
    }
}

pub(super) async fn desk(context: RoleContext) -> RoleResult {
    let mut mailbox = context.mailbox::<Desk>();
    while let Some(message) = mailbox.next().await {
        handle(message).instrument(mailbox.span()).await;
    }
    Ok(())
}

async fn clerk(context: EntityContext<u32>) -> RoleResult {
    let mut mailbox = context.mailbox::<Desk>();
    while let Some(message) = mailbox.next().await {
        handle(message).instrument(mailbox.span()).await;
    }
    Ok(())
}

struct Till;

impl DistrServer for Till {
    type Call = Duration;
    type Reply = ();
    type Cast = ();
    type Key = String;
    type Value = Lww<u32>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("till")
    }

    async fn handle_call(&mut self, takes: Duration, _: &ServerContext<Self>) -> ServerResult {
        work(takes).await;
        Ok(())
    }

    async fn handle_cast(&mut self, (): (), _: &ServerContext<Self>) -> ServerResult {
        work(Duration::ZERO).await;
        Ok(())
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Cart(u32);

#[derive(Serialize, Deserialize)]
pub(super) enum CartCall {
    Add,
    Order,
    Fail,
}

impl SavedEntity for Cart {
    type Key = u32;
    type Call = CartCall;
    type Reply = ();

    async fn call(&mut self, call: CartCall, context: &mut SavedContext<Self>) -> Result<(), RoleError> {
        match call {
            CartCall::Add => work(Duration::ZERO).await,
            CartCall::Order => drop(context.enqueue("mail", &1_u32)?),
            CartCall::Fail => return Err("a secret".into()),
        }
        self.0 += 1;
        Ok(())
    }
}

fn set_up(builder: Builder) -> Builder {
    builder
        .role_kind("desk", desk)
        .role(RoleSpec::new("desk"))
        .reachable_server_kind("till", |_| Till)
        .role(RoleSpec::new("till"))
        .entity_kind(EntitySpec::new("clerk").shards(1), clerk)
        .saved_entity::<Cart>(EntitySpec::new("cart").shards(1))
        .handler("length", |text: String, _| async move {
            work(Duration::ZERO).await;
            text.len()
        })
        // A job is the number of the attempt that succeeds.
        .job_queue(QueueSpec::new("mail").shards(1), |succeeds: u32, job| async move {
            work(Duration::ZERO).await;
            if job.attempt() == succeeds { Ok(()) } else { Err("not yet".into()) }
        })
}

/// Returns `host`, which runs all receivers, and `other`.
pub(super) async fn open_office(cluster: &TestCluster) -> [Cluster; 2] {
    let host = cluster.start("host", set_up).await.unwrap();
    let other = cluster.start("other", |builder| builder).await.unwrap();
    cluster.settle().await.unwrap();
    [host, other]
}
