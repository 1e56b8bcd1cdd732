//! The roles of a trial, drawn from its seed. So trials differ in their roles as much as in their faults.

use std::time::Duration;

use super::super::rng::Rng;
use crate::roles::{Balance, Handover, PartitionPolicy, Restarts, RoleSpec};
use crate::testkit::internals::Habits;

/// The zones of the nodes.
pub(super) const TRIAL_ZONE_NAMES: [&str; 3] = ["a", "b", "c"];

/// The roles that a trial may ask for, and how their tasks behave.
#[derive(Clone, Debug)]
pub(super) struct RoleWorkload {
    /// A separate random stream, so that the faults do not depend on the roles.
    rng: Rng,
    /// The roles that a node requests at its start.
    pub(super) roles: Vec<RoleSpec>,
    /// The percentage of roles with each special property.
    share: RolePropertyPercentages,
    pub(super) habits: Habits,
    pub(super) balance: Balance,
    /// Whether the cluster is left alone at the end, until its roles are distributed evenly.
    pub(super) left_alone: bool,
}

/// The percentage of roles with each special property.
#[derive(Clone, Copy, Debug)]
struct RolePropertyPercentages {
    requires: usize,
    apart: usize,
    spread: usize,
    overlapping: usize,
    policy: usize,
}

impl RoleWorkload {
    pub(super) fn from_seed(seed: u64) -> Self {
        let mut rng = Rng::new(seed ^ 0x009a_1e77_e000);
        let share = RolePropertyPercentages {
            requires: *rng.pick(&[0, 0, 20, 50]),
            apart: *rng.pick(&[0, 0, 20, 50]),
            spread: *rng.pick(&[0, 0, 20, 50]),
            overlapping: *rng.pick(&[0, 20, 50]),
            policy: *rng.pick(&[0, 0, 30, 60]),
        };
        let habits = Habits {
            start: Duration::from_millis(*rng.pick(&[0, 0, 10, 300])),
            stop: Duration::from_millis(*rng.pick(&[0, 0, 20, 400])),
            fails_percent: *rng.pick(&[0, 0, 0, 10, 40]),
        };
        // From a separate random stream, so that the other draws of a seed stay the same.
        let mut other = Rng::new(seed ^ 0x00ba_1a9c_e000);
        let balance = *other.pick(&[Balance::Even, Balance::Even, Balance::Even, Balance::Sticky, Balance::Off]);
        let left_alone = other.percent(25);
        let balance = if balance == Balance::Even && other.percent(20) { Balance::Rendezvous } else { balance };
        let mut actions = Self { rng, roles: Vec::new(), share, habits, balance, left_alone };
        let count = *actions.rng.pick(&[3, 3, 3, 3, 3, 3, 4, 4, 6, 12]);
        actions.roles = vec![RoleSpec::new("one"), RoleSpec::new("two").count(2)];
        for number in 2..count {
            let role = actions.random_spec(number);
            actions.roles.push(role);
        }
        actions
    }

    /// Maximum time that a task takes to end.
    pub(super) fn stop_grace(&self) -> Duration {
        self.habits.stop + Duration::from_millis(1)
    }

    /// The zone of the next node.
    pub(super) fn random_zone(&mut self) -> &'static str {
        self.rng.pick::<&'static str>(&TRIAL_ZONE_NAMES)
    }

    /// A role request at run time: another spec of a known role, or a new role.
    pub(super) fn random_role_request(&mut self) -> RoleSpec {
        let revision = *self.rng.pick(&[0, 0, 1]);
        let number = self.rng.below(self.roles.len() + 2);
        if number == 1 {
            return RoleSpec::new("two").count(self.random_instance_count()).revision(revision);
        }
        self.random_spec(number).revision(revision)
    }

    fn random_instance_count(&mut self) -> u32 {
        u32::try_from(self.rng.between(1, 3)).unwrap_or(1)
    }

    fn random_spec(&mut self, number: usize) -> RoleSpec {
        let name = |number: usize| match number {
            0 => "one".to_owned(),
            1 => "two".to_owned(),
            _ => format!("r{number}"),
        };
        let count = self.random_instance_count();
        let mut spec = RoleSpec::new(name(number)).count(count).restarts(self.random_restart_policy());
        // Draw all values, even if they are not used, so that workloads of one seed differ as little as possible.
        let (rng, share) = (&mut self.rng, self.share);
        let zone = *rng.pick(&TRIAL_ZONE_NAMES);
        if rng.percent(share.requires) {
            spec = spec.only_on("zone", zone);
        }
        let other = rng.below(number.max(1));
        if rng.percent(share.apart) && other != number {
            spec = spec.apart_from(name(other));
        }
        if rng.percent(share.spread) {
            spec = spec.spread_over("zone");
        }
        if rng.percent(share.overlapping) {
            spec = spec.handover(Handover::MakeBeforeBreak);
        }
        if rng.percent(share.policy) {
            let quorum = u32::try_from(rng.between(2, 4)).unwrap_or(2);
            let policies = [PartitionPolicy::Majority, PartitionPolicy::Majority, PartitionPolicy::Quorum(quorum)];
            spec = spec.partition(*rng.pick(&policies));
        }
        spec
    }

    /// The pauses are short enough to end before the trial.
    fn random_restart_policy(&mut self) -> Restarts {
        Restarts {
            max_failures: *self.rng.pick(&[0, 1, 5]),
            window: Duration::from_secs(10),
            backoff_first: Duration::from_millis(*self.rng.pick(&[0, 50, 200])),
            backoff_max: Duration::from_secs(1),
            exclusion: Duration::from_millis(*self.rng.pick(&[300, 3_000])),
        }
    }
}
