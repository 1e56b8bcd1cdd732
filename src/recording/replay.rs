//! Repeats a recorded run with a fresh engine, and compares the trace hash after each step.

use std::fmt;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;

use serde::Serialize;

use super::describe::{describe_recorded_step, format_wall_time, in_words};
use super::file::RecordingReadError;
use super::header::RecordingHeader;
use super::step::{
    RecordedEntry, RecordedStep, RecordingEnd, extend_trace_hash, hash_store_digest, run_input_and_hash_outputs,
};
use crate::engine::Engine;
use crate::id::NodeId;
use crate::store::{Store, StoreConfig};
use crate::time::Now;
use crate::time::WallTime;
use crate::util::text::Escaped;

/// The error for a replayed step whose outputs differ from the recorded outputs.
///
/// Either unisono's protocol code has changed since the recording, or that code depends on something other than its
/// inputs.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("step {step} ({record}) produced outputs that differ from the recording: {outputs:?}")]
#[non_exhaustive]
pub struct Diverged {
    /// The zero-based index of the step that diverged.
    pub step: usize,
    /// A description of the recorded step.
    pub record: String,
    /// Descriptions of the outputs that the step produced in this replay.
    pub outputs: Vec<String>,
    /// The unisono version and file format of the recording, as in `0.1.0 (format 1)`; `None` for a simulator trace.
    pub recorded_by: Option<String>,
    /// The number of later steps that [`replay`] passed to its callback without executing them.
    pub listed: u64,
}

/// The error returned when [`replay`] cannot replay a recording to its end.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReplayError {
    /// The recording file cannot be read.
    #[error("the recording cannot be read: {0}; check its path, and run as the same user as the node")]
    Io(#[from] io::Error),
    /// The file is not a recording, or uses the format of a newer version.
    #[error(
        "the file is not a recording that this version can read: it begins with {first_line:?}; use the version that \
         recorded it"
    )]
    NotARecording {
        /// The start of the file's first line. In a recording, that line names the version that wrote it.
        first_line: String,
    },
    /// The recording is corrupt: a record cannot be decoded.
    #[error("the recording is damaged after {steps} steps; copy the file again")]
    Damaged {
        /// The number of steps replayed before the corrupt record.
        steps: u64,
    },
    /// A step's outputs differed from the recording. Later steps were passed to the callback, but not executed.
    #[error(
        "{0}; version {version} recorded the file, and either this engine behaves differently or the file was changed; \
         the {listed} later steps were listed but not replayed; to replay them, use an unchanged file and the build \
         that recorded it",
        version = .0.recorded_by.as_deref().unwrap_or("unknown"),
        listed = .0.listed
    )]
    Diverged(Diverged),
    /// The recording has [hashed values](crate::config::RecorderConfig::hash_values), so its steps were passed to the
    /// callback, but not executed.
    #[error("{steps} steps were listed but not replayed, because values are hashed; record without hash_values")]
    Hashed {
        /// The number of steps listed.
        steps: u64,
    },
}

/// One step of a [`replay`]: the node's startup, an input such as a datagram, or an application write.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[non_exhaustive]
pub struct ReplayedStep {
    /// The zero-based index of the step.
    pub number: u64,
    /// When the step happened, according to the recorded node's wall clock.
    #[serde(rename = "at_ms")]
    pub at: WallTime,
    /// A human-readable description of the step. Shows the first 64 bytes of keys and values.
    pub what: String,
    /// Human-readable descriptions of what the node did in response to the step.
    pub outputs: Vec<String>,
    /// Whether an earlier step [diverged](Diverged). If so, this step was not replayed and has no outputs.
    pub after_divergence: bool,
}

/// The summary of a successful [`replay`], in which every step produced the same outputs as in the recorded run.
#[doc(alias = "ReplaySummary")]
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Replayed {
    /// The name of the recorded node; `None` if the file ends before the first step.
    pub node: Option<NodeId>,
    /// The number of steps replayed.
    pub steps: u64,
    /// A hash of the effects of all steps, for comparing runs. It covers outputs, timer deadlines and digests of the
    /// stored data.
    pub trace_hash: u64,
    /// Why recording stopped; `None` if the file is truncated, because the process was killed or is still running, or
    /// its disk failed.
    pub end: Option<RecordingEnd>,
}

/// Replays a recorded run, and calls `each` after every step, including a step that diverges from the recording.
///
/// Recordings from all earlier versions can be read. After the first diverging step, the remaining steps are only
/// listed: `each` receives them without outputs, up to the end of the file or a corrupt record. A truncated file is
/// replayed as far as it goes.
///
/// This function blocks the calling thread. It uses neither the network nor application code, and needs as much memory
/// as the node did. See [`recorder`](crate::recorder) for an example.
///
/// # Errors
///
/// Returns [`ReplayError::Diverged`] with the first step whose outputs differ. Returns another [`ReplayError`] if the
/// file is unreadable, corrupt, not a supported recording, or has hashed values.
pub fn replay(path: impl AsRef<Path>, mut each: impl FnMut(&ReplayedStep)) -> Result<Replayed, ReplayError> {
    replay_from_reader(BufReader::new(File::open(path)?), &mut each)
}

/// Generic, so that only a program that replays compiles the decoders of all inputs.
pub(super) fn replay_from_reader(
    mut from: impl BufRead,
    each: &mut dyn FnMut(&ReplayedStep),
) -> Result<Replayed, ReplayError> {
    let mut first_line = Vec::new();
    (&mut from).take(80).read_until(b'\n', &mut first_line)?;
    let first_line = String::from_utf8_lossy(&first_line);
    let Some(header) = RecordingHeader::parse(&first_line) else {
        return Err(ReplayError::NotARecording { first_line: first_line.trim().to_owned() });
    };
    let mut run = ReplayState::default();
    loop {
        let number = run.replayed.steps;
        let RecordedEntry { now, step, hash } = match header.read_entry(&mut from) {
            Ok(Some(entry)) => entry,
            Ok(None) | Err(RecordingReadError::Truncated) => break,
            Err(RecordingReadError::Io(error)) => return Err(error.into()),
            Err(RecordingReadError::Damaged) => return Err(ReplayError::Damaged { steps: number }),
        };
        if let (RecordedStep::End(why), true) = (&step, hash == run.replayed.trace_hash) {
            run.replayed.end = Some(why.clone());
            break;
        }
        let what = describe_recorded_step(&step, preview_bytes);
        // Engine and store trust their configuration and their writes, so a damaged file can make them panic.
        let done = catch_unwind(AssertUnwindSafe(|| run.replay_step(now, step))).ok().flatten();
        let (outcome, outputs) = done.ok_or(ReplayError::Damaged { steps: number })?;
        let at = WallTime::from_millis(now.wall_ms);
        let step = ReplayedStep { number, at, what, outputs, after_divergence: false };
        each(&step);
        (run.replayed.steps, run.replayed.trace_hash) =
            (number + 1, extend_trace_hash(run.replayed.trace_hash, outcome));
        if run.replayed.trace_hash != hash {
            return Err(ReplayError::Diverged(Diverged {
                step: usize::try_from(number).unwrap_or(usize::MAX),
                record: step.what,
                outputs: step.outputs,
                recorded_by: Some(header.to_string()),
                listed: list_steps_after_divergence(&header, from, number + 1, each)?,
            }));
        }
    }
    if run.is_hashed { Err(ReplayError::Hashed { steps: run.replayed.steps }) } else { Ok(run.replayed) }
}

/// Lists the remaining steps, from the number `first` on, and returns how many they are. The other nodes answered the
/// recorded outputs, so what this engine would do with their answers means nothing.
fn list_steps_after_divergence(
    header: &RecordingHeader,
    mut from: impl BufRead,
    first: u64,
    each: &mut dyn FnMut(&ReplayedStep),
) -> io::Result<u64> {
    let mut number = first;
    loop {
        match header.read_entry(&mut from) {
            Ok(Some(RecordedEntry { now, step, .. })) if !matches!(step, RecordedStep::End(_)) => {
                let (at, what) = (WallTime::from_millis(now.wall_ms), describe_recorded_step(&step, preview_bytes));
                each(&ReplayedStep { number, at, what, outputs: Vec::new(), after_divergence: true });
                number += 1;
            }
            Err(RecordingReadError::Io(error)) => return Err(error),
            _ => return Ok(number - first),
        }
    }
}

fn preview_bytes(bytes: &[u8]) -> String {
    let (shown, rest) = bytes.split_at(bytes.len().min(64));
    format!("{}{}", shown.escape_ascii(), if rest.is_empty() { "" } else { "…" })
}

#[derive(Default)]
struct ReplayState {
    engine: Option<Engine>,
    replayed: Replayed,
    is_hashed: bool,
}

impl ReplayState {
    /// Returns the outcome and the outputs; `None` if the step cannot stand at this place of a recording.
    fn replay_step(&mut self, now: Now, step: RecordedStep) -> Option<(u64, Vec<String>)> {
        let outcome = match (step, &mut self.engine) {
            (RecordedStep::Boot { config, subnets, hash_seed }, None) => {
                self.replayed.node = Some(config.identity.node.clone());
                let store = Arc::new(Store::new(StoreConfig::new(config.identity.replica, hash_seed)));
                let engine = self.engine.insert(Engine::new(now, *config, store));
                engine.set_subnets(subnets);
                engine.store().set_journal(None);
                0
            }
            (RecordedStep::Input { input, observed }, Some(engine)) => {
                let store = Arc::clone(engine.store());
                let _turn = store.begin_engine_input(Some(observed));
                let Ok(outcome) = run_input_and_hash_outputs(engine, now, input) else {
                    return Some((0, vec!["panics".to_owned()]));
                };
                outcome
            }
            (RecordedStep::Written(written), Some(engine)) => {
                hash_store_digest(engine.store().replay_write(now, &written))
            }
            (RecordedStep::Hashed { events, .. }, None) => {
                self.is_hashed = true;
                return Some((0, events));
            }
            _ => return None,
        };
        let engine = self.engine.as_mut()?;
        Some((outcome, in_words(&std::iter::from_fn(|| engine.poll_output()).collect::<Vec<_>>())))
    }
}

/// Formats the step as one line, followed by one line per output.
impl fmt::Display for ReplayedStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>7} {} {}", self.number, format_wall_time(self.at.as_millis()), Escaped(&self.what))?;
        if self.after_divergence {
            f.write_str(" (not replayed)")?;
        }
        self.outputs.iter().try_for_each(|output| write!(f, "\n{:>35}{}", "└ ", Escaped(output)))
    }
}

impl fmt::Display for Replayed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = Escaped(self.node.as_ref().map_or("a node", NodeId::as_str));
        write!(f, "{} steps of {node} replayed to the same trace hash {:016x}; ", self.steps, self.trace_hash)?;
        match &self.end {
            Some(why) => write!(f, "the recording ends because {why}"),
            None => f.write_str(
                "the file is truncated there: the process was killed or is still running, or its disk failed",
            ),
        }
    }
}
