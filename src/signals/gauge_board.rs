//! [`GaugeBoard`]: all gauges of one node. The application writes them, and the engine reads them.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};

use super::gauge::Gauge;
use super::score::Part;
use super::spec::SignalSpec;
use crate::util::sync::IgnorePoison as _;
use crate::util::text::Escaped;

/// Why a set of load signals (metrics of how busy a node is) could not be registered. None of the signals was added.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum SignalsError {
    /// A load metric with the same name is already registered on this node, with a different kind (such as `count` or
    /// `percent`) or weight.
    #[error(
        "the signal {name} is already declared on this node as {there}, not as {wanted}; rename one of the signals, or \
         make both declarations identical",
        name = Escaped(.name)
    )]
    Conflict {
        /// The signal name.
        name: &'static str,
        /// The declaration that is already registered.
        there: SignalSpec,
        /// The rejected declaration.
        wanted: SignalSpec,
    },
    /// The node would have more than 256 load metrics.
    #[error(
        "{signals} signals on one node are too many; declare at most {}, and combine related signals",
        GaugeBoard::MAX_SIGNALS
    )]
    TooMany {
        /// The number of signals that the node would have.
        signals: usize,
    },
}

/// A set of load signals (metrics of how busy a node is) with typed methods to update them. The
/// [`signals!`](crate::signals!) macro implements this trait.
pub trait Signals: Sized {
    /// The name, kind (such as `count` or `percent`) and weight of each load metric, in declaration order.
    const SPECS: &'static [SignalSpec];

    /// Connects the signals to their gauges: `next` returns the gauges of [`Self::SPECS`] in order.
    #[doc(hidden)]
    fn attach(next: impl FnMut() -> Arc<Gauge>) -> Self;
}

/// All gauges of one node, by name.
#[derive(Default)]
pub struct GaugeBoard {
    /// Locked only to register signals, and once a second to read them. Writing to a gauge needs no lock.
    gauges: Mutex<BTreeMap<&'static str, Arc<Gauge>>>,
}

impl GaugeBoard {
    /// The maximum number of signals on one node, because their row is sent to all other nodes.
    pub const MAX_SIGNALS: usize = 256;

    /// Registers the signals of an application. A signal that was registered before, in this set or another one, uses
    /// the same gauge.
    ///
    /// # Errors
    ///
    /// [`SignalsError`]; then none of them was added.
    pub fn signals<S: Signals>(&self) -> Result<S, SignalsError> {
        let mut gauges = self.register(S::SPECS)?.into_iter();
        Ok(S::attach(|| gauges.next().expect("there is a gauge for each spec")))
    }

    /// Registers signals, and returns their gauges in the same order.
    ///
    /// # Errors
    ///
    /// [`SignalsError`]; then none of them was added.
    pub fn register(&self, specs: &[SignalSpec]) -> Result<Vec<Arc<Gauge>>, SignalsError> {
        let mut gauges = self.lock();
        let mut new = BTreeMap::new();
        let mut found = Vec::with_capacity(specs.len());
        for spec in specs {
            let gauge = match gauges.get(spec.name()) {
                Some(gauge) => gauge,
                None => new.entry(spec.name()).or_insert_with(|| Arc::new(Gauge::new(*spec))),
            };
            if gauge.spec() != spec {
                let there = *gauge.spec();
                return Err(SignalsError::Conflict { name: spec.name(), there, wanted: *spec });
            }
            found.push(Arc::clone(gauge));
        }
        let signals = gauges.len() + new.len();
        if signals > Self::MAX_SIGNALS {
            return Err(SignalsError::TooMany { signals });
        }
        gauges.extend(new);
        Ok(found)
    }

    /// The present value of every signal that has a sample, by name.
    pub fn parts(&self) -> Vec<Part> {
        let gauges = self.lock();
        let sampled = gauges.values().filter_map(|gauge| gauge.value().map(|value| Part::new(gauge.spec(), value)));
        let mut parts = Vec::with_capacity(gauges.len());
        parts.extend(sampled);
        parts
    }

    /// Locks the gauges. A poisoned lock is ignored, because the map is complete at any time.
    fn lock(&self) -> MutexGuard<'_, BTreeMap<&'static str, Arc<Gauge>>> {
        self.gauges.lock().ignore_poison()
    }
}

impl fmt::Debug for GaugeBoard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.lock().values()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::signals::SignalKind;

    const QUEUE: SignalSpec = SignalSpec::new("queue", SignalKind::Amount, 0.5);
    const RAM: SignalSpec = SignalSpec::new("ram", SignalKind::Percent, 1.0);

    #[test]
    fn sets_of_signals_merge() {
        let board = GaugeBoard::default();
        let one = board.register(&[QUEUE, RAM]).unwrap();
        let other = board.register(&[RAM]).unwrap();
        assert!(board.parts().is_empty(), "nothing was sampled");
        other[0].set(61.0).unwrap();
        assert_eq!(one[1].value(), Some(61.0));
        one[0].set(3.0).unwrap();
        let parts = board.parts();
        assert_eq!(
            parts.iter().map(|part| (&*part.name, part.value)).collect::<Vec<_>>(),
            [("queue", 3.0), ("ram", 61.0)]
        );
    }

    #[test]
    fn a_name_cannot_have_two_declarations() {
        let board = GaugeBoard::default();
        board.register(&[QUEUE]).unwrap();
        let new = SignalSpec::new("new", SignalKind::Count, 1.0);
        for wanted in
            [SignalSpec::new("queue", SignalKind::Count, 0.5), SignalSpec::new("queue", SignalKind::Amount, 0.6)]
        {
            let error = board.register(&[new, wanted]).unwrap_err();
            assert_eq!(error, SignalsError::Conflict { name: "queue", there: QUEUE, wanted });
            assert!(error.to_string().contains("amount with a weight of 0.5"), "{error}");
        }
        assert!(board.parts().is_empty(), "a count shows 0 from its beginning: `new` was not added");
    }

    #[test]
    fn the_number_of_signals_is_limited() {
        let board = GaugeBoard::default();
        let name = |number: usize| -> &'static str { format!("signal_{number}").leak() };
        let specs: Vec<SignalSpec> =
            (0..=GaugeBoard::MAX_SIGNALS).map(|n| SignalSpec::new(name(n), SignalKind::Count, 1.0)).collect();
        assert_eq!(board.register(&specs).unwrap_err(), SignalsError::TooMany { signals: 257 });
        assert_eq!(board.register(&specs[1..]).unwrap().len(), GaugeBoard::MAX_SIGNALS);
        assert!(board.register(&specs[..1]).is_err());
    }
}
