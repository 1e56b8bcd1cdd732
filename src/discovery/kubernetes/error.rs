//! The errors of the strategy `Kubernetes`.

use std::net::IpAddr;
use std::time::Duration;

/// The error reported when [`Kubernetes`](crate::discovery::Kubernetes) discovery cannot list any pods.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KubernetesError {
    /// The configuration selects no pods: it needs a `service`, `selector` or `field_selector`.
    #[error(
        "Kubernetes discovery has no pod selection; set `selector` or `field_selector`, or set `service` if the \
         source is endpoints or endpoint slices"
    )]
    AnyPod,
    /// The process is not running in a Kubernetes cluster, and `api_server` is not set.
    #[error(
        "KUBERNETES_SERVICE_HOST is not set, so this is not a Kubernetes pod; set `api_server`, or use another \
         discovery strategy"
    )]
    Outside,
    /// The `api_server` URL does not use HTTPS, so the service account token would be sent unencrypted.
    #[error(
        "api_server: {url:?} does not begin with https://, which would expose the service account token; use an \
         https:// URL"
    )]
    Plain {
        /// The configured `api_server` URL.
        url: String,
    },
    /// A service account file, such as the token, cannot be read.
    #[error("{path}: {why}; mount the service account (automountServiceAccountToken), or set `service_account`")]
    ServiceAccount {
        /// The path of the unreadable file.
        path: String,
        /// The operating system's error.
        why: std::io::Error,
    },
    /// The API server denies access to this service account.
    #[error(
        "the API server refuses ({code}): {message}; give the service account an RBAC role that may `list` and \
         `watch` {what}, with the rule {rule}, and bind it as in examples/kubernetes/chart",
        rule = rbac_rule(.what)
    )]
    Forbidden {
        /// The HTTP status code: 403.
        code: u16,
        /// The API server's error message.
        message: String,
        /// The resource that the service account's RBAC role must grant access to.
        what: &'static str,
    },
    /// The API server did not respond within this timeout.
    #[error("the API server did not respond within {0:?}; check the network, or raise `timeout`")]
    Slow(Duration),
    /// The API server is unreachable or untrusted, or its response is invalid.
    #[error(
        "the request to the API server failed: {0}; check that `api_server` is reachable, and belongs to the same \
         Kubernetes cluster as the service account"
    )]
    Failed(String),
    /// The API server rejected the service account token (HTTP 401).
    #[error(
        "the API server refuses (401): the token in {path} has expired, was revoked, or is for another cluster; \
         mount the token as a projected volume, which Kubernetes renews, and not with `subPath`"
    )]
    #[non_exhaustive]
    Unauthorized {
        /// The path of the token file.
        path: String,
    },
    /// The Service does not exist, or has no selector. When a node decides whether to bootstrap a cluster, this counts
    /// as an empty result, not as a failed lookup.
    #[error(
        "there is no service {service:?} with a selector in the namespace {namespace:?}; create it, or correct \
         `service` or `namespace`"
    )]
    #[non_exhaustive]
    NoService {
        /// The configured Service name.
        service: String,
        /// The namespace that was searched.
        namespace: String,
    },
    /// No resource matches the selectors. When a node decides whether to bootstrap a cluster, this counts as an empty
    /// result, not as a failed lookup.
    #[error(
        "no {what} in the namespace {namespace:?} match {selectors:?}; correct the selector (it is matched against \
         {what}), or set `source` or `namespace`"
    )]
    #[non_exhaustive]
    NoMatch {
        /// The resource type that was searched.
        what: &'static str,
        /// The label selector and the field selector.
        selectors: String,
        /// The namespace that was searched.
        namespace: String,
    },
    /// The API server returned an HTTP error other than 401 and 403.
    #[error("the request to the API server failed ({code}): {message}; {}", status_remedy(*.code, .what))]
    #[non_exhaustive]
    Status {
        /// The HTTP status code.
        code: u16,
        /// The API server's error message.
        message: String,
        /// The resource type that was requested.
        what: &'static str,
    },
    /// No discovered pod has a port named `port_name`, and neither `port` nor `own_port` is set.
    #[error("no discovered pod has a port named {name:?}, only {found:?}; correct `port_name`, or set `port`")]
    #[non_exhaustive]
    NoNamedPort {
        /// The configured `port_name`.
        name: String,
        /// The port names that the pods have.
        found: Vec<String>,
    },
    /// The `address` setting is `hostname`, but no discovered pod has a host name within a Service.
    #[error(
        "`address` is \"hostname\", but the discovered pods have only IP addresses, such as {ip}; set `address` to \
         \"ip\", or give the pods a `hostname` and a `subdomain`, as a StatefulSet does"
    )]
    #[non_exhaustive]
    NoHostname {
        /// The IP address of one of the pods.
        ip: IpAddr,
    },
}

fn status_remedy(code: u16, resource: &str) -> String {
    match code {
        400 | 422 => format!("correct `selector` or `field_selector`, which are matched against {resource}"),
        404 => format!("check that `api_server` is a Kubernetes API server that has {resource}, or change `source`"),
        429 => "it is limiting requests, and the node waits as told; if this lasts, check its load and its API \
                Priority and Fairness settings"
            .to_owned(),
        500.. => "the node retries; if this lasts, check the health of the API server and etcd".to_owned(),
        _ => "check `api_server`, and any proxy in front of the API server".to_owned(),
    }
}

/// The rule of a role that may list and watch a resource, which is named as in `endpointslices.discovery.k8s.io`.
fn rbac_rule(resource: &str) -> String {
    let (plural, group) = resource.split_once('.').unwrap_or((resource, ""));
    format!(r#"`{{ apiGroups: ["{group}"], resources: [{plural}], verbs: [list, watch] }}`"#)
}
