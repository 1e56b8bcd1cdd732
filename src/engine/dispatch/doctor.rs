//! Passes inputs to the doctor, also in a process that is no node.

use crate::engine::doctor::DoctorIo;
use crate::engine::replication::timekeeping::wrong_time_problem;
use crate::engine::{Engine, Event, Input, Output};
use crate::time::{Instant, Now};

impl Engine {
    /// Passes an input to the doctor. Returns whether the doctor consumed it, so that no other part needs it.
    pub(in crate::engine) fn offer_input_to_doctor(&mut self, input: &Input) -> bool {
        let Self { cx, members, transport, streams, doctor, .. } = self;
        doctor.try_consume_input(&mut DoctorIo { cx, members, transport, streams }, input)
    }

    /// The problems that last and that the status does not show, each as the event that reports it.
    pub(in crate::engine) fn problems(&self) -> Vec<Event> {
        let Self { cx, members, transport, system, voters, reporter, queries, .. } = self;
        let mut problems: Vec<_> = transport.versions.recent_mismatches(cx.now.instant).collect();
        problems.extend(cx.founding.restart_problem(cx.now.instant));
        if cx.has_joined_or_founded_cluster() && !cx.is_leaving() {
            problems.extend(members.down_in_roster(cx));
            problems.extend(self.too_old_member_problems());
            problems.extend(wrong_time_problem(cx, members));
            let input = self.placement.assignment_input();
            problems.extend(reporter.role_problems(cx, system, &self.local, &self.registry, input));
            problems.extend(voters.voter_problems(cx, system, input));
            problems.extend(reporter.failing_disk_problems(system, input));
            problems.extend(self.replication.audits.problems(members));
            problems.extend(queries.schemas.differences_of_live_members(cx, members));
        }
        problems
    }
}

/// An engine of which only the doctor runs. It neither joins a cluster nor founds one.
#[derive(Debug)]
pub(crate) struct DoctorOnlyEngine(pub(crate) Engine);

impl DoctorOnlyEngine {
    pub(crate) fn new(mut engine: Engine) -> Self {
        engine.cx.outputs.clear();
        engine.doctor.is_standalone = true;
        Self(engine)
    }

    pub(crate) fn on_input(&mut self, now: Now, input: &Input) {
        self.0.cx.now = now;
        if let (false, &Input::Frame { stream, .. }) = (self.0.offer_input_to_doctor(input), input) {
            self.0.cx.outputs.push_back(Output::Close { stream });
        }
        self.0.release_held_outputs();
    }

    pub(crate) fn next_probe_round_at(&self) -> Option<Instant> {
        self.0.doctor.next_round_at
    }
}
