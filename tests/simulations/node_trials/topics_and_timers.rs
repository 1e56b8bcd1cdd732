//! A topic and a timer that run through all faults of a trial.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use tokio::time::Instant;
use unisono::timer::Every;
use unisono::{Builder, Cluster, RoleContext, RoleSpec};

use super::hosts::World;
use crate::known_anomalies;
use crate::workloads::SECOND;

/// The number of a process, and of its message.
type Line = (u32, u32);

/// What the subscribers and the timer have seen.
#[derive(Clone, Default)]
pub(super) struct TopicsAndTimers(Arc<Mutex<Seen>>);

#[derive(Default)]
struct Seen {
    faults: Vec<String>,
    ticks: u64,
    wrong_ticks: Vec<WrongTick>,
    /// The number of messages that each process has published.
    published: BTreeMap<u32, u32>,
    /// By subscriber and publisher: the last message, and whether a loss was reported since.
    received: BTreeMap<(u32, u32), (u32, bool)>,
}

struct WrongTick {
    at: Instant,
    /// When its instance did the last slot, unless this tick is early.
    last_done_at: Option<Instant>,
    failure: String,
}

impl TopicsAndTimers {
    pub(super) fn with_timer(&self, builder: Builder) -> Builder {
        let seen = Arc::clone(&self.0);
        let timer = move |context: RoleContext| {
            let seen = Arc::clone(&seen);
            async move {
                let mut ticks = context.ticks("beat", Every::new(SECOND))?;
                let mut last = None;
                let mut last_done_at = None;
                while let Some(tick) = ticks.next().await {
                    let slot = Some(tick.slot());
                    let is_early = tick.slot() > context.cluster().now();
                    // It fails while the node leaves.
                    let is_done = tick.done().is_ok();
                    let mut seen = seen.lock().unwrap();
                    if slot <= last || is_early {
                        seen.wrong_ticks.push(WrongTick {
                            at: Instant::now(),
                            last_done_at: last_done_at.filter(|_| !is_early),
                            failure: format!("the timer ticks {slot:?} after {last:?}"),
                        });
                    }
                    seen.ticks += 1;
                    if is_done {
                        last = slot;
                        last_done_at = Some(Instant::now());
                    }
                }
                Ok(())
            }
        };
        builder.role_kind("timer", timer).role(RoleSpec::new("timer"))
    }

    pub(super) fn subscribe(&self, node: &Cluster, process: u32) {
        let node = node.clone();
        let seen = Arc::clone(&self.0);
        tokio::spawn(async move {
            if node.wait_ready(std::time::Duration::MAX).await.is_err() {
                return;
            }
            let Ok(mut lines) = node.topic::<Line>("lines").and_then(|topic| topic.subscribe()) else { return };
            while let Some(line) = lines.next().await {
                seen.lock().unwrap().receive(process, line.ok());
            }
        });
    }

    pub(super) fn publish(&self, node: &Cluster, process: u32) {
        let number = self.0.lock().unwrap().published.get(&process).map_or(1, |last| last + 1);
        if node.topic::<Line>("lines").is_ok_and(|topic| topic.publish(&(process, number)).is_ok()) {
            self.0.lock().unwrap().published.insert(process, number);
        }
    }
}

impl World {
    /// Requires that the timer ticks, and that all processes get the last messages of each other.
    pub(super) async fn check_topics_and_timers(&mut self) {
        let ticks = self.topics_and_timers.0.lock().unwrap().ticks;
        for process in self.processes() {
            self.topics_and_timers.publish(&process.node, process.number);
        }
        self.cluster.advance(3 * SECOND).await;
        self.observe();
        self.faults.note_check("a timer and a topic go on, in order", true);
        let seen = self.topics_and_timers.0.lock().unwrap();
        assert!(seen.ticks > ticks, "the timer is silent");
        for WrongTick { at, last_done_at, failure } in &seen.wrong_ticks {
            // A process that was frozen during the step follows it with its next tick.
            let is_first_after = |step: &Instant| last_done_at.is_some_and(|done| done <= *step);
            let explains =
                |step: &Instant| *step <= *at + SECOND && (*at <= *step + 3 * SECOND || is_first_after(step));
            let is_rewound = self.faults.time_steps.iter().any(explains);
            self.faults.require(is_rewound.then_some(known_anomalies::TIMER_IS_REWOUND), || failure.clone());
        }
        assert_eq!(seen.faults, [""; 0]);
        for subscriber in self.processes().map(|process| process.number) {
            for publisher in self.processes().map(|process| process.number) {
                let last = seen.received.get(&(subscriber, publisher)).map(|(last, _)| last);
                assert_eq!(last, seen.published.get(&publisher), "the topic from {publisher} to {subscriber}");
            }
        }
    }
}

impl Seen {
    /// `None` is the report of a loss.
    fn receive(&mut self, subscriber: u32, line: Option<Line>) {
        let Some((publisher, number)) = line else {
            for (_, (_, is_reported)) in self.received.range_mut((subscriber, 0)..=(subscriber, u32::MAX)) {
                *is_reported = true;
            }
            return;
        };
        let Some((last, is_reported)) = self.received.insert((subscriber, publisher), (number, false)) else { return };
        if number <= last || (number > last + 1 && !is_reported) {
            self.faults.push(format!("{subscriber} gets message {number} of {publisher} after {last}"));
        }
    }
}
