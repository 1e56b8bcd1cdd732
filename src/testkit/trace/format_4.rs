//! The decoder of format 4, which release 0.1.0 writes. Its records are positional, so **these types never change**.

use serde::Deserialize;

use super::{TraceEntry, TraceStep};
use crate::recording::format_1::{ConfigV1, InputV1};
use crate::store::TableName;
use crate::testkit::host::NodeIndex;
use crate::time::{Instant, Now};

#[derive(Deserialize)]
pub(super) struct TraceEntryV4 {
    at: Instant,
    now: Now,
    host: NodeIndex,
    step: TraceStepV4,
    outputs: u64,
}

#[derive(Deserialize)]
enum TraceStepV4 {
    Boot { config: Box<ConfigV1>, packing: (usize, usize) },
    Input(InputV1),
    Write((TableName, Vec<u8>, Option<Vec<u8>>)),
    Sample(f64),
    End,
}

impl From<TraceEntryV4> for TraceEntry {
    fn from(TraceEntryV4 { at, now, host, step, outputs }: TraceEntryV4) -> Self {
        let step = match step {
            TraceStepV4::Boot { config, packing } => TraceStep::Boot { config: Box::new((*config).into()), packing },
            TraceStepV4::Input(input) => TraceStep::Input(input.into()),
            TraceStepV4::Write(write) => TraceStep::Write(write),
            TraceStepV4::Sample(value) => TraceStep::Sample(value),
            TraceStepV4::End => TraceStep::End,
        };
        Self { at, now, host, step, outputs }
    }
}
