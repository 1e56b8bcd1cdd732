//! The chart as it is shipped, and the commands of `docs/kubernetes.md`. No rolling update loses a car.

use std::time::Instant;

use crate::control_plane::ControlPlane;
use crate::kubelet::Kubelet;
use crate::namespace::{Namespace, documented_command};
use crate::pod::Pod;
use crate::support::print_uncaptured;

const CARS: usize = 20;

/// Runs three pods, and parks the cars.
fn start_with_cars(namespace: &Namespace) -> Kubelet<'_> {
    let mut kubelet = Kubelet::new(namespace);
    kubelet.run_until_cluster_of(3);
    kubelet.run_until("all pods have all cars", |kubelet| {
        let pod = kubelet.pods().next().unwrap();
        // A gate that has not started yet refuses, and so does one that has already let the car in.
        if pod.cars() < CARS {
            (0..CARS).for_each(|car| pod.type_line(&format!("enter 1 CAR {car}")));
        }
        kubelet.pods().all(|pod| pod.cars() == CARS)
    });
    kubelet
}

/// Runs until a condition holds. Meanwhile, each ready pod must have all cars.
#[track_caller]
fn keep_cars_until(kubelet: &mut Kubelet<'_>, what: &str, condition: impl Fn(&Kubelet<'_>) -> bool) {
    kubelet.run_until(what, |kubelet| {
        kubelet.ready_pods().for_each(|pod| assert_eq!(pod.cars(), CARS, "{} is ready", pod.name));
        condition(kubelet)
    });
}

#[track_caller]
fn finish_rollout(kubelet: &mut Kubelet<'_>) {
    keep_cars_until(kubelet, "all pods are replaced", |it| it.ended == 3 && it.ready_pods().count() == 3);
    kubelet.run_until_cluster_of(3);
}

fn roll_out(namespace: &Namespace, kubelet: &mut Kubelet<'_>, kind: &str) {
    roll_out_with(namespace, kubelet, kind, "");
}

fn roll_out_with(namespace: &Namespace, kubelet: &mut Kubelet<'_>, kind: &str, options: &str) {
    let began = Instant::now();
    namespace.run(&documented_command("helm upgrade").replace("./chart", &format!("./chart {options}")));
    finish_rollout(kubelet);
    namespace.run(&format!("kubectl rollout status {kind} parking --timeout 2m"));
    print_uncaptured(&format!("rolling update of the {kind}: {:.1?}", began.elapsed()));
    assert!(kubelet.pods().all(|pod| pod.probe("startupProbe") && pod.probe("livenessProbe")));
    let allowed = "kubectl wait poddisruptionbudget parking --for jsonpath={.status.disruptionsAllowed}=1 --timeout 2m";
    namespace.run(allowed);
}

#[test]
fn a_rolling_update_of_the_stateful_set_keeps_all_cars() {
    let Some(plane) = ControlPlane::shared() else { return };
    let namespace = Namespace::create(plane, "stateful-set");
    namespace.run(&documented_command("helm install"));
    let mut kubelet = start_with_cars(&namespace);
    let secret = namespace.get("secrets/parking")["data"].take();
    roll_out(&namespace, &mut kubelet, "statefulset");

    let pod = kubelet.pods().next().unwrap();
    let members = pod.exec(documented_command("kubectl exec").split_once(" -- ").unwrap().1).expect_success();
    assert!(kubelet.pods().all(|pod| members.contains(&pod.name)), "{members}");
    assert_eq!(namespace.run(&documented_command("kubectl get secret")).len(), 32);
    // kubectl compares its options with the spec. Then it fails, because the stand-in for the kubelet has no address.
    let attach = namespace.shell(&documented_command("kubectl attach"), "").stderr;
    assert!(!attach.contains("TTY") && attach.contains("no preferred addresses"), "{attach}");
    assert_eq!(namespace.get("secrets/parking")["data"], secret, "the upgrade has kept key and token");
    let mistyped = namespace.shell("helm upgrade parking ./chart --reuse-values --set replica=5", "");
    assert!(!mistyped.status.success() && mistyped.stderr.contains("replica"), "{mistyped:?}");
}

#[test]
fn all_cars_outlast_the_deletion_of_all_pods_of_the_stateful_set() {
    let Some(plane) = ControlPlane::shared() else { return };
    let namespace = Namespace::create(plane, "all-deleted");
    namespace.run(&documented_command("helm install"));
    let mut kubelet = start_with_cars(&namespace);
    // After `kubectl delete pods`, a new pod could get the cars from an old one that still drains.
    namespace.run("kubectl scale statefulset parking --replicas 0");
    kubelet.run_until("all pods have ended", |kubelet| kubelet.ended == 3);
    namespace.run("kubectl scale statefulset parking --replicas 3");
    finish_rollout(&mut kubelet);
}

#[test]
fn a_rolling_update_of_the_deployment_keeps_all_cars() {
    let Some(plane) = ControlPlane::shared() else { return };
    let namespace = Namespace::create(plane, "deployment");
    namespace.run(&documented_command("kubectl create secret"));
    namespace.run(&documented_command("helm install parking ./chart --set minNodes=2,"));
    roll_out(&namespace, &mut start_with_cars(&namespace), "deployment");
    let forgetful = namespace.shell("helm upgrade parking ./chart --set minNodes=2,image.tag=v3", "");
    assert!(!forgetful.status.success() && forgetful.stderr.contains("is a Deployment"), "{forgetful:?}");
}

#[test]
fn the_chart_adopts_the_released_manifests_and_keeps_all_cars() {
    let Some(plane) = ControlPlane::shared() else { return };
    let namespace = Namespace::create(plane, "adopted");
    namespace.run(&documented_command("kubectl create secret").replace("parking-keys", "parking"));
    for manifest in ["rbac", "service", "statefulset"] {
        let show = format!("git -c safe.directory='*' show d349b47c:examples/kubernetes/{manifest}.yaml");
        // The pods run the program of this tree, which needs the upgrade step.
        let step = r#"s/^\( *\)- name: RUST_LOG/\1- { name: UNISONO_FOUNDING_MIN_NODES, value: "1" }\n&/"#;
        namespace.run(&format!("{show} | sed '{step}' | kubectl apply -f -"));
    }
    let mut kubelet = start_with_cars(&namespace);
    namespace.run(&documented_command("helm install parking ./chart --take-ownership"));
    finish_rollout(&mut kubelet);
}

#[test]
fn an_upgrade_of_the_released_chart_keeps_all_cars_and_adds_a_metrics_token() {
    let Some(plane) = ControlPlane::shared() else { return };
    let namespace = Namespace::create(plane, "released-chart");
    let released = namespace.directory.display();
    namespace.run(&format!("git -c safe.directory='*' archive 3e98d3c8 chart | tar -x -m -C {released}"));
    // The pods run the program of this tree, which needs the upgrade step.
    namespace.run(&format!("helm install parking {released}/chart --set-string env.UNISONO_FOUNDING_MIN_NODES=2"));
    let mut kubelet = start_with_cars(&namespace);
    assert!(namespace.shell(&documented_command("helm upgrade"), "").stderr.contains("set minNodes"));
    roll_out_with(&namespace, &mut kubelet, "statefulset", "--set minNodes=2");
    let token = namespace.run("kubectl get secret parking -o jsonpath='{.data.metrics-token}' | base64 -d");
    assert!(kubelet.pods().all(|pod| pod.admits(&token, "/metrics") && !pod.admits(&token, "/api/members")));
}

/// Old pods find new ones while their watches last. But no pod finds the last one, so the update stops there or before.
#[test]
fn a_rolling_update_without_the_role_binding_stops_and_keeps_all_cars() {
    let Some(plane) = ControlPlane::shared() else { return };
    let namespace = Namespace::create(plane, "no-binding");
    // With a majority, the pod would not even bootstrap a cluster.
    namespace.run(&documented_command("helm install").replace("minNodes=2", "minNodes=1"));
    let mut kubelet = start_with_cars(&namespace);
    namespace.run("kubectl delete rolebinding parking");
    namespace.expect_discovery("parking", "service=parking", Err("(403)"));
    // The new pods get no data directory: it would give them the addresses of the members.
    namespace.run("kubectl set env statefulset parking UNISONO_STORAGE_DATA_DIR-");
    keep_cars_until(&mut kubelet, "a new pod founds a cluster, says why, and is not ready", |kubelet| {
        let has_founded = |pod: &&Pod<'_>| pod.has_logged(" is ready, at ") && pod.has_logged("(403)");
        kubelet.pods().filter(has_founded).any(|pod| !pod.probe("readinessProbe"))
    });
    assert!(kubelet.ready_pods().count() >= 2);
    namespace.run("kubectl create rolebinding parking --role parking --serviceaccount no-binding:parking");
    finish_rollout(&mut kubelet);
}
