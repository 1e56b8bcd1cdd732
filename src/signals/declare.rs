//! [`signals!`](crate::signals!): turns a declaration into a struct with typed methods.

/// Declares an application's load signals: metrics, such as requests in progress, that show how busy a node is. The
/// macro defines a struct with typed methods, which [`Cluster::signals`](crate::Cluster::signals) returns.
///
/// Each signal has a kind (such as `count` or `percent`), a name and a weight, and contributes to its node's load
/// score:
///
/// | Declared | Methods | Adds to the score |
/// |---|---|---|
/// | `count requests: 0.5` | `increment_requests()`, `decrement_requests()` (≥ 0), `hold_requests()` | value × weight |
/// | `percent ram: 1.0` | `percent_ram(61.0)?` | weight × e^(0.05 × value) |
/// | `amount queue: 0.1` | `set_amount_queue(3.0)?` | value × weight |
/// | `pre_processed heat` | `pre_processed_heat(2.5)?` | value × weight; the default weight is 1 |
///
/// # Examples
///
/// ```
/// unisono::signals! {
///     /// What makes a node of this application busy.
///     pub struct Load {
///         /// Requests in progress.
///         count http_requests: 0.5,
///         percent ram: 1.0,
///         amount queue: 0.1,
///         pre_processed heat,
///     }
/// }
///
/// # unisono::internal::example::with_node(async |cluster| {
/// let load: Load = cluster.signals()?;
/// let _request = load.hold_http_requests(); // counts until dropped, even if the future is cancelled
/// load.increment_http_requests();
/// load.decrement_http_requests();
/// load.set_amount_queue(3.0)?;
/// load.pre_processed_heat(2.5)?;
/// load.percent_ram(61.0)?;
/// assert!(load.percent_ram(101.0).is_err());
/// # Ok(()) }).unwrap();
/// ```
///
/// The struct is cheap to clone and can be used from any thread; each call costs one atomic operation. A sample that is
/// NaN, infinite, negative or not a valid percentage is rejected with a [`SampleError`](crate::error::SampleError), and
/// the previous sample stays in effect. A signal without a sample adds nothing to the score.
///
/// Weights are constants. A weight that is negative, infinite or NaN does not compile. Neither does a signal with the
/// name of a built-in signal (`cpu`, `memory`, `roles`):
///
/// ```compile_fail
/// unisono::signals! { struct Load { amount queue: -1.0 } }
/// ```
///
/// ```compile_fail
/// unisono::signals! { struct Load { percent cpu: 1.0 } }
/// ```
#[macro_export]
macro_rules! signals {
    ($(#[$meta:meta])* $visibility:vis struct $name:ident {
        $($(#[$about:meta])* $kind:ident $signal:ident $(: $weight:expr)?),+ $(,)?
    }) => {
        $(#[$meta])*
        #[derive(Clone, Debug)]
        $visibility struct $name {
            $($(#[$about])* $signal: ::std::sync::Arc<$crate::internal::signals::Gauge>,)+
        }

        impl $crate::internal::signals::Signals for $name {
            const SPECS: &'static [$crate::internal::signals::SignalSpec] =
                &[$($crate::__signal!(@spec $kind $signal $($weight)?)),+];

            fn attach(
                mut next: impl ::core::ops::FnMut() -> ::std::sync::Arc<$crate::internal::signals::Gauge>,
            ) -> Self {
                Self { $($signal: next(),)+ }
            }
        }

        // A wrong declaration does not compile, whether it is used or not.
        const _: &[$crate::internal::signals::SignalSpec] = <$name as $crate::internal::signals::Signals>::SPECS;

        impl $name {
            $($crate::__signal!(@methods $visibility $kind $signal [$(#[$about])*]);)+
        }
    };
}

/// One signal of [`signals!`](crate::signals!).
#[doc(hidden)]
#[macro_export]
macro_rules! __signal {
    (@spec count $signal:ident $weight:expr) => { $crate::__signal!(@new Count $signal $weight) };
    (@spec percent $signal:ident $weight:expr) => { $crate::__signal!(@new Percent $signal $weight) };
    (@spec amount $signal:ident $weight:expr) => { $crate::__signal!(@new Amount $signal $weight) };
    (@spec pre_processed $signal:ident) => { $crate::__signal!(@new PreProcessed $signal 1.0) };
    (@spec pre_processed $signal:ident $weight:expr) => { $crate::__signal!(@new PreProcessed $signal $weight) };
    (@spec $kind:ident $signal:ident $($weight:expr)?) => {
        ::core::compile_error!(::core::concat!(
            "`", ::core::stringify!($kind), " ", ::core::stringify!($signal), "`: a signal is `count name: weight`, \
             `percent name: weight`, `amount name: weight`, `pre_processed name` or `pre_processed name: weight`"
        ))
    };
    (@new $kind:ident $signal:ident $weight:expr) => {
        $crate::internal::signals::SignalSpec::new(
            ::core::stringify!($signal),
            $crate::internal::signals::SignalKind::$kind,
            $weight,
        )
    };
    (@methods $visibility:vis count $signal:ident [$($about:tt)*]) => {
        $crate::internal::paste! {
            #[doc = ::core::concat!("Increments `", ::core::stringify!($signal), "`.\n")]
            $($about)*
            #[allow(dead_code)]
            $visibility fn [<increment_ $signal>](&self) {
                self.$signal.increment();
            }

            #[doc = ::core::concat!("Decrements `", ::core::stringify!($signal), "`, but never below zero.\n")]
            $($about)*
            #[allow(dead_code)]
            $visibility fn [<decrement_ $signal>](&self) {
                self.$signal.decrement();
            }

            #[doc = ::core::concat!("Increments `", ::core::stringify!($signal), "` until the guard is dropped.\n")]
            $($about)*
            #[allow(dead_code)]
            $visibility fn [<hold_ $signal>](&self) -> $crate::internal::signals::Held {
                self.$signal.hold()
            }
        }
    };
    (@methods $visibility:vis percent $signal:ident [$($about:tt)*]) => {
        $crate::__signal!(@set $visibility percent_ $signal [$($about)*]
            "Sets the utilization of `" "` in percent, from 0 to 100.\n");
    };
    (@methods $visibility:vis amount $signal:ident [$($about:tt)*]) => {
        $crate::__signal!(@set $visibility set_amount_ $signal [$($about)*] "Sets the amount `" "` (0 or more).\n");
    };
    (@methods $visibility:vis pre_processed $signal:ident [$($about:tt)*]) => {
        $crate::__signal!(@set $visibility pre_processed_ $signal [$($about)*]
            "Sets the value that `" "` adds to this node's load score, which must be 0 or more.\n");
    };
    // The spec of this signal has already caused an error.
    (@methods $($other:tt)*) => {};
    (@set $visibility:vis $prefix:ident $signal:ident [$($about:tt)*] $before:literal $after:literal) => {
        $crate::internal::paste! {
            #[doc = ::core::concat!($before, ::core::stringify!($signal), $after)]
            $($about)*
            #[doc = "\n# Errors\n\nIf the sample is out of range; the previous sample stays in effect."]
            #[allow(dead_code)]
            $visibility fn [<$prefix $signal>](
                &self,
                value: f64,
            ) -> ::core::result::Result<(), $crate::internal::signals::SampleError> {
                self.$signal.set(value)
            }
        }
    };
}

#[cfg(test)]
mod tests {
    use crate::signals::{GaugeBoard, SignalKind, Signals};

    crate::signals! {
        /// What makes a test busy.
        struct Load {
            /// Requests under way.
            count http_requests: 0.5,
            percent ram: 1.0 + 1.0,
            amount queue: 0.1,
            pre_processed heat,
            pre_processed noise: 0.5,
        }
    }

    #[test]
    fn each_method_changes_its_own_signal() {
        let board = GaugeBoard::default();
        let load: Load = board.signals().unwrap();
        load.increment_http_requests();
        load.increment_http_requests();
        load.decrement_http_requests();
        let held = load.hold_http_requests();
        load.percent_ram(61.0).unwrap();
        load.set_amount_queue(3.0).unwrap();
        load.pre_processed_heat(2.5).unwrap();
        load.pre_processed_noise(4.0).unwrap();
        assert!(load.percent_ram(101.0).is_err() && load.set_amount_queue(-1.0).is_err());
        let shown: Vec<_> =
            board.parts().iter().map(|part| (part.name.to_string(), part.kind, part.weight, part.value)).collect();
        let expected = [
            ("heat", SignalKind::PreProcessed, 1.0, 2.5),
            ("http_requests", SignalKind::Count, 0.5, 2.0),
            ("noise", SignalKind::PreProcessed, 0.5, 4.0),
            ("queue", SignalKind::Amount, 0.1, 3.0),
            ("ram", SignalKind::Percent, 2.0, 61.0),
        ];
        assert_eq!(shown, expected.map(|(name, kind, weight, value)| (name.to_owned(), kind, weight, value)));
        drop(held);
        assert_eq!(board.parts()[1].value, 1.0);
        assert_eq!(Load::SPECS.len(), 5);
    }
}
