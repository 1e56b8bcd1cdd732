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

impl Cluster {
    /// Waits until the cloud provider gives notice that it will take this machine away, and then leaves.
    ///
    /// It emits [`Event::MachineTaken`] and leaves within the remaining time minus one second, as
    /// [`Cluster::leave_within`] does. If the notice names no time, it leaves as [`Cluster::leave`] does. It returns
    /// the notice and the result of leaving; the error names what could not be moved.
    ///
    /// For an event that Azure announces long ahead, the node keeps running until the
    /// [`lead_time`](Preemption::lead_time).
    ///
    /// Cancel safe until the notice comes, not after it. Await it together with the other reasons to end the process:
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
    /// Sets [`net`](Self::net) to the subnets of an Azure machine, and the label `region` to its region.
    pub fn use_azure(&mut self, instance: &AzureInstance) {
        self.net = instance.nets.join(", ");
        if !instance.region.is_empty() {
            self.labels.insert("region".to_owned(), instance.region.clone());
        }
    }
}
