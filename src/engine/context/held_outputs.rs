//! [`HeldOutputs`]: the outputs that wait for the status that shows their cause.
//!
//! ```text
//!   event, task start, reply ─▶ held ─▶ claims written ─▶ roles processed ─▶ Output::Status ─▶ released, in order
//! ```
//!
//! A small cluster with few roles takes all steps in one turn. Otherwise the coalescer delays the processing, and the
//! next batch may be waiting by then. So each step marks a prefix of the queue, and no output needs a quiet moment.

use std::collections::{BTreeSet, VecDeque};

use crate::engine::Output;
use crate::engine::context::Context;
use crate::roles::InstanceId;
use crate::sabotage::{Rule, is_broken};

#[derive(Debug, Default)]
pub(in crate::engine) struct HeldOutputs {
    queue: VecDeque<Output>,
    /// The length of the prefix whose claims the supervisor has written.
    written: usize,
    /// The length of the prefix that the assignment input and the role statuses cover.
    processed: usize,
    /// The [`Output::StartRole`]s in `queue`.
    starts: BTreeSet<(InstanceId, String)>,
}

impl HeldOutputs {
    pub(in crate::engine) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub(in crate::engine) fn on_claims_written(&mut self) {
        self.written = self.queue.len();
    }

    /// `has_unwritten_claims`: the latest outputs may be about claims that the processing has not read.
    pub(in crate::engine) fn on_roles_processed(&mut self, has_unwritten_claims: bool) {
        if !has_unwritten_claims {
            self.on_claims_written();
        }
        self.processed = self.written;
    }
}

impl Context {
    /// Queues an output behind the status that shows its cause.
    pub(in crate::engine) fn output_after_status(&mut self, output: Output) {
        if is_broken(Rule::EventsBeforeStatus) {
            return self.outputs.push_back(output);
        }
        if let Output::StartRole(start) = &output {
            self.held.starts.insert((start.started, start.spec.name.clone()));
        }
        self.held.queue.push_back(output);
    }

    /// Queues the stop or abort of a task. It waits for no status, but must not overtake the start of that task.
    pub(in crate::engine) fn output_after_start(&mut self, task: (InstanceId, String), output: Output) {
        if self.held.starts.contains(&task) {
            self.held.queue.push_back(output);
        } else {
            self.outputs.push_back(output);
        }
    }

    /// Call this only while the published status is current.
    pub(in crate::engine) fn release_processed_outputs(&mut self) {
        let HeldOutputs { queue, written, processed, starts } = &mut self.held;
        debug_assert!(*processed <= *written && *written <= queue.len());
        *written -= *processed;
        for output in queue.drain(..std::mem::take(processed)) {
            if let Output::StartRole(start) = &output {
                starts.remove(&(start.started, start.spec.name.clone()));
            }
            self.outputs.push_back(output);
        }
    }
}
