//! One node with the sockets and the clock of the real host.

use std::time::{Duration, SystemTime};

use unisono::{Builder, Cluster, Lww, config::MonitorConfig};

use crate::support::ports::reserved_port;
use crate::workloads::SECOND;

const DAY: Duration = Duration::from_secs(86_400);

async fn start(builder: Builder) -> Cluster {
    let cluster = builder.name("test-driver").node("larry").port(0).monitor(MonitorConfig::OFF).start().await.unwrap();
    cluster.wait_ready(30 * SECOND).await.unwrap();
    cluster
}

#[cfg(feature = "slow-tests")]
#[tokio::test]
async fn a_fixed_port_can_be_bound_again_right_after_the_handle_is_dropped() {
    let port = reserved_port(190);
    for _ in 0..5 {
        let larry = start(Cluster::builder().name("test").own_port(port)).await;
        assert_eq!(larry.address().port(), port);
        drop(larry);
    }
}

/// A test cannot set the clock of the host, so this one advances tokio's paused clock. For the node, the clock of the
/// host steps back by a day, and then stands still.
#[tokio::test(start_paused = true)]
async fn a_row_ends_by_elapsed_time_after_the_clock_of_the_host_steps_by_a_day() {
    let larry = start(Cluster::builder().name("test")).await;
    let cars = larry.table::<u32, Lww<u32>>("cars").unwrap();
    tokio::time::advance(DAY).await;
    let began = tokio::time::Instant::now();
    cars.insert_for(&1, &1, 10 * SECOND).unwrap();
    assert!(cars.expires_at(&1).unwrap() > SystemTime::now() + DAY / 2, "the node does not follow the step");
    cars.wait_until(|rows| rows.is_empty(), 11 * SECOND).await.unwrap();
    assert!(began.elapsed() >= 10 * SECOND, "{:?}", began.elapsed());
}
