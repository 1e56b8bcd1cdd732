//! Many roles in a cluster.

use unisono::RoleSpec;
use unisono::role::WhatIf;

use crate::lab::{Echo, Lab, SECOND, many, name};
use crate::meter::{awaited, each, each_awaited, once};
use crate::suite::Suite;

pub fn cases(suite: &mut Suite) {
    changes(suite);
    queries(suite);
}

fn changes(suite: &mut Suite) {
    suite.case("add_role, one at a time", 20).run(add_one_at_a_time);
    suite.case("remove_role, one at a time", 20).run(remove_one_at_a_time);
    // Among thousands of roles, the copy of `Status::roles` is most of what a call allocates.
    suite.case("add_role, thousands", 200).documented("Cluster::add_role").run(add_one_at_a_time);
    suite.case("remove_role, thousands", 200).documented("Cluster::remove_role").run(remove_one_at_a_time);
    suite.case("add_role, all at once", 40).run(async |lab, n| {
        awaited(lab.run_roles(n, "echo")).await;
    });
    suite.case("join", 20).run(async |lab, n| {
        lab.run_roles(n, "echo").await;
        awaited(lab.join("gary")).await;
    });
    suite.case("leave", 20).run(async |lab, n| {
        lab.run_roles(n, "echo").await;
        awaited(lab.leave()).await.unwrap();
    });
    suite.case("leave, in batches", 300).run(async |lab, n| {
        lab.run_roles(n, "echo").await;
        awaited(lab.leave()).await.unwrap();
    });
    suite.case("ten idle seconds", 20).run(async |lab, n| {
        lab.run_roles(n, "echo").await;
        awaited(lab.cluster.advance(10 * SECOND)).await;
    });
    suite.case("RoleSpec::validate_all", 150).documented("RoleSpec::validate_all").run(async |_, n| {
        let specs = many(n, |i| RoleSpec::new(name(i)));
        once(|| RoleSpec::validate_all(&specs).unwrap());
    });
}

async fn add_one_at_a_time(lab: &Lab, n: u32) {
    each_awaited(n, async |i| lab.add_role(RoleSpec::new(name(i)).kind("echo")).await.unwrap()).await;
}

async fn remove_one_at_a_time(lab: &Lab, n: u32) {
    lab.run_roles(n, "echo").await;
    each_awaited(n, async |i| lab.remove_role(&name(i)).await.unwrap()).await;
}

fn queries(suite: &mut Suite) {
    suite.case("roles, snapshot, story", 20).run(async |lab, n| {
        lab.run_roles(n, "echo").await;
        once(|| (lab.roles(), lab.snapshot().to_string(), lab.story()));
    });
    suite.case("lookup, status", 20).run(async |lab, n| {
        lab.run_roles(n, "echo").await;
        each(n, |i| (lab.lookup(&name(i)), lab.status()));
    });
    suite.case("watch_role", 20).run(async |lab, n| {
        lab.run_roles(n, "echo").await;
        each_awaited(n, async |i| lab.watch_role(&name(i)).next().await).await;
    });
    suite.case("RoleRef::call, each role", 20).run(async |lab, n| {
        lab.run_roles(n, "echo").await;
        each_awaited(n, async |i| lab.role::<Echo>(&name(i)).call(i).await.unwrap()).await;
    });
    suite.case("explain", 20).run(async |lab, n| {
        lab.run_roles(n, "echo").await;
        awaited(lab.explain(&name(0))).await.unwrap();
    });
    suite.case("what_if", 20).run(async |lab, n| {
        lab.run_roles(n, "echo").await;
        awaited(lab.what_if(WhatIf::new().remove_role(name(0)))).await.unwrap();
    });
    suite.case("doctor", 20).run(async |lab, n| {
        lab.run_roles(n, "echo").await;
        awaited(lab.doctor()).await.unwrap();
    });
    suite.case("metrics", 20).run(async |lab, n| {
        lab.run_roles(n, "echo").await;
        awaited(async { lab.metrics().await.unwrap().into_text() }).await;
    });
}
