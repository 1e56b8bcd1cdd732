//! The text pages that Prometheus scrapes.

use std::fmt;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, text};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;

use super::data::{Metric, MetricKind, Metrics, Sample};

impl Metrics {
    /// Encodes the metrics in the OpenMetrics text format. Its content type is
    /// `application/openmetrics-text; version=1.0.0; charset=utf-8`.
    pub fn into_openmetrics(self) -> String {
        let (mut registry, mut page) = (Registry::default(), String::new());
        registry.register_collector(Box::new(PrometheusCollector(self)));
        text::encode(&mut page, &registry).expect("a string can always grow");
        page
    }

    /// Encodes the metrics in the classic Prometheus text format, which every scraper supports. Its content type is
    /// `text/plain; version=0.0.4`.
    ///
    /// # Examples
    ///
    /// ```
    /// let mut metrics = unisono::metrics::Metrics::default();
    /// metrics.add("entries_total", "Cars that came in.", 417.0);
    /// assert!(metrics.into_text().contains("entries_total 417"));
    /// ```
    pub fn into_text(self) -> String {
        let counters: Vec<&str> = self.iter().filter_map(|metric| metric.name.strip_suffix("_total")).collect();
        let open = self.into_openmetrics();
        let mut page = String::with_capacity(open.len() + 12 * counters.len());
        // In the older format, a help has plain quotes, and the description of a counter has the suffix `_total`.
        for line in open.split_inclusive('\n').filter(|line| *line != "# EOF\n") {
            let line = if line.starts_with("# HELP ") { &line.replace("\\\"", "\"") } else { line };
            match line.strip_prefix("# ").and_then(|rest| rest.split(' ').nth(1)) {
                Some(name) if counters.contains(&name) => page += &line.replacen(name, &format!("{name}_total"), 1),
                _ => page += line,
            }
        }
        page
    }
}

#[derive(Debug)]
struct PrometheusCollector(Metrics);

impl Collector for PrometheusCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        for metric @ Metric { help, kind, samples, .. } in self.0.iter().filter(|metric| !metric.samples.is_empty()) {
            let metric_type = match kind {
                MetricKind::Counter => MetricType::Counter,
                MetricKind::Gauge => MetricType::Gauge,
                MetricKind::Histogram(_) => MetricType::Histogram,
            };
            // The encoder escapes only the values of labels.
            let help = help.replace('\\', r"\\").replace('\n', r"\n").replace('"', "\\\"");
            let mut family = encoder.encode_descriptor(metric.family(), &help, None, metric_type)?;
            for sample in samples {
                if sample.labels.is_empty() {
                    encode_prometheus_sample(&mut family, kind, sample)?;
                } else {
                    encode_prometheus_sample(&mut family.encode_family(&sample.labels)?, kind, sample)?;
                }
            }
        }
        Ok(())
    }
}

fn encode_prometheus_sample(encoder: &mut MetricEncoder<'_>, kind: &MetricKind, sample: &Sample) -> fmt::Result {
    let value = sample.value;
    match kind {
        MetricKind::Counter => encoder.encode_counter::<NoLabelSet, _, f64>(&value, None),
        MetricKind::Gauge => encoder.encode_gauge(&value),
        MetricKind::Histogram(_) => {
            let histogram = sample.histogram.unwrap_or_default();
            let buckets: Vec<_> = histogram.buckets().collect();
            encoder.encode_histogram::<NoLabelSet>(histogram.sum().as_secs_f64(), histogram.count(), &buckets, None)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_help_is_escaped_as_each_format_asks() {
        let mut metrics = Metrics::default();
        metrics.add("cars_total", "In \"C:\\\",\nor out.", 1.0);
        assert_eq!(metrics.clone().into_text().lines().next(), Some(r#"# HELP cars_total In "C:\\",\nor out."#));
        assert_eq!(metrics.into_openmetrics().lines().next(), Some(r#"# HELP cars In \"C:\\\",\nor out."#));
    }
}
