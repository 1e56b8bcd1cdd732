//! Compares the counts of the hot paths with the committed ones.

use std::process::ExitCode;

use anyhow::{Context, Result};

use crate::hot_paths::{HOT_PATHS, OPERATIONS};
use crate::meter;

const COUNTS_FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/counts.txt");
const HEADER: &str = "operation     instructions   allocations";

/// By how much a count may exceed the committed one.
const MAX_GROWTH: f64 = 1.05;

/// With `UNISONO_ACCEPT=1`, it writes the counts instead of judging them.
pub fn check() -> Result<ExitCode> {
    let committed = std::fs::read_to_string(COUNTS_FILE).context(COUNTS_FILE)?;
    let mut measured = format!("{HEADER}\n");
    let mut result = ExitCode::SUCCESS;
    println!("{HEADER}   against the committed counts");
    for (name, run) in HOT_PATHS {
        run();
        let cost = meter::take_cost();
        let instructions = cost.instructions.context("the counts need valgrind")? as f64 / f64::from(OPERATIONS);
        let allocations = cost.allocations as f64 / f64::from(OPERATIONS);
        let line = format!("{name:<12}{instructions:>14.0}{allocations:>14.2}");
        let (former_instructions, former_allocations) = counts_of(&committed, name).unwrap_or_default();
        let growth = [instructions / former_instructions, allocations / former_allocations];
        let has_grown = growth.iter().any(|factor| *factor > MAX_GROWTH);
        println!("{line}{:>8.3}{:>8.3}{}", growth[0], growth[1], if has_grown { "  GROWN" } else { "" });
        measured += &format!("{line}\n");
        if has_grown {
            result = ExitCode::FAILURE;
        }
    }
    if std::env::var_os("UNISONO_ACCEPT").is_some_and(|value| value == "1") {
        std::fs::write(COUNTS_FILE, measured).context(COUNTS_FILE)?;
        return Ok(ExitCode::SUCCESS);
    }
    Ok(result)
}

fn counts_of(committed: &str, name: &str) -> Option<(f64, f64)> {
    let numbers = committed.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))?;
    let (instructions, allocations) = numbers.trim().split_once(' ')?;
    Some((instructions.parse().ok()?, allocations.trim().parse().ok()?))
}
