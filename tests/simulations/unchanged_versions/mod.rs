//! A version whose state is unchanged yields to the other side of a partition.

mod alarms;
mod origins;

use std::time::Duration;

use serde::{Deserialize, Serialize};
use unisono::Cluster;
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::role::RoleError;
use unisono::testkit::TestCluster;

use crate::workloads::{LONG, SECOND};

const DEVICES: u32 = 24;
const HOUR: Duration = Duration::from_secs(3_600);

#[derive(Default, Serialize, Deserialize)]
struct Device {
    deposits: u32,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
enum DeviceCall {
    Deposit,
    /// Moves the alarm by this many hours.
    Heartbeat(u32),
    /// Sets an alarm that is due in the partition.
    ExpireSoon,
    Delete,
    Read,
}

impl SavedEntity for Device {
    type Key = u32;
    type Call = DeviceCall;
    /// The deposits, and the hours until the alarm.
    type Reply = (u32, u64);

    async fn call(&mut self, call: DeviceCall, context: &mut SavedContext<Self>) -> Result<(u32, u64), RoleError> {
        match call {
            DeviceCall::Deposit => self.deposits += 1,
            DeviceCall::Heartbeat(hours) => context.set_alarm(hours * HOUR + HOUR / 2),
            DeviceCall::ExpireSoon => context.set_alarm(LONG),
            DeviceCall::Delete => context.delete(),
            DeviceCall::Read => {}
        }
        let left = context.alarm().map(|due| due.since(context.cluster().now()));
        Ok((self.deposits, left.unwrap_or_default().as_secs() / 3_600))
    }

    async fn alarm(&mut self, context: &mut SavedContext<Self>) -> Result<(), RoleError> {
        self.deposits += 100;
        if context.key().is_multiple_of(2) {
            context.delete();
        }
        Ok(())
    }
}

async fn call_all(node: &Cluster, calls: &[DeviceCall]) -> Vec<(u32, u64)> {
    let mut replies = Vec::new();
    for call in calls {
        replies.clear();
        for key in 0..DEVICES {
            replies.push(node.saved_entity::<Device>("device", &key).unwrap().call_within(*call, LONG).await.unwrap());
        }
    }
    replies.sort_unstable();
    replies.dedup();
    replies
}

/// Returns the distinct replies after the partition, and the number of conflicts.
fn split_and_heal(isolated: &[DeviceCall], majority: &[DeviceCall]) -> (Vec<(u32, u64)>, usize) {
    split_and_heal_after(DeviceCall::Heartbeat(2), isolated, majority)
}

fn split_and_heal_after(
    last: DeviceCall,
    isolated: &[DeviceCall],
    majority: &[DeviceCall],
) -> (Vec<(u32, u64)>, usize) {
    TestCluster::run(1, async |cluster| {
        let setup = |builder: unisono::Builder| builder.saved_entity::<Device>(EntitySpec::new("device").shards(6));
        let [a, b, _] = cluster.start_all(["a", "b", "c"], setup).await.unwrap();
        cluster.settle().await.unwrap();
        call_all(&a, &[DeviceCall::Deposit, DeviceCall::Heartbeat(1), last]).await;
        cluster.settle().await.unwrap();
        let partition = cluster.partition(&[&["a"], &["b", "c"]]);
        cluster.advance(20 * SECOND).await;
        call_all(&a, isolated).await;
        call_all(&b, majority).await;
        cluster.advance(LONG).await;
        partition.heal();
        cluster.advance(LONG).await;
        (call_all(&b, &[DeviceCall::Read]).await, b.kept_versions::<Device>("device").unwrap().len())
    })
}

#[test]
fn a_moved_alarm_undoes_no_change_and_is_kept() {
    let heartbeats = [DeviceCall::Heartbeat(4), DeviceCall::Heartbeat(5)];
    assert_eq!(split_and_heal(&heartbeats, &[DeviceCall::Deposit]), (vec![(2, 5)], 0));
    assert_eq!(split_and_heal(&[DeviceCall::Deposit], &heartbeats), (vec![(2, 5)], 0));
}

#[test]
fn the_later_alarm_stays_if_both_have_moved_it() {
    let changed = [DeviceCall::Heartbeat(7), DeviceCall::Deposit];
    assert_eq!(split_and_heal(&[DeviceCall::Heartbeat(5)], &changed), (vec![(2, 7)], 0));
    assert_eq!(split_and_heal(&changed, &[DeviceCall::Heartbeat(5)]), (vec![(2, 5)], 0));
}

#[test]
fn two_moved_alarms_are_no_conflict_but_two_equal_deposits_are() {
    assert_eq!(split_and_heal(&[DeviceCall::Heartbeat(5)], &[DeviceCall::Heartbeat(5)]), (vec![(1, 5)], 0));
    let deposit = [DeviceCall::Deposit, DeviceCall::Heartbeat(5)];
    assert_eq!(split_and_heal(&deposit, &deposit), (vec![(2, 5)], DEVICES as usize));
}

#[test]
fn a_moved_alarm_outlasts_the_old_one_and_is_not_lost_to_its_deletion() {
    let (replies, conflicts) = split_and_heal_after(DeviceCall::ExpireSoon, &[DeviceCall::Heartbeat(5)], &[]);
    assert!(replies.contains(&(101, 5)) && !replies.contains(&(101, 0)), "{replies:?}");
    assert_eq!(conflicts, DEVICES as usize / 2);
}

#[test]
fn a_moved_alarm_conflicts_with_a_deletion_although_the_entity_exists_again() {
    let (_, conflicts) = split_and_heal(&[DeviceCall::Heartbeat(5)], &[DeviceCall::Delete, DeviceCall::Deposit]);
    assert_eq!(conflicts, DEVICES as usize);
}
