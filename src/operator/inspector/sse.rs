//! Server-sent events. A reader that is slow misses events, and never holds the node up.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use serde_json::Value;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;

use super::state::{InspectorApiError, InspectorState};
use crate::util::sync::IgnorePoison as _;

/// Maximum number of live streams. Further requests get the status 503.
pub(super) const MAX_SSE_STREAMS: usize = 32;

/// The minimum and the maximum pause between two `state` events.
const MIN_SSE_STATE_PUSH_INTERVAL: Duration = Duration::from_millis(100);
const MAX_SSE_STATE_PUSH_INTERVAL: Duration = Duration::from_secs(1);

/// Sends named events to one reader.
pub(super) struct SseSender(mpsc::Sender<Event>);

impl SseSender {
    pub(super) async fn send(&self, name: &str, data: &Value) {
        // An error means that the reader has gone, which ends the stream.
        let _ = self.0.send(Event::default().event(name).data(data.to_string())).await;
    }
}

/// Runs `feed` until it ends or its reader has gone.
pub(super) fn spawn_sse_stream<F>(
    shared: &InspectorState,
    feed: impl FnOnce(SseSender) -> F,
) -> Result<Response, InspectorApiError>
where
    F: Future<Output = ()> + Send + 'static,
{
    let place = Arc::clone(&shared.stream_slots).try_acquire_owned();
    let place = place.map_err(|_| {
        InspectorApiError::unavailable(format!("the limit of {MAX_SSE_STREAMS} open live views is reached; close one"))
    })?;
    let (sender, events) = mpsc::channel(1);
    let feed = feed(SseSender(sender.clone()));
    tokio::spawn(async move {
        let _place = place;
        tokio::select! {
            () = feed => {}
            () = sender.closed() => {}
        }
    });
    let events = ReceiverStream::new(events).map(Ok::<_, Infallible>);
    // nginx would hold the events back until its buffer is full.
    Ok(([("x-accel-buffering", "no")], Sse::new(events).keep_alive(KeepAlive::default())).into_response())
}

/// Sends `event` for the events that are kept and for all later ones, and with `with_state` also `state` after each
/// change.
pub(super) fn stream_events_over_sse(
    shared: &Arc<InspectorState>,
    with_state: bool,
) -> Result<Response, InspectorApiError> {
    let (own, mut changed, mut last) =
        (Arc::clone(shared), shared.history.lock().ignore_poison().changed.subscribe(), 0);
    spawn_sse_stream(shared, |reader| async move {
        loop {
            changed.mark_unchanged();
            let (began, has_ended) = (Instant::now(), own.cluster.ended().is_some());
            let state = if with_state { Some(own.state_json().await) } else { None };
            // The state of a large cluster takes no more than a tenth of a processor.
            let pause = (began.elapsed() * 10).clamp(MIN_SSE_STATE_PUSH_INTERVAL, MAX_SSE_STATE_PUSH_INTERVAL);
            if let Some(state) = state {
                reader.send("state", &state).await;
            }
            let events = own.events_after(&mut last);
            for event in events {
                reader.send("event", &event).await;
            }
            if has_ended {
                return;
            }
            tokio::time::sleep(pause).await;
            let _ = tokio::time::timeout(MAX_SSE_STATE_PUSH_INTERVAL, changed.changed()).await;
        }
    })
}
