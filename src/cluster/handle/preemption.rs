//! Leaving the cluster when the cloud provider preempts this machine.

use std::time::Duration;

use super::Cluster;
use super::error::LeaveError;
use crate::clouds::{AzureInstance, Notice, Preemption};
use crate::configuration::Config;
use crate::engine::{Event, Unsaved};

/// The part of the notice period that is reserved for the process to exit after it has left.
const PREEMPTION_EXIT_TIME_MARGIN: Duration = Duration::from_secs(1);

/// Minimum time for leaving, even if less is left: the machine may run a moment longer than announced.
const MIN_PREEMPTION_LEAVE_TIMEOUT: Duration = Duration::from_secs(1);

/// # Cloud preemption
impl Cluster {
    /// Waits for the cloud provider's preemption notice for this machine, and then leaves the cluster.
    ///
    /// On a notice, the node emits [`Event::MachineTaken`], and calls [`Cluster::leave_within`] with the remaining time
    /// minus one second. If the notice has no deadline, the node calls [`Cluster::leave`]. Returns the notice and the
    /// result of leaving.
    ///
    /// If Azure announces an event far in advance, the node keeps running until the
    /// [`lead_time`](Preemption::lead_time) before the event.
    ///
    /// Await this method alongside your other shutdown triggers.
    ///
    /// # Errors
    ///
    /// The returned result is a [`LeaveError`] if the shutdown was not graceful. The error lists what could not be
    /// handed over.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe until the notice arrives. After that, the node leaves even if the future is dropped.
    ///
    /// # Examples
    ///
    /// ```no_run
    /// # async fn f(cluster: unisono::Cluster) -> Result<(), Box<dyn std::error::Error>> {
    /// use unisono::clouds::Preemption;
    ///
    /// let provider = Preemption::azure();
    /// tokio::select! {
    ///     () = unisono::shutdown_signal()? => drop(cluster.leave().await?),
    ///     (notice, left) = cluster.leave_when_taken(&provider) => {
    ///         if let Err(error) = left {
    ///             eprintln!("{}: not all could be moved: {error}", notice.why);
    ///         }
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[doc(alias("preemption", "spot_termination"))]
    pub async fn leave_when_taken(&self, preemption: &Preemption) -> (Notice, Result<Unsaved, LeaveError>) {
        self.node.preemption.get_or_init(|| preemption.clone());
        let notice = preemption.notice_in_time_to_leave(|| self.max_leave_duration()).await;
        let left = notice.left();
        self.node.emit_event(Event::MachineTaken { why: notice.why.clone(), left });
        let outcome = match left {
            Some(left) => {
                self.leave_within(left.saturating_sub(PREEMPTION_EXIT_TIME_MARGIN).max(MIN_PREEMPTION_LEAVE_TIMEOUT))
                    .await
            }
            None => self.leave().await,
        };
        (notice, outcome)
    }

    /// The deadline with which [`Cluster::leave_within`] shortens no stop grace. Servers get a third of a deadline.
    fn max_leave_duration(&self) -> Duration {
        let timeouts = self.node.timeouts;
        let before_roles = timeouts.stop_grace.max(self.node.extensions.longest_own_stop_grace().unwrap_or_default());
        (before_roles + self.node.max_role_stop_grace() + timeouts.leave).max(3 * timeouts.stop_grace)
    }
}

impl Config {
    /// Sets [`net`](Self::net) to an Azure virtual machine's subnets, and the label `region` to the machine's region.
    pub fn use_azure(&mut self, instance: &AzureInstance) {
        self.net = instance.nets.join(", ");
        if !instance.region.is_empty() {
            self.labels.insert("region".to_owned(), instance.region.clone());
        }
    }
}
