//! The errors of the strategy `Kubernetes`.

use std::time::Duration;

/// Why the API server returned no pods.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KubernetesError {
    /// The configuration does not say which pods are meant.
    #[error(
        "Kubernetes discovery has no pod selection; set `selector` or `field_selector`, or set `service` if the \
         source is endpoints or endpoint slices"
    )]
    AnyPod,
    /// The process runs in no cluster, and no API server is configured.
    #[error(
        "KUBERNETES_SERVICE_HOST is not set, so this is not a Kubernetes pod; set `api_server`, or use another \
         discovery strategy"
    )]
    Outside,
    /// The token would be sent unencrypted.
    #[error(
        "api_server: {url:?} does not begin with https://, which would expose the service account token; use an \
         https:// URL"
    )]
    Plain {
        /// The configured URL.
        url: String,
    },
    /// A file of the service account cannot be read.
    #[error("{path}: {why}; mount the service account (automountServiceAccountToken), or set `service_account`")]
    ServiceAccount {
        /// The path of the file.
        path: String,
        /// The system's error.
        why: std::io::Error,
    },
    /// The API server denies access to this service account.
    #[error(
        "the API server refuses ({code}): {message}; give the service account an RBAC role that may `list` and \
         `watch` {what}, with the rule {rule}, and bind it as in examples/kubernetes/chart",
        rule = rbac_rule(.what)
    )]
    Forbidden {
        /// The status of the answer: 403.
        code: u16,
        /// The message of the API server.
        message: String,
        /// The resource that the role must name.
        what: &'static str,
    },
    /// The API server did not answer in time.
    #[error("the API server did not respond within {0:?}; check the network, or raise `timeout`")]
    Slow(Duration),
    /// The API server cannot be asked, or returned another error.
    #[error(
        "the request to the API server failed: {0}; check that `api_server` and the service account belong to the \
         same Kubernetes cluster"
    )]
    Failed(String),
    /// The API server does not accept the token of the service account.
    #[error(
        "the API server refuses (401): the token in {path} has expired, was revoked, or is for another cluster; \
         mount the token as a projected volume, which Kubernetes renews, and not with `subPath`"
    )]
    #[non_exhaustive]
    Unauthorized {
        /// The path of the token.
        path: String,
    },
    /// The service does not exist, or has no selector. Like a name without a DNS record, this counts as an answer.
    #[error(
        "there is no service {service:?} with a selector in the namespace {namespace:?}; create it, or correct \
         `service` or `namespace`"
    )]
    #[non_exhaustive]
    NoService {
        /// The configured name.
        service: String,
        /// The namespace that was searched.
        namespace: String,
    },
    /// No object matches the selectors. Like a name without a DNS record, this counts as an answer.
    #[error(
        "no {what} in the namespace {namespace:?} match {selectors:?}; correct the selector (it is matched against \
         {what}), or set `source` or `namespace`"
    )]
    #[non_exhaustive]
    NoMatch {
        /// The resource that was searched.
        what: &'static str,
        /// The label selector and the field selector.
        selectors: String,
        /// The namespace that was searched.
        namespace: String,
    },
}

/// The rule of a role that may list and watch a resource, which is named as in `endpointslices.discovery.k8s.io`.
fn rbac_rule(resource: &str) -> String {
    let (plural, group) = resource.split_once('.').unwrap_or((resource, ""));
    format!(r#"`{{ apiGroups: ["{group}"], resources: [{plural}], verbs: [list, watch] }}`"#)
}
