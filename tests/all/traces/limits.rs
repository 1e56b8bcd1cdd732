//! Messages that get no trace context, or lose it.

use opentelemetry::Context;
use opentelemetry::trace::{SpanContext, TraceContextExt as _, TraceFlags, TraceState};
use tracing_opentelemetry::OpenTelemetrySpanExt as _;
use unisono::error::{MessageError, TopicError};

use super::*;

#[test]
fn outside_a_span_there_are_no_more_bytes() {
    let run = async |cluster: &TestCluster| {
        let [_, other] = open_office(cluster).await;
        other.role::<Desk>("desk").call(Duration::ZERO).await.unwrap();
        cluster.trace_hash()
    };
    let without_subscriber = TestCluster::run(1, |cluster| async move { run(&cluster).await });
    traced(async |cluster, _| assert_eq!(run(cluster).await, without_subscriber));
}

/// The sampler would take each new trace.
#[test]
fn no_receiver_of_an_unsampled_request_is_sampled() {
    for sender in 0..2 {
        traced(async |cluster, exported| {
            let nodes = open_office(cluster).await;
            let node = &nodes[sender];
            let mut news = nodes[0].topic::<u8>("news").unwrap().subscribe().unwrap();
            news.ready(LONG).await.unwrap();
            let unsampled = SpanContext::new(1.into(), 2.into(), TraceFlags::NOT_SAMPLED, true, TraceState::NONE);
            let request = info_span!("request");
            request.set_parent(Context::new().with_remote_span_context(unsampled)).unwrap();
            let messages = async {
                node.role::<Desk>("desk").call(Duration::ZERO).await.unwrap();
                node.role::<Desk>("desk").cast(()).unwrap();
                node.on_node(nodes[0].node()).call::<_, usize>("length", "abc").await.unwrap();
                node.saved_entity::<Cart>("cart", &1).unwrap().call(CartCall::Order).await.unwrap();
                node.jobs("mail").unwrap().enqueue(&2_u32).await.unwrap();
                node.topic("news").unwrap().publish(&7_u8).unwrap();
            };
            messages.instrument(request).await;
            assert_eq!(news.next().await, Some(Ok(7)));
            assert_eq!(news.span().context().span().span_context().trace_id(), 1.into());
            drop(news);
            cluster.advance(10 * SECOND).await;
            assert_eq!(exported.trees(), [""; 0]);
        });
    }
}

#[test]
fn a_filter_that_hides_the_spans_fails_no_call() {
    traced_with(Sampler::AlwaysOn, LevelFilter::WARN, async |cluster, exported| {
        let [_, other] = open_office(cluster).await;
        in_request(other.saved_entity::<Cart>("cart", &1).unwrap().call(CartCall::Add)).await.unwrap();
        assert_eq!(exported.trees(), ["request", "work"]);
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
