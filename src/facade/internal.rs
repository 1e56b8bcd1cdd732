//! The modules of the library, for its own macros, tests, fuzz targets and benchmarks. Hidden, and not part of the
//! interface: names and meanings change without notice.

#![allow(missing_docs, reason = "each module has its own head")]

// What `signals!` expands to, in every build.
pub use pastey::paste;

// For the command `unisono`.
#[cfg(feature = "storage")]
pub use crate::persistence::merge_log;

#[cfg(feature = "config")]
pub mod configuration {
    pub use crate::configuration::variables_by_toml_key;
}

pub mod example {
    pub use crate::start::example::*;
}

/// What `signals!` expands to.
#[cfg(not(feature = "internals"))]
pub mod signals {
    pub use crate::signals::{Gauge, Held, SampleError, SignalKind, SignalSpec, Signals};
}

macro_rules! export_with_internals {
    ($($module:ident),*) => {$(
        #[cfg(feature = "internals")]
        pub mod $module {
            pub use crate::$module::*;
        }
    )*};
}

export_with_internals! {
    cluster, agreement, crdt, driver, engine, id, membership, patterns, persistence, replication,
    roles, encryption, signals, store, time, values, wire
}

#[cfg(feature = "internals")]
pub mod discovery {
    pub use crate::discovery::beacon::recode_beacon;
}

#[cfg(feature = "internals")]
pub mod testkit {
    pub use crate::testkit::internals::*;
}

#[cfg(feature = "sabotage")]
pub mod sabotage {
    pub use crate::sabotage::*;
}

/// For the command `unisono`.
pub mod text {
    pub use crate::time::span::EXPECTED_DURATION_FORMAT;
    pub use crate::time::{format_duration, format_rfc3339_millis, parse_duration_with_units};
    pub use crate::util::text::{Escaped, is_control_or_direction, read_secret_file};
}
