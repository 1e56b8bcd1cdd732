//! Metrics as plain data.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Mutex;

use crate::time::Histogram;
use crate::util::log::log;
use crate::util::sync::IgnorePoison as _;

/// The refused names that are logged already. An application adds its metrics again for each scrape.
static REFUSED_NAMES: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());

/// A snapshot of one node's metrics, returned by [`Cluster::metrics`](crate::Cluster::metrics).
///
/// # Examples
///
/// ```
/// let mut metrics = unisono::metrics::Metrics::default();
/// metrics.add("entries_total", "Cars that came in.", 417.0);
/// metrics.add_by("free_spaces", "Free spaces per deck.", "deck", [("north", 12.0), ("south", 3.0)]);
///
/// assert_eq!(metrics.get("entries_total", &[]), Some(417.0));
/// assert_eq!(metrics.get("free_spaces", &["south"]), Some(3.0));
/// ```
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Metrics(pub(super) Vec<Metric>);

/// A metric family: all time series with the same name.
#[derive(Clone, PartialEq, Debug)]
#[non_exhaustive]
pub struct Metric {
    /// The full metric name, such as `unisono_calls_total`.
    pub name: &'static str,
    /// A one-sentence description of the metric.
    pub help: &'static str,
    /// Whether the metric is a counter, a gauge or a histogram.
    pub kind: MetricKind,
    /// One sample for each combination of label values. A histogram sample's value is its number of observations.
    pub samples: Vec<Sample>,
}

/// The Prometheus type of a [`Metric`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum MetricKind {
    /// A value that only increases while the process runs.
    Counter,
    /// A value that can increase and decrease.
    Gauge,
    /// A distribution of durations. The field aggregates all of the metric's series.
    Histogram(Histogram),
}

/// The current value of one time series of a [`Metric`].
#[derive(Clone, PartialEq, Debug)]
#[non_exhaustive]
pub struct Sample {
    /// The series' labels, as pairs of name and value.
    pub labels: Vec<(&'static str, Cow<'static, str>)>,
    /// The value: seconds, bytes or a count, as the metric's name indicates.
    pub value: f64,
    /// The buckets, if the metric is a histogram.
    pub histogram: Option<Histogram>,
}

impl Metric {
    /// The name of the family in OpenMetrics.
    pub(super) fn family(&self) -> &'static str {
        self.name.strip_suffix("_total").unwrap_or(self.name)
    }

    /// Whether a text page has this name for the family or for one of its series.
    fn uses_name(&self, name: &str) -> bool {
        let suffixes: &[&str] = match self.kind {
            MetricKind::Counter => &["", "_total"],
            MetricKind::Gauge => &[""],
            MetricKind::Histogram(_) => &["", "_bucket", "_count", "_sum"],
        };
        name.strip_prefix(self.family()).is_some_and(|suffix| suffixes.contains(&suffix))
    }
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
    /// Returns an iterator over all metrics.
    pub fn iter(&self) -> impl Iterator<Item = &Metric> {
        self.0.iter()
    }

    /// Returns the value of the series with this metric name and these label values, in label order. Returns `None` if
    /// there is no such series.
    pub fn get(&self, name: &str, labels: &[&str]) -> Option<f64> {
        let has_labels = |sample: &&Sample| sample.labels.iter().map(|(_, value)| value).eq(labels);
        self.iter().find(|metric| metric.name == name)?.samples.iter().find(has_labels).map(|sample| sample.value)
    }

    /// Adds a metric without labels, such as one of your application's metrics.
    ///
    /// The metric is a counter if its name ends with `_total`, and a gauge otherwise. The name must consist of
    /// letters, digits and `_`, and be unique even without that suffix: after `cars`, `cars_total` is refused. A
    /// refused metric is left out, and a warning is logged once.
    pub fn add(&mut self, name: &'static str, help: &'static str, value: f64) {
        self.push(name, help, vec![Sample::new(Vec::new(), value)]);
    }

    /// Adds a metric with one label, and one series for each pair of label value and metric value. The naming rules of
    /// [`add`](Self::add) apply.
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
        let new = Metric { name, help, kind, samples };
        let Some(first) = self.iter().find(|it| it.uses_name(new.family()) || new.uses_name(it.family())) else {
            return self.0.push(new);
        };
        let is_news = REFUSED_NAMES.lock().ignore_poison().insert(name);
        if is_news {
            log!(warn, ?name, first = ?first.name, "ignoring a metric whose name conflicts with another; rename it");
        }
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
