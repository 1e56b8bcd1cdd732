//! Many entries of a presence, topics, entities and timers.

use unisono::presence::{Presence, Tracked};
use unisono::topic::Subscription;

use crate::lab::{Echo, LONG, Lab, SECOND, many, name};
use crate::meter::{awaited, each, each_awaited, once};
use crate::suite::Suite;

pub fn cases(suite: &mut Suite) {
    presence(suite);
    topics(suite);
    suite.case("EntityRef::call, each entity", 80).run(async |lab, n| {
        let host = lab.cluster.start("gary", crate::lab::with_entities).await.unwrap();
        lab.settle().await;
        each_awaited(n, async |i| host.entity::<Echo>("echo", &i).unwrap().call(i).await.unwrap()).await;
    });
    suite.case("timers: open, and tick once", 40).run(async |lab, n| {
        awaited(async {
            lab.run_roles(n, "timer").await;
            lab.cluster.advance(SECOND).await;
            assert_eq!(lab.timers().len(), n as usize);
        })
        .await;
    });
}

/// A presence with this many entries in the group 0.
fn online(lab: &Lab, count: u32) -> (Presence<u32, u32>, Vec<Tracked<u32>>) {
    let online = lab.presence("online").unwrap();
    let entries = many(count, |i| online.track(&0, &i).unwrap());
    (online, entries)
}

fn presence(suite: &mut Suite) {
    suite.case("Presence::track, and drop", 150).run(async |lab, n| once(|| drop(online(lab, n))));
    suite.case("Tracked::update", 150).run(async |lab, n| {
        let (_, entries) = online(lab, n);
        each(n, |i| entries[i as usize].update(&0).unwrap());
    });
    suite.case("Presence::list, watch", 150).run(async |lab, n| {
        let (online, _entries) = online(lab, n);
        once(|| (online.list(&0), online.watch(&0)));
    });
    suite.case("Presence::count, once for each entry", 150).run(async |lab, n| {
        let (online, _entries) = online(lab, n);
        each(n, |_| online.count(&0));
    });
    suite.case("Presence::register, and again", 150).run(async |lab, n| {
        let (online, _) = online(lab, 0);
        once(|| [0, 1].map(|value| many(n, |i| online.register(&i, &value).unwrap())));
    });
    suite.case("Presence::lookup, groups", 150).run(async |lab, n| {
        let (online, _) = online(lab, 0);
        let _entries = many(n, |i| online.register(&i, &i).unwrap());
        once(|| (many(n, |i| online.lookup(&i).unwrap()), online.groups()));
    });
    suite.case("Presence::track, a watcher for each group", 150).run(async |lab, n| {
        let (online, _) = online(lab, 0);
        let _watches = many(n, |i| online.watch(&i));
        once(|| many(n, |i| online.track(&i, &i).unwrap()));
    });
}

fn topics(suite: &mut Suite) {
    suite.case("Topic::subscribe, ready and publish, each topic", 80).run(async |lab, n| {
        let gary = lab.join("gary").await;
        awaited(async {
            let mut all: Vec<Subscription<u32>> = many(n, |i| gary.topic(name(i)).unwrap().subscribe().unwrap());
            for (i, messages) in (0..).zip(&mut all) {
                messages.ready(LONG).await.unwrap();
                lab.topic(name(i)).unwrap().publish(&i).unwrap();
                assert_eq!(messages.next().await, Some(Ok(i)));
            }
        })
        .await;
    });
    suite.case("Topic::publish_within, a burst", 600).run(async |lab, n| {
        let mut messages = lab.join("gary").await.topic::<u32>("room").unwrap().subscribe().unwrap();
        messages.ready(LONG).await.unwrap();
        let topic = lab.topic::<u32>("room").unwrap();
        let publish = async {
            for i in 0..n {
                topic.publish_within(&i, LONG).await.unwrap();
            }
        };
        awaited(async { tokio::join!(publish, async { while messages.next().await != Some(Ok(n - 1)) {} }) }).await;
    });
    suite.case("Topic::publish, many subscribers", 150).run(async |lab, n| {
        let topic = lab.topic::<u32>("room").unwrap();
        let _subscribers = many(n, |_| topic.subscribe().unwrap());
        once(|| topic.publish(&0).unwrap());
    });
}
