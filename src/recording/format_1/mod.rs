//! The decoder of format 1, which release 0.1.0 writes.
//!
//! Its records are positional, so **the types here never change**. If a type of the engine grows, only its conversion
//! does. Types without a copy here are fixed by the wire, by the public interface, or by format 2.

mod config;
mod input;

use bytes::Bytes;
use ipnet::IpNet;
use serde::Deserialize;

pub(crate) use config::ConfigV1;
pub(crate) use input::InputV1;

use super::step::{RecordedEntry, RecordedStep, RecordingEnd};
use crate::store::JournalWrite;
use crate::time::Now;

#[derive(Deserialize)]
pub(super) struct EntryV1 {
    now: Now,
    step: StepV1,
    hash: u64,
}

#[derive(Deserialize)]
enum StepV1 {
    Boot { config: Box<ConfigV1>, subnets: Vec<IpNet>, hash_seed: u64 },
    Input { input: InputV1, observed: Bytes },
    Written(JournalWrite),
    Hashed { what: String, events: Vec<String> },
    End(RecordingEnd),
}

impl From<EntryV1> for RecordedEntry {
    fn from(EntryV1 { now, step, hash }: EntryV1) -> Self {
        let step = match step {
            StepV1::Boot { config, subnets, hash_seed } => {
                RecordedStep::Boot { config: Box::new((*config).into()), subnets, hash_seed }
            }
            StepV1::Input { input, observed } => RecordedStep::Input { input: input.into(), observed },
            StepV1::Written(written) => RecordedStep::Written(written),
            StepV1::Hashed { what, events } => RecordedStep::Hashed { what, events },
            StepV1::End(why) => RecordedStep::End(why),
        };
        Self { now, step, hash }
    }
}
