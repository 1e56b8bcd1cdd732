//! With `declarative_roles`: a canary that crashes, and a rename.

use unisono::RoleSpec;
use unisono::doctor::Check;
use unisono::testkit::TestCluster;

use super::HOSTS;
use crate::workloads::slow_roles::{SAMPLE_INTERVAL, Service};
use crate::workloads::{LONG, SECOND};

async fn start(cluster: &TestCluster, service: &Service, names: &[&str]) {
    for name in names {
        let builder = service.builder(cluster, name).stop_grace(5 * SECOND);
        builder.start().await.unwrap().wait_ready(LONG).await.unwrap();
    }
}

async fn start_canary(cluster: &TestCluster, spec: RoleSpec) {
    let builder = Service::default().builder(cluster, "canary").role_kind("next", |context| async move {
        context.stopped().await;
        Ok(())
    });
    builder.label("track", "canary").role(spec.revision(2)).start().await.unwrap();
    cluster.settle().await.unwrap();
}

fn revision_on(cluster: &TestCluster, node: &str) -> u64 {
    cluster.node(node).roles()[0].spec.revision
}

#[test]
fn a_majority_restores_its_spec_only_if_it_cannot_host_that_of_a_crashed_canary() {
    let own = || RoleSpec::new("role-0").kind("work");
    for (spec, revision) in [(own().kind("next"), 0), (own().only_on("track", "canary"), 0), (own().count(2), 2)] {
        TestCluster::run(1, |cluster| async move {
            let service = Service::new(1, 1);
            start(&cluster, &service, &HOSTS[..2]).await;
            start_canary(&cluster, spec).await;
            cluster.unplug("canary");
            let downtime = service.downtime_within(LONG).await;
            println!("down for {downtime:?}");
            assert!(downtime < 30 * SECOND);
            assert_eq!(revision_on(&cluster, "a"), revision);
        });
    }
}

#[test]
fn a_minority_keeps_the_spec_and_a_canary_that_rejoins_gets_it_back() {
    TestCluster::run(1, |cluster| async move {
        start(&cluster, &Service::new(1, 1), &HOSTS[..2]).await;
        start_canary(&cluster, RoleSpec::new("role-0").kind("next")).await;
        for (isolated, revision) in [("a", 2), ("canary", 0)] {
            let partition = cluster.partition(&[&[isolated]]);
            cluster.advance(LONG).await;
            assert_eq!(revision_on(&cluster, "a"), revision);
            let findings = cluster.node("a").doctor().await.unwrap();
            let remedy = findings.iter().find(|it| it.check == Check::RoleUnplaced).map(|it| &it.remedy);
            assert_eq!(
                remedy.is_some_and(|it| it.contains("reset-role role-0") && it.contains("forget")),
                revision == 2
            );
            partition.heal();
            cluster.advance(LONG).await;
            assert_eq!(cluster.converged_state().await.unwrap().hosts("role-0").unwrap(), ["canary"]);
        }
    });
}

/// The recipe of the manual. One pod is killed, and its name never returns.
async fn rename(cluster: &TestCluster, from: &str, to: &Service, [killed, new]: [&str; 2]) {
    cluster.node("a").remove_role(from).await.unwrap();
    cluster.advance(5 * SECOND).await;
    cluster.node("a").reset_role(&to.roles[0].name).await.unwrap();
    cluster.crash(killed);
    start(cluster, to, &[new]).await;
    for host in ["a", "b"] {
        cluster.node(host).leave().await.unwrap();
        start(cluster, to, &[host]).await;
    }
    cluster.advance(LONG / 2).await;
    assert_eq!(to.roles_without_instance().count(), 0);
}

#[test]
fn a_rename_and_its_rollback_never_run_both_names() {
    TestCluster::run(1, |cluster| async move {
        let base = Service { stop_time: 3 * SECOND, ..Service::default() };
        let [old, new] =
            ["biller", "billing"].map(|name| Service { roles: vec![RoleSpec::new(name).kind("work")], ..base.clone() });
        start(&cluster, &old, &HOSTS[..3]).await;
        let renames = async {
            rename(&cluster, "biller", &new, ["c", "d"]).await;
            rename(&cluster, "billing", &old, ["d", "e"]).await;
            rename(&cluster, "biller", &new, ["e", "f"]).await;
        };
        let overlap = async {
            while cluster.running("biller").is_empty() || cluster.running("billing").is_empty() {
                tokio::time::sleep(SAMPLE_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = overlap => panic!("both run"),
            () = renames => {}
        }
    });
}
