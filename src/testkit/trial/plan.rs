//! The parameters of a trial, drawn from its seed, so that trials differ in kind ("swarm testing", Groce et al., 2012).

use std::time::Duration;

use super::super::rng::Rng;
use crate::engine::Timing;

/// The kind of faults that a [`Trial`](super::Trial) injects.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
#[non_exhaustive]
#[doc(alias("FaultPlan", "nemesis"))]
pub enum Plan {
    /// Partitions, packet loss, delays, bit flips, process freezes, crashes, restarts and graceful shutdowns: all
    /// faults except those that `Evicted` and `Skewed` add.
    #[doc(alias = "AllFaults")]
    Hurt,
    /// The faults of `Hurt`, and members that are declared Down are removed from the member list so
    /// quickly that they may still be alive.
    Evicted,
    /// The faults of `Hurt`, and clocks that jump and are skewed by up to a minute.
    Skewed,
    /// Datagrams are lost, duplicated, delayed and reordered, and processes crash, but every live node stays reachable.
    Lossy,
    /// The nodes start in two partitioned groups, which write independently before they merge. Down members are removed
    /// from the member list quickly, as in `Evicted`.
    Islands,
    /// A simulated deployment: an operator restarts and replaces the nodes as the manual describes, without broadcast
    /// discovery. The network has only light packet loss. Discovery lookups are slow, fail or work in only one
    /// direction, and one host's clock may be skewed by an hour.
    Deploy,
}

impl Plan {
    /// All plans that inject faults, which excludes [`Plan::Deploy`]. [`Plan::all`] returns every plan.
    pub const ALL: [Self; 5] = [Self::Hurt, Self::Evicted, Self::Skewed, Self::Lossy, Self::Islands];

    /// Returns all plans.
    pub fn all() -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().chain([Self::Deploy])
    }

    /// Returns the plan's name, as the `simulate` example accepts it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Hurt => "hurt",
            Self::Evicted => "evicted",
            Self::Skewed => "skewed",
            Self::Lossy => "lossy",
            Self::Islands => "islands",
            Self::Deploy => "deploy",
        }
    }

    pub(super) fn random(rng: &mut Rng) -> Self {
        match rng.below(100) {
            0..35 => Self::Hurt,
            35..45 => Self::Deploy,
            45..60 => Self::Evicted,
            60..75 => Self::Skewed,
            75..90 => Self::Lossy,
            _ => Self::Islands,
        }
    }

    /// Whether Down members may be evicted from the roster while they are alive. One part of the cluster may then have
    /// collected rows that another still holds.
    pub(crate) fn can_evict_live_members(self) -> bool {
        matches!(self, Self::Evicted | Self::Islands)
    }
}

/// The next action of a trial.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum TrialAction {
    Put,
    Remove,
    Kill,
    Unplug,
    Restart,
    Join,
    Leave,
    Pause,
    Resume,
    ChangeRole,
    Cut,
    CutOneWay,
    Bridge,
    Reject,
    Mute,
    Slow,
    Loss,
    Duplicate,
    Reorder,
    Delay,
    Flip,
    SetClock,
    AddRole,
    RemoveRole,
    /// The load of a node changes.
    Sample,
    HealOne,
    HealAll,
    Wait,
}

/// Datagrams and frames of the maximum size.
const MAX_SIZE_PACKET_LIMITS: (usize, usize) = (usize::MAX, usize::MAX);

const BASE_ACTION_WEIGHTS: [(TrialAction, usize); 28] = [
    (TrialAction::Put, 120),
    (TrialAction::Remove, 40),
    (TrialAction::Kill, 6),
    (TrialAction::Unplug, 3),
    (TrialAction::Restart, 16),
    (TrialAction::Join, 1),
    (TrialAction::Leave, 4),
    (TrialAction::Pause, 4),
    (TrialAction::Resume, 12),
    (TrialAction::ChangeRole, 2),
    (TrialAction::Cut, 6),
    (TrialAction::CutOneWay, 4),
    (TrialAction::Bridge, 2),
    (TrialAction::Reject, 3),
    (TrialAction::Mute, 1),
    (TrialAction::Slow, 2),
    (TrialAction::Loss, 6),
    (TrialAction::Duplicate, 4),
    (TrialAction::Reorder, 4),
    (TrialAction::Delay, 4),
    (TrialAction::Flip, 3),
    (TrialAction::SetClock, 6),
    (TrialAction::AddRole, 3),
    (TrialAction::RemoveRole, 1),
    (TrialAction::Sample, 12),
    (TrialAction::HealOne, 16),
    (TrialAction::HealAll, 4),
    (TrialAction::Wait, 20),
];

/// The parameters of one trial.
#[derive(Clone, Debug)]
pub(super) struct TrialProfile {
    pub(super) plan: Plan,
    pub(super) keys: usize,
    /// Values have about this length in bytes, or their minimum length if that is longer.
    pub(super) value_bytes: usize,
    /// Maximum size of datagrams and frames, in bytes. Small values split everything into pieces.
    pub(super) packing: (usize, usize),
    pub(super) timing: Timing,
    /// Maximum error of the clocks, in milliseconds.
    pub(super) skew_ms: usize,
    /// Maximum number of departed authors with rows. Above it, their rows are adopted.
    pub(super) departed_authors: usize,
    /// How long faults are injected.
    pub(super) fault_duration: Duration,
    /// Maximum time between two actions.
    pub(super) max_pause_ms: usize,
    weights: Vec<(TrialAction, usize)>,
}

impl TrialProfile {
    pub(super) fn new(rng: &mut Rng, plan: Plan) -> Self {
        let weights = BASE_ACTION_WEIGHTS.map(|(action, usual)| {
            let factors: &[usize] = match action {
                TrialAction::Put | TrialAction::Restart | TrialAction::Resume | TrialAction::Wait => &[2, 4, 8],
                TrialAction::Remove => &[0, 1, 4, 16],
                // Without them, partitions last until all faults end.
                TrialAction::HealOne | TrialAction::HealAll => &[0, 2, 8],
                _ => &[0, 1, 4, 8],
            };
            // Draw it for every action, so that plans of one seed differ as little as possible.
            let factor = *rng.pick(factors);
            (action, if plan.allows(action) { usual * factor } else { 0 })
        });
        let mut timing = if rng.percent(50) { Timing::lan() } else { Timing::local() };
        if plan.can_evict_live_members() {
            timing.evict_after = Duration::from_secs(5);
        }
        let skew_ms = if plan == Plan::Skewed { 60_000 } else { *rng.pick(&[0, 0, 5, 100]) };
        Self {
            plan,
            keys: rng.between(2, 30),
            value_bytes: *rng.pick(&[0, 0, 0, 300, 2_000, 20_000]),
            packing: *rng.pick(&[MAX_SIZE_PACKET_LIMITS, MAX_SIZE_PACKET_LIMITS, (200, 1), (600, 500), (1_400, 5_000)]),
            timing,
            skew_ms,
            departed_authors: *rng.pick(&[0, 0, 1, 64]),
            fault_duration: Duration::from_millis(*rng.pick(&[1_000, 2_000, 3_000, 4_000, 6_000, 8_000, 20_000])),
            max_pause_ms: *rng.pick(&[30, 100, 300, 1_500]),
            weights: weights.to_vec(),
        }
    }

    pub(super) fn random_action(&self, rng: &mut Rng) -> TrialAction {
        let mut at = rng.below(self.weights.iter().map(|(_, weight)| weight).sum());
        for &(action, weight) in &self.weights {
            if at < weight {
                return action;
            }
            at -= weight;
        }
        unreachable!("the number was below the sum of the weights")
    }
}

impl Plan {
    fn allows(self, action: TrialAction) -> bool {
        match self {
            Self::Lossy => !matches!(
                action,
                TrialAction::Unplug
                    | TrialAction::Pause
                    | TrialAction::Cut
                    | TrialAction::CutOneWay
                    | TrialAction::Bridge
                    | TrialAction::Reject
                    | TrialAction::Mute
                    | TrialAction::Slow
                    | TrialAction::Flip
                    | TrialAction::SetClock
            ),
            Self::Skewed => true,
            Self::Hurt | Self::Evicted | Self::Islands | Self::Deploy => action != TrialAction::SetClock,
        }
    }
}
