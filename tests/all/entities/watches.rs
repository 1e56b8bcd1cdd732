//! Watches of saved states, and alarms that a merge chooses.

use std::time::Duration;

use futures_util::FutureExt as _;
use serde::{Deserialize, Serialize};
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::member::WallTime;
use unisono::role::{RoleError, RoleResult};
use unisono::table::Watch;
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster};

use crate::workloads::{HOUR, LONG, SECOND, sample};

/// With `MERGES`, a conflict yields the highest level, and the alarm that this level asks for.
#[derive(Default, Serialize, Deserialize)]
struct Lamp<const MERGES: bool = false> {
    level: u32,
}

#[derive(Serialize, Deserialize)]
enum Order {
    Set(u32),
    SetAndFail(u32),
    Wake(Duration),
    Delete,
    Read,
}

impl<const MERGES: bool> SavedEntity for Lamp<MERGES> {
    type Key = u32;
    type Call = Order;
    type Reply = Option<WallTime>;

    async fn call(&mut self, order: Order, context: &mut SavedContext<Self>) -> Result<Self::Reply, RoleError> {
        match order {
            Order::Set(level) => self.level = level,
            Order::SetAndFail(level) => {
                self.level = level;
                return Err("broken".into());
            }
            Order::Wake(delay) => context.set_alarm(delay),
            Order::Delete => context.delete(),
            Order::Read => {}
        }
        Ok(context.alarm())
    }

    async fn alarm(&mut self, _: &mut SavedContext<Self>) -> RoleResult {
        self.level = 0;
        Ok(())
    }

    fn resolve_with_alarms(versions: Vec<(Self, Option<WallTime>)>) -> Option<(Self, Option<WallTime>)> {
        let (lamp, alarm) = versions.into_iter().max_by_key(|(lamp, _)| lamp.level).filter(|_| MERGES)?;
        let alarm = match lamp.level {
            KEEPS_ITS_ALARM => alarm,
            DELAYS_ITS_ALARM => alarm.map(|alarm| alarm + HOUR),
            _ => None,
        };
        Some((lamp, alarm))
    }
}

const KEEPS_ITS_ALARM: u32 = 10;
const DELAYS_ITS_ALARM: u32 = 11;
const DROPS_ITS_ALARM: u32 = 12;

fn hosting<const MERGES: bool>(builder: Builder) -> Builder {
    builder.saved_entity::<Lamp<MERGES>>(EntitySpec::new("lamp").shards(2))
}

async fn order(node: &Cluster, key: u32, order: Order) -> Option<WallTime> {
    node.saved_entity::<Lamp>("lamp", &key).unwrap().call_within(order, LONG).await.unwrap()
}

/// The unread changes: the key, and the levels before and after.
fn changes(watch: &mut Watch<u32, Lamp>) -> Vec<(u32, Option<u32>, Option<u32>)> {
    let changes = std::iter::from_fn(|| watch.next().now_or_never().flatten()).map(Result::unwrap);
    changes.map(|change| (change.key, change.old.map(|it| it.level), change.new.map(|it| it.level))).collect()
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_watch_reports_changed_states_and_deletions_only() {
    TestCluster::run(1, |cluster| async move {
        let host = cluster.start("host", hosting::<false>).await.unwrap();
        let screen = cluster.start("screen", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        for (key, first) in [(1, Order::Set(5)), (3, Order::Set(5)), (3, Order::Delete)] {
            order(&host, key, first).await;
        }
        let (states, all) = screen.watch_saved_states::<Lamp>("lamp").unwrap();
        assert_eq!(states.map(|(key, lamp)| (key, lamp.level)).collect::<Vec<_>>(), [(1, 5)]);
        let (state, mut one) = host.watch_saved_state::<Lamp>("lamp", &1).unwrap();
        let (no_state, mut other) = screen.watch_saved_state::<Lamp>("lamp", &4).unwrap();
        assert_eq!((state.map(|lamp| lamp.level), no_state.is_none()), (Some(5), true));

        // Skipped changes take no room.
        let mut all = all.with_capacity(4);
        for hours in 1..10 {
            order(&host, 1, Order::Wake(hours * HOUR)).await;
        }
        host.saved_entity::<Lamp>("lamp", &1).unwrap().call(Order::SetAndFail(9)).await.unwrap_err();
        for (key, next) in [(1, Order::Set(5)), (2, Order::Set(7)), (1, Order::Set(6)), (1, Order::Wake(SECOND))] {
            order(&host, key, next).await;
        }
        cluster.advance(2 * SECOND).await;
        order(&host, 1, Order::Delete).await;
        cluster.advance(2 * LONG).await;
        let of_first = [(1, Some(5), Some(6)), (1, Some(6), Some(0)), (1, Some(0), None)];
        assert_eq!(changes(&mut one), of_first);
        assert_eq!(changes(&mut all), [&[(2, None, Some(7))][..], &of_first].concat());
        assert_eq!((changes(&mut other), screen.saved_keys::<Lamp>("lamp").unwrap()), (vec![], vec![2]));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_watch_ends_at_the_saved_state_after_a_conflict_and_a_failover() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let nodes = cluster.start_all(["larry", "gary", "mary"], hosting::<false>).await.unwrap();
        cluster.settle().await.unwrap();
        let [larry, gary, _] = &nodes;
        let mut watches = [larry, gary].map(|node| node.watch_saved_state::<Lamp>("lamp", &1).unwrap().1);
        order(larry, 1, Order::Set(1)).await;
        let partition = cluster.partition(&[&["larry"]]);
        order(larry, 1, Order::Set(2)).await;
        order(gary, 1, Order::Set(3)).await;
        partition.heal();
        cluster.advance(20 * SECOND).await;
        cluster.crash("mary");
        order(gary, 1, Order::Read).await;
        let saved = larry.saved_state::<Lamp>("lamp", &1).unwrap().map(|lamp| lamp.level);
        let seen = watches.each_mut().map(changes);
        for changes in &seen {
            assert!(changes.windows(2).all(|pair| pair[0].2 == pair[1].1), "{changes:?}");
            assert_eq!(changes.last().unwrap().2, saved);
        }
        assert!(seen.iter().flatten().any(|change| matches!(change, (_, Some(2), Some(3)) | (_, Some(3), Some(2)))));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_merge_chooses_the_alarm() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], hosting::<true>).await.unwrap();
        cluster.settle().await.unwrap();
        let partition = cluster.partition(&[&["larry"]]);
        let mut alarms = Vec::new();
        let keys = [KEEPS_ITS_ALARM, DELAYS_ITS_ALARM, DROPS_ITS_ALARM];
        for key in keys {
            order(&larry, key, Order::Set(1)).await;
            order(&larry, key, Order::Wake(HOUR)).await;
            order(&gary, key, Order::Set(key)).await;
            alarms.push(order(&gary, key, Order::Wake(2 * HOUR)).await.unwrap());
        }
        partition.heal();
        cluster.advance(20 * SECOND).await;
        for (key, alarm) in keys.into_iter().zip([Some(alarms[0]), Some(alarms[1] + HOUR), None]) {
            assert_eq!(order(&larry, key, Order::Read).await, alarm);
            assert_eq!(larry.saved_state::<Lamp>("lamp", &key).unwrap().unwrap().level, key);
        }
    });
}
