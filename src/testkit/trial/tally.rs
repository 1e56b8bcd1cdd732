//! [`CheckTally`]: which checks were on in trials, and which excuses were used.

use std::collections::BTreeMap;
use std::fmt;

/// Counts the checks and the excuses of trials, by their names.
///
/// An excuse is a case that the manual admits. It is used when a check would have failed without it.
/// `tests/simulations/known_anomalies.rs` lists them all.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct CheckTally {
    trials: u64,
    /// In how many trials each check was on.
    checks: BTreeMap<&'static str, u64>,
    /// How often each excuse was used, and in how many trials.
    excuses: BTreeMap<&'static str, (u64, u64)>,
}

impl CheckTally {
    /// The tally of one trial that begins.
    pub fn of_one_trial() -> Self {
        Self { trials: 1, ..Self::default() }
    }

    /// Notes whether a check has had anything to compare. Once is enough for a trial.
    pub fn note_check(&mut self, check: &'static str, is_on: bool) {
        *self.checks.entry(check).or_default() |= u64::from(is_on);
    }

    /// Notes that a check has passed only because of this excuse.
    pub fn note_excuse(&mut self, excuse: &'static str) {
        let (uses, trials) = self.excuses.entry(excuse).or_default();
        *uses += 1;
        *trials = 1;
    }

    /// Adds the counts of other trials.
    pub fn add(&mut self, other: &Self) {
        self.trials += other.trials;
        for (check, trials) in &other.checks {
            *self.checks.entry(check).or_default() += trials;
        }
        for (excuse, (uses, trials)) in &other.excuses {
            let sum = self.excuses.entry(excuse).or_default();
            *sum = (sum.0 + uses, sum.1 + trials);
        }
    }

    /// The excuses that were used.
    pub fn excuses(&self) -> impl Iterator<Item = &'static str> {
        self.excuses.keys().copied()
    }

    /// Each check, and the percentage of the trials in which it was on, rounded up.
    pub fn checks(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.checks.iter().map(|(check, trials)| (*check, (100 * trials).div_ceil(self.trials.max(1))))
    }
}

impl fmt::Display for CheckTally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "on in   check")?;
        for (check, percent) in self.checks() {
            writeln!(f, "{percent:>3} %   {check}")?;
        }
        write!(f, "   uses  trials  excuse, in {} trials", self.trials)?;
        for (excuse, (uses, trials)) in &self.excuses {
            write!(f, "\n{uses:>7} {trials:>7}  {excuse}")?;
        }
        Ok(())
    }
}
