//! Stands in for the scheduler, the kubelet and the cluster's DNS of one namespace. It acts only while a test waits.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::time::{Duration, SystemTime};

use serde_json::{Value, json};

use crate::control_plane::{ABSENT_MACHINE, MACHINE};
use crate::namespace::{Namespace, replace_file};
use crate::pod::{Pod, items};
use crate::process::{TIMEOUT, poll_until};

pub(crate) struct Kubelet<'a> {
    namespace: &'a Namespace,
    /// By their uid: a pod of a stateful set has the name of the pod that it replaces.
    pods: BTreeMap<String, Pod<'a>>,
    /// Whether nodes use the second address of their pod.
    pub(crate) binds_ipv6: bool,
    /// How many pods have ended.
    pub(crate) ended: usize,
}

impl<'a> Kubelet<'a> {
    pub(crate) fn new(namespace: &'a Namespace) -> Self {
        Self { namespace, pods: BTreeMap::new(), binds_ipv6: false, ended: 0 }
    }

    /// The pods that run and are not terminating.
    pub(crate) fn pods(&self) -> impl Iterator<Item = &Pod<'a>> {
        self.pods.values().filter(|pod| !pod.is_terminating())
    }

    pub(crate) fn ready_pods(&self) -> impl Iterator<Item = &Pod<'a>> {
        self.pods().filter(|pod| pod.is_ready)
    }

    /// Starts, probes and ends pods until a condition holds.
    #[track_caller]
    pub(crate) fn run_until(&mut self, what: &str, condition: impl FnMut(&Self) -> bool) {
        self.run_within(what, TIMEOUT, condition);
    }

    #[track_caller]
    pub(crate) fn run_within(&mut self, what: &str, timeout: Duration, mut condition: impl FnMut(&Self) -> bool) {
        poll_until(what, timeout, || {
            for object in self.namespace.list(&format!("pods?fieldSelector=spec.nodeName!%3D{ABSENT_MACHINE}")) {
                self.sync_pod(&object);
            }
            self.publish_dns_records();
            condition(self)
        });
    }

    /// Runs until this number of pods is ready, and their nodes are one cluster.
    #[track_caller]
    pub(crate) fn run_until_cluster_of(&mut self, nodes: usize) {
        self.run_until("the pods are ready, and one cluster", |kubelet| {
            let names: BTreeSet<&str> = kubelet.ready_pods().map(|pod| pod.name.as_str()).collect();
            let agrees = |pod: &Pod<'_>| {
                let log = pod.process.log();
                let view = log.lines().rev().find_map(|line| line.strip_prefix("all nodes agree: "));
                view.is_some_and(|view| view.split(", ").collect::<BTreeSet<_>>() == names)
            };
            names.len() == nodes && kubelet.ready_pods().all(agrees)
        });
    }

    fn sync_pod(&mut self, object: &Value) {
        let (namespace, metadata) = (self.namespace, &object["metadata"]);
        let (name, uid) = (metadata["name"].as_str().unwrap(), metadata["uid"].as_str().unwrap());
        let request = |method, subresource: &str, body: Value| {
            namespace.plane.request(method, &namespace.path(&format!("pods/{name}{subresource}")), &body);
        };
        let Some(pod) = self.pods.get_mut(uid) else {
            request("POST", "/binding", json!({ "metadata": { "name": name }, "target": { "name": MACHINE } }));
            let pod = Pod::start(namespace, object, self.binds_ipv6);
            request("PATCH", "/status", json!({ "status": pod.status() }));
            self.pods.insert(uid.to_owned(), pod);
            return;
        };
        if metadata["deletionTimestamp"].is_string() {
            if pod.terminate() {
                request("DELETE", "", json!({ "gracePeriodSeconds": 0 }));
                self.pods.remove(uid);
                self.ended += 1;
            }
            return;
        }
        assert_eq!(pod.process.exit_status(), None, "{name} has ended");
        if pod.probe("readinessProbe") != pod.is_ready {
            pod.is_ready = !pod.is_ready;
            let mut status = pod.status();
            // `minReadySeconds` counts from this time.
            let now = unisono::member::WallTime::from(SystemTime::now());
            status["conditions"][0]["lastTransitionTime"] = now.to_string().into();
            request("PATCH", "/status", json!({ "status": status }));
        }
    }

    /// Gives the name of each service the addresses of its ready endpoints.
    fn publish_dns_records(&self) {
        let (namespace, mut records) = (self.namespace, String::new());
        for slice in namespace.list("endpointslices") {
            let service = slice["metadata"]["labels"]["kubernetes.io/service-name"].as_str().unwrap();
            for endpoint in items(&slice["endpoints"]).filter(|endpoint| endpoint["conditions"]["ready"] == true) {
                let address = endpoint["addresses"][0].as_str().unwrap();
                writeln!(records, "{address} {service}.{}.svc.cluster.local", namespace.name).unwrap();
            }
        }
        let path = namespace.plane.directory.join("hosts").join(namespace.name);
        if std::fs::read_to_string(&path).unwrap_or_default() != records {
            replace_file(&path, &records);
        }
    }
}
