//! Presence, topics and entities on three processes, each figure beside its reference and its aim.
//!
//! ```text
//! cargo run --release --bin patterns            # all
//! cargo run --release --bin patterns -- topics  # or presence, or entities
//! ```
//!
//! The two sides of a ratio take turns, and medians count. Messages and values have 64 bytes. Topics are compared with
//! `valkey-server` or `redis-server`, if one is in `PATH`: it is started on loopback, and the same three processes are
//! its clients.

#![allow(clippy::disallowed_methods, reason = "a benchmark reads clocks")]

mod node;
mod process;
mod valkey;

use std::time::Duration;

use process::{Process, Result, now};

const MESSAGES_IN_FLOOD: u64 = 200_000;

fn median(mut values: Vec<u64>) -> u64 {
    values.sort_unstable();
    values[values.len() / 2]
}

fn verdict(is_met: bool) -> &'static str {
    if is_met { "met" } else { "MISSED" }
}

fn print_times(what: &str, times: [Vec<u64>; 2], aim: f64) {
    let [ours, other] = times.map(|times| Duration::from_nanos(median(times)));
    let ratio = ours.div_duration_f64(other);
    println!("{what}: {ours:.1?} against {other:.1?}, {ratio:.2} times; aim at most {aim}: {}", verdict(ratio <= aim));
}

fn print_delay(what: &str, delays: Vec<u64>, aim_ms: u64) {
    let [usual, longest] = [median(delays.clone()), delays.into_iter().max().unwrap_or(0)].map(Duration::from_nanos);
    let is_met = verdict(usual <= Duration::from_millis(aim_ms));
    println!("{what}: {usual:.1?}, at most {longest:.1?}; aim {aim_ms}ms: {is_met}");
}

/// Sends messages from the first node. Returns the time until the others had all, and the delay of each to the later.
fn transmit(nodes: &mut [Process; 3], channel: &str, count: u64, pause_us: u64) -> Result<(u64, Vec<u64>)> {
    let [sender, receivers @ ..] = nodes;
    for receiver in &mut *receivers {
        receiver.ask(&format!("receive {channel} {count}"))?;
    }
    let began = now();
    sender.ask(&format!("send {channel} {count} {pause_us}"))?;
    let [first, second] = [receivers[0].answer()?, receivers[1].answer()?];
    let later: Vec<_> = first.iter().zip(&second).map(|(one, other)| *one.max(other)).collect();
    Ok((later[0] - began, later[1..].to_vec()))
}

fn delays(nodes: &mut [Process; 3], channels: [&str; 2]) -> Result<[Vec<u64>; 2]> {
    let mut delays = [vec![], vec![]];
    for _ in 0..5 {
        for (channel, delays) in channels.iter().zip(&mut delays) {
            delays.extend(transmit(nodes, channel, 300, 1_000)?.1);
        }
    }
    Ok(delays)
}

/// Compares the bytes that two clusters send at rest, within the same 20 s. Streams close a minute after their last
/// message, so it waits for that.
fn print_traffic(what: &str, mut clusters: [&mut [Process; 3]; 2]) -> Result<()> {
    let mut after = |seconds| -> Result<Vec<u64>> {
        std::thread::sleep(Duration::from_secs(seconds));
        let sum = |nodes: &mut &mut [Process; 3]| nodes.iter_mut().map(|it| Ok(it.ask("traffic")?[0])).sum();
        clusters.iter_mut().map(sum).collect()
    };
    let (first, last) = (after(70)?, after(20)?);
    let [with, without] = [0, 1].map(|at| (last[at] - first[at]) / 60);
    let is_met = verdict(with * 10 <= without * 11);
    println!("{what}: {with} against {without} bytes a second and node; aim within 10 %: {is_met}");
    Ok(())
}

fn presence() -> Result<()> {
    let (mut nodes, mut empty) = (Process::start_cluster(false)?, Process::start_cluster(false)?);
    print_times("a track is seen on all, against a write", delays(&mut nodes, ["presence", "table"])?, 1.5);
    nodes.iter_mut().try_for_each(|node| node.ask("track 33334").map(drop))?;
    print_traffic("100,000 entries at rest", [&mut nodes, &mut empty])?;
    drop((nodes, empty));
    let mut gone = Vec::new();
    for _ in 0..5 {
        let mut nodes = Process::start_cluster(false)?;
        nodes.iter_mut().try_for_each(|node| node.ask("track 33334").map(drop))?;
        let [killed, others @ ..] = &mut nodes;
        others.iter_mut().try_for_each(|node| node.ask("await-departure").map(drop))?;
        let began = killed.kill()?;
        gone.push(others[0].answer()?[0].max(others[1].answer()?[0]) - began);
    }
    print_delay("the 33,334 entries of a killed node are gone", gone, 50);
    Ok(())
}

fn topics() -> Result<()> {
    let mut nodes = Process::start_cluster(false)?;
    let (took, received) = transmit(&mut nodes, "topic", 5_000, 0)?;
    let (took, lost) = (Duration::from_nanos(took), 5_000 - received.len());
    println!("a burst of 5,000: {lost} lost, in {took:.1?}; aim 0: {}", verdict(lost == 0));
    let Some(server) = valkey::Server::start()? else {
        println!("neither valkey-server nor redis-server is installed");
        return Ok(());
    };
    let channels = ["topic", &server.port.to_string()];
    print_times("a message reaches both subscribers, against PUBLISH", delays(&mut nodes, channels)?, 1.0);
    let mut times = [vec![], vec![]];
    for _ in 0..5 {
        for (channel, times) in channels.iter().zip(&mut times) {
            times.push(transmit(&mut nodes, channel, MESSAGES_IN_FLOOD, 0)?.0);
        }
    }
    let [ours, other] = times.map(|times| 2 * MESSAGES_IN_FLOOD * 1_000_000_000 / median(times));
    println!("messages delivered a second: {ours} against {other}; aim as many: {}", verdict(ours >= other));
    Ok(())
}

fn entities() -> Result<()> {
    let (mut nodes, mut empty) = (Process::start_cluster(true)?, Process::start_cluster(true)?);
    let host = nodes[0].id();
    for (node, what) in nodes.iter_mut().zip(["this node", "another node"]) {
        let times = node.ask(&format!("compare-calls {host}"))?;
        let times = [0, 1].map(|side| times.iter().copied().skip(side).step_by(2).collect());
        print_times(&format!("a call to an entity on {what}, against a role"), times, 1.2);
    }
    let resident = |nodes: &[Process; 3]| nodes.iter().map(Process::resident_bytes).sum::<Result<u64>>();
    let before = resident(&nodes)?;
    nodes[0].ask("activate 1000000")?;
    let each = (resident(&nodes)? - before) / 1_000_000;
    println!("1,000,000 idle entities: {each} resident bytes each; aim 2000: {}", verdict(each <= 2_000));
    print_traffic("these at rest", [&mut nodes, &mut empty])?;
    drop((nodes, empty));
    let mut answered = Vec::new();
    for _ in 0..5 {
        let [caller, killed, _third] = &mut Process::start_cluster(true)?;
        caller.ask(&format!("find-entities {}", killed.id()))?;
        let began = killed.kill()?;
        answered.push(caller.ask("call-found")?[0] - began);
    }
    print_delay("a third of 1,000 entities is killed, and each has answered again", answered, 100);
    Ok(())
}

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.first().map(String::as_str) {
        Some("node") => node::run(&arguments[1..]),
        Some("presence") => presence(),
        Some("topics") => topics(),
        Some("entities") => entities(),
        Some(other) => Err(format!("{other} is not one of presence, topics and entities").into()),
        None => presence().and_then(|()| topics()).and_then(|()| entities()),
    }
}
