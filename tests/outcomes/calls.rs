//! Workloads of calls to a healthy cluster.

use std::time::Duration;

use crate::outcome::{Metric, Outcome, Workload};
use crate::traffic::{Caller, MILLISECOND, Target, Traffic};

const MINUTE: Duration = Duration::from_secs(60);

fn workload(name: &str, traffic: Traffic) -> Workload {
    let name = format!("{:?}/{name}", traffic.target);
    let run = move |seed| {
        let tally = traffic.run(seed);
        Outcome::from([
            (Metric::Answered, tally.answered.into()),
            (Metric::Refused, tally.refused.into()),
            (Metric::SecondsTaken, tally.last_answer.as_secs_f64()),
        ])
    };
    Workload { name, run: Box::new(run) }
}

pub(crate) fn workloads() -> Vec<Workload> {
    let ordinary = Caller::new(50 * MILLISECOND);
    let impatient = Caller { outer_timeout: Some(1_000 * MILLISECOND), ..ordinary };
    let slow = Caller::new(2_000 * MILLISECOND);
    let mut all = Vec::new();
    for target in [Target::Role, Target::LocalRole, Target::LocalServer, Target::SavedEntity, Target::Queue] {
        all.push(workload("80-percent", Traffic::steady(target, ordinary, 80, MINUTE)));
        all.push(workload("150-percent", Traffic::steady(target, ordinary, 150, MINUTE)));
        all.push(workload("outer-timeout", Traffic::steady(target, impatient, 125, MINUTE)));
        all.push(workload("retry-loops", Traffic::retry_loops(target)));
    }
    for target in [Target::Role, Target::LocalRole, Target::Entity, Target::LocalEntity] {
        all.push(workload("patient-burst", Traffic::patient_burst(target)));
        all.push(workload("stall", Traffic::stall(target)));
    }
    for target in [Target::Handler, Target::LocalHandler] {
        all.push(workload("150-percent", Traffic::steady(target, Caller::new(500 * MILLISECOND), 150, MINUTE / 3)));
    }
    all.push(workload("slow-calls", Traffic::steady(Target::Role, slow, 300, 5 * MINUTE)));
    all.push(workload("one-gives-up", Traffic::impatient_enqueue()));
    all.push(workload("bulk", Traffic::bulk_enqueue()));
    all
}
