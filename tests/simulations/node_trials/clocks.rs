//! The wrong clocks of a trial: hosts boot with them, and get the right time later or not at all.
//!
//! A wrong clock known anomalies nothing by itself. It does when the time of a cluster has become wrong.

use std::time::Duration;

use unisono::testkit::Skew;

use super::hosts::World;
use crate::workloads::SECOND;
use crate::workloads::wrong_clocks::{DAY, HOUR, time_error, unset_clock};

/// The time of a cluster steps only if it is further off.
const MAX_SLEWED_ERROR: Duration = Duration::from_secs(6);

impl World {
    /// Gives a host the right time, or in this many of 100 cases a wrong one.
    pub(super) fn set_clock(&mut self, host: usize, percent: usize) {
        if !self.setup.has_wrong_clocks {
            return;
        }
        let mut skew = Skew::default();
        if self.rng.percent(percent) {
            let error = *self.rng.pick(&[HOUR, 2 * DAY, 9 * DAY]);
            let unset = unset_clock(&self.cluster);
            skew = *self.rng.pick(&[unset, Skew::ahead(error), Skew::behind(error)]);
            let errors = &mut self.tables.history.clock_errors;
            // A founder without a clock goes on at the time of its disk, which may be from before any stop.
            *errors += if skew == unset {
                self.cluster.elapsed() + 13 * DAY * self.tables.has_been_away.into()
            } else {
                error
            };
        }
        self.log(format_args!("the clock of n{host} has {skew:?}"));
        self.hosts[host].has_wrong_clock = skew != Skew::default();
        self.cluster.set_skew(&self.hosts[host].machine, skew);
        if self.hosts[host].runs() && !self.hosts[host].is_ready() {
            self.note_founder(host);
        }
    }

    /// This host may found a cluster, whose time then begins as its clock.
    pub(super) fn note_founder(&mut self, host: usize) {
        if self.hosts[host].has_wrong_clock || self.tables.history.has_had_wrong_time() {
            self.tables.history.note_times_differ();
        }
    }

    pub(super) fn observe_clocks(&mut self) {
        if !self.setup.has_wrong_clocks {
            return;
        }
        let ready = self.processes().filter(|process| process.is_ready());
        let errors: Vec<_> = ready.map(|process| time_error(&self.cluster, &process.node)).collect();
        if errors.iter().any(|error| *error > MAX_SLEWED_ERROR) {
            self.tables.history.note_wrong_time();
        }
        if errors.iter().any(|error| error.abs_diff(errors[0]) > MAX_SLEWED_ERROR) {
            self.tables.history.note_times_differ();
        }
    }

    /// All nodes have converged.
    pub(super) fn note_one_time(&mut self) {
        self.tables.history.note_one_time(self.cluster.elapsed());
    }

    /// Gives all hosts the right time, and requires that the cluster follows. All nodes must run.
    pub(super) async fn correct_clocks(&mut self) {
        for host in 0..self.hosts.len() {
            self.set_clock(host, 0);
        }
        self.faults.note_check("a wrong time is corrected", self.tables.history.has_had_wrong_time());
        for _ in 0..120 {
            if self.processes().all(|process| time_error(&self.cluster, &process.node) < MAX_SLEWED_ERROR) {
                return;
            }
            self.pass(SECOND).await;
        }
        panic!("the time stays wrong");
    }
}
