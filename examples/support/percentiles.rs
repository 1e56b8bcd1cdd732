//! Prints the minimum, the median, the 99th percentile and the maximum of measured durations.

use std::fmt;
use std::time::Duration;

/// Samples in any order.
#[derive(Default)]
pub(crate) struct Percentiles(pub(crate) Vec<Duration>);

impl fmt::Display for Percentiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut sorted = self.0.clone();
        sorted.sort_unstable();
        [("min", 0), ("median", 50), ("p99", 99), ("max", 100)].into_iter().try_for_each(|(name, percent)| {
            let span = sorted.get(sorted.len() * percent / 100).or(sorted.last()).copied().unwrap_or_default();
            write!(f, "{name} {:>7.3} s  ", span.as_secs_f64())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_figures_of_a_hundred_spans() {
        let figures = Percentiles((0..=100).rev().map(Duration::from_millis).collect());
        assert_eq!(figures.to_string(), "min   0.000 s  median   0.050 s  p99   0.099 s  max   0.100 s  ");
    }
}
