//! Instances that their tasks pin.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use tokio::time::{sleep, timeout};
use unisono::role::{Handover, RoleResult};
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster, RoleContext, RoleSpec};

use crate::workloads::{MINUTE, SECOND, idle};

/// Holds a pin for as many seconds as its arguments say.
async fn session(context: RoleContext) -> RoleResult {
    let pin = context.pin().await?;
    let _ = timeout(context.arguments().parse::<u32>()? * SECOND, context.stopped()).await;
    drop(pin);
    context.stopped().await;
    assert!(context.pin().await.is_err(), "it is asked to stop");
    Ok(())
}

fn set_up(builder: Builder) -> Builder {
    builder.role_kind("session", session).role_kind("idle", idle)
}

async fn add_roles(node: &Cluster, kind: &str, count: usize, seconds: u32) {
    for number in 0..count {
        let spec = RoleSpec::new(format!("{kind}-{number}")).kind(kind).arguments(seconds.to_string());
        node.add_role(spec).await.unwrap();
    }
    node.converged().await.unwrap();
}

fn hosted(node: &Cluster, kind: &str) -> usize {
    let roles = node.roles();
    let hosts = roles.iter().filter(|role| role.spec.kind == kind).flat_map(|role| role.running());
    hosts.filter(|host| host.node == *node.node()).count()
}

#[cfg(feature = "slow-tests")]
#[test]
fn rebalancing_moves_other_roles_and_a_leave_still_moves_pinned_ones() {
    TestCluster::run(1, |cluster| async move {
        let a = cluster.start("a", set_up).await.unwrap();
        cluster.settle().await.unwrap();
        add_roles(&a, "session", 6, 3_600).await;
        add_roles(&a, "idle", 2, 0).await;
        let b = cluster.start("b", set_up).await.unwrap();
        cluster.converged_state().within(30 * SECOND).await.unwrap();
        assert_eq!((hosted(&a, "session"), hosted(&b, "idle")), (6, 2));
        assert!(b.explain("session-0").await.unwrap().to_string().contains("running, pinned"));
        a.leave().await.unwrap();
        cluster.assert_converged().await;
        assert_eq!(hosted(&b, "session"), 6);
    });
}

#[test]
fn a_pin_ends_some_seconds_after_its_last_guard() {
    TestCluster::run(1, |cluster| async move {
        let a = cluster.start("a", set_up).await.unwrap();
        cluster.settle().await.unwrap();
        add_roles(&a, "session", 2, 20).await;
        let began = cluster.elapsed();
        let b = cluster.start("b", set_up).await.unwrap();
        b.wait_until(|_| hosted(&b, "session") == 1, MINUTE).await.unwrap();
        let waited = cluster.elapsed() - began;
        assert!((24 * SECOND..29 * SECOND).contains(&waited), "{waited:?}");
    });
}

#[test]
fn a_constraint_and_a_removal_stop_a_pinned_instance() {
    TestCluster::run(1, |cluster| async move {
        let a = cluster.start("a", set_up).await.unwrap();
        cluster.settle().await.unwrap();
        add_roles(&a, "session", 2, 3_600).await;
        let b = cluster.start("b", |builder| set_up(builder).label("disk", "ssd")).await.unwrap();
        cluster.settle().await.unwrap();
        a.add_role(a.status().role("session-0").unwrap().spec.clone().only_on("disk", "ssd")).await.unwrap();
        a.remove_role("session-1").await.unwrap();
        cluster.assert_converged().await;
        assert_eq!((hosted(&a, "session"), hosted(&b, "session")), (0, 1));
    });
}

#[test]
fn the_guard_of_an_ended_task_does_not_pin_the_next_one() {
    TestCluster::run(1, |cluster| async move {
        let leaked = Arc::new(Mutex::new(None));
        let slot = Arc::clone(&leaked);
        let leaks_and_fails = move |context: RoleContext| {
            let slot = Arc::clone(&slot);
            async move {
                if slot.lock().unwrap().is_some() {
                    return idle(context).await;
                }
                let pin = context.pin().await?;
                *slot.lock().unwrap() = Some(pin);
                Err("no power".into())
            }
        };
        let a = cluster.start("a", move |builder| builder.role_kind("gate", leaks_and_fails.clone())).await.unwrap();
        cluster.settle().await.unwrap();
        add_roles(&a, "gate", 1, 0).await;
        for _ in 0..2 {
            cluster.advance(SECOND).await;
            assert!(a.explain("gate-0").await.unwrap().to_string().contains("running, 0"));
            *leaked.lock().unwrap() = None;
        }
    });
}

/// Tasks pin and unpin their instances all the time, while nodes keep joining.
#[cfg(feature = "slow-tests")]
#[test]
fn no_task_is_stopped_for_balance_while_it_holds_a_guard() {
    let seeds = if cfg!(feature = "slow-tests") { 0..8 } else { 0..1 };
    let (moves, refusals) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
    TestCluster::run_seeds(seeds, |cluster| {
        let (moves, refusals) = (Arc::clone(&moves), Arc::clone(&refusals));
        let task = move |context: RoleContext| {
            let (moves, refusals) = (Arc::clone(&moves), Arc::clone(&refusals));
            async move {
                let starting = context.starting();
                sleep(4 * SECOND).await;
                drop(starting);
                let pause = 6 * SECOND + context.arguments().parse::<u32>()? * SECOND / 3;
                while timeout(pause, context.stopped()).await.is_err() {
                    match context.pin().await {
                        Ok(_pin) => assert!(timeout(5 * SECOND, context.stopped()).await.is_err()),
                        Err(_) => _ = refusals.fetch_add(1, Ordering::Relaxed),
                    }
                }
                moves.fetch_add(1, Ordering::Relaxed);
                Ok(())
            }
        };
        async move {
            let set_up = move |builder: Builder| builder.role_kind("task", task.clone());
            let a = cluster.start("a", set_up.clone()).await.unwrap();
            cluster.settle().await.unwrap();
            for number in 0..12 {
                let spec = RoleSpec::new(format!("task-{number}")).kind("task").arguments(number.to_string());
                let spec = if number % 2 == 0 { spec.handover(Handover::MakeBeforeBreak) } else { spec };
                a.add_role(spec).await.unwrap();
            }
            for name in ["b", "c"] {
                cluster.start(name, set_up.clone()).await.unwrap();
                cluster.advance(40 * SECOND).await;
            }
            cluster.converged_state().await.unwrap();
        }
    });
    assert!(moves.load(Ordering::Relaxed) >= 6 && refusals.load(Ordering::Relaxed) > 0, "{moves:?} {refusals:?}");
}

/// Sessions of 1 to 10 minutes begin once a second, and remove themselves. Returns how many were restarted.
#[cfg(feature = "slow-tests")]
fn restarts_of_300_sessions(is_pinned: bool) -> usize {
    let starts = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&starts);
    let session = move |context: RoleContext| {
        counter.fetch_add(1, Ordering::Relaxed);
        async move {
            let _pin = if is_pinned { Some(context.pin().await?) } else { None };
            if timeout(context.arguments().parse::<u32>()? * SECOND, context.stopped()).await.is_err() {
                context.cluster().remove_role(context.role()).await?;
                context.stopped().await;
            }
            Ok(())
        }
    };
    TestCluster::run(1, |cluster| async move {
        let entity = |_: unisono::entity::EntityContext<u8>| async { Ok(()) };
        let set_up = move |builder: Builder| {
            builder.role_kind("session", session.clone()).entity_kind(unisono::entity::EntitySpec::new("cart"), entity)
        };
        let [a, ..] = cluster.start_all(["a", "b", "c"], set_up).await.unwrap();
        cluster.settle().await.unwrap();
        for number in 0..300 {
            let seconds = (60 + number * 7_919 % 541).to_string();
            a.add_role(RoleSpec::new(format!("session-{number}")).kind("session").arguments(seconds)).await.unwrap();
            cluster.advance(SECOND).await;
        }
        let has_ended = |status: &unisono::Status| status.roles.iter().all(|role| role.spec.kind != "session");
        a.wait_until(has_ended, 60 * MINUTE).await.unwrap();
    });
    starts.load(Ordering::Relaxed) - 300
}

#[cfg(feature = "slow-tests")]
#[test]
fn pinned_sessions_beside_entities_never_restart() {
    let [plain, pinned] = [false, true].map(restarts_of_300_sessions);
    println!("restarts: {plain} without pins, {pinned} with them");
    assert!(plain > 0 && pinned == 0, "{plain} and {pinned}");
}
