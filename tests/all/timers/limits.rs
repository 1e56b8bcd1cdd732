//! The names and the number of timers.

use unisono::error::TimerError;

use super::*;

#[test]
fn a_bad_name_and_a_name_in_use_are_refused() {
    TestCluster::run(1, |cluster| async move {
        let (node, context) = lone_context(&cluster, |builder| builder).await;
        assert!(node.timers().is_empty() && node.snapshot().tables.is_empty());
        let open = |name: &str| context.ticks(name, Every::new(SECOND));
        for name in [String::new(), "x".repeat(129)] {
            assert!(matches!(open(&name), Err(TimerError::Name { bytes, .. }) if bytes == name.len()));
        }
        let first = open("report").unwrap();
        for _ in 0..2 {
            assert!(matches!(open("report"), Err(TimerError::InUse { .. })));
        }
        drop(first);
        drop(open("report").unwrap());
    });
}

#[test]
fn a_timer_continues_when_it_is_opened_again_unless_it_was_removed() {
    TestCluster::run(1, |cluster| async move {
        let (node, context) = lone_context(&cluster, |builder| builder).await;
        let open = || context.ticks("report", Every::new(SECOND)).unwrap();
        open().next().await.unwrap().done().unwrap();
        cluster.advance(3 * SECOND).await;
        assert_eq!(open().next().await.unwrap().missed(), 2);
        open().remove().unwrap();
        assert_eq!(node.timers(), []);
        assert_eq!(open().next().await.unwrap().missed(), 0);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_full_table_refuses_new_timers_until_a_role_is_removed() {
    TestCluster::run(1, |cluster| async move {
        let (node, context) = lone_context(&cluster, |builder| builder).await;
        let open = |name: &str| context.ticks(name, Every::new(SECOND)).map(drop);
        let other = Reporter { spec: RoleSpec::new("other").kind("other"), ..Reporter::every(SECOND) };
        let with_other = move |builder: Builder| {
            let other = other.clone();
            builder.role(other.spec.clone()).role_kind("other", move |context| other.clone().run(context))
        };
        let n2 = cluster.start("n2", with_other).await.unwrap();
        cluster.advance(5 * SECOND).await;
        n2.leave().await.unwrap();
        (1..20_000).for_each(|number| open(&number.to_string()).unwrap());
        assert_eq!(open("new"), Err(TimerError::TooMany));
        open("1").unwrap();
        node.remove_role("other").await.unwrap();
        open("new").unwrap();
        let timers = node.timers();
        assert!(timers.len() == 20_000 && timers.iter().all(|timer| timer.role == "reporter"));
    });
}
