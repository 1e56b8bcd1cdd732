//! Programs that an earlier release broke.

use std::time::Duration;

use unisono::role::Balance;
use unisono::testkit::TestCluster;

use crate::batch_readers::drained_casts;
use crate::copied_disks::{leaders_among_clones, removed_rows_after_snapshot};
use crate::failing_leaders::{Blockers, FailingLeader};
use crate::outcome::{Metric, Outcome, Workload};
use crate::pipelines::finished_during_restarts;
use crate::renamed_hosts;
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

async fn healthy_stops_in_outage(cluster: &TestCluster) -> u32 {
    let leader = FailingLeader::start(cluster, Blockers::Singletons(3), Balance::Even).await;
    leader.outage(120).await;
    leader.healthy_stops()
}

async fn gap_after_one_broken_host(cluster: &TestCluster) -> u32 {
    let leader = FailingLeader::start(cluster, Blockers::Singletons(3), Balance::Even).await;
    leader.cut_off(&[cluster.running("leader")[0].as_str()]);
    leader.seconds_without_leader(120).await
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
        workload("pipelines", PipelinesFinished, finished_during_restarts),
        workload("renamed-dropped-role", SecondsWithSurplus, renamed_hosts::seconds_of_dropped_role),
        workload("renamed-rollback", SecondsTaken, renamed_hosts::seconds_until_rollback),
        workload("renamed-clocks", SecondsTaken, renamed_hosts::seconds_until_time_follows),
        workload("renamed-slow-node", SecondsWithSurplus, renamed_hosts::seconds_with_two_instances_beside_slow_node),
        workload("leader-outage", HealthyStops, healthy_stops_in_outage),
        workload("leader-broken-host", SecondsWithoutInstance, gap_after_one_broken_host),
    ]
}
