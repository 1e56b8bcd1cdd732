//! Role tasks that panic or overrun their stop grace.

use unisono::{
    Event,
    error::{Blocker, RoleLag, WaitError},
    role::{Aborted, ClaimState, StopReason},
};

use super::*;

#[test]
fn a_role_that_panics_goes_elsewhere_and_says_why() {
    TestCluster::run(1, |cluster| async move {
        let picky = |context: RoleContext| async move {
            assert_eq!(context.cluster().node().as_str(), "gary", "no power");
            context.stopped().await;
            Ok(())
        };
        let setup = move |builder: Builder| builder.role_kind("gate", picky).role(RoleSpec::new("gate"));
        let larry = cluster.start("larry", setup).await.unwrap();
        larry.wait_ready(LONG).await.unwrap();
        let mut events = larry.events();
        cluster.start("gary", setup).await.unwrap();
        cluster.settle().await.unwrap();
        larry.wait_until(|_| larry.lookup("gate").iter().any(|host| host.node.as_str() == "gary"), LONG).await.unwrap();
        assert_eq!(cluster.running("gate"), [cluster.node("gary").node().clone()]);
        loop {
            let event = events.next().await.unwrap().unwrap();
            if let Event::RoleStopped { why, .. } = event {
                let StopReason::Failed { message } = &why else { panic!("{why}") };
                assert!(message.contains("no power"), "{message}");
                break;
            }
        }
    });
}

#[test]
fn a_failed_wait_names_the_role_that_is_not_settled() {
    TestCluster::run(1, |cluster| async move {
        let never_up = |context: RoleContext| async move {
            let _starting = context.starting();
            context.stopped().await;
            Ok(())
        };
        let setup = move |builder: Builder| builder.role_kind("gate", never_up).role(RoleSpec::new("gate"));
        let larry = cluster.start("larry", setup).await.unwrap();
        larry.wait_tables(LONG).await.unwrap();
        let lag = RoleLag::Unsteady { node: larry.node().clone(), state: ClaimState::Starting };
        let blocker = Blocker::Role { role: "gate".to_owned(), lag };
        assert_eq!(larry.wait_converged(LONG).await, Err(WaitError::Timeout { after: LONG, blocker }));
    });
}

#[test]
fn a_role_that_overruns_its_stop_grace_is_dropped() {
    const GRACE: Duration = Duration::from_secs(3);
    TestCluster::run(1, |cluster| async move {
        let asked = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&asked);
        let stubborn = move |context: RoleContext| {
            let asked = Arc::clone(&counter);
            async move {
                context.stopped().await;
                asked.fetch_add(1, Ordering::SeqCst);
                std::future::pending().await
            }
        };
        let setup = move |builder: Builder| {
            builder.stop_grace(GRACE).role_kind("gate", stubborn.clone()).role(RoleSpec::new("gate"))
        };
        cluster.start_all(["larry", "gary"], setup).await.unwrap();
        cluster.settle().await.unwrap();
        let split = cluster.partition(&[&["larry"]]);
        cluster.settle().await.unwrap();
        assert_eq!(cluster.running("gate").len(), 2);
        split.heal();
        while asked.load(Ordering::SeqCst) == 0 {
            cluster.advance(Duration::from_millis(1)).await;
        }
        cluster.advance(GRACE - Duration::from_millis(10)).await;
        assert_eq!(cluster.running("gate").len(), 2, "it has its grace");
        cluster.advance(Duration::from_millis(20)).await;
        assert_eq!(cluster.running("gate").len(), 1);
        cluster.converged_state().allow_failure("gate").await.unwrap();
    });
}

#[test]
fn a_stop_grace_of_zero_drops_the_task_at_once() {
    let of_node = |builder: Builder| builder.stop_grace(Duration::ZERO).role(RoleSpec::new("gate"));
    let of_role = |builder: Builder| builder.role(RoleSpec::new("gate").stop_grace(Duration::ZERO));
    for no_grace in [of_node, of_role] {
        TestCluster::run(1, |cluster| async move {
            let setup = move |builder| no_grace(builder).role_kind("gate", |_| std::future::pending());
            let mut nodes = cluster.start_all(["larry", "gary"], setup).await.unwrap();
            cluster.settle().await.unwrap();
            nodes.sort_by_key(|node| cluster.running("gate").contains(node.node()));
            let [other, host] = nodes;
            let began = cluster.elapsed();
            let error = host.leave().await.unwrap_err();
            let took = cluster.elapsed() - began;
            assert!(took < Duration::from_secs(1), "{took:?}");
            assert!(matches!(error.aborted(), [Aborted::Role { after: Duration::ZERO, .. }]), "{error}");
            cluster.settle().await.unwrap();
            assert_eq!(cluster.running("gate"), [other.node().clone()]);
        });
    }
}
