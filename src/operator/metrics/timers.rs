//! The metrics of the timers that run on this node.

use std::sync::atomic::Ordering;

use super::data::Metrics;
use crate::cluster::node::Node;
use crate::patterns::timer::OpenTimers;
use crate::time::WallTime;
use crate::util::sync::IgnorePoison as _;

impl Metrics {
    pub(super) fn add_timer_metrics(&mut self, node: &Node) {
        let timers = OpenTimers::of(node);
        let now = node.cluster_time();
        let [ticks, missed] = [&timers.ticks, &timers.missed].map(|count| count.load(Ordering::Relaxed) as f64);
        self.add("unisono_timer_ticks_total", "Timer ticks completed on this node.", ticks);
        self.add("unisono_timer_missed_total", "Scheduled timer ticks that were skipped on this node.", missed);
        let overdue = |((role, name), [owed, _]): (&(String, String), &[Option<WallTime>; 2])| {
            (format!("{role}/{name}"), owed.map_or(0.0, |slot| now.since(slot).as_secs_f64()))
        };
        let overdue: Vec<_> = timers.owed.lock().ignore_poison().iter().map(overdue).collect();
        let metric = ("unisono_timer_overdue_seconds", "Age of the timer's oldest tick that is due but not completed.");
        self.add_with_bounded_label([metric], "timer", overdue.iter().map(|(timer, age)| (timer.as_str(), [*age])));
    }
}
