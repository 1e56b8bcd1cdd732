//! One entity harms only itself: when it hangs, waits for another one, or is in a long call.

use std::future::pending;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, Mutex};

use tokio::time::sleep;
use unisono::Builder;
use unisono::doctor::Check;
use unisono::entity::EntityContext;
use unisono::role::{Message, RoleProtocol, RoleResult};
use unisono::testkit::NetworkRule;

use super::*;
use crate::workloads::{LONG, MS, sample};

async fn findings(node: &Cluster) -> Vec<String> {
    node.doctor().await.unwrap().iter().map(ToString::to_string).collect()
}

/// The entities with keys below 100 hang before their first call.
fn hanging_starts(spec: EntitySpec) -> impl Fn(Builder) -> Builder {
    move |builder| {
        builder.entity_kind(spec.clone(), |context: EntityContext<u32>| async move {
            if *context.key() < 100 {
                pending::<()>().await;
            }
            let mut mailbox = context.mailbox::<Count>();
            while let Some(Message::Call(_, responder)) = mailbox.next().await {
                responder.reply(1);
            }
            Ok(())
        })
    }
}

#[test]
fn entities_that_hang_in_their_start_are_named_and_let_others_start() {
    TestCluster::run(1, |cluster| async move {
        let host = cluster.start("host", hanging_starts(spec())).await.unwrap();
        cluster.settle().await.unwrap();
        let other = async {
            cluster.advance(10 * MS).await;
            counter(&host, 100).call(Step::Get).await
        };
        let (hung, other) = tokio::join!(call_together(&host, (0..64).map(|key| (key, Step::Get))), other);
        assert_eq!(other, Ok(1));
        assert!(hung.iter().all(|answer| matches!(answer, Err(MessageError::Timeout { .. }))));
        let findings = findings(&host).await;
        assert!(
            findings[0]
                .starts_with("warning (entities_hang): entities of type count are hanging on this node (64 in total)")
        );
        assert_eq!(findings[0].matches(" in startup for 5 s").count(), 5, "{findings:?}");
        assert_eq!(host.doctor().await.unwrap()[0].check, Check::EntitiesHang);
        assert_eq!(host.story().to_string().matches("has been starting for 3s").count(), 1);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn an_entity_that_hangs_in_a_call_is_named() {
    TestCluster::run(1, |cluster| async move {
        let [host, caller] = host_and_caller(&cluster, &Counters::default(), spec()).await;
        let call = counter(&caller, 4711);
        let during = async {
            cluster.advance(70 * SECOND).await;
            findings(&host).await
        };
        let (_, during) = tokio::join!(call.call_within(Step::AddAfter(80 * SECOND), 2 * LONG), during);
        assert!(during.len() == 1 && during[0].contains("(1 in total): 4711 in a call for 70 s"), "{during:?}");
        assert_eq!(findings(&host).await, [""; 0]);
    });
}

#[test]
fn an_entity_that_hangs_after_an_idle_end_is_aborted_and_its_key_lives_on() {
    TestCluster::run(1, |cluster| async move {
        let counters = Counters { late_save: Some(Duration::MAX), ..Counters::default() };
        let [host, caller] = host_and_caller(&cluster, &counters, spec().idle(SECOND).stop_grace(3 * SECOND)).await;
        counter(&caller, 1).call(Step::Get).await.unwrap();
        cluster.advance(2 * SECOND).await;
        assert_eq!(counter(&caller, 1).call(Step::Get).await, Ok(0));
        assert_eq!(counters.hosts(1).len(), 1);
        assert_eq!(counters.seen().starts.len(), 2);
        assert!(host.story().to_string().contains("type count was aborted (it did not stop within 3.0s)"));
    });
}

enum Tree {}

impl RoleProtocol for Tree {
    /// Whether the call goes on to the root.
    type Call = bool;
    type Reply = ();
    type Cast = ();
}

/// The parent of a key is a third of it.
async fn call_parent(context: &EntityContext<u32>, goes_on: bool, failures: &Mutex<Vec<MessageError>>) {
    if *context.key() > 0 {
        let parent = context.cluster().entity::<Tree>("tree", &(context.key() / 3)).unwrap();
        let failure = parent.call(goes_on).await.err();
        failures.lock().unwrap().extend(failure);
    }
}

async fn tree_node(
    context: EntityContext<u32>,
    reports_end: bool,
    failures: Arc<Mutex<Vec<MessageError>>>,
) -> RoleResult {
    let mut mailbox = context.mailbox::<Tree>();
    while let Some(Message::Call(goes_on, responder)) = mailbox.next().await {
        sleep(MS).await;
        if goes_on {
            call_parent(&context, true, &failures).await;
        }
        responder.reply(());
    }
    if reports_end {
        sleep(10 * MS).await;
        call_parent(&context, false, &failures).await;
    }
    Ok(())
}

#[cfg(feature = "slow-tests")]
#[test]
fn nodes_leave_cleanly_while_entities_call_their_parents() {
    for (shards, reports_end) in [(1, true), (6, false), (6, true)] {
        TestCluster::run_seeds(sample(0..20), |cluster| async move {
            let failures = Arc::new(Mutex::new(Vec::new()));
            let noted = Arc::clone(&failures);
            let setup = move |builder: Builder| {
                let noted = Arc::clone(&noted);
                let spec = EntitySpec::new("tree").shards(shards);
                builder.entity_kind(spec, move |context| tree_node(context, reports_end, Arc::clone(&noted)))
            };
            let [larry, gary, mary] = cluster.start_all(["larry", "gary", "mary"], setup).await.unwrap();
            let outsider = cluster.start("outsider", |builder| builder).await.unwrap();
            cluster.settle().await.unwrap();
            let is_over = Arc::new(AtomicBool::new(false));
            let mut callers = JoinSet::new();
            for key in 27..45_u32 {
                let leaf = outsider.entity::<Tree>("tree", &key).unwrap();
                let is_over = Arc::clone(&is_over);
                callers.spawn(async move {
                    while !is_over.load(Ordering::Relaxed) {
                        leaf.call(true).await.unwrap();
                    }
                });
            }
            cluster.advance(100 * MS).await;
            if cluster.seed() % 2 == 0 {
                gary.leave().await.unwrap();
                larry.leave().await.unwrap();
            } else {
                let (one, other) = tokio::join!(gary.leave(), mary.leave());
                assert!(one.is_ok() && other.is_ok(), "{one:?}, {other:?}");
            }
            is_over.store(true, Ordering::Relaxed);
            callers.join_all().await;
            assert_eq!(*failures.lock().unwrap(), []);
        });
    }
}

#[test]
fn a_cycle_of_calls_ends_in_a_timeout() {
    TestCluster::run(1, |cluster| async move {
        let ring = |context: EntityContext<u32>| async move {
            let mut mailbox = context.mailbox::<Tree>();
            while let Some(Message::Call(_, responder)) = mailbox.next().await {
                match context.cluster().entity::<Tree>("ring", &(1 - context.key()))?.call(true).await {
                    Ok(()) => responder.reply(()),
                    Err(why) => responder.refuse(why.to_string()),
                }
            }
            Ok(())
        };
        let spec = EntitySpec::new("ring").shards(2);
        let host = cluster.start("host", move |builder| builder.entity_kind(spec.clone(), ring)).await.unwrap();
        let failure = host.entity::<Tree>("ring", &0_u32).unwrap().call_within(true, LONG).await.unwrap_err();
        assert!(failure.to_string().contains("timed out after 5s"), "{failure}");
    });
}

/// Both shards are in a long call when balance wants one. One call began long before, and the other about then.
#[cfg(feature = "slow-tests")]
#[test]
fn balance_waits_for_long_calls_and_their_neighbours_go_on() {
    TestCluster::run_seeds(sample(0..8), |cluster| async move {
        let counters = Counters::default();
        let setup = counters.setup(spec().shards(2));
        let larry = cluster.start("larry", setup.clone()).await.unwrap();
        cluster.settle().await.unwrap();
        let shard_of = |key| counter(&larry, key).shard().unwrap().to_owned();
        let keys_of = |shard: &str| (0..).filter(|key| shard_of(*key) == shard).take(2).collect::<Vec<_>>();
        let [first, second] = ["entity:count/0", "entity:count/1"].map(keys_of);
        let gary = cluster.start("gary", setup).await.unwrap();
        let long_call = async |key, delay| {
            sleep(delay).await;
            counter(&gary, key).call_within(Step::AddAfter(20 * SECOND), LONG).await
        };
        let longest_wait = AtomicU32::new(0);
        let neighbour = async |key| {
            for _ in 0..250 {
                let began = tokio::time::Instant::now();
                counter(&gary, key).call(Step::Add).await.unwrap();
                longest_wait.fetch_max(began.elapsed().as_millis().try_into().unwrap(), Ordering::Relaxed);
                sleep(100 * MS).await;
            }
        };
        let late = unisono::role::Balance::CALM - 500 * MS + 100 * MS * u32::try_from(cluster.seed()).unwrap();
        let (early, late, (), ()) = tokio::join!(
            long_call(first[0], SECOND),
            long_call(second[0], late),
            neighbour(first[1]),
            neighbour(second[1])
        );
        assert_eq!((early, late), (Ok(1), Ok(1)));
        assert!(longest_wait.into_inner() < 1_200);
        let has_a_shard =
            |status: &unisono::Status| status.roles.iter().flat_map(|it| it.running()).any(|it| it.node == status.node);
        gary.wait_until(has_a_shard, 2 * LONG).await.unwrap();
    });
}

#[test]
fn the_first_call_waits_while_all_nodes_start_together() {
    TestCluster::run_seeds(sample(0..40), |cluster| async move {
        let _loss = cluster.network().add(NetworkRule::loss(0.05));
        let caller = cluster.start("caller", |builder| builder).await.unwrap();
        let [larry, _] = cluster.start_all(["larry", "gary"], Counters::default().setup(spec())).await.unwrap();
        let first = async |node, key| counter(node, key).call_within(Step::Add, LONG).await;
        assert_eq!(tokio::join!(first(&caller, 1), first(&larry, 2)), (Ok(1), Ok(1)));
    });
}

#[test]
fn an_older_node_knows_at_once_that_there_is_no_such_type() {
    TestCluster::run(1, |cluster| async move {
        let node = cluster.start("larry", |builder| builder).await.unwrap();
        cluster.advance(11 * SECOND).await;
        let began = cluster.elapsed();
        assert!(matches!(counter(&node, 1).call(Step::Add).await, Err(MessageError::NoSuchRole { .. })));
        assert_eq!(cluster.elapsed(), began);
    });
}

#[test]
fn a_start_that_misses_its_deadline_refuses_its_calls() {
    for deadline in [SECOND, 4 * SECOND] {
        TestCluster::run(1, |cluster| async move {
            let host = cluster.start("host", hanging_starts(spec().start_deadline(deadline))).await.unwrap();
            cluster.settle().await.unwrap();
            let began = cluster.elapsed();
            let failure = counter(&host, 1).call(Step::Get).await.unwrap_err();
            assert!(failure.to_string().contains("did not finish starting within"), "{failure}");
            assert_eq!((cluster.elapsed() - began).as_secs(), deadline.as_secs());
            assert_eq!(metric(&host, "unisono_entities_active").await, 0.0);
        });
    }
}
