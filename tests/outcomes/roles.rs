//! Workloads of roles that start slowly, or lose their database.

use std::time::Duration;

use unisono::role::Balance;
use unisono::testkit::TestCluster;

use crate::outcome::{Metric, Outcome, Workload};
use crate::slow_roles::Service;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
enum Trouble {
    OneHostTimesOut,
    OnlyHostTimesOut,
    ShortOutage,
    LongOutage,
    ScaleOut,
}

async fn run(cluster: TestCluster, trouble: Trouble, balance: Balance) -> Outcome {
    let service = match trouble {
        Trouble::ShortOutage => Service::new(1, 1),
        Trouble::ScaleOut => Service { start_time: 20 * SECOND, ..Service::new(3, 2) },
        _ => Service { connect_timeout: 15 * SECOND, ..Service::new(1, 1) },
    };
    let service = Service { balance, ..service };
    let hosts: &[&str] = if matches!(trouble, Trouble::OnlyHostTimesOut) { &["a"] } else { &["a", "b"] };
    service.start(&cluster, hosts).await;
    cluster.advance(60 * SECOND).await;
    match trouble {
        Trouble::OneHostTimesOut => service.database.cut_off(&cluster.running("role-0")),
        Trouble::ScaleOut => service.start(&cluster, &["c", "d", "e", "f"]).await,
        Trouble::ShortOutage | Trouble::LongOutage | Trouble::OnlyHostTimesOut => {
            service.database.cut_off(hosts);
            cluster.advance(10 * SECOND + 12 * service.connect_timeout).await;
            service.database.restore();
        }
    }
    Outcome::from([(Metric::SecondsWithoutInstance, service.downtime_within(300 * SECOND).await.as_secs_f64())])
}

pub(crate) fn workloads() -> Vec<Workload> {
    use Trouble::*;
    let mut all = Vec::new();
    // By name, because not every release has each mode.
    for balance in ["even", "rendezvous"] {
        for trouble in [OneHostTimesOut, OnlyHostTimesOut, ShortOutage, LongOutage, ScaleOut] {
            let run = move |seed| TestCluster::run(seed, |cluster| run(cluster, trouble, balance.parse().unwrap()));
            all.push(Workload { name: format!("Slow/{trouble:?}/{balance}"), run: Box::new(run) });
        }
    }
    all
}
