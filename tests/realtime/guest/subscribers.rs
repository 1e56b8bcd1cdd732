//! The span and the subscriber in which a node logs.

use std::sync::{Arc, Mutex};

use tracing::span::Id;
use tracing::{Event, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt as _;

use super::*;

/// What a subscriber has seen: `closed NAME` for spans, and `THREAD in SPAN/SPAN` for lines.
#[derive(Clone, Default, Debug)]
struct Seen(Arc<Mutex<Vec<String>>>);

impl Seen {
    fn subscriber(&self) -> impl Subscriber + for<'a> LookupSpan<'a> + use<> {
        tracing_subscriber::registry().with(self.clone())
    }

    fn has(&self, part: &str) -> bool {
        self.0.lock().unwrap().iter().any(|seen| seen.contains(part))
    }
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for Seen {
    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let spans = context.event_scope(event).into_iter().flat_map(|scope| scope.from_root());
        let spans: Vec<_> = spans.map(|span| span.name()).collect();
        let thread = std::thread::current();
        self.0.lock().unwrap().push(format!("{} in {}", thread.name().unwrap_or_default(), spans.join("/")));
    }

    fn on_close(&self, id: Id, context: Context<'_, S>) {
        self.0.lock().unwrap().push(format!("closed {}", context.span(&id).unwrap().name()));
    }
}

fn runtime_with_named_workers() -> Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(1).thread_name("worker").enable_all().build().unwrap()
}

async fn log_and_wait(context: RoleContext) -> RoleResult {
    tracing::info!("the role runs");
    context.stopped().await;
    Ok(())
}

fn start_within_a_span(seen: &Seen) {
    let runtime = runtime_with_named_workers();
    let builder = with_echo(node("larry")).monitor(MonitorConfig::default());
    let cluster = tracing::info_span!("request").in_scope(|| runtime.block_on(start(builder)));
    assert!(seen.has("closed request"), "{seen:?}");
    runtime.block_on(cluster.leave()).unwrap();
    assert!(!seen.has("in request/"), "{seen:?}");
}

#[test]
fn the_span_of_the_start_closes() {
    in_own_process(|| {
        let seen = Seen::default();
        seen.subscriber().init();
        start_within_a_span(&seen);
        assert!(seen.has("unisono in unisono"), "{seen:?}");
    });
}

#[test]
fn the_span_of_the_start_closes_if_that_of_the_node_is_filtered_out() {
    in_own_process(|| {
        let seen = Seen::default();
        seen.subscriber().with(Targets::new().with_target("realtime", tracing::Level::INFO)).init();
        start_within_a_span(&seen);
    });
}

#[test]
fn a_node_keeps_the_subscriber_of_its_starting_thread() {
    in_own_process(|| {
        let global = Seen::default();
        global.subscriber().init();
        let runtime = runtime_with_named_workers();
        for own_thread in [true, false] {
            let own = Seen::default();
            let builder =
                node("larry").own_thread(own_thread).role_kind("log", log_and_wait).role(RoleSpec::new("log"));
            let cluster = tracing::subscriber::with_default(own.subscriber(), || runtime.block_on(start(builder)));
            runtime.block_on(cluster.wait_converged(LONG)).unwrap();
            runtime.block_on(cluster.leave()).unwrap();
            assert!(own.has("worker in unisono"), "{own:?}");
            assert_eq!(own.has("unisono in unisono"), own_thread, "{own:?}");
            drop(cluster);
            wait_until("the span of the node closes", || own.has("closed unisono"));
        }
        assert!(!global.has(""), "{global:?}");
    });
}

#[test]
fn a_global_subscriber_that_comes_later_gets_the_lines() {
    in_own_process(|| {
        single_threaded().block_on(async {
            let cluster = start(node("larry")).await;
            let seen = Seen::default();
            seen.subscriber().init();
            cluster.leave().await.unwrap();
            assert!(seen.has("unisono in"), "{seen:?}");
        });
    });
}

#[cfg(feature = "storage")]
#[test]
fn a_subscriber_that_panics_at_each_line_costs_no_write() {
    use tracing_subscriber::fmt::format::FmtSpan;

    let cars = |node: &Cluster| node.table::<u32, Lww<u32>>(unisono::TableConfig::new("cars").durable()).unwrap();
    let write_last = move |context: RoleContext| async move {
        context.stopped().await;
        Ok(cars(context.cluster()).insert(&1, &1)?)
    };
    in_own_process(|| {
        let closed_pipe = || -> std::io::Sink { std::panic::resume_unwind(Box::new("broken pipe")) };
        let log = tracing_subscriber::fmt().with_max_level(tracing::Level::TRACE).with_span_events(FmtSpan::FULL);
        log.with_writer(closed_pipe).init();
        let directory = crate::support::scratch::ScratchDir::new("closed-pipe");
        single_threaded().block_on(async {
            let builder = with_echo(node("larry")).role_kind("last", write_last).role(RoleSpec::new("last"));
            let larry = start(builder.data_dir(&*directory)).await;
            let gary = join_echo("gary", larry.address()).await;
            larry.leave().await.unwrap();
            assert_eq!((cars(&gary).get(&1), gary.ended()), (Some(1), None));
        });
    });
}
