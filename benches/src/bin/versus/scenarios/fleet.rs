//! A fleet under an ordinary load. The nodes are simulated, except for the row about the disk. It needs valgrind.
//!
//! The workloads of `tests/workloads/fleet.rs` run on a `TestCluster`, with seed 1. cachegrind counts the instructions
//! of all nodes and of the simulator.

use std::process::Command;

use anyhow::{Context, Result, ensure};

use super::MILLISECOND;
use crate::apps::fleet::{COUNT_VARIABLE, FLAG};
use crate::harness::Lab;
use crate::row::{Aim, Figure, Scenario, Unit};
use crate::sides::Side;

pub fn all() -> Vec<Scenario> {
    let times = |limit, reference| [Aim::at_most(limit).times_reference(reference)];
    let repair = [Aim::at_most(2_500.0 * MILLISECOND)];
    let scenario = Scenario::new("fleet", measure)
        .rounds(1)
        .row("instructions while one of 17 nodes is four times as busy", Unit::Count, &times(1.5, "even loads"))
        .row("instructions to start and balance 256 shards on 10 nodes", Unit::Count, &times(1.2, "257 shards"))
        .row("instructions of 20 writers at 0.1 % loss, beside 300,000 rows", Unit::Count, &times(1.2, "none"))
        .row("instructions of a rolling deployment of 20 nodes", Unit::Count, &[])
        .row("roster datagrams when 12 of 48 nodes leave", Unit::Count, &[Aim::at_most(3_000.0)])
        .row("repair of a last row that one of 18 nodes has missed", Unit::Nanoseconds, &repair)
        .row("the same if 20 of 40 have missed it", Unit::Nanoseconds, &repair)
        .row("`ordinary-disk` with a commit interval of 1 s", Unit::BytesPerSecond, &[Aim::at_most(80_000.0)]);
    vec![scenario]
}

fn measure(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let program =
        if side == Side::Baseline { lab.baseline.clone().context("no baseline")? } else { std::env::current_exe()? };
    let figure = |workload, size| first_figure(&mut Command::new(&program), workload, size);
    let instructions = |workload, size| {
        let file = std::env::temp_dir().join(format!("versus-count-{}", std::process::id()));
        let mut valgrind = Command::new("valgrind");
        valgrind.args(["--tool=cachegrind", "--cache-sim=no", &format!("--cachegrind-out-file={}", file.display())]);
        let count = first_figure(valgrind.arg(&program).env(COUNT_VARIABLE, &file), workload, size);
        let _ = std::fs::remove_file(file);
        count
    };
    Ok(vec![
        Figure::new(instructions("loads", 4)?).against(instructions("loads", 1)?),
        Figure::new(instructions("start", 256)?).against(instructions("start", 257)?),
        Figure::new(instructions("loss", lab.size(300_000))?).against(instructions("loss", 0)?),
        Figure::new(instructions("deployment", 20)?),
        Figure::new(figure("leaves", 48)?),
        Figure::new(1e3 * figure("one-misses", 18)?),
        Figure::new(1e3 * figure("half-miss", 40)?),
        super::ordinary::disk(lab, side, "ordinary-interval")?[0],
    ])
}

fn first_figure(command: &mut Command, workload: &str, size: u64) -> Result<f64> {
    let output = command.args([FLAG, workload, &size.to_string()]).output().with_context(|| format!("{command:?}"))?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.split(' ').next().unwrap_or_default().parse()?)
}
