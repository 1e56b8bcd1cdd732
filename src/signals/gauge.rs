//! [`Gauge`]: the present value of one signal, written by any thread and read by the engine.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::spec::{SignalKind, SignalSpec};
use crate::util::text::Escaped;

/// Why a new sample of a load signal (a metric of how busy a node is) was rejected. The previous sample stays in
/// effect.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum SampleError {
    /// The sample is NaN.
    #[error(
        "{signal}: the sample is NaN (0 divided by 0?); skip the sample while there is nothing to measure",
        signal = Escaped(.signal)
    )]
    NotANumber {
        /// The signal name.
        signal: &'static str,
    },
    /// The sample is infinite.
    #[error(
        "{signal}: an infinite sample would exclude this node from load-based work allocation; use the largest \
         meaningful finite value instead",
        signal = Escaped(.signal)
    )]
    Infinite {
        /// The signal name.
        signal: &'static str,
    },
    /// The value that the application reported for a load metric is negative.
    #[error(
        "{signal}: {value} is negative; use 0 or more, since a load signal measures how busy a node is, not its free \
         capacity",
        signal = Escaped(.signal)
    )]
    Negative {
        /// The signal name.
        signal: &'static str,
        /// The rejected sample.
        value: f64,
    },
    /// The sample of a `percent` signal is above 100.
    #[error(
        "{signal}: {value} is not a valid percentage; use 0 to 100, or declare the signal as an amount",
        signal = Escaped(.signal)
    )]
    Percent {
        /// The signal name.
        signal: &'static str,
        /// The rejected sample.
        value: f64,
    },
}

impl SampleError {
    /// Checks a sample and returns it, without the sign of a negative zero.
    fn check(spec: &SignalSpec, value: f64) -> Result<f64, Self> {
        let signal = spec.name();
        match value {
            _ if value.is_nan() => Err(Self::NotANumber { signal }),
            _ if value < 0.0 => Err(Self::Negative { signal, value }),
            _ if spec.kind() == SignalKind::Percent && value > 100.0 => Err(Self::Percent { signal, value }),
            _ if value.is_infinite() => Err(Self::Infinite { signal }),
            _ => Ok(value + 0.0),
        }
    }
}

/// The present value of one signal.
///
/// Each write is one atomic operation, or a short loop of them, and does not order other memory accesses.
///
/// Each gauge has its own cache line, so that two signals of a busy application do not slow each other down.
#[repr(align(64))]
pub struct Gauge {
    spec: SignalSpec,
    /// A count as an integer, any other value as the bits of a float; [`UNSET_GAUGE_BITS`] before the first sample.
    value: AtomicU64,
}

/// The bits of a float that is not a number. No sample has this value.
const UNSET_GAUGE_BITS: u64 = u64::MAX;

impl Gauge {
    /// A gauge without a sample; a count stands at 0.
    pub(super) fn new(spec: SignalSpec) -> Self {
        let value = if spec.kind() == SignalKind::Count { 0 } else { UNSET_GAUGE_BITS };
        Self { spec, value: AtomicU64::new(value) }
    }

    /// The declaration of its signal.
    pub fn spec(&self) -> &SignalSpec {
        &self.spec
    }

    /// Adds one. Only for a count.
    pub fn increment(&self) {
        self.value.fetch_add(1, Ordering::Relaxed);
    }

    /// Subtracts one, but never goes below 0. Only for a count.
    pub fn decrement(&self) {
        // The update fails at 0, where there is nothing to do.
        let _ = self.value.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |count| count.checked_sub(1));
    }

    /// Adds one until the returned value is dropped. Only for a count.
    pub fn hold(self: &Arc<Self>) -> Held {
        self.increment();
        Held(Arc::clone(self))
    }

    /// Sets the present value. Not for a count.
    ///
    /// # Errors
    ///
    /// [`SampleError`]; the previous sample still counts.
    pub fn set(&self, value: f64) -> Result<(), SampleError> {
        let value = SampleError::check(&self.spec, value)?;
        self.value.store(value.to_bits(), Ordering::Relaxed);
        Ok(())
    }

    /// The present value, if there was a sample.
    pub fn value(&self) -> Option<f64> {
        let bits = self.value.load(Ordering::Relaxed);
        match self.spec.kind() {
            #[expect(clippy::cast_precision_loss, reason = "no gauge counts to 2^53 one by one")]
            SignalKind::Count => Some(bits as f64),
            _ => (bits != UNSET_GAUGE_BITS).then(|| f64::from_bits(bits)),
        }
    }
}

impl fmt::Debug for Gauge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gauge").field("name", &self.spec.name()).field("value", &self.value()).finish_non_exhaustive()
    }
}

/// Counts one until it is dropped, even if a future is cancelled or a thread panics.
#[derive(Debug)]
#[must_use = "the signal is decremented again as soon as this guard is dropped"]
#[doc(alias = "CountGuard")]
pub struct Held(Arc<Gauge>);

impl Drop for Held {
    fn drop(&mut self) {
        self.0.decrement();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gauge(kind: SignalKind) -> Arc<Gauge> {
        Arc::new(Gauge::new(SignalSpec::new("queue", kind, 1.0)))
    }

    #[test]
    fn a_count_does_not_fall_below_zero() {
        let count = gauge(SignalKind::Count);
        assert_eq!(count.value(), Some(0.0));
        count.decrement();
        assert_eq!(count.value(), Some(0.0));
        count.increment();
        let held = count.hold();
        assert_eq!(count.value(), Some(2.0));
        drop(held);
        count.decrement();
        count.decrement();
        assert_eq!(count.value(), Some(0.0));
    }

    #[test]
    fn no_increment_of_another_thread_is_lost() {
        let count = gauge(SignalKind::Count);
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| (0..10_000).for_each(|_| count.increment()));
            }
            scope.spawn(|| {
                for _ in 0..10_000 {
                    drop(count.hold());
                }
            });
        });
        assert_eq!(count.value(), Some(40_000.0));
    }

    #[test]
    fn samples_out_of_bounds_are_refused_and_change_nothing() {
        use SignalKind::{Amount, Percent, PreProcessed};
        let (inf, nan) = (f64::INFINITY, f64::NAN);
        let wrong = [
            (Percent, vec![nan, -1.0, 100.1, inf, -inf]),
            (Amount, vec![nan, -1.0, inf, -inf]),
            (PreProcessed, vec![nan, -1.0, inf, -inf]),
        ];
        for (kind, values) in wrong {
            let gauge = gauge(kind);
            assert_eq!(gauge.value(), None, "nothing was sampled");
            gauge.set(61.0).unwrap();
            for value in values {
                let error = gauge.set(value).unwrap_err().to_string();
                assert!(error.starts_with("queue: ") && error.contains("; "), "{error}");
                assert_eq!(gauge.value(), Some(61.0), "{kind} {value}");
            }
        }
    }

    #[test]
    fn each_refusal_says_what_it_is() {
        let (percent, amount) = (gauge(SignalKind::Percent), gauge(SignalKind::Amount));
        let signal = "queue";
        assert!(matches!(percent.set(f64::NAN), Err(SampleError::NotANumber { .. })));
        assert_eq!(percent.set(100.1), Err(SampleError::Percent { signal, value: 100.1 }));
        assert_eq!(percent.set(-0.1), Err(SampleError::Negative { signal, value: -0.1 }));
        assert_eq!(amount.set(f64::INFINITY), Err(SampleError::Infinite { signal }));
        assert_eq!(amount.set(-0.1), Err(SampleError::Negative { signal, value: -0.1 }));
        for bound in [0.0, -0.0, 100.0] {
            percent.set(bound).unwrap();
            assert_eq!(percent.value().map(f64::to_bits), Some((bound + 0.0).to_bits()));
        }
        amount.set(f64::MAX).unwrap();
    }
}
