//! The times that the script measures, and their output.
//!
//! Most of them are measured by the process of the script: from one of its actions until a node has printed a line.
//! `enter → visible` uses the wall clocks of the nodes: from the command `enter` until the last other node sees the
//! car. All nodes run on one host, so their clocks are the same. The waits of cars are measured by the node that called
//! the gate.

use std::time::Duration;

/// The names of the times, in the order of the script.
pub(crate) const MEASUREMENT_NAMES: [&str; 7] = [
    "first node started → it runs all gates",
    "two more started → all three converged",
    "enter → visible on both others",
    "enter from a node without roles → answered",
    "kill -9 → its gates have failed over",
    "restart → converged, with all cars",
    "kill -9 of the attendant: longest wait",
];

/// The figures of one run.
pub(crate) struct Measurements {
    /// In the order of `MEASUREMENT_NAMES`.
    pub(crate) spans: [Duration; MEASUREMENT_NAMES.len()],
    /// Cars that were admitted per second, while all nodes sent as many as they could.
    pub(crate) admitted_per_s: f64,
}

/// Prints a table: one column for one run; minimum, median and maximum for several.
pub(crate) fn print(runs: &[Measurements]) {
    println!();
    if runs.len() > 1 {
        println!("{:46}       min    median       max", "");
    }
    for (index, name) in MEASUREMENT_NAMES.iter().enumerate() {
        let mut column: Vec<Duration> = runs.iter().map(|run| run.spans[index]).collect();
        column.sort();
        let cells = match column.as_slice() {
            [] => continue,
            [only] => format_ms(*only),
            [min, .., max] => [*min, median(&column), *max].map(format_ms).concat(),
        };
        println!("{name:46}{cells}");
    }
    let mut rates: Vec<f64> = runs.iter().map(|run| run.admitted_per_s).collect();
    rates.sort_by(f64::total_cmp);
    let rate = |rate: &f64| format!("{rate:7.0} /s");
    let cells = match rates.as_slice() {
        [only] => rate(only),
        [] => String::new(),
        [min, .., max] => [min, &rates[rates.len() / 2], max].map(rate).join(""),
    };
    println!("{:46}{cells}", "cars admitted, with calls from three nodes");
    println!(
        "\n{}. `enter → visible` uses the host's wall clock; the other times use this process's clock.",
        format_run_count(runs.len())
    );
}

fn format_run_count(runs: usize) -> String {
    if runs == 1 { "1 run".to_owned() } else { format!("{runs} runs") }
}

/// The median. The column is sorted and not empty.
fn median(column: &[Duration]) -> Duration {
    let middle = column.len() / 2;
    if column.len() % 2 == 1 { column[middle] } else { (column[middle - 1] + column[middle]) / 2 }
}

fn format_ms(span: Duration) -> String {
    format!("{:7.1} ms", span.as_secs_f64() * 1000.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_in_the_middle() {
        let column = |values: &[u64]| values.iter().map(|&ms| Duration::from_millis(ms)).collect::<Vec<_>>();
        assert_eq!(median(&column(&[7])), Duration::from_millis(7));
        assert_eq!(median(&column(&[1, 2, 9])), Duration::from_millis(2));
        assert_eq!(median(&column(&[1, 2, 4, 9])), Duration::from_millis(3));
    }
}
