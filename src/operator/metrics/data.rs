//! Metrics as plain data.

use std::borrow::Cow;

use crate::time::Histogram;

/// The metrics of one node at one moment, from [`Cluster::metrics`](crate::Cluster::metrics).
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Metrics(pub(super) Vec<Metric>);

/// All series of one name.
#[derive(Clone, PartialEq, Debug)]
#[non_exhaustive]
pub struct Metric {
    /// The whole name, as in `unisono_calls_total`.
    pub name: &'static str,
    /// What it means, in one sentence.
    pub help: &'static str,
    /// Its kind.
    pub kind: MetricKind,
    /// One for each combination of labels. The value of a histogram is its count.
    pub samples: Vec<Sample>,
}

/// How a metric changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum MetricKind {
    /// It only rises while the process runs.
    Counter,
    /// It rises and falls.
    Gauge,
    /// It counts durations. This is the sum of all its series.
    Histogram(Histogram),
}

/// The value of one series.
#[derive(Clone, PartialEq, Debug)]
#[non_exhaustive]
pub struct Sample {
    /// Names and values of its labels.
    pub labels: Vec<(&'static str, Cow<'static, str>)>,
    /// In seconds, in bytes or as a count, as the name of the metric says.
    pub value: f64,
    /// The buckets, if the metric is a histogram.
    pub histogram: Option<Histogram>,
}

impl Sample {
    pub(super) fn new(labels: Vec<(&'static str, Cow<'static, str>)>, value: f64) -> Self {
        Self { labels, value, histogram: None }
    }

    pub(super) fn of_histogram(labels: Vec<(&'static str, Cow<'static, str>)>, histogram: Histogram) -> Self {
        Self { labels, value: histogram.count() as f64, histogram: Some(histogram) }
    }
}

impl Metrics {
    /// All metrics.
    pub fn iter(&self) -> impl Iterator<Item = &Metric> {
        self.0.iter()
    }

    /// The value of the series with this name and these values of its labels.
    pub fn get(&self, name: &str, labels: &[&str]) -> Option<f64> {
        let has_labels = |sample: &&Sample| sample.labels.iter().map(|(_, value)| value).eq(labels);
        self.iter().find(|metric| metric.name == name)?.samples.iter().find(has_labels).map(|sample| sample.value)
    }

    /// Adds a metric without labels, for example one of the application. It is a counter if its name ends with
    /// `_total`, and otherwise a gauge. The name must be new, and consist of letters, digits and `_`.
    pub fn add(&mut self, name: &'static str, help: &'static str, value: f64) {
        self.push(name, help, vec![Sample::new(Vec::new(), value)]);
    }

    /// The same with one label: a series for each of its values.
    pub fn add_by<L: Into<Cow<'static, str>>>(
        &mut self,
        name: &'static str,
        help: &'static str,
        label: &'static str,
        values: impl IntoIterator<Item = (L, f64)>,
    ) {
        let sample = |(of, value): (L, f64)| Sample::new(vec![(label, of.into())], value);
        self.push(name, help, values.into_iter().map(sample).collect());
    }

    pub(super) fn push(&mut self, name: &'static str, help: &'static str, samples: Vec<Sample>) {
        let kind = if name.ends_with("_total") { MetricKind::Counter } else { MetricKind::Gauge };
        self.0.push(Metric { name, help, kind, samples });
    }

    pub(super) fn add_histogram(&mut self, name: &'static str, help: &'static str, histogram: Histogram) {
        self.push_histograms(name, help, vec![Sample::of_histogram(Vec::new(), histogram)]);
    }

    /// Returns the sum of the series.
    pub(super) fn push_histograms(
        &mut self,
        name: &'static str,
        help: &'static str,
        samples: Vec<Sample>,
    ) -> Histogram {
        let mut total = Histogram::default();
        for histogram in samples.iter().filter_map(|sample| sample.histogram.as_ref()) {
            total.merge(histogram);
        }
        self.0.push(Metric { name, help, kind: MetricKind::Histogram(total), samples });
        total
    }
}
