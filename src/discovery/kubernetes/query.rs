//! The requests to the API server: which objects are asked for, their list, and the parameters of their watch.

use kube::api::{Api, ListParams, WatchParams};

use super::error::KubernetesError;
use super::session::KubeSession;
use crate::discovery::options::{KubernetesConfig, KubernetesSource};
use crate::discovery::pods::{
    KUBERNETES_SERVICE_NAME_LABEL, KubeObject, PodLocation, kube_api_resource, pod_locations,
};

/// Maximum number of objects per page of a list.
const KUBERNETES_LIST_PAGE_SIZE: u32 = 500;

/// The objects of one source that match the configuration.
pub(super) struct KubeQuery {
    pub(super) api: Api<KubeObject>,
    config: KubernetesConfig,
    namespace: String,
}

/// The answer to a query. It has at least one object.
pub(super) struct KubeList {
    pub(super) objects: Vec<KubeObject>,
    /// The resource version from which a watch continues.
    pub(super) version: Option<String>,
}

/// Whether the configuration selects some objects, and not all of the namespace.
pub(super) fn has_selector(config: &KubernetesConfig) -> bool {
    label_selector(config).is_some() || field_selector(config).is_some()
}

fn label_selector(config: &KubernetesConfig) -> Option<String> {
    let service = config.service.as_ref().filter(|_| config.source == KubernetesSource::EndpointSlices);
    join_selectors(service.map(|service| format!("{KUBERNETES_SERVICE_NAME_LABEL}={service}")), config.selector.clone())
}

fn field_selector(config: &KubernetesConfig) -> Option<String> {
    let service = config.service.as_ref().filter(|_| config.source == KubernetesSource::Endpoints);
    join_selectors(service.map(|service| format!("metadata.name={service}")), config.field_selector.clone())
}

fn join_selectors(first: Option<String>, second: Option<String>) -> Option<String> {
    let parts: Vec<String> = first.into_iter().chain(second).filter(|part| !part.is_empty()).collect();
    (!parts.is_empty()).then(|| parts.join(","))
}

impl KubeQuery {
    pub(super) fn new(config: KubernetesConfig, session: &KubeSession) -> Self {
        let api = Api::namespaced_with(session.client.clone(), &session.namespace, &kube_api_resource(config.source));
        Self { api, config, namespace: session.namespace.clone() }
    }

    /// The pods that one object of this query names.
    pub(super) fn locations_in(&self, object: &KubeObject) -> Vec<PodLocation> {
        pod_locations(&self.config, &self.namespace, object)
    }

    pub(super) fn watch_params(&self) -> WatchParams {
        WatchParams {
            label_selector: label_selector(&self.config),
            field_selector: field_selector(&self.config),
            ..WatchParams::default()
        }
    }

    /// All objects, page by page.
    pub(super) async fn list(&self) -> Result<KubeList, KubernetesError> {
        let mut params = ListParams {
            label_selector: label_selector(&self.config),
            field_selector: field_selector(&self.config),
            ..ListParams::default()
        };
        params = if self.config.cached { params.match_any() } else { params.limit(KUBERNETES_LIST_PAGE_SIZE) };
        let mut objects = Vec::new();
        loop {
            match self.api.list(&params).await {
                Ok(page) => {
                    objects.extend(page.items);
                    match page.metadata.continue_.filter(|token| !token.is_empty()) {
                        Some(token) => params = params.continue_token(&token),
                        None if objects.is_empty() => return Err(self.no_objects_error(params)),
                        None => return Ok(KubeList { objects, version: page.metadata.resource_version }),
                    }
                }
                // The API server no longer has the list to which the next pages belong.
                Err(kube::Error::Api(status)) if status.code == 410 && params.continue_token.is_some() => {
                    (params.continue_token, params.limit) = (None, None);
                    objects.clear();
                }
                Err(why) => return Err(self.convert_error(why)),
            }
        }
    }

    fn resource_name(&self) -> &'static str {
        match self.config.source {
            KubernetesSource::EndpointSlices => "endpointslices.discovery.k8s.io",
            KubernetesSource::Pods => "pods",
            KubernetesSource::Endpoints => "endpoints",
        }
    }

    /// A service with a selector has an endpoint slice and endpoints even while it has no pods. So an empty list shows
    /// a missing service, and the service account needs no permission to read services.
    fn no_objects_error(&self, params: ListParams) -> KubernetesError {
        let namespace = self.namespace.clone();
        match &self.config {
            KubernetesConfig { service: Some(service), selector: None, field_selector: None, .. } => {
                KubernetesError::NoService { service: service.clone(), namespace }
            }
            _ => {
                let selectors = join_selectors(params.label_selector, params.field_selector).unwrap_or_default();
                KubernetesError::NoMatch { what: self.resource_name(), selectors, namespace }
            }
        }
    }

    fn convert_error(&self, why: kube::Error) -> KubernetesError {
        match why {
            kube::Error::Api(status) if status.code == 401 => {
                KubernetesError::Unauthorized { path: self.config.service_account.join("token").display().to_string() }
            }
            kube::Error::Api(status) if status.code == 403 => {
                KubernetesError::Forbidden { code: status.code, message: status.message, what: self.resource_name() }
            }
            kube::Error::Api(status) => KubernetesError::Status {
                code: status.code,
                message: status.message.trim().to_owned(),
                what: self.resource_name(),
            },
            why => KubernetesError::Failed(format_error_chain(&why)),
        }
    }
}

/// An error with its causes.
fn format_error_chain(error: &dyn std::error::Error) -> String {
    let mut told = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        let cause_told = cause.to_string();
        if !told.contains(&cause_told) {
            told = format!("{told}: {cause_told}");
        }
        source = cause.source();
    }
    told
}
