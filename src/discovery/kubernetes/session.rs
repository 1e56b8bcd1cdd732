//! A client of the API server, made from the files of a service account.

use std::fmt;
use std::path::Path;

use kube::Client;
use kube::config::{
    AuthInfo, Cluster, Context, KubeConfigOptions, Kubeconfig, NamedAuthInfo, NamedCluster, NamedContext,
};
use rustls::crypto::{CryptoProvider, ring};

use super::client::build_kube_client;
use super::error::KubernetesError;
use super::retry_after::RetryAfter;
use crate::discovery::LookupError;
use crate::discovery::options::KubernetesConfig;
use crate::util::blocking::run_detached;

/// What a client is made from. Kubernetes replaces the token and the certificate while the pod runs.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct KubeCredentials {
    url: String,
    token: String,
    certificate: String,
}

impl KubeCredentials {
    pub(super) async fn read(config: &KubernetesConfig) -> Result<Self, KubernetesError> {
        let url = config.api_server.clone().or_else(in_cluster_api_url).ok_or(KubernetesError::Outside)?;
        if !url.starts_with("https://") {
            return Err(KubernetesError::Plain { url });
        }
        let token = read_service_account_file(&config.service_account, "token").await?;
        let certificate = read_service_account_file(&config.service_account, "ca.crt").await?;
        Ok(Self { url, token, certificate })
    }
}

/// A client, and the namespace in which it looks.
#[derive(Clone)]
pub(super) struct KubeSession {
    pub(super) client: Client,
    pub(super) namespace: String,
    pub(super) credentials: KubeCredentials,
}

impl KubeSession {
    pub(super) async fn new(
        config: &KubernetesConfig,
        credentials: KubeCredentials,
        retry_after: RetryAfter,
    ) -> Result<Self, LookupError> {
        let namespace = match &config.namespace {
            Some(namespace) => namespace.clone(),
            None => read_service_account_file(&config.service_account, "namespace").await?,
        };
        let certificate = config.service_account.join("ca.crt").to_string_lossy().into_owned();
        let kubeconfig = build_kubeconfig(credentials.url.clone(), certificate, credentials.token.clone());
        let kube = kube::Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await?;
        // rustls panics if a program has several providers built in and has not chosen one.
        if CryptoProvider::get_default().is_none() {
            #[allow(deprecated, reason = "what kube is built with")]
            let _ = ring::default_provider().install_default();
        }
        Ok(Self { client: build_kube_client(kube, retry_after)?, namespace, credentials })
    }
}

impl fmt::Debug for KubeSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Leaves out the token.
        f.debug_struct("KubeSession").field("namespace", &self.namespace).finish_non_exhaustive()
    }
}

/// The API server of the cluster in which this process runs.
fn in_cluster_api_url() -> Option<String> {
    let host = std::env::var("KUBERNETES_SERVICE_HOST").ok()?;
    let port = std::env::var("KUBERNETES_SERVICE_PORT").unwrap_or_else(|_| "443".to_owned());
    Some(if host.contains(':') { format!("https://[{host}]:{port}") } else { format!("https://{host}:{port}") })
}

async fn read_service_account_file(directory: &Path, name: &str) -> Result<String, KubernetesError> {
    let path = directory.join(name);
    let shown = path.display().to_string();
    let text = run_detached(move || std::fs::read_to_string(path)).await;
    let text = text.unwrap_or_else(Err);
    text.map(|text| text.trim().to_owned()).map_err(|why| KubernetesError::ServiceAccount { path: shown, why })
}

fn build_kubeconfig(server: String, certificate: String, token: String) -> Kubeconfig {
    let name = || "unisono".to_owned();
    let cluster = Cluster { server: Some(server), certificate_authority: Some(certificate), ..Cluster::default() };
    let user = AuthInfo { token: Some(token.into()), ..AuthInfo::default() };
    let context = Context { cluster: name(), user: Some(name()), ..Context::default() };
    Kubeconfig {
        clusters: vec![NamedCluster { name: name(), cluster: Some(cluster) }],
        auth_infos: vec![NamedAuthInfo { name: name(), auth_info: Some(user) }],
        contexts: vec![NamedContext { name: name(), context: Some(context) }],
        current_context: Some(name()),
        ..Kubeconfig::default()
    }
}
