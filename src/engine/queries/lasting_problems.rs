//! Reports each problem once, when it has lasted. Nodes that start together, or are upgraded quickly, report none.

use std::mem::discriminant;
use std::time::Duration;

use crate::engine::Event;
use crate::engine::context::Context;
use crate::time::Instant;

const MIN_PROBLEM_AGE: Duration = Duration::from_secs(10);

/// The problems at the last housekeeping, and since when each waits for its report.
#[derive(Debug, Default)]
pub(in crate::engine) struct LastingProblems(Vec<(Event, Option<Instant>)>);

impl LastingProblems {
    pub(in crate::engine) fn update(&mut self, cx: &mut Context, problems: Vec<Event>) {
        let now = cx.now.instant;
        self.0.retain(|(known, _)| problems.iter().any(|problem| is_same(known, problem)));
        for problem in problems {
            let Some((_, since)) = self.0.iter_mut().find(|(known, _)| is_same(known, &problem)) else {
                self.0.push((problem, Some(now)));
                continue;
            };
            let blocks_work =
                matches!(problem, Event::RestartWaits { .. } | Event::DisksAwaited { .. } | Event::MajorityLost { .. });
            if since.take_if(|since| blocks_work || now.since(*since) >= MIN_PROBLEM_AGE).is_some() {
                cx.emit_event(problem);
            }
        }
    }
}

fn is_same(one: &Event, other: &Event) -> bool {
    match (one, other) {
        (Event::TablesDiffer { node, .. }, Event::TablesDiffer { node: other, .. }) => node == other,
        // Short-lived nodes keep changing the names in it.
        (Event::VotersWithoutDisk { .. }, _) => discriminant(one) == discriminant(other),
        _ => one == other,
    }
}
