//! The metrics follow what happens.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use ::metrics::{Counter, Gauge, Histogram, HistogramFn, Key, KeyName, Metadata, Recorder, SharedString, Unit};
use unisono::testkit::Skew;
use unisono::testkit::{NetworkRule, TestCluster};

use super::*;

const SECOND: Duration = Duration::from_secs(1);
const NAMES: [&str; 3] = ["larry", "gary", "harry"];

/// The value of a series: its name without the prefix, and the values of its labels.
async fn read(node: &Cluster, series: &str) -> f64 {
    let words: Vec<_> = series.split(' ').collect();
    node.metrics().await.unwrap().get(&format!("unisono_{}", words[0]), &words[1..]).expect(series)
}

async fn expect(node: &Cluster, values: &[(&str, u32)]) {
    for (series, value) in values {
        assert_eq!(read(node, series).await, f64::from(*value), "{series}");
    }
}

#[test]
fn a_split_and_its_end_are_counted() {
    TestCluster::run(1, |cluster| async move {
        let harry = cluster.start("harry", with_gate).await.unwrap();
        cluster.settle().await.unwrap();
        let [larry, _gary] = cluster.start_all(["larry", "gary"], with_gate).await.unwrap();
        cluster.settle().await.unwrap();
        expect(&larry, &[("members alive", 3), ("agreed", 1), ("phase clustered", 1), ("probes_failed_total", 0)])
            .await;
        let (before, table) = (read(&larry, "convergence_seconds").await, cars(&larry));
        let split = cluster.partition(&[&["larry", "gary"], &["harry"]]);
        cars(&harry).insert("ABC 123", &2).unwrap();
        cluster.advance(5 * SECOND).await;
        ["ABC 123", "XYZ 789"].into_iter().for_each(|plate| table.insert(plate, &1).unwrap());
        table.remove("XYZ 789").unwrap();
        expect(&larry, &[("members down", 1), ("member_events_total down", 1), ("role_takeover_seconds", 1)]).await;
        expect(&larry, &[("role_running gate", 1), ("table_rows cars", 1), ("table_tombstones cars", 1)]).await;
        assert!(read(&harry, "probes_failed_total").await > 0.0);
        split.heal();
        cluster.advance(30 * SECOND).await;
        expect(&larry, &[("member_events_total rejoined", 1), ("table_tombstones cars", 0)]).await;
        assert!(read(&larry, "convergence_seconds").await >= before + 2.0);
        for series in
            ["role_overlap_seconds_total", "probe_rtt_seconds", "datagrams_total received rows", "streams_open"]
        {
            assert!(read(&larry, series).await > 0.0, "{series}");
        }
    });
}

#[test]
fn calls_conflicts_clocks_and_lag_are_measured() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, _harry] = cluster.start_all(NAMES, with_gate).await.unwrap();
        cluster.settle().await.unwrap();
        for handler in ["echo", "echo", "none"] {
            let _ = larry.on_node(gary.node()).call::<u8, u8>(handler, &1).await;
        }
        expect(&larry, &[("calls_total ok", 2), ("calls_total error", 1), ("call_seconds", 3)]).await;
        [&larry, &gary].into_iter().for_each(|node| cars(node).insert("ABC 123", &1).unwrap());
        cluster.advance(5 * SECOND).await;
        assert_eq!(read(&larry, "table_conflicts_total").await + read(&gary, "table_conflicts_total").await, 1.0);
        expect(&larry, &[("replication_lag_seconds", 0)]).await;
        // This row fits no datagram.
        let no_streams = cluster.network().add(NetworkRule::no_streams());
        larry.table::<u8, Lww<String>>("notes").unwrap().insert(&1, &"x".repeat(5_000)).unwrap();
        cluster.set_skew("gary", Skew::from_millis(60_000));
        cluster.advance(20 * SECOND).await;
        assert!((15.0..=20.0).contains(&read(&larry, "replication_lag_seconds").await));
        assert!((read(&gary, "clock_offset_seconds").await - 60.0).abs() < 0.1);
        drop(no_streams);
        cluster.advance(20 * SECOND).await;
        expect(&larry, &[("replication_lag_seconds", 0)]).await;
    });
}

#[test]
fn labels_are_bounded_and_escaped() {
    TestCluster::run(1, |cluster| async move {
        let roles =
            |builder| (0..1_200).map(|number| RoleSpec::new(format!("r\"{number}"))).fold(builder, Builder::role);
        let larry = cluster.start("larry", roles).await.unwrap();
        larry.wait_converged(TIMEOUT).await.unwrap();
        expect(&larry, &[("role_wanted (other)", 200)]).await;
        let metrics = larry.metrics().await.unwrap();
        let (text, open) = (metrics.clone().into_text(), metrics.into_openmetrics());
        assert_eq!(text.matches("\nunisono_role_wanted{role=\"r\\\"").count(), 1_000);
        assert!(text.contains("# TYPE unisono_calls_total counter\n") && text.contains("_bucket{le=\"+Inf\"}"));
        assert!(open.contains("# TYPE unisono_calls counter\n") && open.ends_with("# EOF\n"));
    });
}

/// Keeps counters, the bits of gauges, and the counts of histograms.
#[derive(Default)]
struct Exporter(Mutex<BTreeMap<String, Arc<AtomicU64>>>);

struct Counted(Arc<AtomicU64>);

impl HistogramFn for Counted {
    fn record(&self, _: f64) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

impl Exporter {
    fn cell(&self, key: &Key) -> Arc<AtomicU64> {
        let series = key.labels().fold(key.name().to_owned(), |series, label| series + " " + label.value());
        Arc::clone(self.0.lock().unwrap().entry(series).or_default())
    }
}

impl Recorder for Exporter {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        Counter::from_arc(self.cell(key))
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::from_arc(self.cell(key))
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::from_arc(Arc::new(Counted(self.cell(key))))
    }
}

#[tokio::test(start_paused = true)]
async fn the_facade_gets_each_value_once() {
    let (exporter, cluster) = (Exporter::default(), TestCluster::new(1));
    let _default = ::metrics::set_default_local_recorder(&exporter);
    let value = |series: &str| exporter.0.lock().unwrap()[&format!("unisono_{series}")].load(Ordering::Relaxed);
    let larry = cluster.start("larry", with_gate).await.unwrap();
    let export = tokio::spawn(larry.export_metrics(SECOND));
    cluster.settle().await.unwrap();
    larry.on_node(larry.node()).call::<u8, u8>("echo", &1).await.unwrap();
    cluster.advance(5 * SECOND).await;
    assert_eq!(["calls_total ok", "call_seconds", "role_running gate"].map(value), [1, 1, 1_f64.to_bits()]);
    larry.leave().await.unwrap();
    export.await.unwrap();
    assert_eq!(["calls_total ok", "role_running gate"].map(value), [1, 0]);
}

#[tokio::test(start_paused = true)]
async fn calls_are_timed_by_endpoint_within_a_bound() {
    let cluster = TestCluster::new(1);
    let larry = cluster.start("larry", with_gate).await.unwrap();
    cluster.settle().await.unwrap();
    let here = larry.on_node(larry.node());
    for number in 0..100 {
        here.call::<(), ()>(&format!("missing {number}"), &()).await.unwrap_err();
    }
    for number in 0..40 {
        let name = format!("\"{number}\"\n");
        larry.add_handler(&name, |(), _| async {}).unwrap();
        here.call::<(), ()>(&name, &()).await.unwrap();
    }
    let metrics = larry.metrics().await.unwrap();
    let name = "unisono_endpoint_call_seconds";
    assert_eq!(metrics.iter().find(|metric| metric.name == name).unwrap().samples.len(), 33);
    assert_eq!(metrics.get(name, &["(other)", "(other)"]), Some(108.0));
    assert_eq!(metrics.get("unisono_call_seconds", &[]), Some(140.0));
    assert!(metrics.into_text().contains(r#"unisono_endpoint_call_seconds_count{kind="handler",name="\"7\"\n"} 1"#));
}

#[tokio::test]
async fn a_second_family_of_one_name_is_refused() {
    let larry = Cluster::builder().name("test").port(0).start().await.unwrap();
    let own = larry.metrics().await.unwrap();
    let histogram = own.iter().find(|it| matches!(it.kind, unisono::metrics::MetricKind::Histogram(_))).unwrap();
    let series = format!("{}_count", histogram.name).leak();
    let pairs = [["cars", "cars_total"], ["cars_total", "cars"], ["cars", "cars"], ["cars_total", "cars_total_total"]];
    for [first, second] in pairs {
        let mut metrics = own.clone();
        metrics.add(first, "First.", 1.0);
        metrics.add("cars_count", "No histogram has this name.", 1.0);
        assert_eq!(metrics.iter().count(), own.iter().count() + 2);
        let page = metrics.clone().into_openmetrics();
        metrics.add(second, "Second.", 2.0);
        metrics.add_by(second, "Second.", "deck", [("north", 2.0)]);
        metrics.add(series, "A series of the histogram.", 2.0);
        assert_eq!(metrics.into_openmetrics(), page);
    }
}
