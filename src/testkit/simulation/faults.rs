//! The faults of nodes, and the actions of their applications.

use std::time::Duration;

use super::Simulation;
use crate::engine::{Command, Input, RequestId};
use crate::id::NodeId;
use crate::roles::RoleSpec;
use crate::testkit::host::{NodeIndex, NodeOptions};
use crate::testkit::load_signal::register_load_gauge;
use crate::testkit::skew::Skew;
#[cfg(feature = "internals")]
use crate::testkit::trace::TraceStep;
use crate::time::span::saturating_millis;

impl Simulation {
    /// Kills a node's process immediately. The host stays up, closes the node's TCP connections, and refuses new ones.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn kill(&mut self, node: NodeIndex) {
        for end in self.end_process(node) {
            self.close_stream(end);
        }
    }

    /// Cuts a host's power: the node's process dies, and the other nodes are not notified. [`Self::restart`] restores
    /// the power.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn unplug(&mut self, node: NodeIndex) {
        self.end_process(node);
        let generation = self.hosts[node.0].generation;
        self.remove_stream_ends(node.0, generation);
        self.hosts[node.0].is_powered = false;
    }

    fn end_process(&mut self, node: NodeIndex) -> Vec<super::SimulatedStreamEndpoint> {
        #[cfg(feature = "internals")]
        if self.hosts[node.0].engine.is_some() {
            self.record_step(node, || TraceStep::End);
        }
        let host = &mut self.hosts[node.0];
        host.engine = None;
        host.end_process();
        let generation = host.generation;
        self.open_stream_ends(node.0, generation)
    }

    /// Starts a new process on a node's host, without the previous process's state. Kills the previous process if it is
    /// still running.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn restart(&mut self, node: NodeIndex) {
        self.kill(node);
        self.hosts[node.0].is_powered = true;
        self.boot_process(node.0);
        // Nodes that still hold a stream to the former process notice its end now.
        self.retry_blocked_streams();
    }

    /// Restarts a node like [`Self::restart`], under a new node name. Models a host on which every process has its own
    /// name.
    ///
    /// # Panics
    ///
    /// Panics if the name is not a valid [`NodeId`].
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn restart_as(&mut self, node: NodeIndex, name: &str) {
        self.hosts[node.0].options.node = NodeId::new(name).expect("the name of a simulated node is well formed");
        self.restart(node);
    }

    /// Freezes a node's process, like a debugger, a virtual machine migration or CPU starvation. Incoming packets wait
    /// in the host's buffers, which hold 256 datagrams.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn pause(&mut self, node: NodeIndex) {
        self.hosts[node.0].paused = true;
    }

    /// Resumes a paused node. The node processes its buffered packets first, and then its expired timers.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn resume(&mut self, node: NodeIndex) {
        let host = &mut self.hosts[node.0];
        if !std::mem::take(&mut host.paused) {
            return;
        }
        let generation = host.generation;
        for input in std::mem::take(&mut host.backlog) {
            self.schedule(Duration::ZERO, super::SimulationEvent::Input { host: node.0, generation, input });
        }
        // Schedule the wake-up again, since it may have passed during the pause.
        self.hosts[node.0].wake_at = None;
        self.schedule_wake(node.0);
        self.schedule_beacon(node.0);
    }

    /// Sets the skew of a host's wall clock. If the node is running, its clock jumps.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn set_skew(&mut self, node: NodeIndex, skew: Skew) {
        self.hosts[node.0].options.skew_ms = skew.0;
    }

    /// Changes a node's configuration. The change takes effect at the node's next start.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn reconfigure(&mut self, node: NodeIndex, change: impl FnOnce(NodeOptions) -> NodeOptions) {
        let options = &mut self.hosts[node.0].options;
        *options = change(options.clone());
    }

    /// Sets how busy a node reports itself to be: the value of its simulated load metric.
    ///
    /// # Panics
    ///
    /// Panics if the value is negative or NaN.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn sample(&mut self, node: NodeIndex, value: f64) {
        #[cfg(feature = "internals")]
        if self.hosts[node.0].engine.is_some() {
            self.record_step(node, || TraceStep::Sample(value));
        }
        let host = &mut self.hosts[node.0];
        let Some(engine) = &mut host.engine else { return };
        host.gauge
            .get_or_insert_with(|| register_load_gauge(engine))
            .set(value)
            .expect("a sample is a number of at least 0");
    }

    /// Adds a role through a running node, as its application would. The reply appears in [`Self::replies`] with
    /// request id 1.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn add_role(&mut self, node: NodeIndex, spec: RoleSpec) {
        self.schedule_input(
            node.0,
            Duration::ZERO,
            Input::Command(Command::AddRole { request: RequestId(1), spec: Box::new(spec) }),
        );
    }

    /// Asks a node to remove a role. The reply appears in [`Self::replies`] with request id 1.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn remove_role(&mut self, node: NodeIndex, role: &str) {
        let role = role.to_owned();
        self.schedule_input(
            node.0,
            Duration::ZERO,
            Input::Command(Command::RemoveRole { request: RequestId(1), role }),
        );
    }

    /// Asks a node to shut down gracefully, with `timeout` for the handover. The reply appears in [`Self::replies`]
    /// with request id 0.
    ///
    /// Role tasks without their own shutdown grace period have 5 s to stop.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn leave(&mut self, node: NodeIndex, timeout: Duration) {
        self.request_leave(node, timeout, None);
    }

    /// Asks a node to shut down gracefully like [`Self::leave`], with a `deadline` for the whole shutdown.
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn leave_within(&mut self, node: NodeIndex, timeout: Duration, deadline: Duration) {
        self.request_leave(node, timeout, Some(deadline));
    }

    fn request_leave(&mut self, node: NodeIndex, timeout: Duration, deadline: Option<Duration>) {
        let (timeout_ms, deadline_ms) = (saturating_millis(timeout), deadline.map(saturating_millis));
        let leave = Command::Leave { request: RequestId(0), timeout_ms, stop_grace_ms: 5_000, deadline_ms };
        self.schedule_input(node.0, Duration::ZERO, Input::Command(leave));
    }
}
