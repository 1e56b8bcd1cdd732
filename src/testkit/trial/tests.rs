//! Trials of every plan succeed and repeat.

use super::*;

#[cfg(feature = "slow-tests")]
#[test]
fn every_plan_heals_and_repeats() {
    for plan in Plan::all() {
        let trial = Trial::new(1).nodes(4).plan(plan);
        let report = trial.clone().run().unwrap_or_else(|violation| panic!("{}", violation.story()));
        assert_eq!(report.plan, plan);
        assert_eq!(trial.run().unwrap(), report);
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_recorded_trial_replays() {
    let (report, trace) = Trial::new(3).nodes(3).record();
    report.unwrap();
    assert!(trace.records.len() > 100);
    trace.replay(|_, _| {}).unwrap();
}

/// The invariants must know about a partition that begins and ends between two ticks. Its effects show only later: a
/// probe that began during the partition fails after its end.
#[test]
fn a_pair_cut_since_the_last_tick_has_not_stayed_healthy() {
    let mut trial_run = TrialRun::new(&Trial::new(1).nodes(3).plan(Plan::Lossy));
    let (one, other) = (NodeIndex(0), NodeIndex(1));
    while !trial_run.facts.pairs_healthy_since_tick.contains(&(one, other)) {
        trial_run.run_checking_invariants_for(INVARIANT_TICK_INTERVAL).unwrap();
    }
    trial_run.add_network_fault("cut", NetworkRule::cut().between(&[one], &[other]), true);
    trial_run.nemesis.rules.clear();
    trial_run.update_fault_facts();
    assert!(!trial_run.facts.healthy_pairs.contains(&(one, other)), "a check may be under way");
    trial_run.run_checking_invariants_for(trial_run.profile.timing.membership.probe_timeout).unwrap();
    trial_run.update_fault_facts();
    assert!(trial_run.facts.healthy_pairs.contains(&(one, other)));
    assert!(!trial_run.facts.pairs_healthy_since_tick.contains(&(one, other)));
    trial_run.run_checking_invariants_for(INVARIANT_TICK_INTERVAL).unwrap();
    assert!(trial_run.facts.pairs_healthy_since_tick.contains(&(one, other)));
}

/// If both attempts of a joining node fall into short partitions, it could not reach the member all the time.
#[test]
fn a_cut_between_two_ticks_is_a_disturbance() {
    let mut trial_run = TrialRun::new(&Trial::new(1).nodes(3).plan(Plan::Lossy));
    let (one, other) = (NodeIndex(0), NodeIndex(1));
    trial_run.run_checking_invariants_for(INVARIANT_TICK_INTERVAL).unwrap();
    let before = trial_run.simulation.elapsed();
    trial_run.simulation.run_for(INVARIANT_TICK_INTERVAL / 4);
    trial_run.add_network_fault("cut", NetworkRule::cut().between(&[one], &[other]), true);
    trial_run.nemesis.rules.clear();
    trial_run.run_checking_invariants_for(INVARIANT_TICK_INTERVAL).unwrap();
    let after = trial_run.simulation.elapsed();
    assert!(trial_run.facts.had_fault_between_nodes_since(other, one, before));
    assert!(!trial_run.facts.had_fault_between_nodes_since(other, one, after));
    assert!(!trial_run.facts.had_fault_between_nodes_since(one, NodeIndex(2), before));
}
