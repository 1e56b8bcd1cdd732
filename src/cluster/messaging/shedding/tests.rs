//! What counts as evidence of overload. Times are in milliseconds.

use super::*;

struct Desk {
    shedder: Shedder,
    now: Instant,
}

impl Desk {
    fn new() -> Self {
        Self { shedder: Shedder::default(), now: Instant::now() + Duration::from_secs(60) }
    }

    fn call(&self, waited: u64, left: u64) -> TimedCall {
        let call = TimedCall::local(Duration::from_millis(waited + left));
        TimedCall { arrived: self.now - Duration::from_millis(waited), ..call }
    }

    fn refuses(&mut self, waited: u64, left: u64) -> bool {
        self.shedder.refuses(Some(self.call(waited, left)), self.now)
    }

    /// Starts calls of 100 ms together, whose callers give up at once.
    fn waste(&mut self, count: usize, waited: u64, left: u64) {
        let calls: Vec<_> = (0..count).map(|_| self.call(waited, left)).collect();
        for call in &calls {
            assert!(!self.shedder.refuses(Some(*call), self.now));
        }
        for call in calls {
            self.shedder.on_cancel(call.tag, self.now);
            self.now += Duration::from_millis(100);
            assert!(!self.shedder.refuses(None, self.now));
        }
    }

    fn after_waste(waited: u64, unused: &[u64]) -> Self {
        let mut desk = Self::new();
        for left in unused {
            desk.waste(1, waited, *left);
        }
        desk
    }
}

#[test]
fn three_wasted_calls_give_a_margin_that_drains() {
    assert!(!Desk::after_waste(5_000, &[0; 2]).refuses(5_000, 1));
    let mut desk = Desk::after_waste(5_000, &[0; 3]);
    assert!(desk.refuses(5_000, 99) && !desk.refuses(5_000, 100));
    assert!(!desk.refuses(20, 20), "half its time is left");
    desk.now += Duration::from_millis(1_600);
    assert!(desk.refuses(5_000, 49) && !desk.refuses(5_000, 50));
    desk.shedder.on_empty();
    assert!(!desk.refuses(5_000, 1));
}

#[test]
fn an_outer_timeout_is_learned_and_spares_callers_that_outwait_it() {
    let mut desk = Desk::after_waste(1_000, &[4_000; 3]);
    assert_eq!([850, 950, 1_050].map(|waited| desk.refuses(waited, 5_000 - waited)), [false, true, false]);
}

#[test]
fn slow_calls_and_a_cancelled_batch_are_no_evidence() {
    assert!(!Desk::after_waste(90, &[0; 5]).refuses(5_000, 1));
    let mut desk = Desk::new();
    desk.waste(5, 5_000, 0);
    assert!(!desk.refuses(5_000, 1));
}

#[test]
fn scattered_or_rare_disconnects_are_no_evidence() {
    assert!(!Desk::after_waste(1_000, &[4_000, 3_500, 3_000]).refuses(1_000, 3_001));
    let mut desk = Desk::new();
    for _ in 0..5 {
        desk.waste(1, 1_000, 4_000);
        assert!((0..5).all(|_| !desk.refuses(1_000, 4_001)));
    }
}

#[test]
fn a_handler_refuses_nothing_while_calls_with_outer_timeouts_swamp_it() {
    let refuses_beside = |never_started| {
        let mut desk = Desk::new();
        desk.shedder.ignores_outer_timeouts = true;
        for _ in 0..AGREEING_SAMPLES {
            desk.waste(9, 1_000, 4_000);
            for _ in 0..never_started {
                desk.shedder.on_cancel_in_queue(desk.call(1_000, 4_000), desk.now);
            }
            desk.waste(1, 1_000, 0);
        }
        desk.refuses(1_000, 1)
    };
    assert_eq!([0, 11, 12].map(refuses_beside), [true, true, false]);
}

#[test]
fn beside_patient_callers_an_outer_timeout_must_waste_more() {
    let mut desk = Desk::new();
    assert!(!desk.refuses(2_000, 3_000));
    for _ in 0..=300 {
        desk.waste(1, 1_000, 4_000);
    }
    assert!(desk.refuses(950, 4_050));
}

#[test]
fn refusals_stop_if_the_outer_timeout_is_too_short_anyway() {
    let mut desk = Desk::after_waste(1_000, &[4_000; 3]);
    desk.waste(1, 90, 4_900);
    assert!(desk.refuses(990, 4_010));
    desk.waste(2, 90, 4_900);
    assert!(!desk.refuses(990, 4_010));
}
