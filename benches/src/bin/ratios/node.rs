//! Many gauges, metrics, waiting callers and members.

use unisono::internal::signals::{GaugeBoard, SignalSpec};
use unisono::load::SignalKind;
use unisono::member::ReplicateTo;

use crate::lab::{LONG, Lab, SECOND, concurrently, many, name};
use crate::meter::{awaited, each, once};
use crate::suite::Suite;

unisono::signals! {
    struct Load {
        count cars: 0.5,
        percent disk: 1.0,
    }
}

pub fn cases(suite: &mut Suite) {
    gauges(suite);
    waits(suite);
    members(suite);
}

fn gauges(suite: &mut Suite) {
    // `signals!` declares its gauges at compile time. So these two cases use the board behind `Cluster::signals`.
    suite.case("gauges: register one at a time", 20).documented("Cluster::signals").run(async |_, n| {
        let (board, specs) = (GaugeBoard::default(), signal_specs(n));
        each(n, |i| board.register(&[specs[i as usize]]).unwrap());
    });
    suite.case("gauges: sample", 20).run(async |_, n| {
        let board = GaugeBoard::default();
        board.register(&signal_specs(n)).unwrap();
        // The samples are kept. The allocator's cache of freed blocks would serve a third of the smaller size.
        once(|| many(20, |_| board.parts()));
    });
    suite.case("signals: attach and set", 150).run(async |lab, n| {
        once(|| {
            many(n, |_| {
                let load: Load = lab.signals().unwrap();
                load.increment_cars();
                load.percent_disk(61.0).unwrap();
                load
            })
        });
    });
    suite.case("Metrics::add_by, into_text", 150).run(async |lab, n| {
        let mut metrics = lab.metrics().await.unwrap();
        once(|| {
            metrics.add_by("cars", "Cars.", "gate", (0..n).map(|i| (name(i), 1.0)));
            metrics.into_text()
        });
    });
}

fn waits(suite: &mut Suite) {
    suite.case("wait_replicated: many at once", 80).run(async |lab, n| {
        lab.join("gary").await;
        let table = lab.rows(0);
        let wait = |i| {
            let (node, table) = (lab.cluster.node("larry"), table.clone());
            async move {
                table.insert(&i, &i).unwrap();
                node.wait_replicated(ReplicateTo::All, LONG).await.unwrap();
            }
        };
        awaited(concurrently(n, wait)).await;
    });
    suite.case("wait_converged: many at once", 80).run(async |lab, n| {
        lab.join("gary").await;
        lab.rows(1);
        let wait = |_| {
            let node = lab.cluster.node("larry");
            async move { node.wait_converged(LONG).await.unwrap() }
        };
        awaited(concurrently(n, wait)).await;
    });
    suite.case("stats, is_alive: many at once", 80).run(async |lab, n| {
        let ask = |_| {
            let node = lab.cluster.node("larry");
            async move { assert!(node.stats().await.is_ok() && node.is_alive().await) }
        };
        awaited(concurrently(n, ask)).await;
    });
}

fn members(suite: &mut Suite) {
    suite.case("members, active_nodes, status, snapshot", 2).run(async |lab, n| {
        join_many(lab, n).await;
        once(|| (lab.members(), lab.active_nodes(), lab.status(), lab.snapshot()));
    });
    suite.case("allocation_list, allocate, allocate_spread", 2).run(async |lab, n| {
        join_many(lab, n).await;
        once(|| (lab.allocation_list(), lab.allocate(), lab.allocate_spread()));
    });
    suite.case("doctor", 2).run(async |lab, n| {
        join_many(lab, n).await;
        awaited(lab.doctor()).await.unwrap();
    });
    suite.case("Keyring::members", 2).run(async |lab, n| {
        join_many(lab, n).await;
        awaited(lab.keyring().members()).await.unwrap();
    });
    suite.case("AllNodes::call", 2).run(async |lab, n| {
        join_many(lab, n).await;
        awaited(lab.on_all_nodes().call::<u32, u32>("echo", &0)).await;
    });
}

fn signal_specs(count: u32) -> Vec<SignalSpec> {
    many(count, |i| SignalSpec::new(name(i).leak(), SignalKind::Count, 1.0))
}

async fn join_many(lab: &Lab, count: u32) {
    for number in 0..count {
        lab.cluster
            .start(&name(number), |builder| builder.handler("echo", |i: u32, _| async move { i }))
            .await
            .unwrap();
    }
    lab.cluster.advance(5 * SECOND).await;
    lab.settle().await;
}
