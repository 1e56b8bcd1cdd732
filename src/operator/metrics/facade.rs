//! Gives the metrics to the recorder of the crate `metrics`.

use std::collections::BTreeSet;
use std::time::Duration;

use ::metrics::{Label, counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram};

use super::data::{Metric, MetricKind, Metrics, Sample};
use crate::cluster::handle::Cluster;

/// The value that is recorded for a duration in the unbounded last bucket of a histogram, in seconds.
const LAST_HISTOGRAM_BUCKET_SECONDS: f64 = 60.0;

/// # Exporting to the `metrics` crate
impl Cluster {
    /// Returns a future that reports this node's [metrics](crate::metrics) to the `metrics` crate's recorder every
    /// `interval`, until the node stops.
    ///
    /// Spawn the future. It does not keep the node running.
    ///
    /// The `metrics` crate supports only integer counters and individual histogram samples. So counters of seconds are
    /// rounded down, and a duration is recorded as the upper bound of its bucket. A gauge is set to 0 when its role or
    /// table no longer exists, or when the node has stopped.
    ///
    /// # Cancel safety
    ///
    /// The future can be dropped at any time, which stops the reporting.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # fn f(cluster: unisono::Cluster) {
    /// tokio::spawn(cluster.export_metrics(std::time::Duration::from_secs(5)));
    /// # }
    /// ```
    pub fn export_metrics(&self, interval: Duration) -> impl Future<Output = ()> + Send + use<> {
        let (cluster, mut before) = (self.clone_non_owning(), Metrics::default());
        async move {
            let gone = cluster.node.context.node_gone_signal();
            while !gone.get() {
                if let Ok(now) = cluster.metrics().await {
                    export_all_metrics(&now, &before);
                    before = now;
                }
                let _ = tokio::time::timeout(interval, gone.wait_for(|gone| *gone)).await;
            }
            export_all_metrics(&Metrics::default(), &before);
        }
    }
}

fn to_metrics_crate_labels(sample: &Sample) -> Vec<Label> {
    sample.labels.iter().map(|(name, value)| Label::new(*name, value.clone())).collect()
}

fn export_all_metrics(now: &Metrics, before: &Metrics) {
    for metric in now.iter() {
        export_metric(metric, before.iter().find(|former| former.name == metric.name));
    }
    for former in before.iter().filter(|former| former.kind == MetricKind::Gauge) {
        let present = now.iter().filter(|metric| metric.name == former.name).flat_map(|metric| &metric.samples);
        let present: BTreeSet<_> = present.map(|sample| &sample.labels).collect();
        for gone in former.samples.iter().filter(|sample| !present.contains(&sample.labels)) {
            gauge!(former.name, to_metrics_crate_labels(gone)).set(0.0);
        }
    }
}

#[expect(clippy::cast_possible_truncation, reason = "counters of the facade are whole numbers")]
fn export_metric(&Metric { name, help, kind, ref samples }: &Metric, before: Option<&Metric>) {
    match kind {
        MetricKind::Counter => {
            describe_counter!(name, help);
            samples
                .iter()
                .for_each(|sample| counter!(name, to_metrics_crate_labels(sample)).absolute(sample.value as u64));
        }
        MetricKind::Gauge => {
            describe_gauge!(name, help);
            samples.iter().for_each(|sample| gauge!(name, to_metrics_crate_labels(sample)).set(sample.value));
        }
        MetricKind::Histogram(_) => {
            describe_histogram!(name, help);
            for sample in samples {
                let former =
                    before.and_then(|before| before.samples.iter().find(|former| former.labels == sample.labels));
                export_histogram(name, sample, former);
            }
        }
    }
}

#[expect(clippy::cast_possible_truncation, reason = "the count of one interval is small")]
fn export_histogram(name: &'static str, sample: &Sample, former: Option<&Sample>) {
    let now = sample.histogram.unwrap_or_default();
    let before = former.and_then(|former| former.histogram).unwrap_or_default();
    let series = histogram!(name, to_metrics_crate_labels(sample));
    for ((bound, count), (_, former)) in now.buckets().zip(before.buckets()) {
        series.record_many(bound.min(LAST_HISTOGRAM_BUCKET_SECONDS), (count - former) as usize);
    }
}
