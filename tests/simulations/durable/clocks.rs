//! The wrong clocks of a trial: hosts boot with them, and get the right time later or not at all.

use unisono::testkit::Skew;

use super::world::{NAMES, World};
use crate::workloads::SECOND;
use crate::workloads::wrong_clocks::{DAY, HOUR, time_error, unset_clock};

impl World {
    /// Gives a host the right time, or in this many of 100 cases a wrong one.
    pub(super) fn set_clock(&mut self, host: usize, percent: usize) {
        let mut skew = Skew::default();
        if self.has_wrong_clocks && self.rng.percent(percent) {
            let error = *self.rng.pick(&[HOUR, 2 * DAY, 9 * DAY]);
            let unset = unset_clock(&self.cluster);
            skew = *self.rng.pick(&[unset, Skew::ahead(error), Skew::behind(error)]);
            let errors = self.history.clock_errors.get_or_insert_default();
            if skew != unset {
                *errors += error;
            } else {
                // Such a founder goes on at the time of its disk, which may be from before any stop.
                let stops = if self.has_week_passed { 8 * DAY } else { self.cluster.elapsed() };
                *errors = (*errors).max(stops);
            }
        }
        self.log(format_args!("the clock of n{host} has {skew:?}"));
        self.cluster.set_skew(NAMES[host], skew);
    }

    /// Gives all hosts the right time, and requires that the cluster follows. All nodes must run.
    pub(super) async fn correct_clocks(&mut self) {
        let names = &NAMES[..self.hosts.len()];
        for host in 0..names.len() {
            self.set_clock(host, 0);
        }
        for _ in 0..120 {
            if names.iter().all(|name| time_error(&self.cluster, &self.cluster.node(name)) < 6 * SECOND) {
                return;
            }
            self.pass(SECOND).await;
        }
        panic!("the time stays wrong");
    }
}
