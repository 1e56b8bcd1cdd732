//! What must hold of the instances that work, as their database sees them.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use unisono::role::{Balance, Restarts};

use crate::workloads::SECOND;
use crate::workloads::slow_roles::{SAMPLE_INTERVAL, Service};

pub(super) fn missing_instances(service: &Service) -> usize {
    let working = |role| service.database.working_instances(role);
    service.roles.iter().map(|spec| (spec.count as usize).saturating_sub(working(&spec.name))).sum()
}

/// How long a role may lack a working instance after the last fault, if at most one node cannot reach the database.
fn max_downtime(service: &Service) -> Duration {
    let restarts = Restarts::default();
    let detection_and_agreement = 5 * SECOND;
    let backoffs = 4 * SECOND;
    // One attempt may be under way on a healthy node. Then the broken one has all of its attempts.
    let attempts = (restarts.max_failures + 2) * service.connect_timeout;
    // Balancing may move an instance just before it is up.
    let starts = 2 * service.start_time + service.stop_time;
    detection_and_agreement + restarts.backoff_max + backoffs + attempts + starts
}

/// Waits until each role has had a working instance.
pub(super) async fn assert_bounded_downtime(service: &Service) {
    let began = Instant::now();
    let mut down = service.roles.clone();
    while let Some(spec) = down.first() {
        assert!(began.elapsed() <= max_downtime(service), "{} is down for {:?}", spec.name, began.elapsed());
        sleep(SAMPLE_INTERVAL).await;
        down.retain(|spec| service.database.working_instances(&spec.name) == 0);
    }
}

/// For a span in which only balancing stops instances. Returns the most that were down at once.
pub(super) async fn assert_bounded_moves(service: &Service, span: Duration) -> usize {
    let limit = Balance::at_once(service.roles.iter().map(|spec| spec.count as usize).sum());
    let began = Instant::now();
    let mut most = 0;
    while began.elapsed() < span {
        sleep(SAMPLE_INTERVAL).await;
        most = most.max(missing_instances(service));
        assert!(most <= limit, "{most} moves are in flight");
        for spec in &service.roles {
            let working = service.database.working_instances(&spec.name);
            assert!(working + 1 >= spec.count as usize, "several instances of {} are moving", spec.name);
        }
    }
    most
}
