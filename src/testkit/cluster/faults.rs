//! The faults that a test injects into the nodes of its cluster.

use super::shared_simulation::{HostProcess, TestClusterState};
use super::{NodeSetup, TestCluster};
use crate::cluster::Cluster;
use crate::start::StartError;
use crate::testkit::skew::Skew;
use crate::testkit::{NodeIndex, Simulation};

impl TestCluster {
    /// Ends the process of a node at once, as `kill -9` does. Its role tasks are dropped at their next await. Its host
    /// closes the streams, which the other nodes notice within milliseconds. All handles to the node are closed.
    /// Its disk keeps what was written to it, and gets no further commit.
    ///
    /// # Panics
    ///
    /// If it does not run.
    pub fn crash(&self, name: &str) {
        self.end_process(name, Simulation::kill);
    }

    /// Cuts the power of a host. Its process is gone, and other nodes notice that only by a timeout.
    /// Starting a node there again restores the power. Its disk may lose what was not synced.
    ///
    /// # Panics
    ///
    /// If no node runs there.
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
            #[cfg(feature = "storage")]
            stage.disk(name).end_process();
            how(&mut stage.simulation, index);
            stage.processes.get_mut(name).map(|place| (place.node.clone(), place.keep_alive.take()))
        });
        if let Some((node, _keep)) = ended {
            node.stop();
        }
    }

    /// Starts a new process on the host of a node, with the set-up that [`TestCluster::start`] was
    /// given. The process has a new replica id and no state but its disk; it gets its tables from the other nodes.
    /// If a process runs there, it crashes first.
    ///
    /// # Errors
    ///
    /// As [`TestCluster::start`].
    ///
    /// # Panics
    ///
    /// If it was never started by [`TestCluster::start`] or [`TestCluster::start_all`].
    pub async fn restart(&self, name: &str) -> Result<Cluster, StartError> {
        let setup: Option<NodeSetup> = self.setups.borrow().get(name).cloned();
        let setup = setup.unwrap_or_else(|| panic!("no set-up of {name:?} is known; `start` it"));
        if self.shared.with_state(|stage| stage.running_process(name).is_some()) {
            self.crash(name);
        }
        setup(self.builder(name)).start().await
    }

    /// Returns the handle to a node that the test cluster keeps. From then on the node lives as long as the handles of
    /// the application, as in production: dropping the last one is a crash.
    ///
    /// # Panics
    ///
    /// If it does not run, or was released before.
    pub fn release(&self, name: &str) -> Cluster {
        let keep = self.with_running_node(name, |stage, _| {
            stage.processes.get_mut(name).and_then(|place| place.keep_alive.take())
        });
        keep.unwrap_or_else(|| panic!("{name:?} was released before: its handles are yours"))
    }

    /// Pauses the engine of a node, as if its thread were starved: it processes no input. The application's own tasks
    /// on the node continue, but see no changes. [`TestCluster::freeze`] stops them too.
    ///
    /// # Panics
    ///
    /// If it does not run.
    pub fn pause(&self, name: &str) {
        self.with_running_node(name, |stage, index| stage.simulation.pause(index));
    }

    /// Stops the whole process of a node, as SIGSTOP or a suspended machine does: its engine, its disk, and its roles,
    /// entities, servers and handlers. Time goes on. Tasks that you started with `tokio::spawn` are not stopped.
    ///
    /// # Panics
    ///
    /// If it does not run.
    #[doc(alias("sigstop", "suspend"))]
    pub fn freeze(&self, name: &str) {
        self.with_running_node(name, |stage, index| {
            stage.processes[name].node.node.spawner.freezer().freeze();
            stage.simulation.pause(index);
        });
    }

    /// Stops the roles, entities, servers and handlers of a node, as a deadlock of its runtime does. The node itself
    /// goes on. It reports [`Stalled`](crate::Event::Stalled) after 5 s, and gives up its roles after
    /// [`stall_timeout`](crate::Config::stall_timeout).
    ///
    /// # Panics
    ///
    /// If it does not run.
    pub fn hang(&self, name: &str) {
        self.with_running_node(name, |stage, index| {
            stage.processes[name].node.node.spawner.freezer().freeze_application();
            stage.simulation.set_application_hanging(index, true);
        });
    }

    /// Resumes a node that is paused or frozen, or that hangs.
    ///
    /// # Panics
    ///
    /// If it does not run.
    pub fn resume(&self, name: &str) {
        self.with_running_node(name, |stage, index| {
            stage.processes[name].node.node.spawner.freezer().thaw();
            stage.simulation.set_application_hanging(index, false);
            stage.simulation.resume(index);
        });
    }

    /// Sets the error of the wall clock of a host. If no node runs there, the next one boots with that clock.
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
