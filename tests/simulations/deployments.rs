//! Deployments that change the configured roles, rollbacks, and placement by hash.

use std::cell::RefCell;

use unisono::config::TimingConfig;
use unisono::doctor::Check;
use unisono::entity::EntitySpec;
use unisono::internal::testkit::Rng;
use unisono::role::{Balance, WhatIf, rendezvous_ranking};
use unisono::testkit::TestCluster;
use unisono::{Builder, Cluster, RoleContext, RoleSpec};

use crate::seeds::{Seeds, run_all};
use crate::workloads::pipelines::{PIPELINES, finished_during_restarts};
use crate::workloads::saved::Ledger;
use crate::workloads::saved::site::wait_ready_or_for_disks;
use crate::workloads::{LONG, SECOND, idle};

const NAMES: [&str; 3] = ["a", "b", "c"];

thread_local! {
    /// For each start of an instance, whether its program has understood the arguments.
    static STARTS: RefCell<Vec<bool>> = const { RefCell::new(Vec::new()) };
}

/// A version of the program with its configuration.
#[derive(Clone, Debug, Default)]
struct Release {
    roles: Vec<RoleSpec>,
    is_declarative: bool,
    balance: Balance,
    has_disk: bool,
}

fn role(name: &str, revision: u64) -> RoleSpec {
    RoleSpec::new(name).kind("work").revision(revision).arguments(format!("v{revision}"))
}

impl Release {
    fn new(roles: &[RoleSpec], is_declarative: bool) -> Self {
        Self { roles: roles.to_vec(), is_declarative, ..Self::default() }
    }

    /// Its tasks refuse other arguments than those in its configuration.
    fn builder(&self, cluster: &TestCluster, name: &str) -> Builder {
        let known = self.roles.clone();
        let mut builder = cluster.builder(name).role_kind("work", move |context: RoleContext| {
            let understands = known.iter().all(|it| it.name != context.role() || it.arguments == context.arguments());
            STARTS.with_borrow_mut(|starts| starts.push(understands));
            async move {
                understands.then_some(()).ok_or("unknown arguments")?;
                context.stopped().await;
                Ok(())
            }
        });
        for spec in &self.roles {
            builder = builder.role(spec.clone());
        }
        if self.has_disk {
            builder = builder.data_dir("/data");
        }
        let timing = TimingConfig { evict_after: Some(7 * LONG), ..TimingConfig::default() };
        let builder = if self.is_declarative { builder } else { builder.declarative_roles(false) };
        builder.balance(self.balance).timing(timing)
    }

    async fn start(&self, cluster: &TestCluster, names: &[&str]) {
        for name in names {
            wait_ready_or_for_disks(&self.builder(cluster, name).start().await.unwrap()).await;
            cluster.advance(2 * SECOND).await;
        }
    }

    async fn roll_out(&self, cluster: &TestCluster, names: &[&str]) {
        for name in names {
            cluster.node(name).leave().await.unwrap();
            self.start(cluster, &[name]).await;
        }
    }

    fn assert_applies(&self, cluster: &TestCluster, node: &str) {
        let node = cluster.node(node);
        assert_eq!(Vec::from_iter(node.roles().iter().map(|role| role.spec.clone())), self.roles);
        for spec in &self.roles {
            let hosts = cluster.running(&spec.name);
            assert_eq!(hosts.len(), spec.count as usize, "{spec:?}");
            let best = &node.rendezvous_ranking(&spec.name)[..hosts.len()];
            assert!(self.balance != Balance::Rendezvous || best.iter().all(|it| hosts.contains(it)), "{spec:?}");
        }
    }
}

async fn finding(node: &Cluster) -> Option<String> {
    node.doctor().await.unwrap().iter().find(|it| it.check == Check::RoleUndeclared).map(ToString::to_string)
}

#[test]
fn without_the_setting_on_all_nodes_a_stale_spec_stays_and_is_reported_until_it_is_reset() {
    TestCluster::run(1, |cluster| async move {
        let new = Release::new(&[role("mailer", 1)], false);
        Release::new(&[role("biller", 1), role("mailer", 2)], false).start(&cluster, &NAMES).await;
        new.roll_out(&cluster, &NAMES).await;
        let web = cluster.start("web", |builder| builder).await.unwrap();
        cluster.advance(15 * SECOND).await;
        let warning = "no member's configuration declares the role spec that is still in effect for biller, mailer; \
                       run `unisono reset-role NAME`, or set";
        assert_eq!(web.story().to_string().matches(warning).count(), 1);
        cluster.advance(6 * LONG).await;
        assert!(finding(&web).await.unwrap().contains(warning));
        assert_eq!(cluster.running("biller").len(), 1);
        for (role, is_known) in [("biller", true), ("mailer", true), ("other", false)] {
            assert_eq!(web.reset_role(role).await, Ok(is_known));
        }
        cluster.advance(3 * SECOND).await;
        new.assert_applies(&cluster, "a");
        assert!(finding(&web).await.is_none() && cluster.running("biller").is_empty());
    });
}

#[test]
fn a_dropped_role_ends_five_minutes_after_its_last_member_and_returns_with_a_rollback() {
    TestCluster::run(1, |cluster| async move {
        let old = Release::new(&[role("biller", 1)], true);
        let new = Release::new(&[role("billing", 1)], true);
        old.start(&cluster, &NAMES).await;
        new.roll_out(&cluster, &["a", "b"]).await;
        cluster.unplug("c");
        cluster.advance(6 * LONG).await;
        new.start(&cluster, &["c"]).await;
        for _ in 0..4 {
            // The timer of the first member begins anew each time.
            new.roll_out(&cluster, &["a"]).await;
            cluster.advance(70 * SECOND).await;
            assert_eq!(cluster.running("biller").len(), 1);
        }
        cluster.advance(25 * SECOND).await;
        new.assert_applies(&cluster, "a");
        old.roll_out(&cluster, &["b"]).await;
        assert_eq!(cluster.running("biller").len(), 1);
    });
}

#[test]
fn new_arguments_and_their_rollback_restart_no_instance_on_an_old_node() {
    TestCluster::run(1, |cluster| async move {
        let old = Release::new(&[role("biller", 1)], true);
        STARTS.take();
        old.start(&cluster, &NAMES).await;
        Release::new(&[role("biller", 2)], true).roll_out(&cluster, &["c"]).await;
        cluster.advance(LONG).await;
        assert_eq!(cluster.node("a").roles()[0].spec.revision, 2);
        old.roll_out(&cluster, &["c"]).await;
        cluster.advance(10 * SECOND).await;
        old.assert_applies(&cluster, "a");
        assert_eq!(STARTS.take(), [true]);
    });
}

/// The lines of a node's story that name `add_role` as a remedy.
fn hints_at_add_role(node: &Cluster) -> Vec<String> {
    node.story().to_string().lines().filter(|line| line.contains("`add_role`")).map(str::to_owned).collect()
}

#[test]
fn the_role_of_a_tool_stops_five_minutes_after_a_warning() {
    TestCluster::run(1, |cluster| async move {
        let former = |builder: Builder| builder.role_kind("work", idle).declarative_roles(false);
        cluster.start("a", |builder| builder.role_kind("work", idle)).await.unwrap();
        let last = cluster.start("b", former).await.unwrap();
        let tool = cluster.start("tool", |builder| builder.role(role("biller", 0))).await.unwrap();
        cluster.settle().await.unwrap();
        tool.add_role(role("mailer", 0)).await.unwrap();
        tool.leave().await.unwrap();
        cluster.advance(10 * LONG).await;
        assert_eq!(hints_at_add_role(&cluster.node("a")), [""; 0]);
        last.leave().await.unwrap();
        cluster.advance(4 * LONG).await;
        let [hint] = &hints_at_add_role(&cluster.node("a"))[..] else { panic!("one warning") };
        assert!(hint.contains("for biller; such a role stops within five minutes"), "{hint}");
        assert_eq!(cluster.running("biller").len(), 1);
        cluster.advance(LONG + 5 * SECOND).await;
        assert_eq!([cluster.running("biller").len(), cluster.running("mailer").len()], [0, 1]);
    });
}

#[test]
fn a_node_that_ignores_the_arguments_of_a_higher_revision_says_so() {
    TestCluster::run(1, |cluster| async move {
        Release::new(&[role("biller", 1), role("mailer", 1)], true).start(&cluster, &["a"]).await;
        let same_arguments = role("mailer", 1).revision(2);
        Release::new(&[role("biller", 2), same_arguments], true).start(&cluster, &["b"]).await;
        let [hint] = &hints_at_add_role(&cluster.node("a"))[..] else { panic!("one warning") };
        assert!(hint.contains("role biller keeps this node's arguments") && hint.contains("revision 2"), "{hint}");
        assert_eq!(hints_at_add_role(&cluster.node("b")), [""; 0]);
    });
}

#[test]
fn a_task_on_a_leaving_node_changes_roles() {
    TestCluster::run_seeds(0..10, async |cluster| assert_eq!(finished_during_restarts(&cluster).await, PIPELINES));
}

#[test]
fn changes_at_run_time_and_shards_stay() {
    TestCluster::run(1, |cluster| async move {
        let release = Release::new(&[role("changed", 1), role("removed", 1)], true);
        release.start(&cluster, &["a"]).await;
        let host = release.builder(&cluster, "b").saved_entity::<Ledger>(EntitySpec::new("ledger").shards(1));
        host.start().await.unwrap().wait_ready(LONG).await.unwrap();
        let a = cluster.node("a");
        a.add_role(role("added", 0)).await.unwrap();
        a.add_role(role("changed", 1).arguments("other")).await.unwrap();
        a.remove_role("removed").await.unwrap();
        release.roll_out(&cluster, &["b"]).await;
        assert_eq!(a.reset_role("entity:ledger/0").await, Ok(false));
        cluster.advance(6 * LONG).await;
        assert_eq!(Vec::from_iter(a.roles().iter().map(|it| &it.spec.name)), ["added", "changed", "entity:ledger/0"]);
        assert_eq!(STARTS.take().last(), Some(&false), "the task gets the arguments of the change");
    });
}

#[test]
fn a_role_that_one_side_of_a_long_split_has_deleted_comes_back() {
    TestCluster::run(1, |cluster| async move {
        let release = Release::new(&[role("biller", 1)], true);
        release.start(&cluster, &["c"]).await;
        Release::new(&[], true).start(&cluster, &["a", "b"]).await;
        let split = cluster.partition(&[&["c"]]);
        cluster.advance(13 * LONG).await;
        assert!(cluster.node("a").roles().is_empty());
        split.heal();
        cluster.advance(LONG).await;
        release.assert_applies(&cluster, "a");
    });
}

#[test]
fn the_hash_decides_once_all_have_the_mode_and_what_if_knows_it() {
    TestCluster::run(1, |cluster| async move {
        let even = Release::new(&Vec::from_iter((10..22).map(|n| role(&format!("role-{n}"), 0))), false);
        let hashed = Release { balance: Balance::Rendezvous, ..even.clone() };
        hashed.start(&cluster, &["b", "a"]).await;
        even.start(&cluster, &["c"]).await;
        let a = cluster.node("a");
        assert_eq!(a.explain("role-10").await.unwrap().balance, Balance::Even);
        hashed.roll_out(&cluster, &["c"]).await;
        cluster.advance(2 * LONG).await;
        hashed.assert_applies(&cluster, "a");
        let explained = a.explain("role-10").await.unwrap().candidates.into_iter().map(|it| it.node);
        assert_eq!(Vec::from_iter(explained), a.rendezvous_ranking("role-10"));
        let moves = a.what_if(WhatIf::new().without_node("c".parse().unwrap())).await.unwrap();
        assert!(!moves.is_empty());
        for step in moves {
            let nodes = [step.from, step.to].map(|node| node.unwrap().to_string());
            assert_eq!(nodes, rendezvous_ranking(&step.role, NAMES)[..2]);
        }
    });
}

#[test]
fn a_role_returns_ever_more_rarely_to_the_node_on_which_it_fails() {
    TestCluster::run(1, |cluster| async move {
        let ranking = rendezvous_ranking("biller", ["a", "b"]);
        for (revision, node) in [(1, ranking[0]), (2, ranking[1])] {
            let release = Release { balance: Balance::Rendezvous, ..Release::new(&[role("biller", revision)], false) };
            release.start(&cluster, &[node]).await;
        }
        cluster.advance(30 * SECOND).await;
        STARTS.take();
        cluster.advance(20 * LONG).await;
        // After 1, 3, 7 and 15 minutes.
        assert_eq!(STARTS.take().iter().filter(|understood| **understood).count(), 4);
    });
}

fn draw_roles(rng: &mut Rng) -> Vec<RoleSpec> {
    let mut roles = Vec::new();
    for name in ["biller", "mailer", "reporter", "sweeper"] {
        if rng.percent(70) {
            let spec = role(name, *rng.pick(&[0, 1, 2])).count(*rng.pick(&[1, 2]));
            roles.push(spec.arguments(*rng.pick(&["x", "y"])));
        }
    }
    roles
}

/// Each deployment reaches some nodes, under crashes, pauses, splits and stops of all. The last one reaches all.
pub(crate) async fn run_trial(cluster: &TestCluster) {
    let mut rng = Rng::new(cluster.seed());
    let balance = *rng.pick(&[Balance::Even, Balance::Rendezvous]);
    let has_disk = rng.percent(30);
    let releases = [(); 3].map(|()| Release { roles: draw_roles(&mut rng), is_declarative: true, balance, has_disk });
    STARTS.take();
    releases[0].start(cluster, &NAMES).await;
    for _ in 0..rng.between(1, 6) {
        let release = rng.pick(&releases);
        let name = *rng.pick(&NAMES);
        let span = *rng.pick(&[SECOND, 9 * SECOND, 20 * SECOND, 20 * SECOND, 5 * LONG]);
        let way = rng.below(6);
        let _split = (way == 0).then(|| cluster.partition(&[&[*rng.pick(&NAMES)]]));
        match way {
            0..=2 => {
                let lost: &[&str] = if way == 2 { &NAMES } else { &[name] };
                for name in lost {
                    cluster.unplug(name);
                }
                release.start(cluster, lost).await;
            }
            3 => cluster.freeze(name),
            _ => release.roll_out(cluster, &[name]).await,
        }
        cluster.advance(span).await;
        cluster.resume(name);
    }
    let last = rng.pick(&releases);
    last.roll_out(cluster, &NAMES).await;
    cluster.advance(5 * LONG + 30 * SECOND).await;
    cluster.assert_converged().await;
    last.assert_applies(cluster, "a");
    assert!(!STARTS.take().contains(&false), "a node got the arguments of another");
}

#[test]
fn the_last_of_random_deployments_and_rollbacks_applies() {
    run_all(Seeds { quick: 10, long: 1_000 }, |seed| TestCluster::run(seed, async |cluster| run_trial(&cluster).await));
}
