//! Calls with a number, which the other side returns.
//!
//! - On Valkey the command is `ECHO`. With 64 in flight, 64 tasks call, and `floor` and Valkey send the waiting calls
//!   in one write.
//! - `call-batch`: one task starts 64 calls, and then awaits them all. `floor`, Valkey and NATS send them in one write.
//! - `call-starved`: one thread per core is busy. One task calls in a series, first for 20 s alone, and then for a
//!   minute beside a thread at nice 19 that casts continuously.
//! - `call-named`: the same two nodes send the same struct in self-describing and positional encoding, in turns.
//!
//! # Bottlenecks
//!
//! - `call-remote`, `call-rare`: wake-ups. The node's own thread receives, and then wakes the application, where a
//!   Valkey client wakes once. Without that thread, a blocked application would stop the node.
//! - `call-64`, `call-batch`: the 64 calls pass through four threads mostly as one group, so the two cores are idle
//!   half of the time. Of the rest, the kernel has 40 %, and no function of the library more than 2 %. A call sets one
//!   timer, and takes about twelve short locks on both nodes together.
//! - `call-named`: with 64 in flight, the field names, which are written, checked as UTF-8 and compared.
//! - `call-starved`: the caster is preempted while it holds the lock of the message queue, or one in the allocator.

use anyhow::Result;

use crate::harness::{Fleet, Lab};
use crate::row::{Aim, Figure, Scenario, Unit};
use crate::sides::Side::{self, Baseline, Floor, Keyed, Nats, NoThread, Ractor, Spinning, Valkey};

const IN_FLIGHT: u64 = 64;

pub fn all() -> Vec<Scenario> {
    let named_aim = |share_of_rate: f64| Aim::at_most(1.0 / share_of_rate).times_reference("positional encoding");
    let others = [Floor, Valkey, Nats, Ractor];
    vec![
        Scenario::new("call-remote", |lab, side| one_at_a_time(lab, side, 2))
            .beside(&others)
            .beside(&[NoThread, Spinning, Keyed])
            .rounds(5)
            .row("call to a role on another node", Unit::Nanoseconds, &[Aim::at_most(1.0).times(Baseline)]),
        Scenario::new("call-rare", after_a_pause).beside(&others).beside(&[NoThread, Spinning]).row(
            "remote call after 25 ms of idling",
            Unit::Nanoseconds,
            &[Aim::at_most(1.3).times(Valkey)],
        ),
        Scenario::new("call-64", |lab, side| many_at_once(lab, side, "call-at-once"))
            .beside(&others)
            .beside(&[NoThread, Spinning])
            .rounds(5)
            .row("role calls, 64 in flight", Unit::PerSecond, &[Aim::at_least(0.5).times(Valkey)]),
        Scenario::new("call-batch", |lab, side| many_at_once(lab, side, "call-in-batches")).beside(&others).row(
            "calls, in batches of 64 from one task",
            Unit::PerSecond,
            &[],
        ),
        Scenario::new("call-local", |lab, side| one_at_a_time(lab, side, 1)).row(
            "call of a role on the same node",
            Unit::Nanoseconds,
            &[],
        ),
        Scenario::new("call-starved", beside_a_caster).rounds(1).row(
            "worst call latency in a minute on busy cores, while a low-priority thread sends casts",
            Unit::Nanoseconds,
            &[Aim::at_most(2.0).times_reference("the latency without that thread")],
        ),
        Scenario::new("call-named", with_names)
            .row("call with eight fields, self-describing encoding", Unit::Nanoseconds, &[named_aim(0.9)])
            .row("time per call with self-describing encoding, 64 in flight", Unit::Nanoseconds, &[named_aim(0.9)])
            .row("time per topic message with eight fields", Unit::Nanoseconds, &[named_aim(0.85)])
            .row("time per call with a `Vec<u8>` of 32 KiB, 64 in flight", Unit::Nanoseconds, &[named_aim(0.9)])
            .row("time per topic message with a `Vec<u8>` of 32 KiB", Unit::Nanoseconds, &[named_aim(0.9)]),
    ]
}

fn beside_a_caster(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let mut fleet = Fleet::launch(lab, side, "caster", 2)?;
    fleet.join_one_by_one()?;
    let [alone] = fleet.nodes[1].ask_for(&format!("longest-call {}", lab.size(20)))?;
    fleet.nodes[1].ask("cast")?;
    let mut longest = 0;
    // In parts, since one command has a time limit.
    for _ in 0..3 {
        let [time] = fleet.nodes[1].ask_for(&format!("longest-call {}", lab.size(20)))?;
        longest = longest.max(time);
    }
    Ok(vec![Figure::from(longest).against(alone as f64)])
}

fn with_names(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let mut fleet = Fleet::launch(lab, side, "named", 2)?;
    fleet.join_one_by_one()?;
    let mut figures = Vec::new();
    let (few, many) = (lab.size(5), lab.size(100));
    for command in [
        format!("call-orders 1 {many}"),
        format!("call-orders {IN_FLIGHT} {many}"),
        format!("publish-orders {}", 300 * many),
        format!("call-pictures {IN_FLIGHT} {few}"),
        format!("publish-pictures {}", 100 * few),
    ] {
        let [named, positional] = fleet.nodes[1].ask_for(&command)?;
        figures.push(Figure::from(named).against(positional as f64));
    }
    Ok(figures)
}

/// The last node is the caller, and has made its first calls. Valkey needs no other node, since it answers itself.
fn start(lab: &Lab, side: Side, nodes: u64) -> Result<(Fleet, usize)> {
    let mut fleet = Fleet::launch(lab, side, "calls", if side == Valkey { 1 } else { nodes })?;
    if side == Nats {
        let port = fleet.found()?;
        fleet.nodes[1].ask(&format!("start {port} {port}"))?;
    } else {
        fleet.join_one_by_one()?;
    }
    let caller = fleet.nodes.len() - 1;
    fleet.nodes[caller].ask("call 200 0")?;
    Ok((fleet, caller))
}

fn one_at_a_time(lab: &Lab, side: Side, nodes: u64) -> Result<Vec<Figure>> {
    let ((mut fleet, caller), calls) = (start(lab, side, nodes)?, lab.size(2_000));
    let ([time], cost) = fleet.meter(calls, |fleet| fleet.nodes[caller].ask_for(&format!("call {calls} 0")))?;
    Ok(vec![Figure::from(time).costing(cost)])
}

fn after_a_pause(lab: &Lab, side: Side) -> Result<Vec<Figure>> {
    let ((mut fleet, caller), calls) = (start(lab, side, 2)?, lab.size(30));
    let ([time], cost) = fleet.meter(calls, |fleet| fleet.nodes[caller].ask_for(&format!("call {calls} 25")))?;
    Ok(vec![Figure::from(time).costing(cost)])
}

fn many_at_once(lab: &Lab, side: Side, command: &str) -> Result<Vec<Figure>> {
    let ((mut fleet, caller), each) = (start(lab, side, 2)?, lab.size(1_000));
    let command = format!("{command} {IN_FLIGHT} {each}");
    let ([time], cost) = fleet.meter(IN_FLIGHT * each, |fleet| fleet.nodes[caller].ask_for(&command))?;
    Ok(vec![Figure::rate(IN_FLIGHT * each, time).costing(cost)])
}
