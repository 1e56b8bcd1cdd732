//! Where new roles go while an application is stalled.

use unisono::role::Balance;

use super::*;

fn new_roles_avoid_a_stalled_node(balance: Balance) {
    let set_up = move |builder: unisono::Builder| builder.stall_timeout(10 * LONG).balance(balance);
    let larry = App::start_with("larry", None, set_up);
    larry.runtime.block_on(larry.cluster.wait_converged(LONG)).unwrap();
    let gary = App::start_with("gary", Some(larry.cluster.address()), set_up);
    larry.wait_for_view(2);
    let until = |condition: &dyn Fn(&unisono::Status) -> bool| {
        larry.runtime.block_on(larry.cluster.wait_until(condition, LONG)).unwrap();
    };
    let (release, released) = std::sync::mpsc::channel::<()>();
    gary.runtime.spawn(async move { released.recv() });
    until(&|status| status.members.iter().any(|member| member.node.as_str() == "gary" && member.stalled));
    assert_eq!(larry.cluster.allocate().unwrap().node.as_str(), "larry");
    assert!(larry.cluster.allocation_list().last().unwrap().unavailable);

    let add = |spec: RoleSpec| larry.runtime.block_on(larry.cluster.add_role(spec.kind("gate"))).unwrap();
    for number in 0..6 {
        add(RoleSpec::new(format!("gate-{number}")));
    }
    let runs_on = |status: &unisono::Status, app: &App| {
        status.roles.iter().flat_map(|role| role.running()).filter(|one| one.replica == app.cluster.replica()).count()
    };
    until(&|status| runs_on(status, &larry) == 7);

    // The second instance has no other place. It starts when the application resumes.
    add(RoleSpec::new("pair").count(2));
    until(&|status| runs_on(status, &larry) == 8);
    drop(release);
    until(&|status| status.role("pair").is_some_and(|pair| pair.running().count() == 2));
}

#[test]
fn new_roles_avoid_a_stalled_node_with_even_balance() {
    new_roles_avoid_a_stalled_node(Balance::Even);
}

#[test]
fn new_roles_avoid_a_stalled_node_with_sticky_balance() {
    new_roles_avoid_a_stalled_node(Balance::Sticky);
}
