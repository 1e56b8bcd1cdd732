//! The modules of the library, for its own macros, tests, fuzz targets and benchmarks. Hidden, and not part of the
//! interface: names and meanings change without notice.

#![allow(missing_docs, reason = "each module has its own head")]

// What `signals!` expands to, in every build.
pub use pastey::paste;

#[cfg(feature = "config")]
pub mod configuration {
    pub use crate::configuration::variables_by_toml_key;
}

pub mod example {
    pub use crate::start::example::*;
}

pub mod signals {
    pub use crate::signals::*;
}

macro_rules! export_with_testkit {
    ($($module:ident),*) => {$(
        #[cfg(feature = "testkit")]
        pub mod $module {
            pub use crate::$module::*;
        }
    )*};
}

export_with_testkit! {
    cluster, agreement, crdt, driver, engine, id, membership, patterns, persistence, replication,
    roles, encryption, store, time, values, wire
}

#[cfg(feature = "sabotage")]
pub mod sabotage {
    pub use crate::sabotage::*;
}

/// For the command `unisono`.
pub mod text {
    pub use crate::util::text::{Escaped, is_control_or_direction};
}
