//! Which alarm a saved entity has after a partition, if its alarms leave the state as it is.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use unisono::Builder;
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::role::RoleError;
use unisono::testkit::TestCluster;

use crate::workloads::{LONG, SECOND};

const NODES: [&str; 4] = ["a", "b", "c", "d"];
/// Enough for many orders of hosts and of fencing tokens.
const SENDERS: u32 = 48;
const HOUR: Duration = Duration::from_secs(3_600);

/// Its alarm recurs while it has a message.
#[derive(Default, Serialize, Deserialize)]
struct Sender {
    has_message: bool,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
enum SenderCall {
    /// Sets the alarm only if there is none.
    Send,
    SetAlarm(Duration),
    ClearAlarm,
    Read,
}

use SenderCall::*;

impl SavedEntity for Sender {
    type Key = u32;
    type Call = SenderCall;
    /// Whether it has a message, and the whole hours until its alarm.
    type Reply = (bool, Option<u64>);

    async fn call(&mut self, call: SenderCall, context: &mut SavedContext<Self>) -> Result<Self::Reply, RoleError> {
        self.has_message |= matches!(call, Send);
        match call {
            Send if context.alarm().is_none() => context.set_alarm(5 * SECOND),
            SetAlarm(delay) => context.set_alarm(delay),
            ClearAlarm => context.clear_alarm(),
            Send | Read => {}
        }
        let left = context.alarm().map(|due| due.since(context.cluster().now()));
        Ok((self.has_message, left.map(|left| left.as_secs() / HOUR.as_secs())))
    }

    async fn alarm(&mut self, context: &mut SavedContext<Self>) -> Result<(), RoleError> {
        if self.has_message {
            context.set_alarm(5 * SECOND);
        }
        Ok(())
    }

    fn resolve(versions: Vec<Self>) -> Option<Self> {
        Some(Self { has_message: versions.iter().any(|version| version.has_message) })
    }
}

/// Returns the distinct replies.
async fn call_all(cluster: &TestCluster, caller: &str, call: SenderCall) -> Vec<(bool, Option<u64>)> {
    let mut replies = Vec::new();
    for key in 0..SENDERS {
        let sender = cluster.node(caller).saved_entity::<Sender>("sender", &key).unwrap();
        replies.push(sender.call_within(call, LONG).await.unwrap());
    }
    replies.sort_unstable();
    replies.dedup();
    replies
}

async fn start_with(cluster: &TestCluster, call: SenderCall) {
    let set_up = |builder: Builder| builder.saved_entity::<Sender>(EntitySpec::new("sender").shards(16));
    cluster.start_all(NODES, set_up).await.unwrap();
    cluster.settle().await.unwrap();
    call_all(cluster, "a", call).await;
    cluster.settle().await.unwrap();
}

/// Makes the calls during a partition into these sides, and heals it.
async fn split(cluster: &TestCluster, sides: &[&[&str]], calls: &[(&str, SenderCall)]) {
    let partition = cluster.partition(sides);
    cluster.advance(20 * SECOND).await;
    for (caller, call) in calls {
        call_all(cluster, caller, *call).await;
    }
    cluster.advance(10 * SECOND).await;
    partition.heal();
}

async fn outcomes(cluster: &TestCluster) -> Vec<(bool, Option<u64>)> {
    cluster.advance(LONG).await;
    call_all(cluster, "a", Read).await
}

const HALVES: &[&[&str]] = &[&["a", "b"], &["c", "d"]];

#[test]
fn an_alarm_that_found_no_work_does_not_end_the_alarm_of_the_side_with_work() {
    for first_delay in [25 * SECOND, HOUR / 2] {
        TestCluster::run(1, async |cluster| {
            start_with(&cluster, SetAlarm(first_delay)).await;
            split(&cluster, HALVES, &[("a", Send), ("c", SetAlarm(SECOND))]).await;
            assert_eq!(outcomes(&cluster).await, [(true, Some(0))], "{first_delay:?}");
        });
    }
}

#[test]
fn an_alarm_that_was_brought_forward_and_has_fired_does_not_return() {
    TestCluster::run(1, async |cluster| {
        start_with(&cluster, SetAlarm(HOUR)).await;
        split(&cluster, HALVES, &[("c", SetAlarm(SECOND))]).await;
        assert_eq!(outcomes(&cluster).await, [(false, None)]);
    });
}

#[test]
fn the_later_call_of_one_side_stays_although_the_other_has_merged_the_earlier_one() {
    for (earlier, later, hours) in [(ClearAlarm, SetAlarm(2 * HOUR), Some(1)), (SetAlarm(2 * HOUR), ClearAlarm, None)] {
        TestCluster::run(1, async |cluster| {
            start_with(&cluster, Send).await;
            split(&cluster, HALVES, &[("c", earlier)]).await;
            split(&cluster, &[&["a", "b", "d"], &["c"]], &[("c", later)]).await;
            assert_eq!(outcomes(&cluster).await, [(true, hours)]);
        });
    }
}

/// The alarm recurs on each host, so the versions no longer name the one that has set it.
#[test]
fn the_last_call_decides_after_any_number_of_hosts() {
    let [one, two] = [HOUR, 2 * HOUR].map(SetAlarm);
    for restarts in [0, 1, 2, 4, 8] {
        for (earlier, later, hours) in [
            (Read, ClearAlarm, None),
            (Read, two, Some(1)),
            (one, two, Some(1)),
            (one, ClearAlarm, None),
            (ClearAlarm, two, Some(1)),
        ] {
            TestCluster::run(1, async |cluster| {
                start_with(&cluster, Send).await;
                for name in NODES.iter().cycle().take(restarts) {
                    cluster.node(name).leave().await.unwrap();
                    cluster.advance(6 * SECOND).await;
                    cluster.restart(name).await.unwrap();
                    cluster.advance(12 * SECOND).await;
                }
                split(&cluster, HALVES, &[("a", earlier), ("c", later)]).await;
                assert_eq!(outcomes(&cluster).await, [(true, hours)], "{restarts} restarts");
            });
        }
    }
}
