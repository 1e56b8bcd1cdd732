//! The score of a node's samples, and the distance between two scores.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::spec::{SignalKind, SignalSpec};

/// One component of a node's load score: the value and weight of one metric, such as CPU use.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[doc(alias = "LoadComponent")]
pub struct Part {
    /// The name of the metric, such as `cpu`.
    pub name: Arc<str>,
    /// The type of metric, such as a count or a percentage, which determines how `value` is converted to a score.
    pub kind: SignalKind,
    /// The factor by which the metric's score is multiplied.
    pub weight: f64,
    /// The metric's sampled value.
    pub value: f64,
}

/// The signal for hosted roles, with the weight of one role.
const HOSTED_ROLES_SIGNAL: SignalSpec = SignalSpec::built_in("roles", SignalKind::Count, 0.1);

/// How steeply the score of a percentage rises.
const PERCENT_LOAD_SCORE_EXPONENT: f64 = 0.05;

/// Below this percentage of CPU or memory, a node has room for roles.
const BUSY_HARDWARE_PERCENT: f64 = 80.0;

/// From this one on, the excess counts in full. Before that it fades in, so that 81 % is no worse than 79 %.
const FULL_HARDWARE_PERCENT: f64 = 95.0;

/// The smallest difference that is worth publishing: the score of one hosted role.
const MIN_LOAD_CHANGE_TO_PUBLISH: f64 = 0.1;

/// The ratio between the width of a bucket and that of the one below. A role is also worth moving for a difference
/// of a quarter.
const LOAD_BUCKET_GROWTH_RATIO: f64 = 1.25;

impl Part {
    /// The part for a signal with this value.
    pub(super) fn new(spec: &SignalSpec, value: f64) -> Self {
        Self { name: spec.name().into(), kind: spec.kind(), weight: spec.weight(), value }
    }

    /// Creates the score component for a node that hosts this number of roles. Each role adds 0.1 to the load score.
    pub fn roles(hosted: u32) -> Self {
        Self::new(&HOSTED_ROLES_SIGNAL, hosted.into())
    }

    /// Returns this component's contribution to the load score: weight × e^(0.05 × value) for a percentage, and value ×
    /// weight for all other kinds. The result is never infinite.
    pub fn score(&self) -> f64 {
        let score = match self.kind {
            SignalKind::Percent => self.weight * (PERCENT_LOAD_SCORE_EXPONENT * self.value).exp(),
            SignalKind::PreProcessed => self.value * self.weight,
            SignalKind::Count | SignalKind::Amount => self.value * self.weight,
        };
        score.min(f64::MAX)
    }

    /// Its score for the placement of roles. A few points of memory would otherwise weigh as much as dozens of roles.
    pub(super) fn score_beyond_headroom(&self) -> f64 {
        if !matches!(&*self.name, "cpu" | "memory") {
            return self.score();
        }
        let busy = Self { value: BUSY_HARDWARE_PERCENT, ..self.clone() };
        let share = (self.value - BUSY_HARDWARE_PERCENT) / (FULL_HARDWARE_PERCENT - BUSY_HARDWARE_PERCENT);
        (self.score() - busy.score()).max(0.0) * share.clamp(0.0, 1.0).powi(3)
    }

    /// Whether a correct node can have published it.
    pub(super) fn is_valid(&self) -> bool {
        let in_bounds = |number: f64| number.is_finite() && number >= 0.0;
        (1..=SignalSpec::MAX_NAME).contains(&self.name.len())
            && !self.name.chars().any(char::is_control)
            && in_bounds(self.weight)
            && in_bounds(self.value)
            && (self.kind != SignalKind::Percent || self.value <= 100.0)
    }
}

/// The sum of the scores of parts. Never infinite; 0 if there are none.
pub fn total_load_score<'a>(parts: impl IntoIterator<Item = &'a Part>) -> f64 {
    parts.into_iter().map(Part::score).fold(0.0, |sum: f64, part| (sum + part).min(f64::MAX))
}

/// The number of buckets below a score. Each bucket is a quarter wider than the one below, and the first is 0.025 wide:
/// a quarter of the smallest difference that matters. So a difference of one bucket is about 25 % of a large score,
/// 0.025 near 0, and 4.5 percentage points at any percentage.
pub fn fractional_load_bucket(score: f64) -> f64 {
    (score / MIN_LOAD_CHANGE_TO_PUBLISH).min(f64::MAX).ln_1p() / LOAD_BUCKET_GROWTH_RATIO.ln()
}

/// The bucket in which a score lies, as it is published to place roles.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "between 0 and 255 by the clamp")]
pub fn load_bucket(score: f64) -> u8 {
    fractional_load_bucket(score).round().clamp(0.0, 255.0) as u8
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, kind, weight, value } = self;
        let score = self.score();
        match kind {
            SignalKind::Count => write!(f, "{name} {value} × {weight} = {score:.2}"),
            SignalKind::Amount => write!(f, "{name} {value:.2} × {weight} = {score:.2}"),
            SignalKind::Percent => write!(f, "{name} {value:.1} % = {score:.2}"),
            SignalKind::PreProcessed => write!(f, "{name} {score:.2}"),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use proptest::prelude::*;

    use super::*;

    pub(in crate::signals) fn part(name: &str, kind: SignalKind, weight: f64, value: f64) -> Part {
        Part { name: name.into(), kind, weight, value }
    }

    pub(in crate::signals) fn any_parts(most: usize) -> impl Strategy<Value = Vec<Part>> {
        let kind = prop_oneof![
            Just(SignalKind::Count),
            Just(SignalKind::Percent),
            Just(SignalKind::Amount),
            Just(SignalKind::PreProcessed)
        ];
        let number = || prop_oneof![Just(0.0), 0.0..100.0, 0.0..1e6, Just(f64::MAX)];
        let one = (0..4_u8, kind, number(), number()).prop_map(|(name, kind, weight, value)| {
            let value = if kind == SignalKind::Percent { value.min(100.0) } else { value };
            part(&format!("signal_{name}"), kind, weight, value)
        });
        prop::collection::vec(one, 0..most)
    }

    #[test]
    fn each_kind_counts_by_its_formula() {
        let near = |one: f64, other: f64| (one - other).abs() < 1e-9;
        let of = |kind, weight, value| part("p", kind, weight, value).score();
        assert!(near(of(SignalKind::Percent, 2.0, 61.0), 2.0 * 3.05_f64.exp()));
        assert!(near(of(SignalKind::Percent, 1.0, 0.0), 1.0));
        assert!(near(of(SignalKind::PreProcessed, 5.0, 7.0), 35.0));
        assert!(near(of(SignalKind::Amount, 0.5, 3.0), 1.5));
        assert!(near(of(SignalKind::Count, 0.5, 3.0), 1.5));
        assert!(near(Part::roles(3).score(), 0.3));
        let all = [Part::roles(3), part("queue", SignalKind::Amount, 0.5, 3.0)];
        assert!(near(total_load_score(&all), 1.8));
        assert_eq!(total_load_score(&[]), 0.0);
    }

    #[test]
    fn buckets_have_the_documented_width() {
        let width = |from: f64, to: f64| fractional_load_bucket(to) - fractional_load_bucket(from);
        assert!((width(0.0, 0.025) - 1.0).abs() < 1e-9);
        assert!((width(100.0, 125.0) - 1.0).abs() < 0.01);
        let percent = |value| part("p", SignalKind::Percent, 1.0, value).score();
        for from in [0.0, 40.0, 95.0] {
            let points = width(percent(from), percent(from + 4.5));
            assert!((0.9..1.05).contains(&points), "{from}: {points}");
        }
        assert!(fractional_load_bucket(f64::MAX).is_finite());
    }

    proptest! {
        #[test]
        fn a_score_is_finite_and_rises_with_each_part(mut parts in any_parts(6), more in 0.0..1e6_f64) {
            let before = total_load_score(&parts);
            prop_assert!(before.is_finite() && before >= 0.0);
            prop_assert!(fractional_load_bucket(before) >= 0.0 && fractional_load_bucket(before).is_finite());
            for index in 0..parts.len() {
                let value = parts[index].value;
                let most = if parts[index].kind == SignalKind::Percent { 100.0 } else { f64::MAX };
                parts[index].value = (value + more).min(most);
                let after = total_load_score(&parts);
                prop_assert!(after >= before && fractional_load_bucket(after) >= fractional_load_bucket(before));
                parts[index].value = value;
            }
        }
    }
}
