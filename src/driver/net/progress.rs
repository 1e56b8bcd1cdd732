//! Tells the engine that a frame is slow, and not stuck.

use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::engine::{FRAME_PROGRESS_INTERVAL, Input, StreamId};

/// Watches one direction of a stream. The default reports nothing.
#[derive(Default)]
pub(in crate::driver) struct FrameProgress {
    report_to: Option<(StreamId, mpsc::Sender<Input>)>,
    /// When the present frame began, or was last reported.
    since: Option<Instant>,
}

impl FrameProgress {
    pub(super) fn new(stream: StreamId, inbox: mpsc::Sender<Input>) -> Self {
        Self { report_to: Some((stream, inbox)), since: None }
    }

    /// A frame has begun, or more of its bytes have passed.
    pub(super) fn on_bytes(&mut self) {
        let Some((stream, inbox)) = &self.report_to else { return };
        let now = Instant::now();
        if now - *self.since.get_or_insert(now) >= FRAME_PROGRESS_INTERVAL {
            self.since = Some(now);
            // If the inbox is full, the next report will do.
            let _ = inbox.try_send(Input::FrameProgress { stream: *stream });
        }
    }

    pub(super) fn on_frame_end(&mut self) {
        self.since = None;
    }
}
