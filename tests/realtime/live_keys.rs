//! The keys of entities on a node whose own thread races with the application.

use std::time::Duration;

use tokio::task::JoinSet;
use unisono::Cluster;
use unisono::entity::{EntityContext, EntitySpec};
use unisono::role::{Message, RoleProtocol, RoleResult};

enum Ping {}

impl RoleProtocol for Ping {
    type Call = ();
    type Reply = ();
    type Cast = ();
}

async fn answer(context: EntityContext<u32>) -> RoleResult {
    let mut mailbox = context.mailbox::<Ping>();
    while let Some(Message::Call((), responder)) = mailbox.next().await {
        responder.reply(());
    }
    Ok(())
}

/// A shard answers the callers on its node before the status shows it as running.
#[tokio::test]
async fn an_entity_that_has_answered_is_listed_while_its_shard_is_starting() {
    let mut nodes = JoinSet::new();
    for key in 0..40_u32 {
        nodes.spawn(async move {
            let builder =
                Cluster::builder().name("test").port(0).entity_kind(EntitySpec::new("ping").shards(1), answer);
            let node = builder.start().await.unwrap();
            node.wait_ready(Duration::from_secs(30)).await.unwrap();
            node.entity::<Ping>("ping", &key).unwrap().call(()).await.unwrap();
            assert_eq!(node.live_keys::<u32>("ping").await, Ok(vec![key]));
        });
    }
    nodes.join_all().await;
}
