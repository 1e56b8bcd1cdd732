//! The options of strategies that need a feature of the crate. They are compiled without the feature, too, so that a
//! configuration with such a strategy gets an error that names the missing feature.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The DNS record types that DNS discovery queries.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub enum AddressRecords {
    /// A and AAAA records (IPv4 and IPv6).
    #[default]
    #[serde(rename = "a+aaaa")]
    Both,
    /// A records (IPv4).
    #[serde(rename = "a")]
    A,
    /// AAAA records (IPv6).
    #[serde(rename = "aaaa")]
    Aaaa,
}

/// Settings for `Kubernetes` discovery: which pods to find, and how to reach the API server.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct KubernetesConfig {
    /// The Service whose endpoints are the pods to discover. Default: none, so `selector` selects the pods.
    pub service: Option<String>,
    /// A label selector for the `source` resources, such as `app=parking`. Endpoint slices and endpoints carry their
    /// Service's labels. If `service` is unset and no endpoint slice matches, the selector is applied to pods. Default:
    /// all.
    pub selector: Option<String>,
    /// A field selector, such as `status.phase=Running`. If endpoint slices lack the field, it is applied to pods.
    /// Default: all.
    pub field_selector: Option<String>,
    /// The namespace to search. Default: the service account's namespace.
    pub namespace: Option<String>,
    /// The Kubernetes resource type from which pods are discovered. Default: endpoint slices.
    pub source: KubernetesSource,
    /// Which of a pod's addresses to connect to. Default: the pod IP.
    pub address: KubernetesAddress,
    /// The Kubernetes cluster's DNS domain, used if `address` selects a DNS name. Default: `cluster.local`.
    pub cluster_domain: String,
    /// The port on which all nodes listen. Default: the port named `port_name`, or
    /// [`Config::own_port`](crate::Config::own_port).
    pub port: Option<u16>,
    /// The named Service or pod port on which nodes listen. Default: none.
    pub port_name: Option<String>,
    /// The API server's `https://` URL, such as `https://10.96.0.1:443`. Default: the in-cluster API server.
    pub api_server: Option<String>,
    /// The directory with the service account's `token`, `ca.crt` and `namespace` files. Default: the standard
    /// Kubernetes mount path.
    pub service_account: PathBuf,
    /// Whether the API server may answer from its cache, which is cheaper but may be stale. Default: true.
    pub cached: bool,
    /// Whether to watch for changes in addition to polling. Default: true.
    pub watch: bool,
    /// The API request timeout, 1 ms to 1 day. Default: 15 s.
    #[serde(with = "crate::time::span")]
    pub timeout: Duration,
}

impl Default for KubernetesConfig {
    fn default() -> Self {
        Self {
            service: None,
            selector: None,
            field_selector: None,
            namespace: None,
            source: KubernetesSource::default(),
            address: KubernetesAddress::default(),
            cluster_domain: "cluster.local".to_owned(),
            port: None,
            port_name: None,
            api_server: None,
            service_account: "/var/run/secrets/kubernetes.io/serviceaccount".into(),
            cached: true,
            watch: true,
            timeout: Duration::from_secs(15),
        }
    }
}

/// The resource type in which `Kubernetes` discovery finds pods.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum KubernetesSource {
    /// A Service's endpoint slices, which supersede endpoints as of Kubernetes 1.33.
    #[default]
    EndpointSlices,
    /// Pods, listed directly without a Service.
    Pods,
    /// A Service's endpoints, which contain only addresses of the Service's primary IP family.
    Endpoints,
}

/// The pod address that `Kubernetes` discovery connects to.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum KubernetesAddress {
    /// The pod's IP address.
    #[default]
    Ip,
    /// The cluster DNS name for the pod's IP address, as in `10-1-0-7.default.pod.cluster.local`.
    Dns,
    /// The pod's host name within its Service, as in `parking-0.parking.default.svc.cluster.local`.
    Hostname,
}
