//! Azure's instance metadata: <https://learn.microsoft.com/azure/virtual-machines/instance-metadata-service>.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use hyper::Method;
use serde::{Deserialize, Serialize};

use super::http::{CloudMetadataClient, MetadataError};
use super::notice::{MaintenanceApprovalRequest, Notice, system_now};
use super::scheduled_events::{AzureScheduledEvents, ScheduledEventTracker};

const AZURE_METADATA_URL: &str = "http://169.254.169.254";
const AZURE_INSTANCE_URL_PATH: &str = "/metadata/instance?api-version=2021-02-01";
const AZURE_SCHEDULED_EVENTS_URL_PATH: &str = "/metadata/scheduledevents?api-version=2020-07-01";
const AZURE_METADATA_HEADER: (&str, &str) = ("Metadata", "true");

/// Short, because a request that hangs hides a notice.
const AZURE_REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The first request for events switches the service on, which may take two minutes.
const AZURE_FIRST_EVENTS_REQUEST_TIMEOUT: Duration = Duration::from_secs(150);

/// A client for the Azure Instance Metadata Service.
///
/// # Examples
///
/// ```no_run
/// # async fn f() -> Result<(), Box<dyn std::error::Error>> {
/// use unisono::Config;
/// use unisono::clouds::Azure;
///
/// let mut config = Config::default();
/// config.use_azure(&Azure::new().instance().await?);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Azure {
    http: CloudMetadataClient,
    /// The name by which events refer to this machine. It never changes, so it is fetched once.
    machine_name: Arc<OnceLock<String>>,
}

/// The name, region and network of an Azure virtual machine, as returned by [`Azure::instance`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct AzureInstance {
    /// The name of the virtual machine.
    pub name: String,
    /// The Azure region, such as `westeurope`.
    pub region: String,
    /// The virtual machine's private IP addresses.
    pub addresses: Vec<String>,
    /// The virtual machine's subnets in CIDR notation, such as `10.0.0.0/24`.
    pub nets: Vec<String>,
}

impl Default for Azure {
    fn default() -> Self {
        Self::new()
    }
}

impl Azure {
    /// Creates a client for this virtual machine's metadata service.
    pub fn new() -> Self {
        Self::at(AZURE_METADATA_URL)
    }

    /// Creates a client for a metadata service at another URL, such as a mock server in a test.
    pub fn at(url: impl AsRef<str>) -> Self {
        Self { http: CloudMetadataClient::new(url.as_ref(), AZURE_REQUEST_TIMEOUT), machine_name: Arc::default() }
    }

    /// Fetches this virtual machine's name, region and network.
    ///
    /// Azure allows five requests per second per machine. A throttled request is retried for up to 12 s.
    ///
    /// # Errors
    ///
    /// Returns a [`MetadataError`] if the service is unreachable, as it is outside Azure, rejects the request, or
    /// returns an invalid response.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: it only reads.
    pub async fn instance(&self) -> Result<AzureInstance, MetadataError> {
        let headers = [AZURE_METADATA_HEADER];
        let answer = self.http.request_with_retries(Method::GET, AZURE_INSTANCE_URL_PATH, &headers, Bytes::new());
        let answer = answer.await?.error_for_status()?;
        let AzureInstanceDocument { compute, network } = answer.json()?;
        let subnets = network.interface.iter().flat_map(|interface| &interface.ipv4.subnet);
        let addresses = network.interface.iter().flat_map(|interface| &interface.ipv4.ip_address);
        let instance = AzureInstance {
            name: compute.name,
            region: compute.location,
            addresses: addresses.map(|address| address.private_ip_address.clone()).collect(),
            nets: subnets.map(|subnet| format!("{}/{}", subnet.address, subnet.prefix)).collect(),
        };
        if instance.nets.is_empty() {
            Err(answer.invalid_body_error("the response contains no subnet"))
        } else {
            Ok(instance)
        }
    }

    async fn machine_name(&self) -> Result<&str, MetadataError> {
        if let Some(name) = self.machine_name.get() {
            return Ok(name);
        }
        let answer = self.http.get(AZURE_INSTANCE_URL_PATH, &[AZURE_METADATA_HEADER]).await?.error_for_status()?;
        let name = answer.json::<AzureInstanceDocument>()?.compute.name;
        if name.is_empty() {
            return Err(answer.invalid_body_error("the response contains no VM name"));
        }
        Ok(self.machine_name.get_or_init(|| name))
    }

    /// Fetches the earliest event that will stop this machine, however distant it is.
    pub(super) async fn fetch_earliest_notice(
        &self,
        tracker: &mut ScheduledEventTracker,
    ) -> Result<Option<Notice>, MetadataError> {
        let machine = self.machine_name().await?;
        let timeout = if tracker.has_answer() { AZURE_REQUEST_TIMEOUT } else { AZURE_FIRST_EVENTS_REQUEST_TIMEOUT };
        let answer: AzureScheduledEvents = self
            .http
            .with_timeout(timeout)
            .get(AZURE_SCHEDULED_EVENTS_URL_PATH, &[AZURE_METADATA_HEADER])
            .await?
            .error_for_status()?
            .json()?;
        Ok(tracker.on_answer(answer, machine, system_now()).map(|(event, at)| Notice {
            why: format!("Azure: {}", event.event_type),
            at: Some(at),
            approval: Some(self.event_approval_request(&event.event_id)),
        }))
    }

    /// The request that lets an event begin at once, for all machines that it names.
    fn event_approval_request(&self, event: &str) -> MaintenanceApprovalRequest {
        let requests =
            AzureEventApproval { start_requests: vec![AzureEventStartRequest { event_id: event.to_owned() }] };
        let body = Bytes::from(serde_json::to_vec(&requests).unwrap_or_default());
        MaintenanceApprovalRequest {
            http: self.http.clone(),
            path: AZURE_SCHEDULED_EVENTS_URL_PATH,
            header: AZURE_METADATA_HEADER,
            body,
        }
    }
}

#[derive(Deserialize)]
struct AzureInstanceDocument {
    #[serde(default)]
    compute: AzureComputeMetadata,
    #[serde(default)]
    network: AzureNetwork,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AzureComputeMetadata {
    name: String,
    location: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AzureNetwork {
    interface: Vec<AzureInterface>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AzureInterface {
    ipv4: AzureIpv4,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct AzureIpv4 {
    ip_address: Vec<AzureAddress>,
    subnet: Vec<AzureSubnet>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AzureAddress {
    private_ip_address: String,
}

#[derive(Deserialize)]
struct AzureSubnet {
    address: String,
    prefix: String,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct AzureEventApproval {
    start_requests: Vec<AzureEventStartRequest>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct AzureEventStartRequest {
    event_id: String,
}
