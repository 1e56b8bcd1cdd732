//! The command line.

use std::time::Duration;

use unisono::config::Preset;
use unisono::internal::testkit::Plan;

use crate::rigs::measure::{MeasuredEvent, Measurement};
use crate::rigs::traffic;
use crate::scenarios::Scenario;

/// The usage text.
pub(crate) const USAGE: &str = "\
cargo run --release -F internals --example simulate -- [--nodes 5] [--seeds 1000] [--first 0] [--plan NAME]
                                          [--threads N] [--failures 1] [--trace FILE]
cargo run --release -F internals --example simulate -- --replay FILE
cargo run --release -F internals --example simulate -- --nodes 4 --seeds 1000 --story NAME
cargo run --release -F internals --example simulate -- --nodes 100 --idle SECONDS [--writes PER_SECOND]
cargo run --release -F internals --example simulate -- --nodes 100 --seeds 20 --measure NAME [--loss 25] [--span 60]
                                          [--preset lan] [--roles 1000] [--cost 25]
cargo run --release -F internals --example simulate -- --nodes 100 --seeds 5 --account NAME [--roles 1000]
cargo run --release -F internals --example simulate -- --nodes 25 --broadcast PER_SECOND [--cut]

  --nodes     the number of nodes at the start
  --seeds     the number of trials; --first is the seed of the first one
  --plan      the kind of faults: hurt, evicted, skewed, lossy, islands or deploy; by default the seed decides
  --threads   the number of trials that run at a time; by default the number of cores
  --failures  stops after this number of failed trials
  --trace     records the first trial into a file
  --replay    replays a recorded trial step by step, without the simulated network
  --story     a scenario that must succeed with every seed:
                split       both sides of a network partition run a role, then the partition heals
                loss, leave a node crashes or leaves, and only its own roles move
  --idle      runs a cluster without faults for this number of virtual seconds, and compares that with real time;
              --writes adds writes
  --measure   a figure in virtual time; --loss is in percent, --roles is the number of roles, and --cost the
              microseconds that each datagram takes in a queue that all hosts share:
                crash, kill until all members know of it
                heal        until a partition of --span seconds has healed; also counts false Downs
                return      like heal, for one node that was isolated from all others
                join        until all members know a joining node
                series      until they know the last of many that join one after the other
                many        until nodes that start at once have converged
                false-down  how often a live member is declared Down in --span seconds
                restarts    the state that members retain after --span successive restarts
                cycle       a start, a write, a kill and a partition of --span seconds, each with its traffic
  --broadcast this number of writes per second over links of 100 ms, with the preset wan: the time until each is on all
              nodes, and the datagrams for each; --cut partitions the cluster in half for ten seconds
  --account   what all nodes send because of one event, by kind of message: idle, kill, join, write, role, or claim
              (the task of a role fails)";

/// What to do.
#[derive(Debug, PartialEq)]
pub(crate) enum Task {
    Trials { threads: usize, failures: usize, trace: Option<String> },
    Story { story: Scenario, threads: usize },
    Replay { file: String },
    Idle { seconds: u64, writes: u64 },
    Broadcast { writes: u64, cut: bool },
    Measure(Measurement),
    Account(traffic::TrafficCause, Measurement),
}

/// The parsed command line.
#[derive(Debug, PartialEq)]
pub(crate) struct Options {
    pub(crate) nodes: usize,
    pub(crate) seeds: u64,
    pub(crate) first: u64,
    pub(crate) plan: Option<Plan>,
    pub(crate) task: Task,
}

impl Options {
    pub(crate) fn parse(arguments: impl IntoIterator<Item = String>) -> Result<Self, String> {
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        let mut options = Self {
            nodes: 5,
            seeds: 1_000,
            first: 0,
            plan: None,
            task: Task::Trials { threads, failures: 1, trace: None },
        };
        let (mut most_threads, mut most_failures, mut record) = (threads, 1, None);
        let (mut replay, mut idle, mut writes, mut story) = (None, None, 0, None);
        let mut measure = Measurement {
            what: MeasuredEvent::Crash,
            loss: 0,
            seconds: 60,
            preset: Preset::Lan,
            roles: 0,
            cost: Duration::ZERO,
        };
        let (mut measures, mut account) = (false, None);
        let (mut broadcast, mut cut) = (None, false);
        let mut arguments = arguments.into_iter();
        while let Some(name) = arguments.next() {
            let mut value = || arguments.next().ok_or_else(|| format!("{name} needs a value\n\n{USAGE}"));
            match name.as_str() {
                "--nodes" => options.nodes = parse_number(&name, &value()?, 2)?,
                "--seeds" => options.seeds = parse_number(&name, &value()?, 1)?,
                "--first" => options.first = parse_number(&name, &value()?, 0)?,
                "--threads" => most_threads = parse_number(&name, &value()?, 1)?,
                "--failures" => most_failures = parse_number(&name, &value()?, 1)?,
                "--idle" => idle = Some(parse_number(&name, &value()?, 1)?),
                "--writes" => writes = parse_number(&name, &value()?, 0)?,
                "--broadcast" => broadcast = Some(parse_number(&name, &value()?, 1)?),
                "--cut" => cut = true,
                "--trace" => record = Some(value()?),
                "--story" => story = Some(parse_choice(&Scenario::ALL, &value()?)?),
                "--replay" => replay = Some(value()?),
                "--loss" => measure.loss = parse_number(&name, &value()?, 0)?,
                "--span" => measure.seconds = parse_number(&name, &value()?, 1)?,
                "--roles" => measure.roles = parse_number(&name, &value()?, 0)?,
                "--cost" => measure.cost = Duration::from_micros(parse_number(&name, &value()?, 0)?),
                "--preset" => measure.preset = parse_choice(&PRESETS, &value()?)?,
                "--measure" => (measure.what, measures) = (parse_choice(&MeasuredEvent::ALL, &value()?)?, true),
                "--account" => account = Some(parse_choice(&traffic::TrafficCause::ALL, &value()?)?),
                "--plan" => {
                    let wanted = value()?;
                    options.plan =
                        Some(parse_choice(&Vec::from_iter(Plan::all().map(|plan| (plan.name(), plan))), &wanted)?);
                }
                _ => return Err(format!("{name:?} is not known\n\n{USAGE}")),
            }
        }
        options.task = match (replay, idle, story) {
            _ if broadcast.is_some() => Task::Broadcast { writes: broadcast.unwrap_or_default(), cut },
            _ if account.is_some() => Task::Account(account.unwrap_or(traffic::TrafficCause::Idle), measure),
            _ if measures => Task::Measure(measure),
            (Some(file), ..) => Task::Replay { file },
            (None, Some(seconds), _) => Task::Idle { seconds, writes },
            (None, None, Some(story)) => Task::Story { story, threads: most_threads },
            (None, None, None) => Task::Trials { threads: most_threads, failures: most_failures, trace: record },
        };
        Ok(options)
    }
}

const PRESETS: [(&str, Preset); 3] = [("local", Preset::Local), ("lan", Preset::Lan), ("wan", Preset::Wan)];

fn parse_choice<T: Copy>(names: &[(&str, T)], wanted: &str) -> Result<T, String> {
    let found = names.iter().find(|(name, _)| *name == wanted).map(|(_, value)| *value);
    found.ok_or_else(|| format!("{wanted:?} is not a valid choice\n\n{USAGE}"))
}

fn parse_number<T: TryFrom<u64>>(name: &str, value: &str, least: u64) -> Result<T, String> {
    let number = value.parse::<u64>().ok().filter(|number| *number >= least);
    number
        .and_then(|number| T::try_from(number).ok())
        .ok_or_else(|| format!("{name} takes a number of at least {least}, but got {value:?}\n\n{USAGE}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Options, String> {
        Options::parse(line.split_whitespace().map(str::to_owned))
    }

    #[test]
    fn the_commands_of_the_usage_are_understood() {
        let options = parse("--nodes 100 --seeds 7 --first 3 --plan lossy --threads 1 --trace a.trace").unwrap();
        assert_eq!((options.nodes, options.seeds, options.first, options.plan), (100, 7, 3, Some(Plan::Lossy)));
        assert_eq!(options.task, Task::Trials { threads: 1, failures: 1, trace: Some("a.trace".to_owned()) });
        let story = parse("--nodes 4 --story split --threads 2").unwrap();
        assert_eq!(story.task, Task::Story { story: Scenario::Split, threads: 2 });
        assert_eq!(parse("--replay a.trace").unwrap().task, Task::Replay { file: "a.trace".to_owned() });
        let Task::Measure(measure) = parse("--measure heal --loss 25 --span 600 --preset local").unwrap().task else {
            panic!("no measure");
        };
        assert_eq!((measure.what, measure.loss, measure.seconds), (MeasuredEvent::Heal, 25, 600));
        assert_eq!(measure.preset, Preset::Local);
        assert_eq!(parse("--idle 60 --writes 100").unwrap().task, Task::Idle { seconds: 60, writes: 100 });
    }

    #[test]
    fn wrong_arguments_are_named() {
        for (line, names) in [("--nodes 1", "--nodes"), ("--plan soft", "soft"), ("--seeds", "--seeds"), ("-x", "-x")] {
            let why = parse(line).unwrap_err();
            assert!(why.contains(names) && why.contains("cargo run"), "{why}");
        }
    }
}
