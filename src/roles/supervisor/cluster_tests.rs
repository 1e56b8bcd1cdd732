//! Tests of several supervisors together. There are never too many instances, and the right number in the end.
//! Meanwhile nodes join, crash, leave and are partitioned, tasks fail, roles change, and clocks are wrong.

use proptest::prelude::*;

use super::sim::{SIM_ROLE_NAMES, SupervisorSim, SupervisorSimOp};

fn any_op() -> impl Strategy<Value = SupervisorSimOp> {
    let spec = (0..SIM_ROLE_NAMES.len(), any::<bool>(), any::<bool>(), 1_u32..4, any::<bool>());
    prop_oneof![
        2 => Just(SupervisorSimOp::Join),
        2 => any::<u64>().prop_map(SupervisorSimOp::Crash),
        1 => any::<u64>().prop_map(SupervisorSimOp::Leave),
        3 => any::<u64>().prop_map(SupervisorSimOp::Fail),
        3 => spec.prop_map(|(role, kind, arguments, count, gently)| SupervisorSimOp::Spec { role, kind, arguments, count, gently }),
        1 => (0..SIM_ROLE_NAMES.len()).prop_map(SupervisorSimOp::RemoveSpec),
        1 => Just(SupervisorSimOp::RunUntilStable),
    ]
}

fn run_scenario(seed: u64, ops: &[(SupervisorSimOp, u64)]) -> Result<usize, String> {
    let mut world = SupervisorSim::new(seed);
    for (op, steps) in ops {
        world.run(*steps)?;
        world.apply(op)?;
    }
    world.run_until_stable()?;
    Ok(world.starts)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 32, ..ProptestConfig::default() })]

    #[test]
    fn never_too_many_instances_and_finally_the_right_number(
        seed in any::<u64>(),
        ops in proptest::collection::vec((any_op(), 0_u64..80), 0..12),
    ) {
        let played = run_scenario(seed, &ops);
        prop_assert!(played.is_ok(), "{}", played.unwrap_err());
    }

    #[test]
    fn surplus_instances_end_after_a_partition(
        seed in any::<u64>(),
        ops in proptest::collection::vec(
            (prop_oneof![any_op(), any::<u64>().prop_map(SupervisorSimOp::Partition), Just(SupervisorSimOp::Heal)], 0_u64..80), 0..12),
    ) {
        let played = run_scenario(seed, &ops);
        prop_assert!(played.is_ok(), "{}", played.unwrap_err());
    }
}

#[test]
fn two_halves_merge_after_a_partition() {
    let seeds = if std::env::var_os("UNISONO_LONG").is_some() { 100 } else { 10 };
    for seed in 0..seeds {
        let split = [
            (SupervisorSimOp::Join, 30),
            (SupervisorSimOp::RunUntilStable, 0),
            (SupervisorSimOp::Partition(0b0101), 0),
            (SupervisorSimOp::Heal, 100),
        ];
        run_scenario(seed, &split).unwrap();
    }
}

#[test]
fn a_role_with_make_before_break_always_runs() {
    let seeds = if std::env::var_os("UNISONO_LONG").is_some() { 200 } else { 3 };
    for seed in 0..seeds {
        let mut world = SupervisorSim::new(seed);
        world.run_until_stable().unwrap();
        // A new node takes some roles over; then nodes leave one after the other.
        for op in [
            SupervisorSimOp::Join,
            SupervisorSimOp::Leave(seed),
            SupervisorSimOp::Join,
            SupervisorSimOp::Leave(seed + 1),
            SupervisorSimOp::Join,
        ] {
            world.apply(&op).unwrap();
            for step in 0..400 {
                world.run(1).unwrap();
                for (role, count) in [("x", 1), ("y", 2)] {
                    assert!(world.count_running(role) >= count, "seed {seed}, {op:?}, {step} steps later: {role}");
                }
            }
        }
        world.run_until_stable().unwrap();
    }
}

/// The checker must detect a supervisor that does not wait until the old holder has stopped.
#[cfg(feature = "sabotage")]
#[test]
fn a_start_before_the_old_holder_stopped_is_detected() {
    use crate::sabotage::{Rule, break_rules};

    let joins = [
        (SupervisorSimOp::RunUntilStable, 0),
        (SupervisorSimOp::Join, 0),
        (SupervisorSimOp::RunUntilStable, 0),
        (SupervisorSimOp::Join, 0),
        (SupervisorSimOp::RunUntilStable, 0),
    ];
    let broken = break_rules(&[Rule::StartBeforeStopped]);
    assert!((0..20).any(|seed| run_scenario(seed, &joins).is_err_and(|why| why.contains("instances of"))));
    drop(broken);
    assert!((0..20).all(|seed| run_scenario(seed, &joins).is_ok()));
}
