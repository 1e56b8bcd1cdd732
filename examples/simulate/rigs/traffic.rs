//! The traffic that one event causes, by kind of message: what all nodes send in the two seconds after it, minus what
//! they send at rest.

use std::collections::BTreeMap;
use std::time::Duration;

use unisono::RoleSpec;
use unisono::internal::store::TableName;
use unisono::internal::testkit::Sent;
use unisono::testkit::{NodeIndex, Simulation};

use crate::rigs::measure::Measurement;

/// The event whose traffic is counted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TrafficCause {
    /// Nothing.
    Idle,
    /// A process is killed.
    Kill,
    /// A node joins.
    Join,
    /// A row is written.
    Write,
    /// A role is added.
    Role,
    /// The task of a role fails and starts again.
    Claim,
}

/// Longer than a role that was moved for balance has to stay.
const BALANCE_QUIET_PERIOD: Duration = Duration::from_secs(70);

/// How long the traffic is counted after the event.
const COUNTING_WINDOW: Duration = Duration::from_secs(2);

impl TrafficCause {
    pub(crate) const ALL: [(&'static str, Self); 6] = [
        ("idle", Self::Idle),
        ("kill", Self::Kill),
        ("join", Self::Join),
        ("write", Self::Write),
        ("role", Self::Role),
        ("claim", Self::Claim),
    ];

    pub(crate) fn run(self, measure: Measurement, nodes: usize, first: u64, seeds: u64) -> Result<(), String> {
        println!(
            "{self:?}, {nodes} nodes, {} roles, seeds {first}..{}; per node and seed:",
            measure.roles,
            first + seeds
        );
        let mut sum: BTreeMap<String, [i64; 2]> = BTreeMap::new();
        let mut add = |sent: Sent, sign: i64| {
            for (name, (count, bytes)) in sent {
                let [all, length] = sum.entry(name).or_default();
                *all += sign * i64::try_from(count).unwrap_or(i64::MAX);
                *length += sign * i64::try_from(bytes).unwrap_or(i64::MAX);
            }
        };
        let mut real = Duration::ZERO;
        for seed in first..first + seeds {
            let mut simulation = measure.converged_cluster(nodes, seed)?;
            if measure.roles > 0 {
                await_balance(&mut simulation);
            }
            simulation.account();
            if self != Self::Idle {
                simulation.run_for(COUNTING_WINDOW);
                add(simulation.take_account(), -1);
                simulation.account();
                self.trigger(measure, &mut simulation, nodes)?;
            }
            let began = std::time::Instant::now();
            simulation.run_for(COUNTING_WINDOW);
            real += began.elapsed();
            add(simulation.take_account(), 1);
        }
        let each = |count: i64| count as f64 / seeds as f64 / nodes as f64;
        let total = sum.values().fold([0, 0], |[all, length], [count, bytes]| [all + count, length + bytes]);
        for (name, [count, bytes]) in sum.into_iter().chain([("all".to_owned(), total)]) {
            println!("{name:<28} {:>9.2} datagrams {:>11.0} bytes", each(count), each(bytes));
        }
        println!(
            "{:.3} ms of CPU time in {COUNTING_WINDOW:?}",
            real.as_secs_f64() * 1_000.0 / seeds as f64 / nodes as f64
        );
        Ok(())
    }

    fn trigger(self, measure: Measurement, simulation: &mut Simulation, nodes: usize) -> Result<(), String> {
        let node: NodeIndex = simulation.alive()[0];
        match self {
            Self::Idle => {}
            Self::Kill => simulation.kill(node),
            Self::Join => drop(simulation.add(measure.node_options(nodes))),
            Self::Write => {
                let table = TableName::new("lot").map_err(|error| error.to_string())?;
                simulation.put(node, &table, b"key", b"value").map_err(|error| error.to_string())?;
            }
            Self::Claim => {
                let role = "role-00000";
                let host = simulation.running(role).pop().ok_or("this takes --roles")?;
                simulation.fail_role(host, role);
            }
            Self::Role => simulation.add_role(node, RoleSpec::new("added").kind("gate")),
        }
        Ok(())
    }
}

/// Runs until no claim has changed for [`BALANCE_QUIET_PERIOD`]. Moves for balance begin some seconds after the start,
/// and their claims change again a minute later. The event causes neither.
fn await_balance(simulation: &mut Simulation) {
    loop {
        simulation.account();
        simulation.run_for(BALANCE_QUIET_PERIOD);
        if !simulation.take_account().into_iter().any(|(kind, _)| kind == "rows of @claims") {
            return;
        }
    }
}
