//! Random workloads, each with and without load shedding.

use std::time::Duration;

use unisono::internal::sabotage::{Rule, break_rules};
use unisono::internal::testkit::Rng;

use super::SERIAL_TARGETS;
use crate::seeds::{Seeds, is_single_seed, run_all, run_on_all_cores};
use crate::workloads::SECOND;
use crate::workloads::traffic::{Caller, MILLISECOND, Target, Traffic};

const JITTERED_RUNS: u32 = 12;
const MAX_ARRIVAL_JITTER: Duration = Duration::from_millis(20);
/// A handler gets thousands of retry loops. Without a backoff, those that find its mailbox full would make tens of
/// millions of calls. A backoff of seconds would be too mild: it hides the losses of seed 426.
const HANDLER_BACKOFF: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug)]
enum Shape {
    Burst,
    Stall,
    Stream,
    MixedStream,
    Disconnects,
    RetryLoops,
    ClosedLoops,
}

fn up_to(rng: &mut Rng, limit: Duration) -> Duration {
    limit * u32::try_from(rng.below(1_000)).unwrap() / 1_000
}

fn draw_callers(rng: &mut Rng, target: Target, cost: Duration) -> Vec<Caller> {
    use Shape::*;
    let shape = *rng.pick(&[Burst, Stall, Stream, MixedStream, Disconnects, RetryLoops, ClosedLoops]);
    let caller = Caller {
        start: up_to(rng, 15 * SECOND),
        timeout: *rng.pick(&[2, 5, 5, 30]) * SECOND,
        outer_timeout: *rng.pick(&[None, None, None, Some(SECOND), Some(3 * SECOND)]),
        ..Caller::new(cost)
    };
    let percent = *rng.pick(&[30, 60, 90, 125, 200]);
    if is_single_seed() {
        println!("{shape:?}, {percent} %: {caller:?}");
    }
    let interval = cost * 100 / percent / target.concurrency();
    let calls_in = |span: Duration| usize::try_from(span.as_nanos() / interval.as_nanos()).unwrap();
    match shape {
        Burst => vec![caller; calls_in(5 * SECOND)],
        // A job has at most 64 KiB.
        Stall if target == Target::Queue => vec![Caller { cost: SECOND / 2, ..caller }; 11],
        Stall => vec![Caller { cost: up_to(rng, 8 * SECOND), ..caller }; target.concurrency() as usize],
        RetryLoops => {
            let backoff = if target.concurrency() > 1 { HANDLER_BACKOFF } else { Duration::ZERO };
            vec![Caller { retries: true, backoff, ..caller }; calls_in(5 * SECOND)]
        }
        ClosedLoops => vec![Caller { calls: 5, ..caller }; calls_in(4 * SECOND)],
        Stream | MixedStream | Disconnects => {
            let mut callers = vec![caller; calls_in(20 * SECOND)];
            for caller in &mut callers {
                caller.start += up_to(rng, 20 * SECOND) + up_to(rng, 20 * MILLISECOND);
                if matches!(shape, MixedStream) {
                    caller.cost = cost * *rng.pick(&[0, 1, 1, 2, 16]) / 4;
                    caller.timeout = *rng.pick(&[1, 5, 30]) * SECOND;
                }
                if matches!(shape, Disconnects) && rng.percent(30) {
                    caller.outer_timeout = Some(up_to(rng, 5 * SECOND));
                }
            }
            callers
        }
    }
}

fn draw_traffic(seed: u64) -> Traffic {
    let rng = &mut Rng::new(seed);
    let targets =
        [&SERIAL_TARGETS[..], &[Target::Handler, Target::LocalHandler, Target::Queue, Target::Queue]].concat();
    let target = targets[usize::try_from(seed).unwrap() % targets.len()];
    let costs: &[u32] = if target.concurrency() > 1 { &[700, 1_500] } else { &[10, 30, 80] };
    let cost = *rng.pick(costs) * MILLISECOND;
    // A light load goes on throughout.
    let mut traffic = Traffic::steady(target, Caller::new(cost), 10, 40 * SECOND);
    traffic.link_delay = *rng.pick(&[1, 1, 20, 140]) * MILLISECOND;
    for _ in 0..rng.between(1, 3) {
        traffic.callers.extend(draw_callers(rng, target, cost));
    }
    traffic
}

/// The answers with shedding, divided by those without it.
fn answer_ratio(traffic: &Traffic, seed: u64) -> f64 {
    let with = traffic.run(seed);
    let _off = break_rules(&[Rule::NoShedding]);
    f64::from(with.answered) / f64::from(traffic.run(seed).answered)
}

fn with_jittered_arrivals(traffic: &Traffic, rng: &mut Rng) -> Traffic {
    let mut jittered = traffic.clone();
    for caller in &mut jittered.callers {
        caller.start += up_to(rng, MAX_ARRIVAL_JITTER);
    }
    jittered
}

/// The order of arrivals alone moves a single run by over 2 %. So a seed that misses is judged by a mean.
fn judge_seed(seed: u64) -> f64 {
    let traffic = draw_traffic(seed);
    let single = answer_ratio(&traffic, seed);
    if single >= 0.98 {
        return single;
    }
    let rng = &mut Rng::new(seed);
    let jittered: Vec<_> = (0..JITTERED_RUNS).map(|_| with_jittered_arrivals(&traffic, rng)).collect();
    let ratio_of_run = |run| answer_ratio(&jittered[usize::try_from(run).unwrap()], seed);
    let sum: f64 = run_on_all_cores(0..JITTERED_RUNS.into(), ratio_of_run).iter().sum();
    let mean = sum / f64::from(JITTERED_RUNS);
    let Traffic { target, link_delay, .. } = traffic;
    println!("seed {seed}, {target:?}, {link_delay:?} away: {single:.3} in one run, and {mean:.3} with jitter");
    assert!(mean >= 0.97, "seed {seed}");
    mean
}

#[test]
fn shedding_costs_at_most_three_percent_of_the_answers() {
    let mut ratios = run_all(Seeds { quick: 10, long: 1_000 }, judge_seed);
    ratios.sort_by(f64::total_cmp);
    println!("answers with shedding / without: from {:.3} to {:.3}", ratios[0], ratios[ratios.len() - 1]);
}
