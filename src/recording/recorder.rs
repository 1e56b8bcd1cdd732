//! [`Recorder`]: stands between the driver and an engine. It passes the engine's inputs, and the writes to its store,
//! to a [`RecordingWriter`].

use std::collections::vec_deque;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use super::describe::describe_recorded_step;
use super::step::{RecordedStep, RecordingEnd, hash_store_digest, run_input_and_hash_outputs};
use super::writer::RecordingWriter;
use crate::engine::{Engine, Input, Output};
use crate::store::{Digest, Journal, JournalWrite};
use crate::time::Now;

/// How long a node that has ended waits for the disk, because its process may end next.
const RECORDING_FINAL_FLUSH_TIMEOUT: Duration = Duration::from_millis(250);

/// An engine with its recorder.
pub(crate) struct EngineWithRecorder {
    pub(crate) engine: Engine,
    pub(crate) recorder: Recorder,
}

/// Records one run, or by default nothing. The recording ends when this is dropped.
#[derive(Debug, Default)]
pub(crate) struct Recorder(Option<Arc<RecorderState>>);

#[derive(Debug)]
struct RecorderState {
    writer: Arc<RecordingWriter>,
    /// The salt of hashed values. A file with hashed values does not contain it, so that a reader cannot check a
    /// guessed value.
    salt: u64,
}

impl Recorder {
    /// The engine must have had no input, and its store no write.
    pub(crate) fn start(recording_writer: Option<Arc<RecordingWriter>>, engine: &Engine) -> Self {
        Self(recording_writer.map(|recording_writer| {
            let (now, config, subnets) = engine.construction_parameters();
            let hash_seed = engine.store().hash_seed();
            let steps = Arc::new(RecorderState { writer: recording_writer, salt: hash_seed });
            steps.record_step(
                now,
                RecordedStep::Boot { config: Box::new(config), subnets, hash_seed },
                0,
                vec_deque::Iter::default(),
            );
            engine.store().set_journal(Some(Arc::clone(&steps) as _));
            steps
        }))
    }

    /// Lets the engine handle an input.
    pub(crate) fn run_and_record_input(&self, engine: &mut Engine, now: Now, input: Input) {
        let Some(steps) = self.0.as_ref().filter(|steps| steps.is_recording()) else {
            return engine.handle(now, input);
        };
        let (store, earlier) = (Arc::clone(engine.store()), engine.pending_outputs().len());
        let turn = store.begin_engine_input(None);
        let outcome = run_input_and_hash_outputs(engine, now, input.clone());
        let step = RecordedStep::Input { input, observed: turn.take_recorded_reads() };
        steps.record_step(now, step, *outcome.as_ref().unwrap_or(&0), engine.pending_outputs().range(earlier..));
        if let Err(panic) = outcome {
            steps.writer.stop(RecordingEnd::Panicked, RECORDING_FINAL_FLUSH_TIMEOUT);
            std::panic::resume_unwind(panic);
        }
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        if let Some(steps) = &self.0 {
            steps.writer.stop(RecordingEnd::Stopped, RECORDING_FINAL_FLUSH_TIMEOUT);
        }
    }
}

impl RecorderState {
    fn record_step(&self, now: Now, step: RecordedStep, outcome: u64, outputs: vec_deque::Iter<'_, Output>) {
        if !self.writer.hash_values {
            return self.writer.append_step(now, step, outcome);
        }
        let what = describe_recorded_step(&step, |bytes| {
            let mut hasher = DefaultHasher::new();
            (self.salt, bytes).hash(&mut hasher);
            format!("#{:016x}", hasher.finish())
        });
        let event = |output: &Output| if let Output::Event(event) = output { Some(event.to_string()) } else { None };
        // The outcome is left out: it is a hash of values without a salt.
        self.writer.append_step(now, RecordedStep::Hashed { what, events: outputs.filter_map(event).collect() }, 0);
    }
}

impl Journal for RecorderState {
    fn is_recording(&self) -> bool {
        self.writer.is_recording()
    }

    fn on_write(&self, now: Now, written: JournalWrite, after: Digest) {
        self.record_step(now, RecordedStep::Written(written), hash_store_digest(after), vec_deque::Iter::default());
    }
}
