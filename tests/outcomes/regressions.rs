//! Programs that an earlier release broke.

use std::time::Duration;

use unisono::role::Balance;
use unisono::testkit::TestCluster;

use crate::batch_readers::drained_casts;
use crate::copied_disks::{leaders_among_clones, removed_rows_after_snapshot};
use crate::outcome::{Metric, Outcome, Workload};
use crate::standbys::{HOSTS, Standbys, gap_after_closed_sessions};
use crate::status_readers::{calls_to_added_roles, stale_reads};

const MINUTE: Duration = Duration::from_secs(60);

fn workload<T: Into<f64>>(name: &str, metric: Metric, measure: impl AsyncFn(&TestCluster) -> T + 'static) -> Workload {
    let run = move |seed| {
        let value = TestCluster::run(seed, async |cluster| measure(&cluster).await);
        Outcome::from([(metric, value.into())])
    };
    Workload { name: format!("Program/{name}"), run: Box::new(run) }
}

async fn imbalance_of_standbys(cluster: &TestCluster) -> u32 {
    let standbys = Standbys::new(Balance::Even);
    standbys.start(cluster, &HOSTS[..3]).await;
    cluster.advance(MINUTE).await;
    standbys.start(cluster, &HOSTS[3..]).await;
    cluster.advance(20 * MINUTE).await;
    standbys.imbalance(cluster)
}

async fn seconds_with_two_leaders(cluster: &TestCluster) -> u32 {
    leaders_among_clones(cluster).await.into_iter().map(|leaders| u32::from(leaders > 1)).sum()
}

pub(crate) fn workloads() -> Vec<Workload> {
    use Metric::*;
    vec![
        workload("draining-role", CastsReceived, async |cluster| drained_casts(cluster, false).await),
        workload("draining-entity", CastsReceived, async |cluster| drained_casts(cluster, true).await),
        workload("standbys", Imbalance, imbalance_of_standbys),
        workload("closed-sessions", SecondsWithoutInstance, async |cluster| {
            gap_after_closed_sessions(cluster).await.as_secs_f64()
        }),
        workload("snapshot", RemovedRowsBack, removed_rows_after_snapshot),
        workload("one-image", SecondsWithSurplus, seconds_with_two_leaders),
        workload("reads-at-events", StaleReads, async |cluster| stale_reads(cluster, 3, 30).await),
        workload("added-beside-30", Answered, async |cluster| calls_to_added_roles(cluster, 30, 200).await),
        workload("added-beside-300", Answered, async |cluster| calls_to_added_roles(cluster, 300, 200).await),
    ]
}
