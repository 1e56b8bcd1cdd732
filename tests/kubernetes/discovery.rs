//! The strategy `kubernetes`: its sources, its errors, and its watch.

use std::time::{Duration, Instant};

use serde_json::json;

use crate::control_plane::ControlPlane;
use crate::kubelet::Kubelet;
use crate::namespace::Namespace;
use crate::process::{TIMEOUT, poll_until};
use crate::support::print_uncaptured;

/// Far above the longest pause after a failed lookup, and far below the interval of the strategy.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(45);

/// An address for a pod that exists only in the API. No host of the lab has a route to it.
fn absent_address(number: usize) -> String {
    format!("10.78.{}.{}", number / 200, number % 200 + 1)
}

/// A namespace with the role, the service, and two pods that exist only in the API. Also returns their addresses.
fn namespace_with_two_pods(name: &'static str) -> Option<(Namespace, Vec<String>)> {
    let namespace = Namespace::create(ControlPlane::shared()?, name);
    namespace.install("", 0);
    namespace.create_absent_pods("parking", (0..2).map(absent_address));
    namespace.create_absent_pods("other", [absent_address(2)]);
    Some((namespace, (0..2).map(|number| format!("{}:4871", absent_address(number))).collect()))
}

fn all_have_found(kubelet: &Kubelet<'_>, addresses: usize) -> bool {
    let line = format!("discovery strategy kubernetes found {addresses} addresses");
    kubelet.pods().count() > 0 && kubelet.pods().all(|pod| pod.has_logged(&line))
}

#[test]
fn each_source_finds_the_pods_with_the_shipped_role() {
    let Some((namespace, pods)) = namespace_with_two_pods("sources") else { return };
    for options in [
        "service=parking",
        "service=parking cached=false watch=false",
        "service=parking source=endpoints",
        "selector=app=parking",
        "selector=app=parking source=pods",
        "selector=kubernetes.io/service-name=parking",
        "selector=app=parking field_selector=status.phase!=Failed",
        "service=parking field_selector=status.phase!=Failed",
    ] {
        namespace.expect_discovery("parking", options, Ok(&pods));
    }
    let no_pods = r#"no pods in the namespace "sources" match "app=praking""#;
    namespace.expect_discovery("parking", "selector=app=praking", Err(no_pods));
    namespace.expect_discovery("parking", "service=praking source=endpoints", Err(r#"no service "praking""#));
}

#[test]
fn a_refusal_gives_the_rule_that_is_missing_or_names_the_token() {
    let Some((namespace, pods)) = namespace_with_two_pods("refusals") else { return };
    namespace.run("kubectl create rolebinding mended --role mended --serviceaccount refusals:default");
    for options in ["service=parking source=endpoints", "service=parking", "selector=app=parking"] {
        let error = namespace.expect_discovery("default", options, Err("with the rule `"));
        let rule = error.split_once("with the rule `").and_then(|(_, rest)| rest.split_once('`')).unwrap().0;
        let role = format!(
            "apiVersion: rbac.authorization.k8s.io/v1\nkind: Role\nmetadata:\n  name: mended\nrules:\n- {rule}"
        );
        namespace.shell("kubectl apply -f -", &role).expect_success();
        namespace.expect_discovery("default", options, Ok(&pods));
        namespace.run("kubectl delete role mended");
    }
    namespace.write_service_account("parking", &namespace.directory.join("account-parking"));
    namespace.run("kubectl delete serviceaccount parking");
    let error = namespace.expect_discovery("parking", "service=parking", Err("account-parking/token has expired"));
    assert!(error.contains("(401)") && !error.contains("role"), "{error}");
}

#[test]
fn a_mistyped_service_is_named_by_a_warning_and_by_the_doctor() {
    let Some(plane) = ControlPlane::shared() else { return };
    let namespace = Namespace::create(plane, "mistyped");
    namespace.install(r#"service = "praking""#, 1);
    let mut kubelet = Kubelet::new(&namespace);
    let warns = |line: &str| line.contains("WARN") && line.contains("no service") && line.contains("praking");
    // A missing service is an answer, so the node is not unconfirmed.
    kubelet
        .run_until("the pod is ready, and warns", |it| it.ready_pods().any(|pod| pod.process.log().lines().any(warns)));
    kubelet.run_until("the doctor names the service", |kubelet| {
        kubelet.pods().any(|pod| pod.exec("unisono doctor").stdout.contains("praking"))
    });
}

#[test]
fn nodes_that_use_the_second_address_of_their_pods_join() {
    let Some(plane) = ControlPlane::shared() else { return };
    let namespace = Namespace::create(plane, "dual-stack");
    namespace.install(r#"source = "pods", selector = "app=parking""#, 2);
    let mut kubelet = Kubelet::new(&namespace);
    kubelet.binds_ipv6 = true;
    kubelet.run_until_cluster_of(2);
    kubelet.run_until("the nodes use IPv6", |it| it.pods().all(|pod| pod.has_logged(" is ready, at [fd77::")));
}

#[test]
fn changes_among_600_pods_cause_no_list() {
    let Some(plane) = ControlPlane::shared() else { return };
    let namespace = Namespace::create(plane, "crowd");
    namespace.create_absent_pods("crowd", (0..600).map(absent_address));
    // Without the cache of the API server, the list has two pages.
    namespace.install(r#"source = "pods", selector = "app=crowd", cached = false"#, 1);
    let mut kubelet = Kubelet::new(&namespace);
    kubelet.run_until("the node finds all pods", |kubelet| all_have_found(kubelet, 600));
    let lists = namespace.plane.count_requests("crowd", "list");
    assert!(lists >= 2, "the audit log lacks the pages of the first list");

    let first = namespace.path(&format!("pods/{}", absent_address(0)));
    for number in 0..20 {
        namespace.plane.request(
            "PATCH",
            &first,
            &json!({ "metadata": { "annotations": { "n": number.to_string() } } }),
        );
    }
    namespace.create_absent_pods("crowd", [absent_address(600)]);
    kubelet.run_until("the node finds a new pod", |kubelet| all_have_found(kubelet, 601));
    namespace.plane.request("PATCH", &first, &json!({ "metadata": { "labels": { "app": "other" } } }));
    namespace.run(&format!("kubectl delete pod {} --wait=false", absent_address(1)));
    kubelet.run_until("the node drops a relabelled pod and a terminating one", |kubelet| all_have_found(kubelet, 599));
    assert_eq!(namespace.plane.count_requests("crowd", "list"), lists);
}

#[test]
fn members_recover_from_a_restart_of_the_api_server_and_from_an_invalid_token() {
    let Some(plane) = ControlPlane::start("restart", 3) else { return };
    let namespace = Namespace::create(plane, "restart");
    // Pods need no controller, and the controllers take long to recover themselves. Each has two addresses.
    namespace.install(r#"source = "pods", selector = "app=parking""#, 2);
    let mut kubelet = Kubelet::new(&namespace);
    kubelet.run_until_cluster_of(2);
    let all_log = |kubelet: &Kubelet<'_>, text: &str| kubelet.pods().all(|pod| pod.has_logged(text));

    // No token expires within ten minutes, but that of a deleted account is refused in the same way.
    namespace.run("kubectl delete serviceaccount parking && kubectl create serviceaccount parking");
    namespace.plane.kill_api_server();
    poll_until("the lookups fail", TIMEOUT, || all_log(&kubelet, "the request to the API server failed"));
    namespace.plane.start_api_server();
    let began = Instant::now();
    kubelet.run_within("the nodes ask again", RECOVERY_TIMEOUT, |kubelet| all_log(kubelet, "(401): the token in"));
    print_uncaptured(&format!("API server restarted → all nodes asked again: {:.1?}", began.elapsed()));

    namespace.create_absent_pods("parking", [absent_address(0)]);
    kubelet.pods().for_each(|pod| pod.rotate_token());
    let began = Instant::now();
    kubelet.run_within("the nodes use the new token", RECOVERY_TIMEOUT, |kubelet| all_have_found(kubelet, 4));
    print_uncaptured(&format!("token rotated → all nodes found a new pod: {:.1?}", began.elapsed()));
    namespace.create_absent_pods("parking", [absent_address(1)]);
    kubelet.run_within("the nodes watch again", RECOVERY_TIMEOUT, |kubelet| all_have_found(kubelet, 5));
}
