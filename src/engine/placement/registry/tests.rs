//! Which spec of a role is effective, and what is reported about it.

use super::*;
use crate::engine::tests::{NOW, PEER, engine, engine_parts};
use crate::engine::{Command, Engine, EvictionReason, Input, Output, Reply, RequestId};
use crate::time::Stamp;

fn gate_spec(count: u32, revision: u64) -> RoleSpec {
    RoleSpec::new("gate").count(count).revision(revision)
}

const RUN_TIME: RoleOrigin = RoleOrigin::RunTime;

/// One row of the role `gate`.
fn row(rank: RoleSpecPrecedence, spec: Option<RoleSpec>) -> RoleSpecRows {
    let mut rows = RoleSpecRows::default();
    let row = RoleSpecRow { spec, written: Stamp(1), configured: true };
    rows.apply_row(&role_row_key("gate", rank), Some(&wire::encode(&row)));
    rows
}

fn registry_with(spec: RoleSpec) -> RoleRegistry {
    RoleRegistry::new(&EngineConfig { roles: vec![spec], ..engine_parts().cx.config })
}

#[test]
fn each_change_is_found_once() {
    let mut registry = registry_with(gate_spec(1, 1));
    assert_eq!(registry.find_differences(&RoleSpecRows::default(), &AffectedRoles::All), [], "it was not written yet");
    assert_eq!(
        registry.find_differences(&row((1, RoleOrigin::Configuration), Some(gate_spec(1, 1))), &AffectedRoles::All),
        []
    );
    for standing in [gate_spec(2, 1), gate_spec(2, 2), gate_spec(3, 2)] {
        let rows = row((standing.revision, RUN_TIME), Some(standing.clone()));
        let (standing, declared) = (Box::new(standing), Box::new(gate_spec(1, 1)));
        assert_eq!(
            registry.find_differences(&rows, &AffectedRoles::All),
            [RoleSpecDifference::Differs { standing, origin: RUN_TIME, declared }]
        );
        assert_eq!(registry.find_differences(&rows, &AffectedRoles::All), [], "said once");
    }
    assert_eq!(registry.find_differences(&row((1, RUN_TIME), Some(gate_spec(1, 1))), &AffectedRoles::All), []);
}

#[test]
fn a_removal_is_reported_once_and_ends_the_declaration() {
    for seen in [true, false] {
        let mut registry = registry_with(gate_spec(1, 7));
        if seen {
            registry.find_differences(&row((7, RoleOrigin::Configuration), Some(gate_spec(1, 7))), &AffectedRoles::All);
        }
        let removed = RoleSpecDifference::Removed { revision: 7, declared: Box::new(gate_spec(1, 7)) };
        assert_eq!(registry.find_differences(&row((7, RUN_TIME), None), &AffectedRoles::All), [removed]);
        assert_eq!(registry.find_differences(&row((7, RUN_TIME), None), &AffectedRoles::All), []);
        assert_eq!(
            registry.find_differences(&row((7, RUN_TIME), Some(gate_spec(2, 7))), &AffectedRoles::All),
            [],
            "added again, as another likes it"
        );
    }
}

fn drain_events(engine: &mut Engine) -> Vec<Event> {
    let mut events = Vec::new();
    while let Some(output) = engine.poll_output() {
        if let Output::Event(event) = output {
            events.push(event);
        }
    }
    events
}

fn effective_specs(engine: &Engine) -> Vec<RoleSpec> {
    engine.status().roles.into_iter().map(|role| role.spec.clone()).collect()
}

fn expected_change(outranked: Option<(Option<RoleSpec>, u64, RoleOrigin)>) -> Result<RoleChange, Denial> {
    let outranked = outranked.map(|(spec, revision, origin)| Outranked { spec, revision, origin });
    Ok(RoleChange { changed: true, outranked })
}

#[test]
fn a_change_returns_what_it_outranked_and_is_idempotent() {
    let mut engine = engine(true);
    assert_eq!(engine.registry.add_role(&mut engine.cx, &mut engine.system, gate_spec(1, 1)), expected_change(None));
    assert_eq!(
        engine.registry.add_role(&mut engine.cx, &mut engine.system, gate_spec(1, 1)),
        Ok(RoleChange::default())
    );
    assert_eq!(
        engine.registry.add_role(&mut engine.cx, &mut engine.system, gate_spec(2, 1)),
        expected_change(Some((Some(gate_spec(1, 1)), 1, RUN_TIME)))
    );
    let older = Denial::OlderRole { role: "gate".to_owned(), revision: 0, standing: 1 };
    assert_eq!(engine.registry.add_role(&mut engine.cx, &mut engine.system, gate_spec(3, 0)), Err(older.clone()));
    let zero = RoleSpecError::CountZero { role: "gate".to_owned() };
    assert_eq!(engine.registry.add_role(&mut engine.cx, &mut engine.system, gate_spec(0, 1)), Err(Denial::Role(zero)));
    engine.handle(NOW, Input::StoreChanged);
    assert_eq!(effective_specs(&engine), [gate_spec(2, 1)]);
    assert_eq!(
        engine.registry.remove_role(&mut engine.cx, &mut engine.system, "gate"),
        expected_change(Some((Some(gate_spec(2, 1)), 1, RUN_TIME)))
    );
    for unknown in ["gate", "", "lamp"] {
        assert_eq!(engine.registry.remove_role(&mut engine.cx, &mut engine.system, unknown), Ok(RoleChange::default()));
    }
    engine.handle(NOW, Input::StoreChanged);
    assert_eq!(effective_specs(&engine), []);
    assert_eq!(
        engine.registry.add_role(&mut engine.cx, &mut engine.system, gate_spec(3, 0)),
        Err(older),
        "below the removal"
    );
    assert_eq!(
        engine.registry.add_role(&mut engine.cx, &mut engine.system, gate_spec(3, 1)),
        expected_change(Some((None, 1, RUN_TIME))),
        "a removed role is added again"
    );
}

#[test]
fn a_duration_below_a_millisecond_makes_no_difference() {
    let mut engine = engine(true);
    let fine = gate_spec(1, 1).stop_grace(std::time::Duration::from_micros(1_500));
    assert_eq!(engine.registry.add_role(&mut engine.cx, &mut engine.system, fine.clone()), expected_change(None));
    assert_eq!(engine.registry.add_role(&mut engine.cx, &mut engine.system, fine), Ok(RoleChange::default()));
}

#[test]
fn a_configured_role_added_at_run_time_outranks_configurations() {
    let mut engine = engine(true);
    write_role_row(
        &mut engine.cx,
        &mut engine.system,
        "gate",
        (1, RoleOrigin::Configuration),
        Some(gate_spec(1, 1)),
        true,
    );
    let outranked = Some(Outranked { spec: Some(gate_spec(1, 1)), revision: 1, origin: RoleOrigin::Configuration });
    assert_eq!(
        engine.registry.add_role(&mut engine.cx, &mut engine.system, gate_spec(1, 1)),
        Ok(RoleChange { changed: false, outranked })
    );
    engine.registry = registry_with(gate_spec(2, 1));
    engine.registry.publish_configured_roles(&mut engine.cx, &mut engine.system);
    engine.handle(NOW, Input::StoreChanged);
    assert_eq!(effective_specs(&engine), [gate_spec(1, 1)]);
    engine.registry = registry_with(gate_spec(2, 2));
    engine.registry.publish_configured_roles(&mut engine.cx, &mut engine.system);
    engine.handle(NOW, Input::StoreChanged);
    assert_eq!(effective_specs(&engine), [gate_spec(2, 2)]);
}

fn reply_to(engine: &mut Engine, command: impl FnOnce(RequestId) -> Command) -> Option<Reply> {
    engine.handle(NOW, Input::Command(command(RequestId(7))));
    std::iter::from_fn(|| engine.poll_output())
        .find_map(|output| if let Output::Reply { request: RequestId(7), reply } = output { Some(reply) } else { None })
}

fn add_gate(request: RequestId) -> Command {
    Command::AddRole { request, spec: Box::new(gate_spec(1, 0)) }
}

#[test]
fn a_command_is_answered_in_the_turn_that_updates_the_status() {
    let mut engine = engine(true);
    let reply = reply_to(&mut engine, add_gate);
    assert_eq!(effective_specs(&engine), [gate_spec(1, 0)]);
    assert_eq!(reply, Some(Reply::Role(Box::new(RoleChange { changed: true, outranked: None }))));
}

#[test]
fn a_joining_node_changes_no_roles_nor_does_a_leaving_one_without_tasks() {
    let mut leaving = engine(true);
    let leave = Command::Leave { request: RequestId(1), timeout_ms: 1_000, stop_grace_ms: 1_000, deadline_ms: None };
    leaving.handle(NOW, Input::Command(leave));
    let remove_gate = |request| Command::RemoveRole { request, role: "gate".to_owned() };
    for (mut engine, denial) in [(engine(false), Denial::NotReady), (leaving, Denial::Leaving)] {
        assert_eq!(reply_to(&mut engine, add_gate), Some(Reply::Denied(denial.clone())));
        assert_eq!(reply_to(&mut engine, remove_gate), Some(Reply::Denied(denial)));
    }
}

#[test]
fn a_lower_revision_never_stands_and_a_new_spec_is_reported() {
    let mut engine = engine(true);
    engine.registry.add_role(&mut engine.cx, &mut engine.system, gate_spec(1, 1)).unwrap();
    engine.handle(NOW, Input::StoreChanged);
    drain_events(&mut engine);
    // As another node would that does not know the effective row.
    let put = |engine: &mut Engine, spec: RoleSpec| {
        write_role_row(&mut engine.cx, &mut engine.system, "gate", (spec.revision, RUN_TIME), Some(spec), false);
        engine.handle(NOW, Input::StoreChanged);
        drain_events(engine)
            .into_iter()
            .filter(|event| matches!(event, Event::RoleSpecDiffers { .. }))
            .collect::<Vec<_>>()
    };
    assert_eq!(put(&mut engine, gate_spec(2, 0)), []);
    assert_eq!(effective_specs(&engine), [gate_spec(1, 1)]);
    let (standing, declared) = (Box::new(gate_spec(2, 1)), Box::new(gate_spec(1, 1)));
    let expected = Event::RoleSpecDiffers { role: "gate".to_owned(), standing, origin: RUN_TIME, declared };
    assert_eq!(put(&mut engine, gate_spec(2, 1)), [expected]);
    assert_eq!(put(&mut engine, gate_spec(2, 1)), [], "once");
    assert_eq!(effective_specs(&engine), [gate_spec(2, 1)]);
}

/// A member outside the view may lack the effective row. A removal would then make a lower row effective there.
#[test]
fn outranked_rows_are_removed_once_all_members_agree() {
    for (is_one_away, left) in [(false, 1), (true, 3)] {
        let mut engine = engine(true);
        // Gary is in the roster, and does not answer.
        if !is_one_away {
            engine.evict_from_roster(PEER, EvictionReason::Forgotten);
        }
        let rows = |engine: &Engine| engine.cx.store.table(&engine.system.names().roles).snapshot().iter().count();
        for revision in 0..3 {
            engine.registry.add_role(&mut engine.cx, &mut engine.system, gate_spec(1, revision)).unwrap();
        }
        engine.registry.remove_role(&mut engine.cx, &mut engine.system, "gate").unwrap();
        assert_eq!(rows(&engine), 3, "of the last revision the removal took the place of the spec");
        let mut now = NOW;
        for _ in 0..500 {
            now.instant = now.instant + std::time::Duration::from_millis(10);
            now.wall_ms += 10;
            engine.handle(now, Input::Deadline);
        }
        assert!(engine.placement.is_converged());
        assert_eq!(rows(&engine), left, "the removal stays");
        let standing = engine.system.role_rows().effective_row("gate");
        assert!(standing.is_some_and(|(rank, row)| rank.0 == 2 && row.spec.is_none()));
    }
}

#[test]
fn differences_are_described_in_words() {
    let declared = gate_spec(1, 0).arguments("north");
    assert_eq!(
        describe_spec_differences(&gate_spec(2, 1), &declared),
        "revision 1 instead of 0, count 2 instead of 1, different arguments"
    );
    assert_eq!(describe_spec_differences(&declared, &declared), "");
}

/// Members may add roles at the same time, and a faulty one may write any number.
#[cfg(feature = "slow-tests")]
#[test]
fn only_the_first_roles_by_name_count_if_there_are_too_many() {
    use crate::engine::placement::parts;

    let mut larry = engine_parts();
    let name = |number: usize| format!("role-{number:05}");
    let mut write = |numbers: std::ops::Range<usize>, stands: bool| {
        for role in numbers.map(name) {
            let spec = stands.then(|| RoleSpec::new(&role));
            assert!(write_role_row(&mut larry.cx, &mut larry.system, &role, (0, RUN_TIME), spec, false));
        }
        larry.placement.update_assignment_input(&mut larry.cx, &mut larry.members, parts!(larry), false);
        let counting = &larry.placement.assignment_input().roles;
        (counting.len(), counting[0].name.clone(), counting[counting.len() - 1].name.clone())
    };
    let most = RoleSpec::MAX_ROLES;
    assert_eq!(write(1..most + 1, true), (most, name(1), name(most)));
    assert_eq!(write(0..1, true), (most, name(0), name(most - 1)));
    assert_eq!(write(0..1, false), (most, name(1), name(most)));
}
