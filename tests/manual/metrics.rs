//! Writes the reference of the metrics from a node that has one of everything.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::job::{JobContext, QueueSpec};
use unisono::metrics::{Metric, MetricKind, Metrics};
use unisono::role::{RoleError, RoleResult};
use unisono::timer::Every;
use unisono::{Cluster, Lww, RoleContext, RoleSpec};

use crate::generated::check_page;
use crate::{markdown, source};

const TIMEOUT: Duration = Duration::from_secs(60);

const HEAD: &str = "# Metrics

[Metrics](../manual/metrics.md) explains how to export metrics. [Operations](../operations.md#metrics) lists the
metrics to alert on. [Troubleshooting](../manual/troubleshooting.md#abnormal-metrics) has remedies for abnormal values.

| Metric | Type | Labels | Meaning |
|---|---|---|---|
";

#[derive(Default, Serialize, Deserialize)]
struct Cart;

impl SavedEntity for Cart {
    type Key = u8;
    type Call = ();
    type Reply = ();

    async fn call(&mut self, (): (), _: &mut SavedContext<Self>) -> Result<(), RoleError> {
        Ok(())
    }
}

async fn report_hourly(context: RoleContext) -> RoleResult {
    let mut ticks = context.ticks("report", Every::new(Duration::from_secs(3_600)))?;
    while let Some(tick) = ticks.next().await {
        tick.done()?;
    }
    Ok(())
}

/// Waits until each metric has a sample, which shows its labels.
async fn metrics_with_samples() -> Metrics {
    let directory = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("manual-{}", std::process::id()));
    let seed = Cluster::builder().name("test").node("gary").port(0).start().await.unwrap();
    let builder = Cluster::builder()
        .name("test")
        .node("larry")
        .port(0)
        .peer(seed.address())
        .data_dir(&directory)
        .role_kind("reporter", report_hourly)
        .role(RoleSpec::new("reporter"))
        .saved_entity::<Cart>(EntitySpec::new("cart").shards(1))
        .job_queue(QueueSpec::new("mail").shards(1), |_: u8, _: JobContext| async { Ok(()) });
    let node = builder.start().await.unwrap();
    node.wait_converged(TIMEOUT).await.unwrap();
    node.table::<u8, Lww<u8>>("cars").unwrap().insert(&1, &1).unwrap();
    let _online = node.presence::<u8, u8>("online").unwrap();
    node.saved_entity::<Cart>("cart", &1).unwrap().call_within((), TIMEOUT).await.unwrap();
    let deadline = tokio::time::Instant::now() + TIMEOUT;
    let mut metrics = node.metrics().await.unwrap();
    while let Some(name) = first_without_sample(&metrics) {
        assert!(tokio::time::Instant::now() < deadline, "give the node what {name} needs");
        tokio::time::sleep(Duration::from_millis(50)).await;
        metrics = node.metrics().await.unwrap();
    }
    node.leave().await.unwrap();
    std::fs::remove_dir_all(directory).unwrap();
    metrics
}

fn first_without_sample(metrics: &Metrics) -> Option<&'static str> {
    Some(metrics.iter().find(|metric| metric.samples.is_empty())?.name)
}

fn row(metric: &Metric) -> String {
    let kind = match metric.kind {
        MetricKind::Counter => "counter",
        MetricKind::Histogram(_) => "histogram",
        _ => "gauge",
    };
    let labels: Vec<_> = metric.samples[0].labels.iter().map(|(label, _)| format!("`{label}`")).collect();
    format!("| `{}` | {kind} | {} | {} |\n", metric.name, labels.join(", "), markdown::cell(metric.help))
}

#[tokio::test]
async fn the_reference_has_each_metric() {
    let mut rows: Vec<_> = metrics_with_samples().await.iter().map(row).collect();
    rows.sort();
    let page = HEAD.to_owned() + &rows.concat();
    for file in ["docs/operations.md", "src/facade/troubleshooting.rs"] {
        for name in source::read(file).split('`').filter(|word| word.starts_with("unisono_")) {
            assert!(page.contains(&format!("`{name}`")), "{file} names {name}, which is no metric");
        }
    }
    check_page(&source::path("docs/reference/metrics.md"), "src/operator/metrics", &page);
}
