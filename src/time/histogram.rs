//! Counts durations in fixed buckets.

use std::time::Duration;

use serde::Serialize;

/// A histogram of durations, with their sum. Its 18 fixed buckets have upper bounds from 100 µs to 30 s, and infinity.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize)]
pub struct Histogram {
    counts: [u64; HISTOGRAM_BUCKET_BOUNDS_US.len() + 1],
    sum: Duration,
}

const HISTOGRAM_BUCKET_BOUNDS_US: [u32; 17] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000,
    5_000_000, 10_000_000, 30_000_000,
];

impl Histogram {
    pub(crate) fn add(&mut self, span: Duration) {
        let nanos = span.as_nanos();
        self.counts[HISTOGRAM_BUCKET_BOUNDS_US.partition_point(|bound| u128::from(*bound) * 1_000 < nanos)] += 1;
        self.sum = self.sum.saturating_add(span);
    }

    #[cfg(feature = "metrics-data")]
    pub(crate) fn merge(&mut self, other: &Self) {
        for (count, more) in self.counts.iter_mut().zip(other.counts) {
            *count += more;
        }
        self.sum = self.sum.saturating_add(other.sum);
    }

    /// Returns each bucket's upper bound in seconds and its count, which is not cumulative. The last bound is infinite.
    pub fn buckets(&self) -> impl Iterator<Item = (f64, u64)> + use<> {
        HISTOGRAM_BUCKET_BOUNDS_US
            .into_iter()
            .map(|bound| f64::from(bound) / 1e6)
            .chain([f64::INFINITY])
            .zip(self.counts)
    }

    /// Returns the number of recorded durations.
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// Returns the sum of all recorded durations.
    pub fn sum(&self) -> Duration {
        self.sum
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_belongs_to_its_bucket() {
        let mut histogram = Histogram::default();
        [0, 100, 101, u64::MAX].into_iter().for_each(|us| histogram.add(Duration::from_micros(us)));
        let used: Vec<_> = histogram.buckets().filter(|(_, count)| *count > 0).collect();
        assert_eq!(used, [(0.000_1, 2), (0.000_25, 1), (f64::INFINITY, 1)]);
    }
}
