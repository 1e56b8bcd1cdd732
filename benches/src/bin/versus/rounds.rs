//! Runs the sides of each scenario in turns, and takes the medians.

use std::collections::BTreeMap;
use std::time::Instant;

use anyhow::Result;

use crate::harness::{self, Cost, Lab, Server, SystemCalls};
use crate::median;
use crate::options::Options;
use crate::row::{Figure, Row, Scenario};
use crate::sides::Side;

/// A row with its medians.
pub struct Line<'a> {
    pub word: &'a str,
    /// Among the rows of its scenario.
    pub position: usize,
    pub row: &'a Row,
    pub figures: BTreeMap<Side, Figure>,
    /// The sides with a wrong result or an error in any round. They have no figure.
    pub failed: Vec<Side>,
}

#[derive(Default)]
pub struct Results<'a> {
    pub lines: Vec<Line<'a>>,
    /// Versions of the servers, and what the machine cannot measure.
    pub notes: Vec<String>,
    /// The error of each side that has failed in a scenario.
    pub failures: Vec<String>,
}

/// The figures of all rounds of one side.
#[derive(Default)]
struct Samples {
    timed: Vec<Vec<Figure>>,
    /// Of the round in which system calls and allocations are counted.
    counted: Vec<Figure>,
    failure: Option<anyhow::Error>,
}

impl Samples {
    fn median(&self, row: usize) -> Option<Figure> {
        let figures = || self.timed.iter().filter_map(|figures| figures.get(row));
        let counted = self.counted.get(row).and_then(|figure| figure.cost);
        let wake_ups = median(figures().filter_map(|figure| Some(figure.cost?.wake_ups)));
        let processor_nanoseconds =
            median(figures().filter_map(|figure| Some(figure.cost?.processor_nanoseconds))).unwrap_or_default();
        Some(Figure {
            value: median(figures().map(|figure| figure.value)).filter(|_| self.failure.is_none())?,
            reference: median(figures().filter_map(|figure| figure.reference)),
            cost: wake_ups.map(|wake_ups| Cost { wake_ups, processor_nanoseconds, ..counted.unwrap_or_default() }),
        })
    }

    fn has_costs(&self) -> bool {
        self.timed.iter().flatten().any(|figure| figure.cost.is_some())
    }

    /// Runs one round, unless an earlier one has failed. Only an interruption is an error.
    fn add_round(&mut self, scenario: &Scenario, lab: &Lab, side: Side) -> Result<()> {
        if self.failure.is_none() {
            match (scenario.measure)(lab, side) {
                Ok(figures) if !lab.is_counting => self.timed.push(figures),
                Ok(figures) => {
                    self.timed.extend(scenario.counts_in_each_round.then(|| figures.clone()));
                    self.counted = figures;
                }
                Err(error) => self.failure = Some(error),
            }
        }
        harness::check_interruption()
    }
}

pub fn run<'a>(scenarios: &'a [Scenario], options: &Options) -> Result<Results<'a>> {
    harness::prepare()?;
    let (mut results, mut sides) = (Results::default(), options.sides.clone());
    for side in [Side::Valkey, Side::Etcd, Side::Nats] {
        if scenarios.iter().any(|scenario| scenario.sides.contains(&side)) {
            let version = Server::version(side);
            sides.retain(|it| *it != side || version.is_some());
            let version = version.unwrap_or_else(|| "not in `PATH`, so it has no figures".into());
            results.notes.push(format!("{}: {version}.", side.title()));
        }
    }
    if !cfg!(feature = "ractor") && scenarios.iter().any(|scenario| scenario.sides.contains(&Side::Ractor)) {
        sides.retain(|side| *side != Side::Ractor);
        results.notes.push(format!("{}: not built; that needs `--features ractor`.", Side::Ractor.title()));
    }
    if let Err(error) = SystemCalls::open() {
        eprintln!("System calls are not counted: {error:#}.");
    }
    if options.is_smoke {
        results.notes.push("`--smoke`: the sizes are a tenth of what the rows say.".into());
    }
    for scenario in scenarios {
        let began = Instant::now();
        let samples = run_scenario(scenario, &sides, options)?;
        eprintln!("{}: {:.1?}", scenario.word, began.elapsed());
        let failures = || samples.iter().filter_map(|(side, samples)| Some((*side, samples.failure.as_ref()?)));
        for (side, error) in failures() {
            results.failures.push(format!("`{}` has failed for {side}: {error:#}.", scenario.word));
        }
        results.lines.extend(scenario.rows.iter().enumerate().map(|(at, row)| Line {
            word: &scenario.word,
            position: at,
            row,
            figures: samples.iter().filter_map(|(side, samples)| Some((*side, samples.median(at)?))).collect(),
            failed: failures().map(|(side, _)| side).collect(),
        }));
    }
    Ok(results)
}

fn run_scenario(scenario: &Scenario, sides: &[Side], options: &Options) -> Result<BTreeMap<Side, Samples>> {
    let sides = scenario.sides.iter().filter(|side| sides.contains(side));
    let mut all: BTreeMap<_, _> = sides.map(|side| (*side, Samples::default())).collect();
    let lab = |is_counting| Lab {
        is_counting,
        is_smoke: options.is_smoke,
        has_slow_syncs: false,
        baseline: options.baseline.clone(),
    };
    // These take the most time, and are so far from the others that one round says enough.
    let is_brief = |side| matches!(side, Side::Chitchat | Side::Etcd) && !scenario.depends_on(side);
    for round in 0..options.rounds.unwrap_or(if options.is_smoke { 1 } else { scenario.rounds }) {
        for (side, samples) in &mut all {
            if round == 0 || options.rounds.is_some() || !is_brief(*side) {
                samples.add_round(scenario, &lab(scenario.counts_in_each_round), *side)?;
            }
        }
    }
    for (side, samples) in &mut all {
        if !scenario.counts_in_each_round && samples.has_costs() && !is_brief(*side) && *side != Side::Keyed {
            samples.add_round(scenario, &lab(true), *side)?;
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    fn run_alone(measure: impl Fn(&Lab, u64) -> Result<Figure> + 'static) -> Option<Figure> {
        let round = Cell::new(0);
        let scenario = Scenario::new("test", move |lab, _| Ok(vec![measure(lab, round.replace(round.get() + 1))?]));
        run_scenario(&scenario, &[Side::Unisono], &Options::parse(&[]).unwrap()).unwrap()[&Side::Unisono].median(0)
    }

    #[test]
    fn the_round_that_counts_gives_no_time() {
        let figure = run_alone(|lab, round| {
            let cost = Cost { allocations: lab.is_counting.then_some(7.0), ..Cost::default() };
            Ok(Figure::from(10 + round).costing(cost))
        });
        assert_eq!(figure.map(|it| (it.value, it.cost.unwrap().allocations)), Some((11.0, Some(7.0))));
    }

    #[test]
    fn one_wrong_round_leaves_no_figure() {
        assert!(run_alone(|_, round| if round == 2 { anyhow::bail!("wrong") } else { Ok(1.into()) }).is_none());
    }
}
