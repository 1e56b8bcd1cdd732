//! Reads the pods and their addresses from an answer of the API server. Any field may be missing.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::net::IpAddr;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use kube::core::{ApiResource, DynamicResourceScope};
use serde::Deserialize;

use super::Target;
use super::options::{KubernetesAddress, KubernetesConfig, KubernetesSource};

/// The label that names the service of endpoint slices.
pub(super) const KUBERNETES_SERVICE_NAME_LABEL: &str = "kubernetes.io/service-name";

/// An endpoint slice, endpoints or a pod, with only the fields that are read: a whole pod consists of 500 types. The
/// API server writes `null` for a list without items.
#[derive(Clone, Default, Debug, Deserialize)]
pub(super) struct KubeObject {
    #[serde(default)]
    metadata: ObjectMeta,
    endpoints: Option<Vec<KubeEndpointSliceEntry>>,
    ports: Option<Vec<KubeNamedPort>>,
    subsets: Option<Vec<KubeEndpointSubset>>,
    spec: Option<PodSpec>,
    status: Option<PodStatus>,
}

/// Part of an endpoint slice.
#[derive(Clone, Debug, Deserialize)]
struct KubeEndpointSliceEntry {
    addresses: Option<Vec<String>>,
    hostname: Option<String>,
    conditions: Option<KubeEndpointConditions>,
}

#[derive(Clone, Debug, Deserialize)]
struct KubeEndpointConditions {
    terminating: Option<bool>,
}

#[derive(Clone, Debug, Deserialize)]
struct KubeNamedPort {
    name: Option<String>,
    /// Named `containerPort` in a container.
    #[serde(alias = "containerPort")]
    port: Option<i32>,
}

/// Part of endpoints.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct KubeEndpointSubset {
    addresses: Option<Vec<PodAddress>>,
    not_ready_addresses: Option<Vec<PodAddress>>,
    ports: Option<Vec<KubeNamedPort>>,
}

#[derive(Clone, Debug, Deserialize)]
struct PodAddress {
    #[serde(default)]
    ip: String,
    hostname: Option<String>,
}

/// Part of a pod.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct PodSpec {
    containers: Option<Vec<PodContainer>>,
    init_containers: Option<Vec<PodContainer>>,
    hostname: Option<String>,
    subdomain: Option<String>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct PodContainer {
    ports: Option<Vec<KubeNamedPort>>,
    /// `Always` makes an init container a native sidecar, which runs as long as the pod.
    restart_policy: Option<String>,
}

#[derive(Clone, Debug, Deserialize)]
struct PodStatus {
    phase: Option<String>,
    #[serde(rename = "podIP")]
    pod_ip: Option<String>,
    /// One address of each family. The first one is `pod_ip`.
    #[serde(rename = "podIPs")]
    pod_ips: Option<Vec<PodAddress>>,
}

/// The API resource of a source.
pub(super) fn kube_api_resource(source: KubernetesSource) -> ApiResource {
    let (group, kind, plural) = match source {
        KubernetesSource::EndpointSlices => ("discovery.k8s.io", "EndpointSlice", "endpointslices"),
        KubernetesSource::Pods => ("", "Pod", "pods"),
        KubernetesSource::Endpoints => ("", "Endpoints", "endpoints"),
    };
    let api_version = if group.is_empty() { "v1".to_owned() } else { format!("{group}/v1") };
    let (group, version) = (group.to_owned(), "v1".to_owned());
    ApiResource { group, version, api_version, kind: kind.to_owned(), plural: plural.to_owned() }
}

impl Resource for KubeObject {
    type DynamicType = ApiResource;
    type Scope = DynamicResourceScope;

    fn kind(resource: &ApiResource) -> Cow<'_, str> {
        Cow::Borrowed(&resource.kind)
    }

    fn group(resource: &ApiResource) -> Cow<'_, str> {
        Cow::Borrowed(&resource.group)
    }

    fn version(resource: &ApiResource) -> Cow<'_, str> {
        Cow::Borrowed(&resource.version)
    }

    fn plural(resource: &ApiResource) -> Cow<'_, str> {
        Cow::Borrowed(&resource.plural)
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

/// Where the node of a pod listens.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct PodLocation {
    pub(super) ip: IpAddr,
    host: PodHost,
    port: Option<u16>,
    /// The names of the pod's ports, if `port_name` is none of them.
    pub(super) other_port_names: Vec<String>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum PodHost {
    Ip,
    /// A name that is not resolved yet.
    Name(String),
    /// The configuration asks for a host name, and the pod has none.
    Unnamed,
}

impl PodLocation {
    pub(super) fn to_target(&self) -> Option<Target> {
        match &self.host {
            PodHost::Ip => Some(Target::from_ip(self.ip, self.port)),
            PodHost::Name(name) => Some(Target::from_host_name(name.clone(), self.port)),
            PodHost::Unnamed => None,
        }
    }
}

/// What is known of one pod.
struct PodInfo<'a> {
    ip: &'a str,
    hostname: Option<&'a str>,
    service: Option<&'a str>,
    namespace: &'a str,
    ports: &'a [KubeNamedPort],
}

impl PodInfo<'_> {
    fn location(&self, config: &KubernetesConfig) -> Option<PodLocation> {
        let ip: IpAddr = self.ip.parse().ok()?;
        let namespace = self.namespace;
        let domain = &config.cluster_domain;
        let host = match (config.address, self.hostname.zip(self.service)) {
            (KubernetesAddress::Ip, _) => PodHost::Ip,
            (KubernetesAddress::Dns, _) => {
                PodHost::Name(format!("{}.{namespace}.pod.{domain}", self.ip.replace(['.', ':'], "-")))
            }
            (KubernetesAddress::Hostname, Some((hostname, service))) => {
                PodHost::Name(format!("{hostname}.{service}.{namespace}.svc.{domain}"))
            }
            (KubernetesAddress::Hostname, None) => PodHost::Unnamed,
        };
        let port = config.port.or_else(|| find_named_port(config, self.ports));
        let others = if port.is_none() && config.port_name.is_some() { self.ports } else { &[] };
        Some(PodLocation { ip, host, port, other_port_names: others.iter().filter_map(|it| it.name.clone()).collect() })
    }
}

/// The port with the configured name, if there is one.
fn find_named_port(config: &KubernetesConfig, ports: &[KubeNamedPort]) -> Option<u16> {
    config.port_name.as_ref()?;
    let named = ports.iter().find(|port| port.name == config.port_name)?;
    named.port.and_then(|number| u16::try_from(number).ok()).filter(|number| *number > 0)
}

/// The pods that one object of a source names, sorted.
pub(super) fn pod_locations(config: &KubernetesConfig, namespace: &str, object: &KubeObject) -> Vec<PodLocation> {
    let mut locations = match config.source {
        KubernetesSource::EndpointSlices => pods_in_endpoint_slice(config, object),
        KubernetesSource::Endpoints => pods_in_kube_endpoints(config, namespace, object),
        KubernetesSource::Pods => locations_of_pod(config, namespace, object),
    };
    locations.sort_unstable();
    locations
}

/// The endpoints that are not terminating. Readiness does not matter: a node becomes ready by finding others.
fn pods_in_endpoint_slice(config: &KubernetesConfig, slice: &KubeObject) -> Vec<PodLocation> {
    let stays =
        |endpoint: &&KubeEndpointSliceEntry| endpoint.conditions.as_ref().and_then(|at| at.terminating) != Some(true);
    let ports = slice.ports.as_deref().unwrap_or_default();
    let labels = slice.metadata.labels.as_ref();
    let service = labels.and_then(|labels| labels.get(KUBERNETES_SERVICE_NAME_LABEL)).map(String::as_str);
    let namespace = slice.metadata.namespace.as_deref().unwrap_or("default");
    let endpoints = slice.endpoints.iter().flatten().filter(stays);
    let known = endpoints.flat_map(|endpoint| {
        let hostname = endpoint.hostname.as_deref();
        endpoint.addresses.iter().flatten().map(move |ip| PodInfo { ip, hostname, service, namespace, ports })
    });
    known.filter_map(|known| known.location(config)).collect()
}

/// The addresses, ready or not.
fn pods_in_kube_endpoints(config: &KubernetesConfig, namespace: &str, endpoints: &KubeObject) -> Vec<PodLocation> {
    let service = endpoints.metadata.name.as_deref();
    let known = endpoints.subsets.iter().flatten().flat_map(|subset| {
        let ports = subset.ports.as_deref().unwrap_or_default();
        let addresses = subset.addresses.iter().chain(&subset.not_ready_addresses).flatten();
        addresses.map(move |PodAddress { ip, hostname }| {
            let hostname = hostname.as_deref();
            PodInfo { ip, hostname, service, namespace, ports }
        })
    });
    known.filter_map(|known| known.location(config)).collect()
}

/// A pod that is running or pending. The address of an ended pod may belong to a pod of another application.
fn locations_of_pod(config: &KubernetesConfig, namespace: &str, pod: &KubeObject) -> Vec<PodLocation> {
    let metadata = &pod.metadata;
    let spec = pod.spec.as_ref();
    let Some(status) = &pod.status else { return Vec::new() };
    let runs = matches!(status.phase.as_deref(), Some("Running" | "Pending"));
    if metadata.deletion_timestamp.is_some() || !runs {
        return Vec::new();
    }
    let containers = spec.and_then(|spec| spec.containers.as_deref()).unwrap_or_default();
    let init_containers = spec.and_then(|spec| spec.init_containers.as_deref()).unwrap_or_default();
    let sidecars = init_containers.iter().filter(|container| container.restart_policy.as_deref() == Some("Always"));
    let ports: Vec<_> = containers.iter().chain(sidecars).flat_map(|it| it.ports.iter().flatten()).cloned().collect();
    let ips: BTreeSet<&String> = status.pod_ips.iter().flatten().map(|it| &it.ip).chain(&status.pod_ip).collect();
    let known = ips.into_iter().map(|ip| PodInfo {
        ip,
        hostname: spec.and_then(|spec| spec.hostname.as_deref()).or(metadata.name.as_deref()),
        service: spec.and_then(|spec| spec.subdomain.as_deref()).or(config.service.as_deref()),
        namespace: metadata.namespace.as_deref().unwrap_or(namespace),
        ports: &ports,
    });
    known.filter_map(|known| known.location(config)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn parse_objects(items: Value) -> Vec<KubeObject> {
        serde_json::from_value(items).unwrap()
    }

    fn targets(config: &KubernetesConfig, namespace: &str, list: &[KubeObject]) -> Vec<String> {
        let all = list.iter().flat_map(|object| pod_locations(config, namespace, object));
        all.collect::<BTreeSet<_>>().iter().filter_map(|location| Some(location.to_target()?.to_string())).collect()
    }

    fn config(source: KubernetesSource, address: KubernetesAddress, port_name: Option<&str>) -> KubernetesConfig {
        KubernetesConfig { source, address, port_name: port_name.map(str::to_owned), ..KubernetesConfig::default() }
    }

    /// libcluster 114, 86 and 202: terminating pods were kept, or came back.
    #[test]
    fn terminating_endpoints_are_left_out() {
        let list = parse_objects(json!([
            {
                "metadata": { "namespace": "eu", "labels": { "kubernetes.io/service-name": "parking" } },
                "addressType": "IPv4",
                "ports": [{ "name": "http", "port": 80 }, { "name": "cluster", "port": 4871 }],
                "endpoints": [
                    { "addresses": ["10.1.0.7"], "hostname": "parking-0", "conditions": { "ready": false } },
                    { "addresses": ["10.1.0.8"], "conditions": { "ready": true, "serving": true, "terminating": true } },
                    { "addresses": ["10.1.0.9"] },
                ],
            },
            { "metadata": {}, "addressType": "IPv4", "endpoints": [{ "addresses": ["10.1.0.7", "nonsense"] }] },
            { "metadata": {}, "addressType": "IPv6", "endpoints": [{ "addresses": ["fd00::7"] }] },
            { "metadata": {}, "addressType": "IPv4", "endpoints": null, "ports": null },
        ]));
        let found = |address, port_name, list: &[KubeObject]| {
            targets(&config(KubernetesSource::EndpointSlices, address, port_name), "default", list)
        };
        assert_eq!(found(KubernetesAddress::Ip, None, &list), ["10.1.0.7", "10.1.0.9", "[fd00::7]"]);
        let named = found(KubernetesAddress::Hostname, Some("cluster"), &list);
        assert_eq!(named, ["parking-0.parking.eu.svc.cluster.local:4871"]);
        let by_dns = found(KubernetesAddress::Dns, Some("cluster"), &list[..1]);
        assert_eq!(by_dns, ["10-1-0-7.eu.pod.cluster.local:4871", "10-1-0-9.eu.pod.cluster.local:4871"]);
    }

    /// akka-management 520: the address of a dead pod already belonged to another application.
    #[test]
    fn pods_that_ended_or_have_no_address_are_left_out() {
        let pod = |ip: &str, phase: &str, deleted: Value| {
            json!({
                "metadata": { "name": "parking-0", "deletionTimestamp": deleted },
                "spec": { "containers": [{ "name": "app", "ports": [{ "name": "cluster", "containerPort": 4871 }] }] },
                "status": { "phase": phase, "podIP": ip },
            })
        };
        let list = parse_objects(json!([
            pod("10.1.0.1", "Running", Value::Null),
            pod("10.1.0.2", "Pending", Value::Null),
            pod("10.1.0.3", "Failed", Value::Null),
            pod("10.1.0.4", "Succeeded", Value::Null),
            pod("10.1.0.5", "Running", json!("2026-12-18T00:00:00Z")),
            { "metadata": {}, "status": { "phase": "Pending" } },
            { "metadata": {} },
        ]));
        let found = targets(&config(KubernetesSource::Pods, KubernetesAddress::Ip, Some("cluster")), "default", &list);
        assert_eq!(found, ["10.1.0.1:4871", "10.1.0.2:4871"]);
    }

    #[test]
    fn a_pod_is_found_at_its_addresses_of_both_families() {
        let ips = json!([{ "ip": "10.1.0.1" }, { "ip": "fd00::1" }, {}]);
        let list = parse_objects(json!([{ "status": { "phase": "Running", "podIP": "10.1.0.1", "podIPs": ips } }]));
        let found = targets(&config(KubernetesSource::Pods, KubernetesAddress::Ip, None), "default", &list);
        assert_eq!(found, ["10.1.0.1", "[fd00::1]"]);
    }

    /// The data was recorded by libcluster.
    #[test]
    fn endpoints_count_whether_they_are_ready_or_not() {
        let list = parse_objects(json!([
            {
                "metadata": { "name": "parking" },
                "subsets": [{
                    "addresses": [{ "ip": "10.48.33.136", "hostname": "parking-0", "targetRef": { "namespace": "airatel" } }],
                    "notReadyAddresses": [{ "ip": "10.48.33.137" }],
                    "ports": [{ "name": "cluster", "port": 4871 }],
                }],
            },
            { "metadata": {} },
        ]));
        let plain = config(KubernetesSource::Endpoints, KubernetesAddress::Ip, None);
        assert_eq!(targets(&plain, "default", &list), ["10.48.33.136", "10.48.33.137"]);
        let named = config(KubernetesSource::Endpoints, KubernetesAddress::Hostname, Some("cluster"));
        assert_eq!(targets(&named, "eu", &list), ["parking-0.parking.eu.svc.cluster.local:4871"]);
    }
}
