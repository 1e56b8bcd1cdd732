//! Running a cluster: the inspector, ports, bootstrap, upgrades and monitoring.
//!
#![cfg_attr(feature = "inspector", doc = "[inspector]: crate::inspector")]
#![doc = include_str!("operations_links.md")]
#![doc = include_str!("../../docs/operations.md")]
//!
//! # Repository files
//!
//! These files are in the repository, and in the crate's source package:
//!
//! - Settings and metrics: `docs/reference`
//! - Helm chart and its `values.yaml`: `examples/kubernetes/chart`
//! - Monitoring and `alerts.yaml`: `examples/kubernetes/monitoring`
//! - systemd unit and Compose file: `examples/service`
//! - Design notes on cluster time: `src/time/DESIGN.md`
//! - `README.md` and `CHANGELOG.md`

// These modules show `docs/*.md` in rustdoc. Each link in those pages has a label, which the page defines as a path.
// The first definition of a label wins, so `operations_links.md` redirects the labels to rustdoc's pages.

pub mod kubernetes {
    //! Deploying on Kubernetes with the Helm chart.
    //!
    #![cfg_attr(feature = "inspector", doc = "[inspector]: crate::inspector")]
    #![doc = include_str!("operations_links.md")]
    #![doc = include_str!("../../docs/kubernetes.md")]
}

pub mod limits {
    //! Size and count limits, and what happens when they are exceeded.
    //!
    #![doc = include_str!("operations_links.md")]
    #![doc = include_str!("../../docs/limits.md")]
}

pub mod performance {
    //! Benchmarks and build times.
    //!
    #![cfg_attr(feature = "testkit", doc = "[testcluster]: crate::testkit::TestCluster")]
    #![doc = include_str!("operations_links.md")]
    #![doc = include_str!("../../docs/performance.md")]
}

pub mod service {
    //! Running a node under systemd or Compose, or behind nginx.
    //!
    #![doc = include_str!("operations_links.md")]
    #![doc = include_str!("../../docs/service.md")]
}

pub mod time {
    //! Cluster time, and the effects of clock skew.
    //!
    #![doc = include_str!("operations_links.md")]
    #![doc = include_str!("../../docs/time.md")]
}
