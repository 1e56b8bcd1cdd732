//! From settings to a running node: [`Builder`], its checks, the plan that it makes, and the random numbers and the
//! default name of a node.

mod builder;
pub(crate) mod checks;
mod discovery_dry_run;
pub(crate) mod entropy;
mod error;
pub(crate) mod example;
pub(crate) mod host_name;
mod key_file;
mod plan;
mod problems;
mod run;
#[cfg(feature = "storage")]
pub(crate) mod storage;
#[cfg(test)]
mod tests;

pub use builder::Builder;
pub use entropy::EntropyError;
pub use error::StartError;
pub(crate) use plan::NodeStartupPlan;
#[cfg(feature = "testkit")]
pub(crate) use plan::{ClusterHandleParts, SimulatedNodeStarter, StartedNode};
pub use problems::{StartupProblem, StartupProblems};
