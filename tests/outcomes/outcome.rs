//! What a workload measures, and when a figure counts as worse.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) enum Metric {
    Answered,
    Refused,
    CastsReceived,
    RowsKept,
    RemovedRowsBack,
    PipelinesFinished,
    /// Stops of instances that had not failed.
    HealthyStops,
    /// Events and task starts that came before the status that shows them.
    StaleReads,
    /// The difference between the most and the fewest instances on a node, at the end.
    Imbalance,
    SecondsWithoutInstance,
    /// With more instances than the role's count.
    SecondsWithSurplus,
    /// In virtual time.
    SecondsTaken,
}

pub(crate) type Outcome = BTreeMap<Metric, f64>;

pub(crate) struct Workload {
    pub(crate) name: String,
    /// It takes the seed.
    pub(crate) run: Box<dyn Fn(u64) -> Outcome>,
}

impl Metric {
    /// The tolerances, for the means over all seeds.
    pub(crate) fn is_worse(self, old: &Outcome, new: &Outcome) -> bool {
        // A refusal in place of a timeout does no harm, and more answers take more time.
        let has_fewer_answers = new.get(&Self::Answered) < old.get(&Self::Answered);
        let has_more_answers = new.get(&Self::Answered) > old.get(&Self::Answered);
        let old = old[&self];
        let new = new[&self];
        match self {
            Self::Answered => new < old * 0.98,
            Self::Refused => old == 0.0 && new > 0.0 && has_fewer_answers,
            Self::CastsReceived | Self::RowsKept | Self::PipelinesFinished => new < old,
            Self::RemovedRowsBack | Self::HealthyStops | Self::StaleReads | Self::Imbalance => new > old,
            Self::SecondsWithoutInstance | Self::SecondsWithSurplus => new > old * 1.1 + 0.5,
            Self::SecondsTaken => new > old * 1.1 + 0.5 && !has_more_answers,
        }
    }
}
