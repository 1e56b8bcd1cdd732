//! The flight recorder on real nodes.

use std::time::{Duration, Instant};

use unisono::recorder::{RecordingEnd, replay};
use unisono::server::{ServerConfig, ServerContext, ServerResult};
use unisono::{Cluster, DistrServer, Lww};

use crate::support::scratch::ScratchDir;
use crate::workloads::LONG;
use crate::workloads::recorder::{exercise_store_and_gauges, with_gate};

struct Visits;

impl DistrServer for Visits {
    type Call = ();
    type Reply = ();
    type Cast = ();
    type Key = String;
    type Value = Lww<u64>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("visits")
    }

    async fn handle_call(&mut self, (): (), _: &ServerContext<Self>) -> ServerResult<()> {
        Ok(())
    }
}

/// Ends a recording, requires that it replays to its hash, and returns its steps as text.
async fn stop_and_replay(node: &Cluster) -> String {
    let (recording, mut text) = (node.stop_recording().await.unwrap(), String::new());
    let replayed = replay(&recording.path, |step| text += &format!("{step}\n")).unwrap();
    assert_eq!((replayed.steps, replayed.trace_hash), (recording.steps, recording.trace_hash));
    assert_eq!((replayed.node.as_ref(), replayed.end), (Some(node.node()), Some(RecordingEnd::Stopped)));
    text
}

#[tokio::test]
async fn real_nodes_with_writers_on_several_threads_replay() {
    let scratch = ScratchDir::new("writers");
    let builder = |name| with_gate(Cluster::builder().name("test")).node(name).port(0).record(scratch.join("{node}"));
    let larry = builder("larry").start().await.unwrap();
    larry.wait_ready(LONG).await.unwrap();
    let gary = builder("gary").peer(larry.address()).start().await.unwrap();
    gary.wait_ready(LONG).await.unwrap();
    larry.serve(|| Visits).unwrap().call_within((), LONG).await.unwrap();
    // The engine reads gauges and schemas and runs keepers once a second.
    let end = Instant::now() + Duration::from_millis(2_200);
    let writers = [&larry, &larry, &larry, &gary, &gary].map(Cluster::clone).map(|node| {
        tokio::task::spawn_blocking(move || {
            for round in (0..).take_while(|round| *round < 10 || Instant::now() < end) {
                exercise_store_and_gauges(&node, round);
                // Limits the size of the file.
                std::thread::sleep(Duration::from_millis(2));
            }
        })
    });
    for writer in writers {
        writer.await.unwrap();
    }
    larry.stats().await.unwrap();
    stop_and_replay(&gary).await;
    let text = stop_and_replay(&larry).await;
    for step in ["puts local/", "removes cars/", "puts counts|", "puts sets|", "puts @", "draws a stamp", "StartRole"] {
        assert!(text.contains(step), "{step}");
    }
    exercise_store_and_gauges(&larry, 0);
    #[cfg(unix)]
    assert_eq!(std::os::unix::fs::MetadataExt::mode(&scratch.join("larry").metadata().unwrap()) & 0o777, 0o600);
}
