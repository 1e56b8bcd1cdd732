//! A value arrives equal on every path, or its writer gets an error with the remedy.

use std::fmt::Display;
use std::sync::{Arc, Mutex};

use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::job::{JobContext, QueueSpec};
use unisono::role::{Message, RoleError, RoleProtocol, RoleResult};
use unisono::{Builder, Lww, RoleContext, RoleSpec, table};

use super::shape::{Drawn, Shape};
use super::*;

const VALUES_OF_ONE_SEED: u64 = 60;

struct Desk;

impl RoleProtocol for Desk {
    /// With the seed of the reply.
    type Call = (Shape, u64);
    type Reply = Shape;
    type Cast = Shape;
}

#[derive(Default, Serialize, Deserialize)]
struct Holder(Shape);

impl SavedEntity for Holder {
    type Key = u8;
    /// The seed of the next state.
    type Call = Option<u64>;
    type Reply = String;

    async fn call(&mut self, seed: Option<u64>, _: &mut SavedContext<Self>) -> Result<String, RoleError> {
        let Some(seed) = seed else { return Ok(self.0.text()) };
        self.0 = Shape::draw(seed).value;
        // Drops the decoded state, so that the next call reads what was saved.
        if seed == u64::MAX { Err("reload".into()) } else { Ok(String::new()) }
    }
}

/// Replies with what it was sent.
#[derive(Default, Serialize, Deserialize)]
struct Mirror {}

impl SavedEntity for Mirror {
    type Key = u8;
    type Call = Shape;
    type Reply = Shape;

    async fn call(&mut self, value: Shape, _: &mut SavedContext<Self>) -> Result<Shape, RoleError> {
        Ok(value)
    }
}

async fn desk(context: RoleContext, received: UnboundedSender<Shape>) -> RoleResult {
    let mut mailbox = context.mailbox::<Desk>();
    while let Some(message) = mailbox.next().await {
        match message {
            Message::Call((value, seed), responder) => {
                received.send(value)?;
                responder.reply(Shape::draw(seed).value);
            }
            Message::Cast(value) => received.send(value)?,
        }
    }
    Ok(())
}

fn host(builder: Builder, received: &UnboundedSender<Shape>) -> Builder {
    let of_desk = received.clone();
    let of_jobs = received.clone();
    let run_job = move |value: Shape, _: JobContext| std::future::ready(of_jobs.send(value).map_err(Into::into));
    builder
        .role_kind("desk", move |context| desk(context, of_desk.clone()))
        .role(RoleSpec::new("desk"))
        .saved_entity::<Holder>(EntitySpec::new("holder").shards(1))
        .saved_entity::<Mirror>(EntitySpec::new("mirror").shards(1))
        .job_queue(QueueSpec::new("shapes").shards(1), run_job)
        .handler("echo", |value: Shape, _| async move { value })
}

#[track_caller]
fn check(path: &str, sent: &Drawn, arrived: Result<String, impl Display>) {
    match arrived {
        Ok(arrived) => assert_eq!(arrived, sent.value.text(), "{path}"),
        Err(why) => {
            let why = why.to_string();
            // Only the receiver of a call to a handler has its type.
            let has_remedy = why.contains("serialize it as a string") || path == "handler";
            assert!(sent.is_unreadable && has_remedy, "{path}: {why}: {:?}", sent.value);
        }
    }
}

async fn arrival<T, E>(sent: Result<T, E>, received: &mut UnboundedReceiver<Shape>) -> Result<String, E> {
    sent?;
    Ok(tokio::time::timeout(LONG, received.recv()).await.unwrap().unwrap().text())
}

async fn check_messages(sender: &Cluster, host: &Cluster, seed: u64, received: &mut UnboundedReceiver<Shape>) {
    let sent = Shape::draw(seed);
    let value = || sent.value.clone();
    let desk = sender.role::<Desk>("desk");
    let plain_seed = (0..).find(|seed| !Shape::draw(*seed).is_unreadable).unwrap();
    check("call", &sent, arrival(desk.call((value(), plain_seed)).await, received).await);
    check("reply", &sent, desk.call((Shape::Unit, seed)).await.map(|reply| reply.text()));
    received.recv().await.unwrap();
    check("cast", &sent, arrival(desk.cast(value()), received).await);
    let echo = sender.on_node(host.node()).call::<_, Shape>("echo", &sent.value).await;
    check("handler", &sent, echo.map(|reply| reply.text()));
    let mirror = sender.saved_entity::<Mirror>("mirror", &0).unwrap();
    check("saved call", &sent, mirror.call(value()).await.map(|reply| reply.text()));
    check("job", &sent, arrival(sender.jobs("shapes").unwrap().enqueue(&sent.value).await, received).await);

    let mut subscription = host.topic::<Shape>("news").unwrap().subscribe().unwrap();
    subscription.ready(LONG).await.unwrap();
    match sender.topic::<Shape>("news").unwrap().named().publish(&sent.value) {
        Ok(_) => check("topic", &sent, subscription.next().await.unwrap().map(|value| value.text())),
        Err(why) => check("topic", &sent, Err(why)),
    }
}

async fn check_stored_values(cluster: &TestCluster, writer: &Cluster, reader: &Cluster, seed: u64) {
    let sent = Shape::draw(seed);
    let rows = |node: &Cluster| node.table::<u8, Lww<Shape, table::Named>>("shapes").unwrap();
    let online = |node: &Cluster| node.presence::<u64, Shape>("online").unwrap();
    let holder = writer.saved_entity::<Holder>("holder", &0).unwrap();
    let former_state = holder.call(None).await.unwrap();
    rows(writer).insert_many([(0, Shape::Unit), (1, Shape::Unit)]).unwrap();
    let read_online = online(reader);

    let inserted = rows(writer).insert(&0, &sent.value);
    let updated = rows(writer).update(&1, |_| Some(sent.value.clone()));
    let tracked = online(writer).track(&seed, &sent.value);
    let saved = holder.call(Some(seed)).await;
    holder.call(Some(u64::MAX)).await.unwrap_err();
    cluster.settle().await.unwrap();

    let row = |key| rows(reader).get(&key).unwrap().text();
    let state = holder.call(None).await.unwrap();
    if sent.is_unreadable {
        assert_eq!([row(0), row(1), state.clone()], ["Unit".to_owned(), "Unit".to_owned(), former_state]);
    }
    check("insert", &sent, inserted.map(|_| row(0)));
    check("update", &sent, updated.map(|_| row(1)));
    check("presence", &sent, tracked.as_ref().map(|_| read_online.list(&seed)[0].1.text()));
    check("state", &sent, saved.map(|_| state));
}

#[cfg(feature = "slow-tests")]
#[test]
fn every_shape_arrives_equal_on_every_path_or_is_refused() {
    TestCluster::run_seeds(sample(0..20), |cluster| async move {
        let (sender, mut received) = unbounded_channel();
        let gary = cluster.start("gary", move |builder| host(builder, &sender)).await.unwrap();
        cluster.settle().await.unwrap();
        let larry = cluster.start("larry", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let first = cluster.seed() * VALUES_OF_ONE_SEED;
        for seed in first..first + VALUES_OF_ONE_SEED {
            check_messages(&larry, &gary, seed, &mut received).await;
            check_messages(&gary, &gary, seed, &mut received).await;
            check_stored_values(&cluster, &larry, &gary, seed).await;
        }
    });
}

#[test]
fn every_shape_is_handed_over_equal_or_is_refused() {
    TestCluster::run_seeds(sample(0..60), |cluster| async move {
        let seed = cluster.seed();
        let outcome = Arc::new(Mutex::new(None));
        let of_role = Arc::clone(&outcome);
        let keeper = move |context: RoleContext| {
            let outcome = Arc::clone(&of_role);
            async move {
                if let Some(state) = context.handed_over_as::<Shape>()? {
                    *outcome.lock().unwrap() = Some(Ok(state.text()));
                }
                context.stopped().await;
                if let Err(why) = context.hand_over_named(&Shape::draw(seed).value) {
                    *outcome.lock().unwrap() = Some(Err(why));
                }
                Ok(())
            }
        };
        let set_up = move |builder: Builder| builder.role_kind("keeper", keeper.clone()).role(RoleSpec::new("keeper"));
        cluster.start_all(["larry", "gary"], set_up).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.node(cluster.running("keeper")[0].as_str()).leave().await.unwrap();
        cluster.settle().await.unwrap();
        check("handover", &Shape::draw(seed), outcome.lock().unwrap().take().unwrap());
    });
}
