//! When changes are processed, and when a join burst ends.

use super::*;

const MS: Duration = Duration::from_millis(1);
const SETTLE: Duration = Duration::from_millis(100);

fn at(ms: u32) -> Instant {
    Instant::ZERO + MS * ms
}

/// Changes every millisecond between `from` and `to`. Returns when they are processed.
fn processing_times(coalescer: &mut ChangeCoalescer, from: u32, to: u32, joins_every: u32) -> Vec<u32> {
    let mut moments = Vec::new();
    for ms in from..to {
        coalescer.begin_engine_turn(at(ms), SETTLE, MemberAndRoleCounts::default(), false);
        if ms % joins_every == 0 {
            coalescer.on_members_joined(at(ms), 1);
        }
        if coalescer.can_process_now() {
            coalescer.mark_processed(at(ms));
            moments.push(ms);
        }
    }
    moments
}

#[test]
fn the_pause_grows_while_members_join_and_not_for_a_single_one() {
    let mut coalescer = ChangeCoalescer::new();
    assert_eq!(processing_times(&mut coalescer, 1_000, 1_050, 1_000), [1_000, 1_010, 1_020, 1_030, 1_040]);
    let mut coalescer = ChangeCoalescer::new();
    assert_eq!(processing_times(&mut coalescer, 2_000, 2_300, 10), [2_000, 2_010, 2_020, 2_120, 2_220]);
    assert_eq!(
        processing_times(&mut coalescer, 2_400, 2_430, 10_000),
        [2_400, 2_410, 2_420],
        "after a rest as at first"
    );
}

#[test]
fn a_small_cluster_pauses_in_proportion_to_its_roles() {
    let pause = |members, roles| MemberAndRoleCounts { members, roles }.base_pause(SETTLE);
    assert_eq!([pause(0, 128), pause(0, 256), pause(0, 4_096), pause(20, 128)], [5, 10, 10, 10].map(|ms| MS * ms));
}

#[test]
fn a_death_does_not_wait_for_joining_members() {
    let mut coalescer = ChangeCoalescer::new();
    processing_times(&mut coalescer, 1_000, 1_300, 10);
    assert_eq!(coalescer.join_burst_end(at(1_300)), Some(at(1_390)));
    coalescer.begin_engine_turn(at(1_300), SETTLE, MemberAndRoleCounts::default(), false);
    assert!(!coalescer.can_process_now());
    coalescer.on_urgent_change(at(1_300));
    assert!(coalescer.can_process_now() && coalescer.join_burst_end(at(1_300)).is_none());
    coalescer.mark_processed(at(1_300));
    let moments = processing_times(&mut coalescer, 1_301, 1_350, 10);
    assert_eq!(moments, [1_310, 1_320, 1_330, 1_340], "and neither does what follows from it");
}

#[test]
fn reports_wait_for_the_end_of_a_join_burst_up_to_a_limit() {
    let mut coalescer = ChangeCoalescer::new();
    processing_times(&mut coalescer, 1_000, 1_011, 10);
    assert_eq!(coalescer.join_burst_end(at(1_011)), None, "two members are not many");
    processing_times(&mut coalescer, 1_011, 1_021, 10);
    assert_eq!(coalescer.join_burst_end(at(1_021)), Some(at(1_120)));
    assert_eq!(coalescer.join_burst_end(at(1_120)), None);
    processing_times(&mut coalescer, 1_021, 5_951, 10);
    assert_eq!(coalescer.join_burst_end(at(5_951)), Some(at(6_000)), "although members still join");
    processing_times(&mut coalescer, 5_951, 6_300, 10);
    assert_eq!(coalescer.join_burst_end(at(6_300)), None, "what has waited gets through");
    processing_times(&mut coalescer, 6_300, 6_321, 10);
    assert_eq!(coalescer.join_burst_end(at(6_321)), Some(at(6_420)), "the next series");
}

#[test]
fn a_joiner_knows_whether_others_joined_just_before_it() {
    let inherited_timers = |inherited_timers: &[u32]| inherited_timers.iter().map(|age| MS * *age).collect::<Vec<_>>();
    for (before, rests) in [
        (inherited_timers(&[5_000, 400]), false),
        (inherited_timers(&[400, 200]), true),
        (inherited_timers(&[600, 301]), false),
    ] {
        let mut coalescer = ChangeCoalescer::new();
        coalescer.begin_engine_turn(at(9_000), SETTLE, MemberAndRoleCounts::default(), false);
        coalescer.init_join_burst(at(9_000), before.clone());
        assert_eq!(coalescer.join_burst_end(at(9_001)).is_some(), rests, "{before:?}");
    }
}

#[test]
fn a_long_pause_ends_with_the_series_of_joins() {
    let mut coalescer = ChangeCoalescer::new();
    processing_times(&mut coalescer, 1_000, 1_991, 10);
    coalescer.mark_processed(at(1_990));
    coalescer.begin_engine_turn(at(1_991), SETTLE, MemberAndRoleCounts { members: 200, roles: 0 }, false);
    assert_eq!((coalescer.pause, coalescer.next_deadline()), (MS * 990, Some(at(2_470))));
}

#[test]
fn a_burst_of_many_members_is_long_unless_a_role_waits() {
    for (has_waiting_role, end) in [(false, 15_000), (true, 5_000)] {
        let mut coalescer = ChangeCoalescer::new();
        coalescer.set_has_waiting_role(has_waiting_role);
        let has_ended = |ms: &u32| {
            coalescer.begin_engine_turn(at(*ms), SETTLE, MemberAndRoleCounts { members: 200, roles: 0 }, false);
            coalescer.on_members_joined(at(*ms), 1);
            *ms >= 1_000 && coalescer.join_burst_end(at(*ms)).is_none()
        };
        // The joins are further apart than the longest quiet period of a small cluster.
        assert_eq!((0..60_000).step_by(333).find(has_ended), Some(u32::next_multiple_of(end, 333)));
    }
}

#[test]
fn declarations_are_awaited_for_a_while_after_a_burst_unless_a_member_dies() {
    let size = MemberAndRoleCounts { members: 100, roles: 0 };
    for (joins, deadline) in [(2, None), (3, Some(at(3_120)))] {
        let mut coalescer = ChangeCoalescer::new();
        coalescer.begin_engine_turn(at(1_000), SETTLE, size, false);
        coalescer.on_members_joined(at(1_000), joins);
        coalescer.begin_engine_turn(at(2_000), SETTLE, size, false);
        assert_eq!([2_000, 3_120].map(|ms| coalescer.declaration_deadline(at(ms))), [deadline, None], "{joins}");
        coalescer.on_urgent_change(at(2_000));
        assert_eq!(coalescer.declaration_deadline(at(2_000)), None);
    }
}

#[test]
fn expected_lateness_delays_the_end_of_a_burst_and_all_changes_but_urgent_ones() {
    let mut coalescer = ChangeCoalescer::new();
    coalescer.set_lateness(Duration::ZERO, MS * 200);
    coalescer.begin_engine_turn(at(1_000), SETTLE, MemberAndRoleCounts::default(), false);
    coalescer.on_members_joined(at(1_000), 3);
    assert_eq!(coalescer.join_burst_end(at(1_000)), Some(at(1_600)));
    let mut deadline_after_processing = |ms, is_urgent| {
        coalescer.mark_processed(at(ms));
        if is_urgent {
            coalescer.on_urgent_change(at(ms));
        }
        coalescer.begin_engine_turn(at(ms + 1), SETTLE, MemberAndRoleCounts::default(), false);
        coalescer.next_deadline()
    };
    assert_eq!(deadline_after_processing(2_000, false), Some(at(2_400)));
    assert_eq!(deadline_after_processing(3_000, true), Some(at(3_010)));
}
