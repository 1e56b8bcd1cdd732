//! Notices of providers that take a machine away within seconds or minutes.

use std::time::Duration;

use super::azure::Azure;
use super::backoff::{MIN_REQUEST_PAUSE, jittered_pause};
use super::http::{CloudMetadataClient, MetadataError};
use super::notice::Notice;
use super::scheduled_events::ScheduledEventTracker;
use super::{aws, gcp};
use crate::util::log::log;
use crate::util::text::Escaped;

/// The interval between two requests to AWS, which gives two minutes of notice.
const AWS_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The interval between two requests while the service hides the notice. It is not expected to change that.
const HIDDEN_NOTICE_POLL_INTERVAL: Duration = Duration::from_secs(30);

/// The timeout of a request to AWS or Google.
const METADATA_REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Fewer failures in a row are normal on a machine whose processes share a request limit.
const FAILURES_UNTIL_WARNING: u32 = 3;

/// How long a node with the default settings may take to leave.
const DEFAULT_LEAVE_DURATION: Duration = Duration::from_secs(15);

/// Added to the time that leaving takes, for slow requests and clock errors. It is also the notice period of a spot
/// machine, which therefore leaves at once.
const LEAD_TIME_MARGIN: Duration = Duration::from_secs(30);

/// A source of preemption notices: a cloud provider's warnings that it will reclaim this machine.
///
/// The provider's metadata service is polled only while [`notice`](Self::notice) or
/// [`Cluster::leave_when_taken`](crate::Cluster::leave_when_taken) is awaited.
#[derive(Clone, Debug)]
pub struct Preemption {
    provider: CloudProvider,
    on_advice: bool,
    lead_time: Option<Duration>,
}

#[derive(Clone, Debug)]
enum CloudProvider {
    Azure(Azure),
    Aws(CloudMetadataClient),
    Gcp(CloudMetadataClient),
}

impl Preemption {
    fn new(provider: CloudProvider) -> Self {
        Self { provider, on_advice: false, lead_time: None }
    }

    /// Creates a source for this machine's Azure Scheduled Events: `Preempt`, `Terminate`, `Reboot` and `Redeploy`.
    /// Polls every 1 to 2 s.
    ///
    /// Azure announces events up to seven days ahead. The earliest event becomes a notice once it is within the
    /// [`lead_time`](Self::lead_time), or if it starts early. An event that has already happened to this machine is
    /// ignored. `Freeze` events, which pause the machine for a few seconds, are only logged.
    pub fn azure() -> Self {
        Self::new(CloudProvider::Azure(Azure::new()))
    }

    /// Creates a source for AWS Spot Instance interruption notices. Polls every five seconds.
    pub fn aws() -> Self {
        Self::new(CloudProvider::Aws(CloudMetadataClient::new(aws::AWS_METADATA_URL, METADATA_REQUEST_TIMEOUT)))
    }

    /// Creates a source for preemption notices of Google Cloud preemptible and Spot VMs. A notice arrives without
    /// polling delay.
    ///
    /// GKE with Workload Identity hides the notice from pods, which logs a warning. In that case, leave the cluster on
    /// SIGTERM, which the kubelet sends when the machine is preempted.
    pub fn gcp() -> Self {
        Self::new(CloudProvider::Gcp(CloudMetadataClient::new(gcp::GCP_METADATA_URL, METADATA_REQUEST_TIMEOUT)))
    }

    /// Sets the metadata service's URL, for example to use a mock server in a test.
    #[must_use]
    pub fn at(self, url: impl AsRef<str>) -> Self {
        let url = url.as_ref();
        let provider = match self.provider {
            CloudProvider::Azure(_) => CloudProvider::Azure(Azure::at(url)),
            CloudProvider::Aws(_) => CloudProvider::Aws(CloudMetadataClient::new(url, METADATA_REQUEST_TIMEOUT)),
            CloudProvider::Gcp(_) => CloudProvider::Gcp(CloudMetadataClient::new(url, METADATA_REQUEST_TIMEOUT)),
        };
        Self { provider, ..self }
    }

    /// Sets how long before an Azure event the notice is delivered. Delivery may be a few seconds late, because of
    /// polling.
    ///
    /// Default: 45 s. [`Cluster::leave_when_taken`](crate::Cluster::leave_when_taken) instead defaults to the time that
    /// its node may need to leave plus 30 s, which is also 45 s with the default leave timeout and shutdown grace
    /// period. AWS and Google give at most two minutes' warning, so their notices are always delivered immediately.
    #[must_use]
    pub fn lead_time(self, lead_time: Duration) -> Self {
        Self { lead_time: Some(lead_time), ..self }
    }

    /// Also treats an AWS rebalance recommendation as a notice. AWS may send one before it interrupts a Spot Instance.
    #[doc(alias = "rebalance_recommendation")]
    #[must_use]
    pub fn or_on_advice(self) -> Self {
        Self { on_advice: true, ..self }
    }

    /// Waits until the provider announces that it will soon reclaim this machine.
    ///
    /// A failed request is retried within 4 s, and the third consecutive failure logs a warning.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future only stops the polling.
    pub async fn notice(&self) -> Notice {
        self.notice_in_time_to_leave(|| DEFAULT_LEAVE_DURATION).await
    }

    /// [`Self::notice`] for a node that may need `leave_duration` to leave. That grows when roles start.
    pub(crate) async fn notice_in_time_to_leave(&self, leave_duration: impl Fn() -> Duration) -> Notice {
        let (mut tracker, mut etag) = (ScheduledEventTracker::default(), String::new());
        // Kept while requests fail: an announced event comes near all the same.
        let mut announced = None;
        let (mut failures, mut has_reported_hidden) = (0_u32, false);
        loop {
            let began = tokio::time::Instant::now();
            let pause = match self.fetch_notice(&mut tracker, &mut etag).await {
                Ok(notice) => {
                    (announced, failures) = (notice, 0);
                    match self.provider {
                        CloudProvider::Azure(_) => jittered_pause(0),
                        CloudProvider::Aws(_) => AWS_POLL_INTERVAL,
                        // The service itself waits for a change, unless a proxy answers instead.
                        CloudProvider::Gcp(_) => MIN_REQUEST_PAUSE.saturating_sub(began.elapsed()),
                    }
                }
                Err(why) if matches!(self.provider, CloudProvider::Gcp(_)) && gcp::is_notice_hidden(&why) => {
                    if !std::mem::replace(&mut has_reported_hidden, true) {
                        log!(warn,
                            why = %Escaped(&why),
                            "preemption notices are unavailable: the metadata service hides `instance/preempted`, as \
                             GKE does with Workload Identity; call `leave` on SIGTERM instead"
                        );
                    }
                    HIDDEN_NOTICE_POLL_INTERVAL
                }
                Err(why) => {
                    failures = failures.saturating_add(1);
                    if failures == FAILURES_UNTIL_WARNING {
                        log!(warn,
                            why = %Escaped(&why),
                            "polling the cloud provider for preemption notices keeps failing"
                        );
                    }
                    jittered_pause(failures)
                }
            };
            if let Some(notice) = announced.take_if(|notice| self.is_near(notice, leave_duration())) {
                return notice;
            }
            tokio::time::sleep(pause).await;
        }
    }

    fn is_near(&self, notice: &Notice, leave_duration: Duration) -> bool {
        let lead_time = self.lead_time.unwrap_or(leave_duration.saturating_add(LEAD_TIME_MARGIN));
        !matches!(self.provider, CloudProvider::Azure(_)) || notice.left().is_none_or(|left| left <= lead_time)
    }

    /// Whether the IMDSv2 hop limit of AWS keeps session tokens from reaching this process. Takes at most 4 s.
    pub(crate) async fn is_imds_token_blocked(&self) -> bool {
        match &self.provider {
            CloudProvider::Aws(http) => aws::is_imds_token_blocked(http).await,
            CloudProvider::Azure(_) | CloudProvider::Gcp(_) => false,
        }
    }

    async fn fetch_notice(
        &self,
        tracker: &mut ScheduledEventTracker,
        etag: &mut String,
    ) -> Result<Option<Notice>, MetadataError> {
        match &self.provider {
            CloudProvider::Azure(azure) => azure.fetch_earliest_notice(tracker).await,
            CloudProvider::Aws(http) => aws::fetch_spot_interruption_notice(http, self.on_advice).await,
            CloudProvider::Gcp(http) => gcp::poll_gcp_preemption_notice(http, etag).await,
        }
    }
}
