//! The faults that a test injects into the nodes of its cluster.

use super::shared_simulation::{HostProcess, TestClusterState};
use super::{NodeSetup, TestCluster};
use crate::cluster::Cluster;
use crate::start::StartError;
use crate::testkit::skew::Skew;
use crate::testkit::{NodeIndex, Simulation};

impl TestCluster {
    /// Kills a node's process immediately, like `kill -9`.
    ///
    /// The node's role tasks are dropped at their next await, and all handles to the node are closed. The host closes
    /// the node's TCP connections, which the other nodes notice within milliseconds. The disk keeps what was already
    /// written, and receives no further commits.
    ///
    /// # Panics
    ///
    /// Panics if the node is not running.
    ///
    /// # Examples
    ///
    /// ```
    /// # use unisono::{RoleContext, RoleSpec, role::RoleResult, testkit::TestCluster};
    /// # async fn gate(context: RoleContext) -> RoleResult { Ok(context.stopped().await) }
    /// TestCluster::run(1, |cluster| async move {
    ///     let setup = |builder: unisono::Builder| builder.role_kind("gate", gate).role(RoleSpec::new("gate"));
    ///     cluster.start_all(["larry", "gary"], setup).await.unwrap();
    ///     cluster.settle().await.unwrap();
    ///
    ///     let host = cluster.running("gate").remove(0);
    ///     cluster.crash(host.as_str());
    ///     cluster.converged_state().await.unwrap();
    ///     assert_ne!(cluster.running("gate")[0], host); // the role has failed over
    /// });
    /// ```
    pub fn crash(&self, name: &str) {
        self.end_process(name, Simulation::kill);
    }

    /// Cuts a host's power. The node's process dies, and the other nodes notice only through a timeout.
    ///
    /// The host's disk may lose writes that were not synced. Starting a node on the host restores the power.
    ///
    /// # Panics
    ///
    /// Panics if no node is running on that host.
    #[doc(alias = "power_off")]
    pub fn unplug(&self, name: &str) {
        self.end_process(name, Simulation::unplug);
        #[cfg(feature = "storage")]
        self.disk(name).cut_power();
    }

    fn end_process(&self, name: &str, how: fn(&mut Simulation, NodeIndex)) {
        let ended = self.with_running_node(name, |stage, index| {
            // Do this before the process ends: otherwise its end would look like the shutdown of a runtime.
            let node = &stage.processes[name].node;
            node.mark_stopped();
            node.node.spawner.freezer().thaw();
            stage.health.spawned_panics.stop_recording();
            #[cfg(feature = "storage")]
            stage.disk(name).end_process();
            how(&mut stage.simulation, index);
            stage.processes.get_mut(name).map(|place| (place.node.clone(), place.keep_alive.take()))
        });
        if let Some((node, _keep)) = ended {
            node.stop();
        }
    }

    /// Starts a new process on a node's host, with the `setup` that was passed to [`TestCluster::start`]. If the node
    /// is still running, it is crashed first.
    ///
    /// The new process has a new replica id and no state except its disk; it syncs its tables from the other nodes.
    ///
    /// # Errors
    ///
    /// Returns a [`StartError`] if a setting is invalid.
    ///
    /// # Panics
    ///
    /// Panics if the node was never started by [`TestCluster::start`] or [`TestCluster::start_all`].
    ///
    /// # Cancel safety
    ///
    /// The future completes on its first poll, so it cannot be cancelled midway.
    ///
    /// # Examples
    ///
    /// ```
    /// # use unisono::{Lww, testkit::TestCluster};
    /// TestCluster::run(1, |cluster| async move {
    ///     let [larry, _gary] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
    ///     cluster.assert_converged().await;
    ///     larry.table::<String, Lww<u32>>("cars").unwrap().insert("ABC 123", &1).unwrap();
    ///     cluster.assert_converged().await;
    ///
    ///     let larry = cluster.restart("larry").await.unwrap();
    ///     cluster.assert_converged().await; // larry gets the row back from gary
    ///     assert_eq!(larry.table::<String, Lww<u32>>("cars").unwrap().get("ABC 123"), Some(1));
    /// });
    /// ```
    pub async fn restart(&self, name: &str) -> Result<Cluster, StartError> {
        let setup: Option<NodeSetup> = self.setups.borrow().get(name).cloned();
        let setup = setup.unwrap_or_else(|| panic!("no set-up of {name:?} is known; `start` it"));
        if self.shared.with_state(|stage| stage.running_process(name).is_some()) {
            self.crash(name);
        }
        setup(self.builder(name)).start().await
    }

    /// Hands the test cluster's own handle to a node over to the caller, to test what happens when all handles are
    /// dropped.
    ///
    /// From then on, only the application's handles keep the node alive, as in production: dropping the last handle
    /// crashes the node.
    ///
    /// # Panics
    ///
    /// Panics if the node is not running, or was already released.
    pub fn release(&self, name: &str) -> Cluster {
        let keep = self.with_running_node(name, |stage, _| {
            stage.processes.get_mut(name).and_then(|place| place.keep_alive.take())
        });
        keep.unwrap_or_else(|| panic!("{name:?} was released before: its handles are yours"))
    }

    /// Pauses a node's membership, replication and role placement, as if the node's thread were starved of CPU: the
    /// node processes no input.
    ///
    /// The application's tasks on the node keep running, but see no changes. [`TestCluster::freeze`] suspends them too.
    ///
    /// # Panics
    ///
    /// Panics if the node is not running.
    pub fn pause(&self, name: &str) {
        self.with_running_node(name, |stage, index| stage.simulation.pause(index));
    }

    /// Freezes a node's whole process, like SIGSTOP or a suspended machine: its cluster protocols, disk, roles,
    /// entities, servers and handlers.
    ///
    /// Virtual time keeps advancing. Tasks that you started with `tokio::spawn` are not frozen.
    ///
    /// # Panics
    ///
    /// Panics if the node is not running.
    ///
    /// # Examples
    ///
    /// ```
    /// # use unisono::testkit::TestCluster;
    /// TestCluster::run(1, |cluster| async move {
    ///     let [larry, _gary] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
    ///     cluster.assert_converged().await;
    ///
    ///     cluster.freeze("gary");
    ///     cluster.settle().await.unwrap();
    ///     assert_eq!(larry.snapshot().view(), ["larry"]);
    ///
    ///     cluster.resume("gary");
    ///     cluster.assert_converged().await;
    ///     assert_eq!(larry.snapshot().view(), ["gary", "larry"]);
    /// });
    /// ```
    #[doc(alias("sigstop", "suspend"))]
    pub fn freeze(&self, name: &str) {
        self.with_running_node(name, |stage, index| {
            stage.processes[name].node.node.spawner.freezer().freeze();
            stage.simulation.pause(index);
        });
    }

    /// Suspends a node's roles, entities, servers and handlers, as if the application's runtime had deadlocked.
    ///
    /// The node itself keeps running. It reports [`Stalled`](crate::Event::Stalled) after 5 s, and gives up its roles
    /// after [`stall_timeout`](crate::Config::stall_timeout).
    ///
    /// # Panics
    ///
    /// Panics if the node is not running.
    pub fn hang(&self, name: &str) {
        self.with_running_node(name, |stage, index| {
            stage.processes[name].node.node.spawner.freezer().freeze_application();
            stage.simulation.set_application_hanging(index, true);
        });
    }

    /// Resumes a node after [`pause`](Self::pause), [`freeze`](Self::freeze) or [`hang`](Self::hang).
    ///
    /// # Panics
    ///
    /// Panics if the node is not running.
    pub fn resume(&self, name: &str) {
        self.with_running_node(name, |stage, index| {
            stage.processes[name].node.node.spawner.freezer().thaw();
            stage.simulation.set_application_hanging(index, false);
            stage.simulation.resume(index);
        });
    }

    /// Sets the skew of a host's wall clock. If no node is running on the host, the next node starts with that skew.
    pub fn set_skew(&self, name: &str, skew: Skew) {
        self.shared.with_state(|stage| {
            stage.skews.insert(name.to_owned(), skew);
            if let Some(HostProcess { wall, index, .. }) = stage.processes.get(name) {
                wall.set_skew_ms(skew.0);
                stage.simulation.set_skew(*index, skew);
            }
        });
    }

    /// Calls a function for a running node.
    #[track_caller]
    fn with_running_node<R>(&self, name: &str, act: impl FnOnce(&mut TestClusterState, NodeIndex) -> R) -> R {
        let done = self.shared.with_state(|stage| {
            let index = stage.running_process(name)?.index;
            Some(act(stage, index))
        });
        done.unwrap_or_else(|| self.panic_not_running(name))
    }
}
