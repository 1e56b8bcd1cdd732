//! Saved entities, jobs and servers on real processes and disks: starts in a bad order, kills, and an upgrade with its
//! downgrade.
//!
//! `UNISONO_RELEASED_BANK` names `node.rs` as built with a released library. Without it, all nodes run this build.

#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "tests, on real time")]

mod fleet;
#[path = "../../examples/support/process.rs"]
mod process;

use std::path::PathBuf;

use fleet::{ACCOUNTS, Fleet, this_build};
use unisono_tests::support;

const THREE: [usize; 3] = [0, 1, 2];

/// The three are stopped while the fourth starts, so that it gets no answer from them.
#[test]
fn a_joiner_that_began_alone_does_not_replace_the_balances() {
    let mut fleet = Fleet::new(0, &[]);
    fleet.start_all(&THREE);
    for _ in 0..6 {
        fleet.deposit(0);
    }
    fleet.signal(&THREE, "-STOP");
    fleet.start(3);
    fleet.deposit(3);
    fleet.signal(&THREE, "-CONT");
    fleet.await_state(0, |state| state["view"] == 4 && state["kept"] == ACCOUNTS);
    assert_eq!(fleet.total(0), 6 * ACCOUNTS);
}

#[test]
fn an_old_disk_waits_for_a_majority_and_says_so() {
    let mut fleet = Fleet::new(4, &[("BANK_MAJORITY", "1"), ("UNISONO_FOUNDING_WAIT_FOR_DISKS", "1s")]);
    fleet.start_all(&THREE);
    fleet.deposit(0);
    fleet.persist(0);
    fleet.kill(0);
    fleet.deposit(1);
    fleet.kill(1);
    fleet.kill(2);
    fleet.start(0);
    let refused = fleet.ask(0, "deposit 1 2000");
    assert_eq!(refused["acknowledged"], 0);
    for text in [refused["error"].to_string(), fleet.ask(0, "doctor").to_string()] {
        assert!(text.contains("the disks of n1, n2; start these nodes, or run `unisono forget NAME`"), "{text}");
    }
    fleet.start_all(&[1, 2]);
    assert_eq!((fleet.total(0), &fleet.ask(0, "state")["kept"]), (2 * ACCOUNTS, &0.into()));
}

#[test]
fn nodes_that_return_in_the_order_of_their_leaves_run_no_job_twice() {
    let mut fleet = Fleet::new(8, &[]);
    fleet.start_all(&THREE);
    for node in THREE {
        fleet.deposit(node);
        fleet.deposit(node);
        fleet.stop(node);
    }
    for node in [0, 1] {
        fleet.spawn(node);
        let refused = fleet.ask(node, "deposit 0 1000");
        assert!(refused["error"].to_string().contains("n2; start"), "{refused}");
    }
    fleet.start(2);
    fleet.audit(6);
}

#[test]
fn an_operator_ends_the_wait_for_a_lost_node() {
    let mut fleet = Fleet::new(12, &[]);
    fleet.start_all(&[0, 1]);
    fleet.deposit(0);
    fleet.audit(1);
    fleet.persist(0);
    fleet.kill(1);
    fleet.kill(0);
    fleet.spawn(0);
    assert_eq!(fleet.ask(0, "deposit 0 500")["acknowledged"], 0);
    assert_eq!(fleet.ask(0, "forget n1"), serde_json::json!({ "Ok": null }));
    assert_eq!(fleet.total(0), ACCOUNTS);
}

#[test]
fn a_web_node_neither_costs_the_majority_nor_keeps_the_cluster_open() {
    let mut fleet = Fleet::new(20, &[("BANK_MAJORITY", "1"), ("UNISONO_FOUNDING_WAIT_FOR_DISKS", "5m")]);
    fleet.web_node = Some(3);
    fleet.start_all(&[0, 1, 2, 3]);
    fleet.deposit(3);
    fleet.kill(3);
    fleet.kill(2);
    fleet.deposit(0);
    fleet.start_all(&[2, 3]);
    for node in [2, 1, 0] {
        fleet.deposit(3);
        fleet.stop(node);
    }
    fleet.start_all(&[1, 2]);
    let refused = fleet.ask(3, "deposit 0 2000");
    assert!(refused["error"].to_string().contains("the disks of n0; start"), "{refused}");
    fleet.start_all(&[0]);
    assert_eq!(fleet.total(3), 5 * ACCOUNTS);
}

/// `UNISONO_KILLS` sets the number of rounds.
fn kill_ticket_hosts(mut fleet: Fleet, nodes: &[usize]) {
    fleet.start_all(nodes);
    for _ in 0..std::env::var("UNISONO_KILLS").map_or(3, |rounds| rounds.parse().unwrap()) {
        fleet.kill_ticket_host();
    }
}

#[test]
fn a_killed_server_has_acknowledged_only_what_another_member_holds() {
    kill_ticket_hosts(Fleet::new(24, &[("BANK_TICKETS", "in memory")]), &THREE);
}

#[test]
fn a_killed_lone_server_has_acknowledged_only_what_its_disk_holds() {
    kill_ticket_hosts(Fleet::new(28, &[("BANK_TICKETS", "durable")]), &[0]);
}

#[test]
fn a_frozen_server_does_not_go_on_from_its_old_number() {
    let mut fleet = Fleet::new(32, &[("BANK_TICKETS", "in memory")]);
    fleet.start_all(&THREE);
    fleet.persist(0);
    let first = fleet.draw_ticket(0);
    let frozen = fleet.await_ticket_host(&THREE);
    fleet.signal(&[frozen], "-STOP");
    let successor = fleet.await_ticket_host(&Vec::from_iter(THREE.into_iter().filter(|node| *node != frozen)));
    assert_eq!(fleet.draw_ticket(successor), first + 1);
    fleet.signal(&[frozen], "-CONT");
    assert_eq!([frozen, successor].map(|node| fleet.draw_ticket(node)), [first + 2, first + 3]);
}

#[test]
fn deposits_and_jobs_outlast_an_upgrade_and_a_downgrade() {
    let released = std::env::var_os("UNISONO_RELEASED_BANK").map_or_else(this_build, PathBuf::from);
    let mut fleet = Fleet::new(16, &[]);
    fleet.program.clone_from(&released);
    fleet.start_all(&THREE);
    let mut rounds = 0;
    for program in [this_build(), released.clone()] {
        fleet.program = program;
        for node in THREE {
            let caller = (node + 1) % THREE.len();
            fleet.deposit_while(caller, |fleet| fleet.stop(node));
            fleet.deposit_while(caller, |fleet| fleet.start_all(&[node]));
            rounds += 2;
        }
        fleet.audit(rounds);
    }
    // Only the disks have the rows now, and jobs wait among them.
    for program in [this_build(), released, this_build()] {
        fleet.deposit(0);
        rounds += 1;
        for node in THREE {
            fleet.stop(node);
        }
        fleet.program = program;
        fleet.start_all(&THREE);
        fleet.audit(rounds);
    }
}
