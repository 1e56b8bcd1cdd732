//! The declaration of a signal: a name, a kind and a weight, checked at compile time.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The type of a load signal (a metric of how busy a node is), which determines how its value contributes to the node's
/// load score.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum SignalKind {
    /// A count that changes in steps of one and never goes below 0, such as requests in progress. It adds value ×
    /// weight to the load score.
    Count,
    /// The utilization of a resource, from 0 to 100. It adds weight × e^(0.05 × value) to the load score, so that a
    /// nearly exhausted resource dominates. With a weight of 1, that is 1 at 0 %, 12 at 50 %, 90 at 90 % and 148 at
    /// 100 %.
    Percent,
    /// A non-negative amount, such as the length of a queue. It adds value × weight to the load score.
    Amount,
    /// A non-negative score that the application computes itself. It adds value × weight to the load score, so with a
    /// weight of 1 it is added unchanged.
    PreProcessed,
}

impl fmt::Display for SignalKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Count => "count",
            Self::Percent => "percent",
            Self::Amount => "amount",
            Self::PreProcessed => "pre_processed",
        })
    }
}

/// The declaration of a signal. [`signals!`](crate::signals!) creates it.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct SignalSpec {
    name: &'static str,
    kind: SignalKind,
    weight: f64,
}

impl SignalSpec {
    /// The longest name, in bytes.
    pub const MAX_NAME: usize = 64;

    /// The names of the signals that every node measures itself.
    pub const BUILT_IN: [&'static str; 3] = ["cpu", "memory", "roles"];

    /// A signal of an application.
    ///
    /// # Panics
    ///
    /// If the name is empty, longer than [`SignalSpec::MAX_NAME`] or one of [`SignalSpec::BUILT_IN`], or if the weight
    /// is negative, infinite or not a number. [`signals!`](crate::signals!) calls this in a constant, so the
    /// application does not compile in these cases.
    pub const fn new(name: &'static str, kind: SignalKind, weight: f64) -> Self {
        assert!(!name.is_empty() && name.len() <= Self::MAX_NAME, "a signal needs a name of 1 to 64 bytes");
        assert!(weight.is_finite() && weight >= 0.0, "the weight of a signal must be finite and 0 or more");
        let mut index = 0;
        while index < Self::BUILT_IN.len() {
            assert!(
                !const_str_eq(name, Self::BUILT_IN[index]),
                "cpu, memory and roles are built-in signals; rename this signal, or omit it"
            );
            index += 1;
        }
        Self { name, kind, weight }
    }

    /// A signal that every node measures itself, with a weight that was already checked.
    pub(crate) const fn built_in(name: &'static str, kind: SignalKind, weight: f64) -> Self {
        Self { name, kind, weight }
    }

    /// Its name, unique on a node.
    pub const fn name(&self) -> &'static str {
        self.name
    }

    /// Its kind.
    pub const fn kind(&self) -> SignalKind {
        self.kind
    }

    /// Its weight.
    pub const fn weight(&self) -> f64 {
        self.weight
    }
}

impl fmt::Display for SignalSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            SignalKind::PreProcessed if self.weight == 1.0 => write!(f, "{}", self.kind),
            _ => write!(f, "{} with a weight of {}", self.kind, self.weight),
        }
    }
}

const fn const_str_eq(one: &str, other: &str) -> bool {
    let (one, other) = (one.as_bytes(), other.as_bytes());
    let mut index = 0;
    while index < one.len() && index < other.len() && one[index] == other[index] {
        index += 1;
    }
    index == one.len() && index == other.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_compared_to_their_ends() {
        for (one, other) in [("cpu", "cpu"), ("cpu", "cpus"), ("cpus", "cpu"), ("", ""), ("a", "b")] {
            assert_eq!(const_str_eq(one, other), one == other, "{one} {other}");
        }
    }

    #[test]
    fn an_invalid_declaration_panics() {
        let long = "n".repeat(SignalSpec::MAX_NAME + 1).leak();
        for (name, weight) in [("", 1.0), (long, 1.0), ("cpu", 1.0), ("memory", 1.0), ("roles", 1.0)]
            .into_iter()
            .chain([("queue", -0.1), ("queue", f64::NAN), ("queue", f64::INFINITY)])
        {
            let made = std::panic::catch_unwind(|| SignalSpec::new(name, SignalKind::Amount, weight));
            assert!(made.is_err(), "{name} {weight}");
        }
        let spec = SignalSpec::new("queue", SignalKind::Amount, 0.0);
        assert_eq!((spec.name(), spec.kind(), spec.weight()), ("queue", SignalKind::Amount, 0.0));
    }
}
