//! The settings of a [`Builder`] for timers, timeouts, the node's thread and the hardware monitor.

use std::time::Duration;

use super::Builder;
use crate::configuration::{MonitorConfig, Preset, TimingConfig};

/// # Timers and timeouts
impl Builder {
    /// Selects the failure detection and replication timers for a type of network. Default: [`Preset::Local`] on a
    /// loopback subnet, otherwise [`Preset::Lan`].
    ///
    /// All nodes should use the same preset. See [`Config::preset`](crate::Config::preset).
    pub fn preset(mut self, preset: Preset) -> Self {
        self.settings.config.preset = Some(preset);
        self
    }

    /// Overrides individual timers of the [preset](Self::preset), replacing any earlier overrides.
    ///
    /// See [`Config::timing`](crate::Config::timing).
    pub fn timing(mut self, timing: TimingConfig) -> Self {
        self.settings.config.timing = timing;
        self
    }

    /// Sets how long [`Cluster::converged`](crate::Cluster::converged) waits before it fails. Default: 10 s.
    ///
    /// See [`Config::converge_timeout`](crate::Config::converge_timeout).
    pub fn converge_timeout(mut self, timeout: Duration) -> Self {
        self.settings.config.converge_timeout = timeout;
        self
    }

    /// Sets how long [`Cluster::leave`](crate::Cluster::leave) tries to hand over this node's roles and unreplicated
    /// rows. Default: 5 s.
    ///
    /// The timeout excludes the tasks' shutdown grace periods. See
    /// [`Config::leave_timeout`](crate::Config::leave_timeout).
    pub fn leave_timeout(mut self, timeout: Duration) -> Self {
        self.settings.config.leave_timeout = timeout;
        self
    }

    /// Sets how long the application's runtime may be blocked before this node's roles fail over to other nodes.
    /// Default: 30 s.
    ///
    /// Has no effect without [`own_thread`](Self::own_thread). See
    /// [`Config::stall_timeout`](crate::Config::stall_timeout).
    pub fn stall_timeout(mut self, timeout: Duration) -> Self {
        self.settings.config.stall_timeout = timeout;
        self
    }
}

/// # Threading and host monitoring
impl Builder {
    /// Sets whether the node runs on a dedicated thread instead of the application's runtime. Default: true.
    ///
    /// With a dedicated thread, the node answers failure detection probes even while the application blocks its
    /// runtime. See [`Config::own_thread`](crate::Config::own_thread) for the cost.
    pub fn own_thread(mut self, own_thread: bool) -> Self {
        self.settings.config.own_thread = own_thread;
        self
    }

    /// Sets how long the node's dedicated thread busy-polls after each message before it sleeps. Default: zero.
    ///
    /// With 100 µs, consecutive calls over a fast network have lower latency, at the cost of more CPU time. A node
    /// never spins while it is idle, or while it handles many messages at once. Has no effect without
    /// [`own_thread`](Self::own_thread).
    #[doc(alias = "busy_poll")]
    pub fn spin(mut self, time: Duration) -> Self {
        self.spin = time;
        self
    }

    /// Sets whether and how often the node samples its host's CPU and memory usage, which count towards the node's
    /// load. Default: every 30 s.
    ///
    /// [`MonitorConfig::OFF`] disables sampling. See [`Config::monitor`](crate::Config::monitor).
    pub fn monitor(mut self, monitor: MonitorConfig) -> Self {
        self.settings.config.monitor = monitor;
        self
    }
}
