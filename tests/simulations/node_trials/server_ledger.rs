//! Servers count calls while one host crashes, freezes or is cut off. No acknowledged call may be lost.
//!
//! A singleton gives out the next number of a key, so a lost update shows as a number that is acknowledged twice, or as
//! a last number below an acknowledged one. Servers on every node add to a counter.
//!
//! Excused are a key that instances on both sides wrote before the cut healed, and a run that reports
//! `HandoverIncomplete`.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use unisono::internal::testkit::Rng;
use unisono::role::PartitionPolicy;
use unisono::server::{ServerConfig, ServerContext, ServerResult};
use unisono::testkit::{Delay, NetworkRule, Skew, TestCluster};
use unisono::{Builder, Cluster, Counter, DistrServer, Event, Lww, RoleSpec};

use super::hosts::{MS, NAMES};
use crate::seeds::{Seeds, is_single_seed, run_all};
use crate::workloads::{LONG, SECOND};

const KEYS: u8 = 3;
const ROLE: &str = "desk";

/// What the servers and their callers have done. A simulated cluster has one thread.
#[derive(Default)]
struct Ledger {
    /// The key, the writing node and the time.
    writes: Vec<(u8, String, Instant)>,
    /// When each number of a key was acknowledged, and to which node.
    acknowledged: BTreeMap<(u8, u64), Vec<(Instant, String)>>,
    /// The keys whose row a caller's node lacked after the reply.
    unread: BTreeSet<u8>,
    failed_calls: usize,
    has_incomplete_handover: bool,
}

thread_local! {
    static LEDGER: RefCell<Ledger> = RefCell::default();
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Workload {
    /// A singleton that reads its table for each call.
    Reading,
    /// A singleton that loads its numbers in `init`, and writes them once more in `terminate`.
    Caching,
    /// An instance on every node.
    Counting,
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Fault {
    Crash,
    PowerCut,
    /// Nothing leaves the host for a second before it dies.
    LinkFailsFirst,
    Freeze,
    Cut,
    /// Only with disks.
    AllLosePower,
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Callers {
    WithHost,
    Elsewhere,
    Everywhere,
}

#[derive(Clone, Copy, Debug)]
struct Setup {
    nodes: usize,
    workload: Workload,
    has_disks: bool,
    needs_majority: bool,
    /// Between the read and the write of a call.
    call_time: Duration,
    latency: Duration,
    loses_datagrams: bool,
    has_other_writes: bool,
    has_wrong_clocks: bool,
    fault: Fault,
    span: Duration,
    /// How many nodes are on the host's side of a cut.
    side: usize,
    callers: Callers,
}

impl Setup {
    fn draw(rng: &mut Rng) -> Self {
        use Fault::*;
        let nodes = rng.between(3, 5);
        let has_disks = rng.percent(40);
        let fault = *rng.pick(&[Crash, PowerCut, LinkFailsFirst, Freeze, Freeze, Cut, Cut, Cut, Cut, AllLosePower]);
        let workload = *rng.pick(&[Workload::Reading, Workload::Caching, Workload::Caching, Workload::Counting]);
        Self {
            nodes,
            workload,
            has_disks: has_disks || fault == AllLosePower,
            needs_majority: workload != Workload::Counting && rng.percent(20),
            call_time: *rng.pick(&[Duration::ZERO, Duration::ZERO, 5 * MS]),
            latency: *rng.pick(&[Duration::ZERO, 2 * MS, 20 * MS]),
            loses_datagrams: rng.percent(25),
            has_other_writes: rng.percent(30),
            has_wrong_clocks: rng.percent(25),
            fault,
            // Most faults end near the moment at which the others take over.
            span: if rng.percent(30) { 12 * SECOND } else { MS * u32::try_from(rng.between(500, 6_000)).unwrap() },
            side: rng.between(1, nodes - 1),
            callers: *rng.pick(&[Callers::WithHost, Callers::Elsewhere, Callers::Elsewhere, Callers::Everywhere]),
        }
    }

    /// The cut heals when the others have taken over, and the host has not found all of them Down. Calls from the start
    /// of the cut then reach it before it knows of its successor.
    fn draw_short_cut(rng: &mut Rng) -> Self {
        let span = MS * u32::try_from(rng.between(1_700, 2_800)).unwrap();
        let workload = *rng.pick(&[Workload::Reading, Workload::Caching]);
        Self { fault: Fault::Cut, callers: Callers::Elsewhere, span, workload, ..Self::draw(rng) }
    }

    fn config(self) -> ServerConfig {
        let config = ServerConfig::new("numbers");
        if self.has_disks { config.durable() } else { config }
    }

    fn add_to(self, mut builder: Builder) -> Builder {
        if self.has_disks {
            builder = builder.data_dir("/data");
        }
        let spec = RoleSpec::new(ROLE);
        if self.workload == Workload::Counting {
            return builder.reachable_server_kind(ROLE, move |_| Tally(self)).role(spec.on_every_node());
        }
        let spec = if self.needs_majority { spec.partition(PartitionPolicy::Majority) } else { spec };
        builder.reachable_server_kind(ROLE, move |_| Desk { setup: self, numbers: BTreeMap::new() }).role(spec)
    }

    /// The number of a key in the table of a node.
    fn read(self, node: &Cluster, key: u8) -> u64 {
        let table = self.config().table().clone();
        match self.workload {
            Workload::Counting => node.table::<u8, Counter>(table).unwrap().get(&key).unwrap_or(0).try_into().unwrap(),
            _ => node.table::<u8, Lww<u64>>(table).unwrap().get(&key).unwrap_or(0),
        }
    }
}

struct Desk {
    setup: Setup,
    numbers: BTreeMap<u8, u64>,
}

fn write_number(context: &ServerContext<Desk>, key: u8, number: u64) -> ServerResult {
    context.table().insert(&key, &number)?;
    LEDGER.with_borrow_mut(|ledger| ledger.writes.push((key, context.cluster().node().to_string(), Instant::now())));
    Ok(())
}

impl DistrServer for Desk {
    type Call = u8;
    type Reply = u64;
    type Cast = ();
    type Key = u8;
    type Value = Lww<u64>;

    fn config(&self) -> ServerConfig {
        self.setup.config()
    }

    async fn init(&mut self, context: &ServerContext<Self>) -> ServerResult {
        self.numbers = context.load_rows().collect();
        Ok(())
    }

    async fn handle_call(&mut self, key: u8, context: &ServerContext<Self>) -> ServerResult<u64> {
        let last = if self.setup.workload == Workload::Caching {
            self.numbers.get(&key).copied()
        } else {
            context.table().get(&key)
        };
        let number = last.unwrap_or(0) + 1;
        if !self.setup.call_time.is_zero() {
            sleep(self.setup.call_time).await;
        }
        write_number(context, key, number)?;
        self.numbers.insert(key, number);
        Ok(number)
    }

    async fn terminate(self, context: &ServerContext<Self>) {
        for (key, number) in self.numbers.into_iter().filter(|_| self.setup.workload == Workload::Caching) {
            // A replaced server may not write.
            let _ = write_number(context, key, number);
        }
    }
}

/// Replies with the sum that it sees.
struct Tally(Setup);

impl DistrServer for Tally {
    type Call = u8;
    type Reply = u64;
    type Cast = ();
    type Key = u8;
    type Value = Counter;

    fn config(&self) -> ServerConfig {
        self.0.config()
    }

    async fn handle_call(&mut self, key: u8, context: &ServerContext<Self>) -> ServerResult<u64> {
        context.table().add(&key, 1)?;
        Ok(context.table().get(&key).unwrap_or(0).try_into()?)
    }
}

async fn call_once(setup: Setup, node: Cluster, key: u8) {
    let reply = node.role::<Desk>(ROLE).call_within(key, LONG).await;
    LEDGER.with_borrow_mut(|ledger| {
        let Ok(number) = reply else { return ledger.failed_calls += 1 };
        ledger.acknowledged.entry((key, number)).or_default().push((Instant::now(), node.node().to_string()));
        if setup.workload != Workload::Counting && setup.read(&node, key) < number {
            ledger.unread.insert(key);
        }
    });
}

/// The calls do not wait for each other, so they pile up at a host that does not answer.
async fn call_for_ever(setup: Setup, node: Cluster, mut rng: Rng) {
    let mut calls = JoinSet::new();
    loop {
        calls.spawn(call_once(setup, node.clone(), u8::try_from(rng.below(KEYS.into())).unwrap()));
        while calls.try_join_next().is_some() {}
        sleep(MS * u32::try_from(rng.between(1, 120)).unwrap()).await;
    }
}

async fn write_for_ever(node: Cluster) {
    let table = node.table::<String, Lww<u64>>("others").unwrap();
    for number in 0.. {
        // The node may be gone.
        let _ = table.insert(node.node().as_str(), &number);
        sleep(40 * MS).await;
    }
}

async fn note_incomplete_handovers(node: Cluster) {
    let mut events = node.events();
    while let Some(event) = events.next().await {
        if matches!(event, Ok(Event::HandoverIncomplete { .. })) {
            LEDGER.with_borrow_mut(|ledger| ledger.has_incomplete_handover = true);
        }
    }
}

/// `order` begins with the host. Returns when the fault is over.
async fn inject(cluster: &TestCluster, setup: Setup, order: &[&str]) {
    let host = order[0];
    match setup.fault {
        Fault::Crash => cluster.crash(host),
        Fault::PowerCut => cluster.unplug(host),
        Fault::LinkFailsFirst => {
            let _cut = cluster.network().add(NetworkRule::cut().from(&[cluster.index(host)]));
            cluster.advance(SECOND).await;
            cluster.unplug(host);
        }
        Fault::Freeze => cluster.freeze(host),
        Fault::Cut => {
            let _cut = cluster.partition(&[&order[..setup.side], &order[setup.side..]]);
            return cluster.advance(setup.span).await;
        }
        Fault::AllLosePower => order.iter().for_each(|name| cluster.unplug(name)),
    }
    cluster.advance(setup.span).await;
    match setup.fault {
        Fault::Freeze => cluster.resume(host),
        Fault::AllLosePower => {
            for name in order {
                cluster.restart(name).await.unwrap();
            }
        }
        _ => drop(cluster.restart(host).await.unwrap()),
    }
}

/// How a run without an inexcusable loss has ended.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Outcome {
    NothingLost,
    BothSidesWrote,
    HandoverIncomplete,
}

async fn run(cluster: TestCluster) -> (Setup, Outcome) {
    run_setup(cluster, Setup::draw).await
}

async fn run_setup(cluster: TestCluster, draw: fn(&mut Rng) -> Setup) -> (Setup, Outcome) {
    LEDGER.take();
    let rng = &mut Rng::new(cluster.seed());
    let setup = draw(rng);
    if is_single_seed() {
        println!("{setup:?}");
    }
    let mut rules = vec![cluster.network().add(NetworkRule::delay(Delay::Uniform(setup.latency / 2, setup.latency)))];
    let mut order = NAMES[..setup.nodes].to_vec();
    for name in &order {
        cluster.start(name, move |builder| setup.add_to(builder)).await.unwrap();
        if setup.has_wrong_clocks {
            cluster.set_skew(name, Skew::ahead(MS * u32::try_from(rng.below(400)).unwrap()));
        }
    }
    cluster.settle().await.unwrap();
    rules.extend(setup.loses_datagrams.then(|| cluster.network().add(NetworkRule::loss(0.02))));
    let host = cluster.running(ROLE)[0].to_string();
    order.sort_by_key(|name| *name != host);
    let side = if setup.fault == Fault::Cut { setup.side } else { 1 };
    let callers = match setup.callers {
        Callers::WithHost => &order[..side],
        Callers::Elsewhere => &order[side..],
        Callers::Everywhere => &order[..],
    };
    let mut tasks = JoinSet::new();
    for name in &order {
        tasks.spawn(note_incomplete_handovers(cluster.node(name)));
        if setup.has_other_writes {
            tasks.spawn(write_for_ever(cluster.node(name)));
        }
        if callers.contains(name) {
            tasks.spawn(call_for_ever(setup, cluster.node(name), Rng::new(rng.below(1 << 30).try_into().unwrap())));
        }
    }
    cluster.advance(SECOND + MS * u32::try_from(rng.below(1_000)).unwrap()).await;
    let began = Instant::now();
    inject(&cluster, setup, &order).await;
    let ended = Instant::now();
    cluster.advance(6 * SECOND).await;
    tasks.shutdown().await;
    drop(rules);
    cluster.settle().await.unwrap();
    let last = cluster.node(order[1]);
    for key in 0..KEYS {
        let failed = LEDGER.with_borrow(|ledger| ledger.failed_calls);
        call_once(setup, last.clone(), key).await;
        assert_eq!(LEDGER.with_borrow(|ledger| ledger.failed_calls), failed, "{setup:?}: the server stays held");
    }
    cluster.settle().await.unwrap();
    if is_single_seed() {
        for name in &order {
            println!("{}", cluster.node(name).story());
        }
    }
    (setup, judge(setup, &last, &order[..side], began..ended))
}

fn judge(setup: Setup, node: &Cluster, side: &[&str], fault: std::ops::Range<Instant>) -> Outcome {
    let ledger = LEDGER.take();
    let mut outcome = Outcome::NothingLost;
    for key in 0..KEYS {
        let Some(loss) = find_loss(setup, &ledger, key, setup.read(node, key), fault.start) else { continue };
        let writers = ledger.writes.iter().filter(|(written, _, at)| *written == key && fault.contains(at));
        let sides: BTreeSet<_> = writers.map(|(_, writer, _)| side.contains(&writer.as_str())).collect();
        if setup.fault == Fault::Cut && sides.len() == 2 {
            outcome = outcome.max(Outcome::BothSidesWrote);
        } else {
            assert!(ledger.has_incomplete_handover, "{setup:?}: {loss}");
            outcome = Outcome::HandoverIncomplete;
        }
    }
    outcome
}

fn find_loss(setup: Setup, ledger: &Ledger, key: u8, last: u64, began: Instant) -> Option<String> {
    let numbers = || ledger.acknowledged.range((key, 0)..=(key, u64::MAX)).map(|((_, number), calls)| (*number, calls));
    let calls = numbers().map(|(_, calls)| calls.len() as u64).sum::<u64>();
    let given_twice = numbers().find(|(_, calls)| calls.len() > 1).filter(|_| setup.workload != Workload::Counting);
    if let Some((number, calls)) = given_twice {
        let calls: Vec<_> = calls.iter().map(|(at, node)| (at.saturating_duration_since(began), node)).collect();
        return Some(format!(
            "a call is lost: number {number} of key {key} was given out at {calls:?} after the fault"
        ));
    }
    let highest = numbers().map(|(number, _)| number).max().unwrap_or(0);
    if last < calls || (last < highest && setup.workload != Workload::Counting) {
        return Some(format!(
            "a call is lost: key {key} ends at {last}, after {calls} calls with numbers up to {highest}"
        ));
    }
    ledger.unread.contains(&key).then(|| format!("a caller's node lacks its write to key {key}"))
}

pub(crate) fn run_trial(seed: u64) {
    TestCluster::run(seed, run);
}

#[test]
fn no_acknowledged_call_to_a_server_is_lost_to_one_fault() {
    let runs = run_all(Seeds { quick: 100, long: 2_000 }, |seed| TestCluster::run(seed, run));
    let cuts: Vec<_> = runs.iter().filter(|(setup, _)| setup.fault == Fault::Cut).collect();
    let one_sided = cuts.iter().filter(|(setup, _)| setup.callers != Callers::Everywhere).count();
    println!("{} runs; {} cuts, {one_sided} of them with callers on one side", runs.len(), cuts.len());
    for excuse in [Outcome::BothSidesWrote, Outcome::HandoverIncomplete] {
        let excused = || runs.iter().filter(|(_, outcome)| *outcome == excuse);
        let one_sided = excused().filter(|(setup, _)| setup.callers != Callers::Everywhere).count();
        println!("excused as {excuse:?}: {}, {one_sided} of them with callers on one side", excused().count());
    }
}

pub(crate) fn run_short_cut(seed: u64) {
    TestCluster::run(seed, |cluster| run_setup(cluster, Setup::draw_short_cut));
}

#[test]
fn late_calls_to_a_replaced_server_overwrite_nothing() {
    run_all(Seeds { quick: 30, long: 1_000 }, run_short_cut);
}

/// The cut heals before the host has found the others Down, so its reply is still held.
pub(crate) fn cut_heals_just_after_the_takeover(seed: u64) -> Result<(), String> {
    TestCluster::run(seed, |cluster| async move {
        LEDGER.take();
        let setup = Setup {
            workload: Workload::Reading,
            has_disks: false,
            needs_majority: false,
            ..Setup::draw(&mut Rng::new(0))
        };
        let [host, other, _] = [0, 1, 2].map(|number| NAMES[number]);
        for name in &NAMES[..3] {
            cluster.start(name, move |builder| setup.add_to(builder)).await.unwrap();
            cluster.settle().await.unwrap();
        }
        let cut = cluster.partition(&[&[host], &NAMES[1..3]]);
        let held = tokio::spawn(call_once(setup, cluster.node(host), 0));
        while cluster.running(ROLE).len() < 2 {
            cluster.advance(10 * MS).await;
        }
        call_once(setup, cluster.node(other), 0).await;
        let was_held = !held.is_finished();
        cut.heal();
        held.await.unwrap();
        let loss = LEDGER.with_borrow(|ledger| find_loss(setup, ledger, 0, u64::MAX, Instant::now()));
        loss.filter(|_| was_held).map_or(Ok(()), Err)
    })
}
