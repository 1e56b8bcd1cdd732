//! What the API server holds after an install with other values. No pod runs.

use serde_json::{Value, json};

use crate::control_plane::ControlPlane;
use crate::namespace::{Namespace, documented_command};
use crate::pod::items;
use crate::process::{TIMEOUT, poll_until};

/// Returns the notes.
fn deploy(namespace: &Namespace, values: &str) -> String {
    namespace
        .shell("helm upgrade --install parking ./chart --set replicas=0,minNodes=1 --values -", values)
        .expect_success()
}

fn objects(namespace: &Namespace, kinds: &str) -> Value {
    serde_json::from_str(&namespace.run(&format!("kubectl get {kinds} parking -o json"))).unwrap()
}

#[test]
fn values_reach_the_pods_and_the_network_policy() {
    let Some(plane) = ControlPlane::shared() else { return };
    let namespace = Namespace::create(plane, "values");
    assert!(!deploy(&namespace, "networkPolicy: { enabled: true }").contains("WARNING"));
    let own_pods = json!({
        "from": [{ "podSelector": { "matchLabels": { "app": "parking" } } }],
        "ports": [{ "port": 4_871, "protocol": "TCP" }, { "port": 4_871, "protocol": "UDP" }],
    });
    assert_eq!(objects(&namespace, "networkpolicy")["spec"]["ingress"], json!([own_pods]));

    let monitors = json!([{ "podSelector": { "matchLabels": { "app": "prometheus" } } }]);
    let apart = json!({ "requiredDuringSchedulingIgnoredDuringExecution": [{ "topologyKey": "zone" }] });
    let values = json!({
        "image": { "tag": format!("v1@sha256:{}", "0".repeat(64)) },
        "imagePullSecrets": [{ "name": "registry" }],
        "nodeSelector": { "disk": "ssd" },
        "tolerations": [{ "key": "spot", "operator": "Exists" }],
        "affinity": { "podAntiAffinity": apart },
        "podAnnotations": { "example.org/scrape": "true" },
        "env": { "UNISONO_NODE": "eu-$(POD_NAME)", "UNISONO_TOKEN": "own", "UNISONO_BIND": "::" },
        "networkPolicy": { "enabled": true, "inspectorFrom": monitors },
    });
    deploy(&namespace, &values.to_string());
    let pod = &namespace.get("statefulsets/parking")["spec"]["template"];
    for field in ["imagePullSecrets", "nodeSelector", "tolerations", "affinity"] {
        assert_eq!(pod["spec"][field], values[field]);
    }
    assert_eq!(pod["metadata"]["annotations"], values["podAnnotations"]);
    for (name, value) in values["env"].as_object().unwrap() {
        let found: Vec<_> = items(&pod["spec"]["containers"][0]["env"]).filter(|it| it["name"] == **name).collect();
        assert_eq!(found, [&json!({ "name": name, "value": value })]);
    }
    let inspector = json!({ "from": monitors, "ports": [{ "port": 4_869, "protocol": "TCP" }] });
    assert_eq!(objects(&namespace, "networkpolicy")["spec"]["ingress"], json!([own_pods, inspector]));
    let all = objects(&namespace, "statefulset,service,secret,serviceaccount,role,rolebinding,pdb,networkpolicy");
    for object in items(&all["items"]).chain([pod]) {
        let label = |name| object["metadata"]["labels"][format!("app.kubernetes.io/{name}")].clone();
        assert_eq!(["name", "instance", "version"].map(label), ["parking-lot", "parking", "v1"]);
    }

    for (tag, image) in [("42", "42"), ("1.0", "1"), ("0123456", "42798"), ("12345e7", "123450000000")] {
        let notes = deploy(&namespace, &format!("image: {{ tag: {tag} }}"));
        assert!(notes.contains(&format!("parking-lot:{image}.\n\nWARNING: image.tag is a number")), "{notes}");
    }
}

/// The Prometheus Operator brings this kind.
fn define_service_monitors(namespace: &Namespace) {
    let name = "servicemonitors.monitoring.coreos.com";
    let schema = json!({ "openAPIV3Schema": { "type": "object", "x-kubernetes-preserve-unknown-fields": true } });
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": { "name": name },
        "spec": {
            "group": "monitoring.coreos.com",
            "scope": "Namespaced",
            "names": { "kind": "ServiceMonitor", "plural": "servicemonitors" },
            "versions": [{ "name": "v1", "served": true, "storage": true, "schema": schema }],
        },
    });
    namespace.shell("kubectl apply -f -", &definition.to_string()).expect_success();
    poll_until("the kind is served", TIMEOUT, || namespace.run("kubectl api-resources").contains("ServiceMonitor"));
}

#[test]
fn prometheus_gets_the_metrics_token_if_the_secret_has_one() {
    let Some(plane) = ControlPlane::shared() else { return };
    let namespace = Namespace::create(plane, "tokens");
    define_service_monitors(&namespace);
    namespace.run("kubectl create secret generic older --from-literal key=a --from-literal token=b");
    namespace.run(&documented_command("kubectl create secret"));
    let render = "helm template parking ./chart --dry-run=server --show-only templates/service-monitor.yaml \
                  --set minNodes=1,metrics.serviceMonitor=true,metrics.labels.release=stack --values -";
    for (secret, item) in [("", "metrics-token"), ("older", "token"), ("parking-keys", "metrics-token")] {
        let values = json!({ "existingSecret": secret }).to_string();
        assert_eq!(deploy(&namespace, &values).contains("can also change rows"), item == "token");
        let has_variable = namespace.get("statefulsets/parking")["spec"].to_string().contains("UNISONO_METRICS_TOKEN");
        assert_eq!(has_variable, item != "token");
        let monitor = namespace.shell(render, &values).expect_success();
        assert!(monitor.contains(&format!("key: {item:?}")) && monitor.contains("    release: stack"), "{monitor}");
    }
}

#[test]
fn the_longest_name_that_is_taken_makes_pods() {
    let Some(plane) = ControlPlane::shared() else { return };
    let namespace = Namespace::create(plane, "long-name");
    let install =
        |length| namespace.shell(&format!("helm install {} ./chart --set minNodes=1", "a".repeat(length)), "");
    assert!(install(53).stderr.contains("at most 52 characters"));
    install(52).expect_success();
    poll_until("the pods are made", TIMEOUT, || namespace.list("pods").len() == 3);
}
