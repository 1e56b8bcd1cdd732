//! Messages that get no trace context, or lose it.

use unisono::error::{MessageError, TopicError};
use unisono::internal::engine::Features;
use unisono::testkit::NodeOptions;
use unisono::{Cluster, RoleContext, RoleSpec};

use super::*;

#[test]
fn outside_a_sampled_span_there_are_no_spans_and_no_more_bytes() {
    let run = |sampler, level| {
        let mut hash = 0;
        traced_with(sampler, level, async |cluster, _| {
            let [_, other] = open_office(cluster).await;
            in_request(other.role::<Desk>("desk").call(Duration::ZERO)).await.unwrap();
            hash = cluster.trace_hash();
        });
        hash
    };
    let without_subscriber = TestCluster::run(1, |cluster| async move {
        let [_, other] = open_office(&cluster).await;
        in_request(other.role::<Desk>("desk").call(Duration::ZERO)).await.unwrap();
        cluster.trace_hash()
    });
    assert_eq!(run(Sampler::AlwaysOff, LevelFilter::INFO), without_subscriber);
    assert_ne!(run(Sampler::AlwaysOn, LevelFilter::INFO), without_subscriber);
}

#[test]
fn a_filter_that_hides_the_spans_fails_no_call() {
    traced_with(Sampler::AlwaysOn, LevelFilter::WARN, async |cluster, exported| {
        let [_, other] = open_office(cluster).await;
        in_request(other.saved_entity::<Cart>("cart", &1).unwrap().call(CartCall::Add)).await.unwrap();
        assert_eq!(exported.trees(), ["request", "work"]);
    });
}

async fn start_released(cluster: &TestCluster) -> Cluster {
    cluster.set_engine_options("old", NodeOptions::named("old").features(Features::RELEASE_0_1_1));
    let set_up = |builder: unisono::Builder| builder.role_kind("desk", desk).role(RoleSpec::new("desk"));
    cluster.start("old", set_up).await.unwrap()
}

#[test]
fn a_released_node_is_sent_none() {
    traced(async |cluster, exported| {
        let old = start_released(cluster).await;
        let new = cluster.start("new", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        old.add_handler("ping", |(), _| async {}).unwrap();
        let mut news = old.topic::<u8>("news").unwrap().subscribe().unwrap();
        news.ready(LONG).await.unwrap();
        in_request(async {
            new.role::<Desk>("desk").call(Duration::ZERO).await.unwrap();
            new.role::<Desk>("desk").cast(()).unwrap();
            new.on_node(old.node()).call::<_, ()>("ping", &()).await.unwrap();
            new.topic("news").unwrap().publish(&7_u8).unwrap();
        })
        .await;
        assert_eq!(news.next().await, Some(Ok(7)));
        drop(news);
        assert_eq!(exported.trees(), ["request(call desk, call ping, send desk, send news)", "work", "work"]);
    });
}

#[test]
fn a_cast_that_waited_loses_its_context_on_the_way_to_a_released_successor() {
    traced(async |cluster, exported| {
        let deaf = |context: RoleContext| async move {
            context.stopped().await;
            Ok(())
        };
        let new = cluster.start("new", move |it| it.role_kind("desk", deaf).role(RoleSpec::new("desk"))).await.unwrap();
        cluster.settle().await.unwrap();
        in_request(async { new.role::<Desk>("desk").cast(()).unwrap() }).await;
        start_released(cluster).await;
        cluster.settle().await.unwrap();
        new.leave().await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(exported.trees(), ["request(send desk)", "work"]);
    });
}

#[test]
fn a_message_of_the_largest_size_arrives_without_its_context() {
    traced(async |cluster, _| {
        let [host, other] = open_office(cluster).await;
        let length = async |text: &str| other.on_node(host.node()).call::<_, usize>("length", text).await;
        let Err(MessageError::TooLarge { limit, .. }) = length(&"x".repeat(8 << 20)).await else { panic!("it fits") };
        assert_eq!(in_request(length(&"x".repeat(limit - 3))).await, Ok(limit - 3));

        let topic = other.topic::<String>("news").unwrap();
        let mut news = host.topic::<String>("news").unwrap().subscribe().unwrap();
        news.ready(LONG).await.unwrap();
        let Err(TopicError::TooLarge { limit, .. }) = topic.publish(&"x".repeat(1 << 20)) else { panic!("it fits") };
        in_request(async { topic.publish(&"x".repeat(limit - 3)).unwrap() }).await;
        assert_eq!(news.next().await.unwrap().unwrap().len(), limit - 3);
    });
}
