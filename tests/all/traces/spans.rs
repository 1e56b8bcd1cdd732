//! Parents, links, names and attributes.

use unisono::error::MessageError;
use unisono::{RoleContext, RoleSpec};

use super::*;

#[test]
fn a_receiver_is_the_child_of_its_sender_on_any_node() {
    for sender in 0..2 {
        traced(async |cluster, exported| {
            let nodes = open_office(cluster).await;
            let node = &nodes[sender];
            in_request(async {
                for role in ["desk", "till"] {
                    node.role::<Desk>(role).call(Duration::ZERO).await.unwrap();
                    node.role::<Desk>(role).cast(()).unwrap();
                }
                node.role::<Desk>("desk").broadcast(&()).unwrap();
                let clerk = node.entity::<Desk>("clerk", &1_u32).unwrap();
                clerk.call(Duration::ZERO).await.unwrap();
                clerk.cast_within((), LONG).await.unwrap();
                let cart = node.saved_entity::<Cart>("cart", &1).unwrap();
                cart.call(CartCall::Add).await.unwrap();
                cart.cast(CartCall::Add).unwrap();
                assert_eq!(node.on_node(nodes[0].node()).call("length", "abc").await, Ok(3_usize));
            })
            .await;
            let children = [
                "call cart(serve cart(save, work))",
                "call clerk(serve clerk(work))",
                "call desk(serve desk(work))",
                "call length(serve length(work))",
                "call till(serve till(work))",
                "send cart(process cart(save, work))",
                "send clerk(process clerk(work))",
                "send desk(process desk(work))",
                "send desk(process desk(work))",
                "send till(process till(work))",
            ];
            assert_eq!(exported.trees(), [format!("request({})", children.join(", "))]);
            for client in exported.all().iter().filter(|span| span.span_kind == SpanKind::Client) {
                let server = ["server.address", "server.port"].map(|key| attribute(client, key).unwrap());
                assert_eq!(server.join(":"), nodes[0].address().to_string(), "{}", client.name);
            }
        });
    }
}

#[test]
fn subscribers_and_attempts_of_jobs_are_linked() {
    traced(async |cluster, exported| {
        let [host, other] = open_office(cluster).await;
        let mut news = host.topic::<u8>("news").unwrap().subscribe().unwrap();
        news.ready(LONG).await.unwrap();
        let job = in_request(async {
            other.topic("news").unwrap().publish(&7_u8).unwrap();
            other.jobs("mail").unwrap().enqueue(&2_u32).await.unwrap()
        })
        .await;
        assert_eq!(news.next().await, Some(Ok(7)));
        news.span().in_scope(|| drop(info_span!("show").entered()));
        drop(news);
        cluster.advance(LONG).await;

        let request = "request(send mail(call jobs:mail(serve jobs:mail(save))), send news)";
        assert_eq!(exported.trees(), ["process mail(work)", "process mail(work)", "process news(show)", request]);
        for consumer in exported.all().iter().filter(|span| span.span_kind == SpanKind::Consumer) {
            let destination = attribute(consumer, "messaging.destination.name").unwrap();
            let producer = exported.only(&format!("send {destination}"), &SpanKind::Producer);
            let links: Vec<_> = consumer.links.iter().map(|link| link.span_context.span_id()).collect();
            assert_eq!(links, [producer.span_context.span_id()]);
            assert_eq!(attribute(consumer, "messaging.operation.type").unwrap(), "process");
            assert_eq!(attribute(consumer, "messaging.message.id"), (destination == "mail").then(|| job.id.clone()));
        }
        let failed = exported.all().iter().filter(|span| attribute(span, "error.type").is_some()).count();
        assert_eq!(failed, 1, "the first attempt");
    });
}

#[test]
fn a_job_from_an_outbox_is_linked_to_the_call_that_saved_it() {
    traced(async |cluster, exported| {
        let [_, other] = open_office(cluster).await;
        in_request(other.saved_entity::<Cart>("cart", &1).unwrap().call(CartCall::Order)).await.unwrap();
        assert_eq!(exported.trees(), ["process mail(work)", "request(call cart(serve cart(save, send mail)))"]);
        let link = &exported.only("process mail", &SpanKind::Consumer).links[0];
        assert_eq!(link.span_context.span_id(), exported.only("send mail", &SpanKind::Producer).span_context.span_id());
    });
}

#[test]
fn the_time_in_the_mailbox_is_an_attribute() {
    traced(async |cluster, exported| {
        let [_, other] = open_office(cluster).await;
        let desk = other.role::<Desk>("desk");
        let later = async {
            tokio::time::sleep(SECOND).await;
            in_request(desk.call(Duration::ZERO)).await
        };
        assert_eq!(tokio::join!(desk.call(3 * SECOND), later), (Ok(()), Ok(())));
        let server = exported.only("desk", &SpanKind::Server);
        let waited: f64 = attribute(&server, "unisono.mailbox.duration").unwrap().parse().unwrap();
        assert!((1.9..2.1).contains(&waited), "{waited}");
        assert_eq!(attribute(&server, "rpc.system.name").unwrap(), "unisono");
        assert_eq!(attribute(&server, "rpc.method").unwrap(), "desk");
    });
}

#[test]
fn an_error_marks_both_spans_without_its_text() {
    traced(async |cluster, exported| {
        let [_, other] = open_office(cluster).await;
        let failed = in_request(other.saved_entity::<Cart>("cart", &1).unwrap().call(CartCall::Fail)).await;
        assert!(matches!(failed, Err(MessageError::Refused { .. })));
        for kind in [SpanKind::Client, SpanKind::Server] {
            let span = exported.only("cart", &kind);
            assert!(matches!(span.status, Status::Error { .. }));
            assert_eq!(attribute(&span, "error.type").unwrap(), "Refused");
            assert!(!format!("{span:?}").contains("secret"));
        }
    });
}

#[test]
fn the_span_of_a_node_is_the_parent_of_nothing() {
    traced(async |cluster, exported| {
        open_office(cluster).await;
        let caller = |context: RoleContext| async move {
            let desk = context.cluster().role::<Desk>("desk");
            desk.call(Duration::ZERO).await?;
            desk.call(Duration::ZERO).instrument(info_span!("tick")).await?;
            context.stopped().await;
            Ok(())
        };
        cluster.start("third", move |it| it.role_kind("caller", caller).role(RoleSpec::new("caller"))).await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(exported.trees(), ["tick(call desk(serve desk(work)))", "work"]);
    });
}

#[test]
fn a_template_names_the_spans_of_a_topic() {
    traced(async |cluster, exported| {
        let nodes = open_office(cluster).await;
        let [here, there] = nodes.map(|node| node.topic::<u8>("room:7").unwrap().span_template("room:{id}"));
        let mut lines = here.subscribe().unwrap();
        lines.ready(LONG).await.unwrap();
        in_request(there.publish_within(&1, LONG)).await.unwrap();
        assert_eq!(lines.next().await, Some(Ok(1)));
        drop(lines);
        for (name, kind) in [("send room:{id}", SpanKind::Producer), ("process room:{id}", SpanKind::Consumer)] {
            let span = exported.only(name, &kind);
            assert_eq!(attribute(&span, "messaging.destination.name").unwrap(), "room:7");
            assert_eq!(attribute(&span, "messaging.destination.template").unwrap(), "room:{id}");
        }
    });
}
