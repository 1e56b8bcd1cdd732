//! Casts to entities, and the list of their keys.

use std::sync::{Arc, Mutex};

use unisono::Builder;
use unisono::entity::EntityContext;
use unisono::role::{ClaimState, Message, RoleProtocol};

use super::*;
use crate::workloads::{LONG, sample};

enum Log {}

impl RoleProtocol for Log {
    type Call = ();
    type Reply = ();
    type Cast = u32;
}

/// The key and the value of each cast that an entity has taken.
type Taken = Arc<Mutex<Vec<(u32, u32)>>>;

fn with_logs(taken: &Taken) -> impl Fn(Builder) -> Builder + Clone + use<> {
    let taken = Arc::clone(taken);
    move |builder| {
        let taken = Arc::clone(&taken);
        builder.entity_kind(EntitySpec::new("log").shards(4), move |context: EntityContext<u32>| {
            let taken = Arc::clone(&taken);
            async move {
                if *context.key() == u32::MAX {
                    return Err("no such log".into());
                }
                let mut mailbox = context.mailbox::<Log>();
                while let Some(Message::Cast(value)) = mailbox.next().await {
                    taken.lock().unwrap().push((*context.key(), value));
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                Ok(())
            }
        })
    }
}

#[test]
fn casts_arrive_once_while_their_host_leaves() {
    TestCluster::run_seeds(sample(0..10), |cluster| async move {
        let taken = Taken::default();
        let [larry, gary] = cluster.start_all(["larry", "gary"], with_logs(&taken)).await.unwrap();
        cluster.settle().await.unwrap();
        let send = async {
            for value in 0..100 {
                for key in 0..8_u32 {
                    larry.entity::<Log>("log", &key).unwrap().cast(value).unwrap();
                }
                cluster.advance(Duration::from_millis(10)).await;
            }
        };
        let leave = async {
            cluster.advance(SECOND / 4).await;
            gary.leave().await.unwrap();
        };
        tokio::join!(send, leave);
        cluster.advance(5 * SECOND).await;
        let mut taken = taken.lock().unwrap().clone();
        taken.sort_unstable();
        assert_eq!(taken, Vec::from_iter((0..8).flat_map(|key| (0..100).map(move |value| (key, value)))));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_shard_that_ends_does_not_take_its_casts_back_while_it_awaits_a_call() {
    TestCluster::run(1, |cluster| async move {
        let taken = Taken::default();
        let noted = Arc::clone(&taken);
        let relay = move |context: EntityContext<u32>| {
            let taken = Arc::clone(&noted);
            async move {
                let mut mailbox = context.mailbox::<Log>();
                while let Some(Message::Cast(value)) = mailbox.next().await {
                    counter(context.cluster(), 1).call(Step::AddAfter(SECOND / 2)).await?;
                    taken.lock().unwrap().push((0, value));
                }
                Ok(())
            }
        };
        let setup = move |builder: Builder| builder.entity_kind(EntitySpec::new("log").shards(1), relay.clone());
        let [host, _] = host_and_caller(&cluster, &Counters::default(), spec()).await;
        let larry = cluster.start("larry", setup.clone()).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.start("gary", setup).await.unwrap();
        cluster.settle().await.unwrap();
        for value in 0..20 {
            host.entity::<Log>("log", &0_u32).unwrap().cast(value).unwrap();
        }
        cluster.advance(SECOND / 10).await;
        larry.leave().await.unwrap();
        cluster.advance(12 * SECOND).await;
        assert_eq!(taken.lock().unwrap().len(), 20);
    });
}

#[test]
fn calls_whose_callers_have_given_up_leave_room_behind_a_cast() {
    TestCluster::run(1, |cluster| async move {
        let [_, caller] = host_and_caller(&cluster, &Counters::default(), spec().mailbox_capacity(2)).await;
        let hung = counter(&caller, 1);
        hung.call_within(Step::AddAfter(LONG), SECOND).await.unwrap_err();
        hung.cast(()).unwrap();
        for _ in 0..3 {
            assert_eq!(hung.call_within(Step::Add, SECOND).await, Err(MessageError::Timeout { after: SECOND }));
            cluster.advance(SECOND).await;
        }
    });
}

#[test]
fn a_cast_can_wait_for_its_type_and_one_that_is_dropped_is_counted() {
    TestCluster::run(1, |cluster| async move {
        let taken = Taken::default();
        let host = cluster.start("host", with_logs(&taken)).await.unwrap();
        let caller = cluster.start("caller", |builder| builder).await.unwrap();
        let log = |key: u32| caller.entity::<Log>("log", &key).unwrap();
        assert!(log(1).cast(6).unwrap_err().is_safe_to_retry());
        log(1).cast_within(7, LONG).await.unwrap();
        log(u32::MAX).cast(8).unwrap();
        cluster.advance(2 * SECOND).await;
        assert_eq!(*taken.lock().unwrap(), [(1, 7)]);
        assert_eq!(host.stats().await.unwrap().casts_dropped.total(), 1);
    });
}

#[cfg(feature = "storage")]
#[test]
fn a_cast_to_a_saved_entity_is_saved() {
    use crate::workloads::saved::rules::Bank;
    use crate::workloads::saved::{Order, ledger, read};
    TestCluster::run(1, |cluster| async move {
        let bank = Bank::open(cluster, crate::workloads::saved::spec(), false).await;
        let third = bank.node("third");
        for order in [Order::Deposit(2), Order::Fail, Order::Deposit(3)] {
            ledger(&third, 7).cast(order).unwrap();
        }
        bank.cluster.advance(SECOND).await;
        bank.cluster.unplug("host");
        bank.cluster.advance(10 * SECOND).await;
        assert_eq!(read(&third, 7).await, [1, 2, 3]);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn live_keys_are_those_of_all_nodes() {
    TestCluster::run(1, |cluster| async move {
        let setup = Counters::default().setup(spec().idle(10 * SECOND));
        cluster.start_all(["larry", "gary"], setup).await.unwrap();
        let caller = cluster.start("caller", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        // More than two pages.
        call_together(&caller, (0..2_500).map(|key| (key, Step::Get))).await;
        let mut keys = caller.live_keys::<u32>("count").await.unwrap();
        keys.sort_unstable();
        assert_eq!(keys, Vec::from_iter(0..2_500));
        assert!(matches!(caller.live_keys::<String>("count").await, Err(MessageError::NotUnderstood { .. })));
        assert!(matches!(caller.live_keys::<u32>("cart").await, Err(MessageError::NoSuchRole { .. })));
        cluster.advance(15 * SECOND).await;
        assert_eq!(caller.live_keys::<u32>("count").await, Ok(Vec::new()));
    });
}

/// The shards that go to a hung node never start, so it has no keys, and cannot say so.
#[test]
fn live_keys_do_not_wait_for_a_hung_node_that_runs_no_shard() {
    TestCluster::run(1, |cluster| async move {
        let setup = with_logs(&Taken::default());
        cluster.start("larry", setup.clone()).await.unwrap();
        let caller = cluster.start("caller", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.start("gary", setup).await.unwrap().wait_ready(10 * SECOND).await.unwrap();
        cluster.advance(SECOND).await;
        cluster.hang("gary");
        cluster.crash("larry");
        cluster.advance(5 * SECOND).await;
        let status = caller.status();
        let hosts = Vec::from_iter(status.roles.iter().flat_map(|role| &role.hosts));
        assert!(!hosts.is_empty() && hosts.iter().all(|host| host.state == ClaimState::Starting), "{hosts:?}");
        assert_eq!(caller.live_keys::<u32>("log").await, Ok(Vec::new()));
    });
}
