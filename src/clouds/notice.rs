//! The notice that a provider gives before it takes a machine away, and the answer to it.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use hyper::Method;

use super::http::{CloudMetadataClient, MetadataError};

/// A cloud provider's notice that this machine is about to be preempted, stopped or rebooted.
#[doc(alias = "PreemptionNotice")]
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Notice {
    /// The provider's name and the type of event, such as `Azure: Preempt`.
    pub why: String,
    /// When the event is scheduled, if known.
    pub at: Option<SystemTime>,
    /// The request that tells the provider not to wait any longer, if the provider has one.
    pub(super) approval: Option<MaintenanceApprovalRequest>,
}

/// The request that approves a scheduled event, so that it begins at once.
#[derive(Clone, Debug)]
pub(super) struct MaintenanceApprovalRequest {
    pub(super) http: CloudMetadataClient,
    pub(super) path: &'static str,
    pub(super) header: (&'static str, &'static str),
    pub(super) body: Bytes,
}

/// The time of the host's clock, to which the times of providers refer.
pub(super) fn system_now() -> SystemTime {
    #[allow(clippy::disallowed_methods, reason = "this is no part of the engine")]
    SystemTime::now()
}

impl Notice {
    /// Returns the time remaining until the event, or `None` if the notice has no scheduled time.
    #[doc(alias = "remaining")]
    pub fn left(&self) -> Option<Duration> {
        self.at.map(|at| at.duration_since(system_now()).unwrap_or_default())
    }

    /// Approves the event, so that the provider need not wait until the scheduled time.
    ///
    /// Azure then starts the event immediately, **on all machines that the event affects**. For other providers, this
    /// method does nothing.
    ///
    /// # Errors
    ///
    /// Returns a [`MetadataError`] if the metadata service is unreachable or rejects the request. A throttled request
    /// is retried for up to 12 s.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, but a cancelled call may already have approved the event.
    #[doc(alias("acknowledge", "approve"))]
    pub async fn let_go(&self) -> Result<(), MetadataError> {
        let Some(MaintenanceApprovalRequest { http, path, header, body }) = &self.approval else { return Ok(()) };
        http.request_with_retries(Method::POST, path, &[*header], body.clone()).await?.error_for_status().map(drop)
    }
}
