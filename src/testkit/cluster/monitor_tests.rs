//! What the measurements of the monitor do to the placement of roles.

use std::sync::Arc;
use std::time::Duration;

use crate::cluster::RoleContext;
use crate::cluster::load::task::{HardwareMonitorSetup, start_with_fixed_usage};
use crate::configuration::MonitorConfig;
use crate::driver::Clock;
use crate::roles::RoleSpec;
use crate::testkit::TestCluster;
use crate::util::log_scope::LogScope;

const NAMES: [&str; 3] = ["a", "b", "c"];

async fn idle(context: RoleContext) -> crate::cluster::RoleResult {
    context.stopped().await;
    Ok(())
}

/// How many of 30 new roles each node gets.
fn shares(memory: [f64; 3]) -> [usize; 3] {
    TestCluster::run(1, |cluster| async move {
        let nodes = cluster.start_all(NAMES, |builder| builder.role_kind("idle", idle)).await.unwrap();
        for (handle, percent) in nodes.iter().zip(memory) {
            let setup = HardwareMonitorSetup {
                config: MonitorConfig::default(),
                monitor: Arc::clone(&handle.node.load.monitor),
                board: Arc::clone(&handle.node.load.board),
                clock: Clock::start(),
                gone: handle.node.context.node_gone_signal(),
                log: LogScope::current(),
            };
            start_with_fixed_usage(setup, (percent / 2.0, percent));
        }
        cluster.advance(Duration::from_secs(5)).await;
        assert_eq!(nodes[2].allocation_list()[0].node.as_str(), "a");
        for number in 0..30 {
            nodes[0].add_role(RoleSpec::new(format!("role-{number}")).kind("idle")).await.unwrap();
        }
        cluster.settle().await.unwrap();
        NAMES.map(|name| nodes[0].roles().iter().filter(|role| role.assigned[0].as_str() == name).count())
    })
}

#[cfg(feature = "slow-tests")]
#[test]
fn nodes_with_room_get_equal_shares() {
    assert_eq!(shares([50.0, 58.0, 79.0]), [10; 3]);
    assert_eq!(shares([79.0, 81.0, 82.0]), [10; 3]);
}

#[test]
fn a_nearly_full_node_gets_nothing() {
    assert_eq!(shares([20.0, 79.0, 95.0]), [15, 15, 0]);
}
