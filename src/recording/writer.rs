//! [`RecordingWriter`]: buffers recorded steps. A thread of its own writes them to the file, so the node never waits
//! for the disk.
//!
//! A replay cannot skip a step. So the recording ends for good at the first step that exceeds the size limit of the
//! file or of the buffer.

use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::config::RecorderConfig;
use super::file::{MAX_RECORDING_BACKLOG_BYTES, append_recording_entry};
use super::header::RECORDING_HEADER_LINE;
use super::step::{RecordedEntry, RecordedStep, RecordingEnd, extend_trace_hash};
use crate::time::Now;
use crate::util::log::log;
use crate::util::log_scope::LogScope;
use crate::util::sync::IgnorePoison as _;
use crate::util::text::Escaped;

/// Steps are written this often. A process that is killed loses those since then.
const RECORDING_FLUSH_INTERVAL: Duration = Duration::from_millis(100);
/// When this many bytes are buffered, they are written without waiting for [`RECORDING_FLUSH_INTERVAL`].
const RECORDING_FLUSH_THRESHOLD_BYTES: usize = 256 << 10;
/// The bytes of the size limit that are reserved for the end record.
const RECORDING_TRAILER_BYTES: u64 = 32;

/// The status of a node's flight recording, as returned by [`Cluster::recording`](crate::Cluster::recording).
#[doc(alias = "RecordingStatus")]
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Recording {
    /// The path of the recording file.
    pub path: PathBuf,
    /// The number of recorded steps (such as received datagrams and application writes), including those not yet
    /// written to disk.
    pub steps: u64,
    /// The size of the file in bytes, once all recorded steps are written.
    pub bytes: u64,
    /// A hash of the effects of all recorded steps. Replaying the steps yields the same hash.
    pub trace_hash: u64,
    /// Why recording stopped; `None` while the node is still recording.
    pub end: Option<RecordingEnd>,
    /// Whether the file is closed, so that nothing more will be written to it.
    pub closed: bool,
}

/// Buffers the steps of a recording for the thread that writes them.
#[derive(Debug)]
pub(crate) struct RecordingWriter {
    state: Mutex<RecordingWriterState>,
    changed: Condvar,
    is_recording: AtomicBool,
    max_bytes: u64,
    pub(super) hash_values: bool,
}

#[derive(Debug)]
struct RecordingWriterState {
    unwritten: Vec<u8>,
    recording: Recording,
}

impl RecordingWriter {
    /// Creates the file and starts the thread, which runs until the recording ends.
    pub(crate) fn create(path: PathBuf, config: &RecorderConfig) -> io::Result<Arc<Self>> {
        Self::start(super::file::create_private_file(&path)?, path, config)
    }

    pub(super) fn start(
        to: impl Write + Send + 'static,
        path: PathBuf,
        config: &RecorderConfig,
    ) -> io::Result<Arc<Self>> {
        let recording = Recording { path, bytes: RECORDING_HEADER_LINE.len() as u64, ..Recording::default() };
        let recording_writer = Arc::new(Self {
            state: Mutex::new(RecordingWriterState { unwritten: RECORDING_HEADER_LINE.into(), recording }),
            changed: Condvar::new(),
            is_recording: AtomicBool::new(true),
            max_bytes: config.max_bytes.max(1_024) - RECORDING_TRAILER_BYTES,
            hash_values: config.hash_values,
        });
        let writer = Arc::clone(&recording_writer);
        let log = LogScope::new(tracing::Span::none);
        let run = move || log.in_scope(|| writer.run_writer_thread(to));
        #[expect(clippy::disallowed_methods, reason = "a slow disk must not block the event loop")]
        std::thread::Builder::new().name("unisono-record".to_owned()).spawn(run)?;
        Ok(recording_writer)
    }

    pub(super) fn is_recording(&self) -> bool {
        self.is_recording.load(Ordering::Acquire)
    }

    pub(crate) fn status(&self) -> Recording {
        self.lock().recording.clone()
    }

    /// Adds a step, with the hash of its outcome.
    pub(super) fn append_step(&self, now: Now, step: RecordedStep, outcome: u64) {
        let state = &mut *self.lock();
        let RecordingWriterState { unwritten: waiting, recording } = state;
        if recording.end.is_some() {
            return;
        }
        let (before, hash) = (waiting.len(), extend_trace_hash(recording.trace_hash, outcome));
        append_recording_entry(waiting, &RecordedEntry { now, step, hash });
        let bytes = recording.bytes + (waiting.len() - before) as u64;
        if bytes > self.max_bytes || waiting.len() > MAX_RECORDING_BACKLOG_BYTES {
            waiting.truncate(before);
            let why = if bytes > self.max_bytes { RecordingEnd::SizeLimit } else { RecordingEnd::Backlog };
            return self.append_end_record(state, why);
        }
        (recording.steps, recording.bytes, recording.trace_hash) = (recording.steps + 1, bytes, hash);
        if before < RECORDING_FLUSH_THRESHOLD_BYTES && waiting.len() >= RECORDING_FLUSH_THRESHOLD_BYTES {
            self.changed.notify_all();
        }
    }

    /// Ends the recording, and blocks until the file is closed, for `timeout` at most.
    pub(crate) fn stop(&self, why: RecordingEnd, timeout: Duration) {
        let mut state = self.lock();
        self.append_end_record(&mut state, why);
        drop(self.changed.wait_timeout_while(state, timeout, |state| !state.recording.closed));
    }

    fn append_end_record(
        &self,
        RecordingWriterState { unwritten: waiting, recording }: &mut RecordingWriterState,
        why: RecordingEnd,
    ) {
        if recording.end.is_none() {
            let before = waiting.len();
            recording.end = Some(why.clone());
            append_recording_entry(
                waiting,
                &RecordedEntry { now: Now::default(), step: RecordedStep::End(why), hash: recording.trace_hash },
            );
            recording.bytes += (waiting.len() - before) as u64;
            self.is_recording.store(false, Ordering::Release);
            self.changed.notify_all();
        }
    }

    fn run_writer_thread(&self, to: impl Write) {
        let written = self.write_batches(to);
        let mut state = self.lock();
        if let Err(why) = written {
            state.recording.end = Some(RecordingEnd::Failed(why.to_string()));
            self.is_recording.store(false, Ordering::Release);
        }
        (state.unwritten, state.recording.closed) = (Vec::new(), true);
        let Recording { path, end, .. } = state.recording.clone();
        drop(state);
        if let Some(why) = end.filter(|why| *why != RecordingEnd::Stopped) {
            log!(warn,
                target: "unisono", path = %Escaped(path.display()),
                "the recording has stopped: {}", Escaped(&why)
            );
        }
        self.changed.notify_all();
    }

    fn write_batches(&self, mut to: impl Write) -> io::Result<()> {
        let mut batch = Vec::new();
        loop {
            let may_wait = |state: &mut RecordingWriterState| {
                state.recording.end.is_none() && state.unwritten.len() < RECORDING_FLUSH_THRESHOLD_BYTES
            };
            let waited = self.changed.wait_timeout_while(self.lock(), RECORDING_FLUSH_INTERVAL, may_wait);
            let (mut state, _) = waited.ignore_poison();
            std::mem::swap(&mut state.unwritten, &mut batch);
            let is_last = state.recording.end.is_some();
            drop(state);
            to.write_all(&batch)?;
            if is_last {
                return Ok(());
            }
            batch.clear();
            batch.shrink_to(2 * RECORDING_FLUSH_THRESHOLD_BYTES);
        }
    }

    fn lock(&self) -> MutexGuard<'_, RecordingWriterState> {
        self.state.lock().ignore_poison()
    }
}
