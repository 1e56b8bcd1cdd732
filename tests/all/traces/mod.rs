//! The spans of messages, with the SDK of OpenTelemetry. The suite `realtime` has them on processes, with OTLP.

mod limits;
mod office;
mod spans;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use opentelemetry::trace::{SpanId, SpanKind, Status, TracerProvider as _};
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::trace::{Sampler, SdkTracerProvider, SpanData, SpanExporter};
use tracing::subscriber::NoSubscriber;
use tracing::{Dispatch, Instrument as _, info_span};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt as _;
use unisono::testkit::TestCluster;

use self::office::*;
use crate::workloads::{LONG, SECOND};

/// The spans that have ended.
#[derive(Clone, Debug, Default)]
struct Exported(Arc<Mutex<Vec<SpanData>>>);

impl SpanExporter for Exported {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        self.0.lock().unwrap().extend(batch);
        Ok(())
    }
}

impl Exported {
    /// Without those of the nodes themselves.
    fn all(&self) -> Vec<SpanData> {
        self.0.lock().unwrap().iter().filter(|span| span.name != "unisono").cloned().collect()
    }

    #[track_caller]
    fn only(&self, name: &str, kind: &SpanKind) -> SpanData {
        let mut found = self.all();
        found.retain(|span| span.name == name && span.span_kind == *kind);
        assert_eq!(found.len(), 1, "{name}: {:#?}", self.trees());
        found.remove(0)
    }

    /// Each trace as text: `parent(child, child)`.
    fn trees(&self) -> Vec<String> {
        subtrees(&self.all(), SpanId::INVALID)
    }
}

fn subtrees(spans: &[SpanData], parent: SpanId) -> Vec<String> {
    let mut trees = Vec::new();
    for span in spans.iter().filter(|span| span.parent_span_id == parent) {
        let prefix = match span.span_kind {
            SpanKind::Client => "call ",
            SpanKind::Server => "serve ",
            _ => "",
        };
        let children = subtrees(spans, span.span_context.span_id());
        let children = if children.is_empty() { String::new() } else { format!("({})", children.join(", ")) };
        trees.push(format!("{prefix}{}{children}", span.name));
    }
    trees.sort();
    trees
}

fn attribute(span: &SpanData, key: &str) -> Option<String> {
    span.attributes.iter().find(|pair| pair.key.as_str() == key).map(|pair| pair.value.to_string())
}

fn traced(story: impl AsyncFnOnce(&TestCluster, &Exported)) {
    traced_with(Sampler::AlwaysOn, LevelFilter::INFO, story);
}

/// `level` is that of the target `unisono`.
fn traced_with(sampler: Sampler, level: LevelFilter, story: impl AsyncFnOnce(&TestCluster, &Exported)) {
    let exported = Exported::default();
    let sampler = Sampler::ParentBased(Box::new(sampler));
    let provider = SdkTracerProvider::builder().with_sampler(sampler).with_simple_exporter(exported.clone()).build();
    let filter = Targets::new().with_default(LevelFilter::INFO).with_target("unisono", level);
    let layer = tracing_opentelemetry::layer().with_tracer(provider.tracer("test"));
    // With a single subscriber, `tracing` disables a span for all threads if a thread without one opens it first.
    let _second = Dispatch::new(NoSubscriber::new());
    let _default = tracing::subscriber::set_default(tracing_subscriber::registry().with(filter).with(layer));
    TestCluster::run(1, |cluster| async move { story(&cluster, &exported).await });
}

/// Runs within a span `request`, and then lets all messages arrive.
async fn in_request<T>(work: impl Future<Output = T>) -> T {
    let result = work.instrument(info_span!("request")).await;
    tokio::time::sleep(SECOND).await;
    result
}
