//! The chart of `examples/kubernetes` and the strategy `kubernetes`, with a real API server and real controllers.
//!
//! The servers and the pods run in network namespaces (see `support::lab`). `kubelet` stands in for the kubelet, the
//! scheduler and the cluster's DNS. The tests need root, `control_plane::PROGRAMS` in `PATH`, and the command `unisono`
//! beside `parking_lot`. Without these they print that and pass. With `UNISONO_KUBERNETES=required` they fail instead.
//!
//! ```text
//! sudo -E env "PATH=$PATH" .ci/run kubernetes
//! ```

#![allow(clippy::unwrap_used, reason = "tests")]
#![allow(clippy::disallowed_methods, reason = "the ban on reading clocks is for the library's core")]

mod control_plane;
mod discovery;
#[path = "../support/harness.rs"]
mod harness;
mod kubelet;
mod namespace;
mod pod;
mod process;
mod rollouts;
mod values;
use unisono_tests::support;
