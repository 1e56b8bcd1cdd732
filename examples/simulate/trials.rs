//! Runs trials in parallel and reports those that failed.

use std::fs::File;
use std::io::BufWriter;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::thread::ThreadId;
use std::time::Duration;

use unisono::internal::testkit::{CheckTally, Trial, TrialReport};

use crate::options::Options;
use crate::progress::{Progress, ProgressTotals};

/// A trial that failed: its seed and its report.
struct Failure {
    seed: u64,
    report: String,
}

/// The totals of all trials.
#[derive(Default)]
struct TrialTotals {
    done: ProgressTotals,
    writes: usize,
    collected: u64,
    resurrected: u64,
    losses_judged: u64,
    calm_judged: u64,
    steps: u64,
    tally: CheckTally,
    slowest: Duration,
    /// Sum of the trace hashes of all trials. It does not depend on which thread ran which trial.
    hash: u64,
}

impl TrialTotals {
    fn add(&mut self, report: &TrialReport) {
        self.done.seeds += 1;
        self.done.virtual_time += report.elapsed;
        self.writes += report.writes;
        self.collected += report.collected;
        self.resurrected += report.resurrected;
        self.losses_judged += report.losses_judged;
        self.calm_judged += report.calm_judged;
        self.steps += report.steps;
        self.tally.add(&report.tally);
        self.slowest = self.slowest.max(report.healed_after);
        self.hash = self.hash.wrapping_add(report.trace_hash);
    }
}

/// A seed, with its result or the report of its failure.
type Outcome = (u64, Result<TrialReport, String>);

pub(crate) fn run(options: &Options, threads: usize, failures: usize, trace: Option<&str>) -> Result<(), String> {
    if let Some(file) = trace {
        record(options, file)?;
    }
    let last_words = PanicMessages::install_hook();
    let next = AtomicU64::new(options.first);
    let end = options.first + options.seeds;
    let (sender, outcomes) = mpsc::channel();
    let mut progress = Progress::new(options.seeds);
    let mut sum = TrialTotals::default();
    let mut failed = Vec::new();
    std::thread::scope(|scope| {
        for _ in 0..threads {
            let (sender, next, last_words) = (sender.clone(), &next, &last_words);
            scope.spawn(move || run_worker(options, last_words, next, &sender));
        }
        drop(sender);
        for (seed, outcome) in outcomes {
            match outcome {
                Ok(report) => sum.add(&report),
                Err(story) => {
                    sum.done.seeds += 1;
                    sum.done.failed += 1;
                    progress.end();
                    eprintln!("seed {seed}: {story}\nto reproduce: {}", repro_command(options, seed));
                    failed.push(Failure { seed, report: story });
                }
            }
            progress.show(sum.done);
            if failed.len() >= failures {
                next.store(end, Ordering::Relaxed);
                break;
            }
        }
    });
    progress.end();
    println!("{}", sum.tally);
    println!("{}", progress.summary(sum.done));
    println!(
        "{} steps, {} writes, {} tombstones collected, {} rows reappeared after both sides evicted each other, \
         slowest recovery {:?}, \
         role moves checked {} times after a member was lost and {} times without a fault, trace hash {:016x}",
        sum.steps,
        sum.writes,
        sum.collected,
        sum.resurrected,
        sum.slowest,
        sum.losses_judged,
        sum.calm_judged,
        sum.hash
    );
    summarize_failures(&failed)
}

/// Runs one trial after the other, until no seeds are left or the receiver is gone.
fn run_worker(options: &Options, last_words: &PanicMessages, next: &AtomicU64, sender: &mpsc::Sender<Outcome>) {
    loop {
        let seed = next.fetch_add(1, Ordering::Relaxed);
        if seed >= options.first + options.seeds {
            return;
        }
        let outcome = catch_unwind(AssertUnwindSafe(|| trial(options, seed).run()));
        let outcome = match outcome {
            Ok(outcome) => outcome.map_err(|violation| violation.story()),
            Err(_) => Err(last_words.take_for_current_thread()),
        };
        if sender.send((seed, outcome)).is_err() {
            return;
        }
    }
}

/// Keeps panic messages by thread, so that each is printed with its seed.
struct PanicMessages(Arc<Mutex<Vec<(ThreadId, String)>>>);

impl PanicMessages {
    fn install_hook() -> Self {
        let words = Arc::<Mutex<Vec<(ThreadId, String)>>>::default();
        let hook = Arc::clone(&words);
        std::panic::set_hook(Box::new(move |panic| {
            let mut words = hook.lock().unwrap_or_else(PoisonError::into_inner);
            words.push((std::thread::current().id(), panic.to_string()));
        }));
        Self(words)
    }

    fn take_for_current_thread(&self) -> String {
        let thread = std::thread::current().id();
        let mut words = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let said = words.iter().rposition(|(spoke, _)| *spoke == thread);
        said.map(|at| words.swap_remove(at).1).unwrap_or_default()
    }
}

fn summarize_failures(failed: &[Failure]) -> Result<(), String> {
    if failed.is_empty() {
        return Ok(());
    }
    let lines = failed.iter().map(|failure| {
        let first_line = failure.report.lines().next().unwrap_or_default();
        format!("  seed {}: {first_line}\n", failure.seed)
    });
    Err(format!("{} trials failed:\n{}", failed.len(), lines.collect::<String>()))
}

fn trial(options: &Options, seed: u64) -> Trial {
    let trial = Trial::new(seed).nodes(options.nodes);
    match options.plan {
        Some(plan) => trial.plan(plan),
        None => trial,
    }
}

fn repro_command(options: &Options, seed: u64) -> String {
    let plan = options.plan.map(|plan| format!(" --plan {}", plan.name())).unwrap_or_default();
    let nodes = options.nodes;
    format!("cargo run --release -F internals --example simulate -- --nodes {nodes}{plan} --first {seed} --seeds 1")
}

fn record(options: &Options, file: &str) -> Result<(), String> {
    let (outcome, trace) = trial(options, options.first).record();
    let write = || -> Result<(), Box<dyn std::error::Error>> { Ok(trace.write(BufWriter::new(File::create(file)?))?) };
    write().map_err(|error| format!("{file}: {error}"))?;
    println!("{file}: {} steps of seed {}", trace.records.len(), options.first);
    outcome.map(drop).map_err(|violation| violation.story())
}
