//! The recorder of a simulation: all inputs of all engines, for a replay step by step.
//!
//! ```text
//!   Simulation ── records ──▶ Trace ── write ─▶ file ── read ─▶ Trace ── replay ─▶ fresh engines, no network, no seed
//!                                                                         └ compares the outputs of each step
//! ```
//!
//! A replay does not need the simulator, because an engine depends only on its inputs and the time. So a trace still
//! reproduces an old bug after the simulated network has changed.

mod file;
mod replay;

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use crate::recording::describe::in_words;
pub use file::TraceError;

use super::host::NodeIndex;
use crate::engine::{Engine, EngineConfig, Input, Output};
use crate::recording::describe::describe_engine_input;
use crate::recording::{Diverged, hash_engine_output};
use crate::store::{Store, TableName};
use crate::time::{Instant, Now};

/// A recorded action on one simulated node, such as a process start, a protocol input or a table write.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum TraceStep {
    /// A process started.
    Boot {
        /// The configuration of the process.
        config: Box<EngineConfig>,
        /// The maximum size of a datagram of rows, and the approximate maximum size of a TCP frame, in bytes.
        packing: (usize, usize),
    },
    /// The node's protocol state machine received this input, such as a datagram.
    Input(Input),
    /// The application wrote to the store: table, key, and the value or `None` for a removal.
    Write((TableName, Vec<u8>, Option<Vec<u8>>)),
    /// The application reported how busy it is: it set its load metric to this value.
    Sample(f64),
    /// The node's process exited.
    End,
    /// The simulation wrote a row that has only a key, optionally with a TTL.
    PutFor {
        /// The table's name.
        table: TableName,
        /// The row's key.
        key: Vec<u8>,
        /// The row's time to live, or `None` if the row does not expire.
        ttl: Option<std::time::Duration>,
    },
}

/// One recorded step of a [`Trace`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TraceEntry {
    /// The virtual time since the simulation started.
    pub at: Instant,
    /// The host's clock readings, as seen by its process.
    pub now: Now,
    /// The host on which the step happened.
    pub host: NodeIndex,
    /// The recorded action.
    pub step: TraceStep,
    /// A hash of all outputs of the node's protocol state machine in this step, which a replay must reproduce.
    pub outputs: u64,
}

/// A recording of all inputs to a simulation's nodes, which can be saved and replayed. Returned by
/// [`Simulation::take_trace`](super::Simulation::take_trace) and [`Trial::record`](super::trial::Trial::record).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Trace {
    /// The seed of the recorded simulation.
    pub seed: u64,
    /// The recorded steps, in chronological order.
    pub records: Vec<TraceEntry>,
}

impl Trace {
    /// Replays the trace on this build's protocol code, to check that it behaves as recorded. Calls `each` with every
    /// record and the outputs that it produced.
    ///
    /// # Errors
    ///
    /// Returns [`Diverged`] at the first step whose outputs differ from the recorded ones.
    pub fn replay(&self, mut each: impl FnMut(&TraceEntry, &[Output])) -> Result<(), Diverged> {
        let mut replay = replay::TraceReplayer::default();
        for (number, record) in self.records.iter().enumerate() {
            let outputs = replay.step(record);
            each(record, &outputs);
            let hash = outputs.iter().fold(0, hash_engine_output);
            if hash != record.outputs {
                let (record, outputs) = (record.to_string(), in_words(&outputs));
                return Err(Diverged { step: number, record, outputs, recorded_by: None, listed: 0 });
            }
        }
        Ok(())
    }
}

impl fmt::Display for TraceEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>14.6?} host {:<3} ", self.at, self.host.0)?;
        match &self.step {
            TraceStep::Boot { config, .. } => write!(f, "boots {} {}", config.identity.node, config.identity.replica),
            TraceStep::Input(input) => f.write_str(&describe_engine_input(input)),
            TraceStep::Write((table, key, value)) => {
                let key = String::from_utf8_lossy(key);
                match value {
                    Some(value) => write!(f, "puts {table}/{key} = {}", String::from_utf8_lossy(value)),
                    None => write!(f, "removes {table}/{key}"),
                }
            }
            TraceStep::PutFor { table, key, ttl } => {
                write!(f, "puts {table}/{} with the ttl {ttl:?}", key.escape_ascii())
            }
            TraceStep::Sample(value) => write!(f, "measures {value}"),
            TraceStep::End => write!(f, "ends"),
        }
    }
}

/// Records the steps of a simulation.
#[derive(Debug)]
pub(super) struct TraceRecorder(Trace);

impl TraceRecorder {
    pub(super) fn new(seed: u64) -> Self {
        Self(Trace { seed, records: Vec::new() })
    }

    pub(super) fn record_step(&mut self, at: Instant, now: Now, host: usize, step: impl FnOnce() -> TraceStep) {
        self.0.records.push(TraceEntry { at, now, host: NodeIndex(host), step: step(), outputs: 0 });
    }

    /// Adds an output to the hash of the last step.
    pub(super) fn record_output(&mut self, output: &Output) {
        if let Some(record) = self.0.records.last_mut() {
            record.outputs = hash_engine_output(record.outputs, output);
        }
    }

    /// Repeats all steps of the process that runs on `from` as if it ran on `to`. Returns the copy of that process.
    pub(super) fn clone_process(&mut self, from: NodeIndex, to: NodeIndex) -> Option<(Engine, Arc<Store>)> {
        let records = &mut self.0.records;
        let is_boot = |record: &TraceEntry| record.host == from && matches!(record.step, TraceStep::Boot { .. });
        let began = records.iter().rposition(is_boot)?;
        let own = records[began..].iter().filter(|record| record.host == from);
        let copied: Vec<TraceEntry> = own.map(|record| TraceEntry { host: to, ..record.clone() }).collect();
        let mut replay = replay::TraceReplayer::default();
        copied.iter().for_each(|record| drop(replay.step(record)));
        records.extend(copied);
        replay.take_process(to)
    }

    pub(super) fn finish(self) -> Trace {
        self.0
    }
}

#[cfg(test)]
mod tests;
