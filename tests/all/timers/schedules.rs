//! Which slots a timer returns, and when.

use std::sync::atomic::{AtomicU64, Ordering};

use tokio::time::timeout;
use unisono::error::TimerError;
use unisono::timer::Schedule;

use super::*;

const fn at(millis: u64) -> WallTime {
    WallTime::from_millis(millis)
}

/// The seconds 0 and 3 of every ten.
fn uneven(after: WallTime) -> Option<WallTime> {
    let start = after.as_millis() / 10_000 * 10_000;
    [3_000, 10_000].map(|offset| at(start + offset)).into_iter().find(|slot| *slot > after)
}

#[test]
fn a_period_has_its_slots_at_multiples_plus_the_offset() {
    let every = Every::new(SECOND).offset(Duration::from_millis(2_250));
    let slots = [0, 249, 250, 1_249, u64::MAX].map(|time| every.next_after(at(time)));
    assert_eq!(slots, [Some(at(250)), Some(at(250)), Some(at(1_250)), Some(at(1_250)), None]);
    assert_eq!(every.catch_up(at(250), at(1_249)), (at(250), 0));
    assert_eq!(every.catch_up(at(250), at(3_000_000_000_250)), (at(3_000_000_000_250), 3_000_000_000));
}

#[test]
fn a_calendar_finds_its_newest_slot_after_any_outage_in_bounded_steps() {
    assert_eq!(uneven.catch_up(at(3_000), at(22_999)), (at(20_000), 3));
    for (now, newest) in [(2_999, 0), (3_000, 3_000), (9_999, 3_000)] {
        let (calls, century) = (Arc::new(AtomicU64::new(0)), 3_000_000_000_000);
        let counted = Arc::clone(&calls);
        let schedule = move |after| {
            counted.fetch_add(1, Ordering::Relaxed);
            uneven(after)
        };
        assert_eq!(schedule.catch_up(at(0), at(century + now)), (at(century + newest), 10_000));
        assert!(calls.load(Ordering::Relaxed) <= 10_064);
    }
    assert_eq!(Some.catch_up(at(1), at(u64::MAX)), (at(1), 0), "it does not advance");
}

#[test]
fn a_closure_ticks_at_its_slots_and_never_early() {
    TestCluster::run(1, |cluster| async move {
        let (node, context) = lone_context(&cluster, |builder| builder).await;
        // The end of a ttl shows the time of the cluster.
        let rows = node.table::<u8, unisono::Lww<u8>>("clock").unwrap();
        let now = || rows.insert_for(&0, &0, SECOND).map(|()| rows.expires_at(&0).unwrap() - SECOND).unwrap();
        let mut ticks = context.ticks("report", uneven).unwrap();
        let mut slots = Vec::new();
        for _ in 0..4 {
            let tick = ticks.next().await.unwrap();
            assert!(now().duration_since(tick.slot().into()).unwrap() <= Duration::from_millis(2));
            slots.push(tick.slot());
            tick.done().unwrap();
        }
        assert!(slots.windows(2).all(|pair| uneven(pair[0]) == Some(pair[1])), "{slots:?}");
    });
}

#[test]
fn slow_work_skips_slots_and_counts_them() {
    TestCluster::run(1, |cluster| async move {
        let reporter = Reporter { work: 3 * SECOND + SECOND / 100, ..Reporter::every(SECOND) };
        cluster.start("n1", reporter.setup()).await.unwrap();
        cluster.advance(15 * SECOND).await;
        let runs = reporter.runs();
        reporter.assert_accounted(&runs);
        assert!(runs[1..].iter().all(|run| run.missed == 2), "{runs:?}");
    });
}

#[test]
fn a_dropped_tick_comes_again_after_a_pause() {
    TestCluster::run(1, |cluster| async move {
        let (_, context) = lone_context(&cluster, |builder| builder).await;
        let mut ticks = context.ticks("report", Every::new(10 * SECOND)).unwrap();
        let slot = ticks.next().await.unwrap().slot();
        assert!(timeout(SECOND * 9 / 10, ticks.next()).await.is_err());
        assert_eq!(timeout(SECOND / 5, ticks.next()).await.unwrap().unwrap().slot(), slot);
    });
}

#[test]
fn after_its_last_slot_a_timer_waits_for_the_end_of_the_role() {
    TestCluster::run(1, |cluster| async move {
        let (node, context) = lone_context(&cluster, |builder| builder).await;
        let mut ticks = context.ticks("report", |_: WallTime| None).unwrap();
        assert!(timeout(5 * SECOND, ticks.next()).await.is_err());
        node.remove_role("reporter").await.unwrap();
        assert!(timeout(SECOND / 2, ticks.next()).await.unwrap().is_none());
    });
}

#[test]
fn a_schedule_that_does_not_advance_is_refused() {
    TestCluster::run(1, |cluster| async move {
        let (node, context) = lone_context(&cluster, |builder| builder).await;
        let refused = context.ticks("report", Every::new(Duration::from_micros(999)));
        assert!(matches!(refused, Err(TimerError::NotAdvancing { .. })), "{refused:?}");
        assert_eq!(node.timers(), []);
        // It returns the given time if that is a slot.
        let inclusive = |after: WallTime| Some(at((after.as_millis() - 1) / 7_001 * 7_001 + 7_001));
        let mut ticks = context.ticks("report", inclusive).unwrap();
        ticks.next().await.unwrap().done().unwrap();
        assert!(ticks.next().await.is_none());
        drop(ticks);
        assert!(matches!(context.ticks("report", inclusive), Err(TimerError::NotAdvancing { .. })));
    });
}

#[cfg(feature = "inspector")]
#[test]
fn metrics_show_ticks_missed_slots_and_work_that_is_overdue() {
    TestCluster::run(1, |cluster| async move {
        let (node, context) = lone_context(&cluster, |builder| builder).await;
        let read = async || {
            let metrics = node.metrics().await.unwrap();
            let total = |name| metrics.get(name, &[]).unwrap();
            let overdue = metrics.get("unisono_timer_overdue_seconds", &["reporter/report"]).map(f64::round);
            (total("unisono_timer_ticks_total"), total("unisono_timer_missed_total"), overdue)
        };
        let mut ticks = context.ticks("report", Every::new(2 * SECOND)).unwrap();
        ticks.next().await.unwrap().done().unwrap();
        cluster.advance(7 * SECOND).await;
        assert_eq!(read().await, (1.0, 0.0, Some(5.0)));
        ticks.next().await.unwrap().done().unwrap();
        assert_eq!(read().await, (2.0, 2.0, Some(0.0)));
        drop(ticks);
        assert_eq!(read().await, (2.0, 2.0, None));
    });
}
