//! The records of a recording, and the hashes by which a replay is compared with it.

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use bytes::Bytes;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::engine::{Engine, EngineConfig, Input, Output};
use crate::store::{Digest, JournalWrite};
use crate::time::Now;
use crate::wire;

/// One record of format 2. It is positional, with all types in it that are not `named`: their enums may only get
/// variants at the end, and their fields never change.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct RecordedEntry {
    pub(super) now: Now,
    pub(super) step: RecordedStep,
    /// The trace hash up to and including this step.
    pub(super) hash: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum RecordedStep {
    Boot {
        #[serde(with = "super::named")]
        config: Box<EngineConfig>,
        subnets: Vec<IpNet>,
        hash_seed: u64,
    },
    Input {
        #[serde(with = "super::stored_input")]
        input: Input,
        /// What the engine read of gauges, schemas and compactors.
        observed: Bytes,
    },
    Written(JournalWrite),
    /// Any of the above without the data of the application.
    Hashed {
        what: String,
        events: Vec<String>,
    },
    End(RecordingEnd),
}

/// The reason why a recording stopped. In every case, the file can be replayed up to that point.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RecordingEnd {
    /// The node stopped, or [`Cluster::stop_recording`](crate::Cluster::stop_recording) was called.
    Stopped,
    /// The node's protocol state machine panicked in the last recorded step.
    Panicked,
    /// The file reached [`max_bytes`](crate::config::RecorderConfig::max_bytes).
    SizeLimit,
    /// The disk was too slow: more than 16 MiB was waiting to be written.
    Backlog,
    /// Writing the recording file failed, with this error message.
    Failed(String),
}

impl fmt::Display for RecordingEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stopped => f.write_str("it was stopped, or its node shut down"),
            Self::Panicked => f.write_str("the engine panicked; please report it"),
            Self::SizeLimit => f.write_str("the file reached its size limit; raise recorder.max_bytes"),
            Self::Backlog => {
                f.write_str("more than 16 MiB was waiting to be written to disk; use a faster disk or smaller writes")
            }
            Self::Failed(why) => write!(f, "the file cannot be written: {why}; check the free disk space"),
        }
    }
}

/// Hashes the encoding of an output, not its `Debug` text, so that a rename does not change the hash. Variants are
/// numbered in order: add new ones at the end of their enum.
pub(crate) fn hash_engine_output(before: u64, output: &Output) -> u64 {
    xxh3_64_with_seed(&wire::encode(output), before)
}

/// Handles an input. Returns a hash of its outputs, of the next deadline and of the store, or the panic.
pub(super) fn run_input_and_hash_outputs(engine: &mut Engine, now: Now, input: Input) -> std::thread::Result<u64> {
    catch_unwind(AssertUnwindSafe(|| {
        let earlier = engine.pending_outputs().len();
        engine.handle(now, input);
        let deadline = engine.poll_timeout().map_or(0, |deadline| deadline.as_nanos());
        engine
            .pending_outputs()
            .range(earlier..)
            .fold(extend_trace_hash(hash_store_digest(engine.store().digest()), deadline), hash_engine_output)
    }))
}

pub(super) fn hash_store_digest(Digest { context, root, owners, departed }: Digest) -> u64 {
    [root, owners, departed].into_iter().fold(context, extend_trace_hash)
}

/// The trace hash after a step with this outcome.
pub(super) fn extend_trace_hash(before: u64, outcome: u64) -> u64 {
    xxh3_64_with_seed(&outcome.to_be_bytes(), before)
}
