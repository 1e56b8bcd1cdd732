//! The nodes of a trial, their application, and the checks that hold all the time.

use std::collections::BTreeSet;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use tokio::time::Instant;
use unisono::member::{Ended, Phase};
use unisono::role::FencingToken;
use unisono::testkit::{DiskImage, NodeOptions, Partition, Rng, TableName, TestCluster};
use unisono::{Builder, Lww, RoleContext, RoleSpec};

use super::archive::Archive;
use super::history::{History, Promises, Write};
use super::tables::{ITEMS_PER_COUNTER, Item, Kind, Tables, open_durable};
use crate::workloads::SECOND;
use crate::workloads::durable::store_of;
use crate::workloads::returning_disks::with_min_nodes;

/// The index of a node, and the token with which a role has started there.
type SeenToken = (usize, FencingToken);

pub(super) const NAMES: [&str; 4] = ["n0", "n1", "n2", "n3"];

/// What has happened in trials.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Coverage {
    pub(super) has_collected: bool,
    pub(super) has_forgotten: bool,
    pub(super) has_set_aside: bool,
    pub(super) has_refused_copy: bool,
    pub(super) has_cut_compaction: bool,
    pub(super) acknowledged: usize,
    pub(super) trace_hash: u64,
}

pub(super) struct Process {
    pub(super) tables: Tables,
    /// Its writes for which `wait_durable` has not returned yet.
    unacknowledged: Vec<usize>,
    /// The highest token of its tasks.
    token: Option<FencingToken>,
    /// The items of tables in memory that it has held.
    held: BTreeSet<(Kind, Item)>,
    /// Whether its tables were compared with the promises of its disk.
    is_checked: bool,
}

#[derive(Default)]
pub(super) struct Host {
    pub(super) has_disk: bool,
    pub(super) promises: Promises,
    pub(super) process: Option<Process>,
}

pub(super) struct World {
    pub(super) cluster: TestCluster,
    pub(super) rng: Rng,
    pub(super) hosts: Vec<Host>,
    pub(super) partition: Option<Partition>,
    pub(super) backup: Option<(DiskImage, Promises)>,
    pub(super) has_week_passed: bool,
    /// The tables that this trial writes. With few of them, more authors are left without rows.
    pub(super) kinds: Vec<Kind>,
    pub(super) archive: Archive,
    has_gate: bool,
    pub(super) has_wrong_clocks: bool,
    /// Whether two hosts may have the same directory.
    pub(super) has_copied_disk: bool,
    pub(super) history: History,
    last_item: Item,
    /// Whether [`Kind::Late`] was durable on all disks, and no earlier copy exists.
    is_late_durable: bool,
    tokens: (Sender<SeenToken>, Receiver<SeenToken>),
    pub(super) coverage: Coverage,
    /// For the log. Asking the cluster would run its due events, and so change the trial.
    began: Instant,
}

impl World {
    pub(super) fn new(cluster: TestCluster) -> Self {
        let mut rng = Rng::new(cluster.seed());
        let mut hosts: Vec<_> = (0..rng.between(3, 4)).map(|_| Host { has_disk: true, ..Host::default() }).collect();
        hosts[0].has_disk = rng.percent(70);
        let departed_authors = *rng.pick(&[0, 0, 0, 2, 64]);
        for name in NAMES {
            cluster.set_engine_options(name, NodeOptions::named(name).departed_authors(departed_authors));
        }
        let (percent, first) = (*rng.pick(&[0, 25, 100]), *rng.pick(&Kind::ALL[..8]));
        Self {
            kinds: Kind::ALL.into_iter().filter(|kind| *kind == first || rng.percent(percent)).collect(),
            has_wrong_clocks: rng.percent(50),
            archive: Archive::default(),
            has_copied_disk: false,
            has_gate: rng.percent(50),
            cluster,
            rng,
            hosts,
            partition: None,
            backup: None,
            has_week_passed: false,
            history: History::default(),
            last_item: 0,
            is_late_durable: false,
            tokens: channel(),
            coverage: Coverage::default(),
            began: Instant::now(),
        }
    }

    /// Prints a step, if a single seed runs.
    pub(super) fn log(&self, step: std::fmt::Arguments<'_>) {
        if crate::seeds::is_single_seed() {
            println!("{:>12.3} {step}", self.began.elapsed().as_secs_f64());
        }
    }

    pub(super) fn hosts_where(&self, wanted: impl Fn(&Host) -> bool) -> Vec<usize> {
        (0..self.hosts.len()).filter(|host| wanted(&self.hosts[*host])).collect()
    }

    pub(super) fn pick_host(&mut self, wanted: impl Fn(&Host) -> bool) -> Option<usize> {
        let hosts = self.hosts_where(wanted);
        (!hosts.is_empty()).then(|| *self.rng.pick(&hosts))
    }

    /// Starts a node, unless one runs there. A disk that fails is repaired first.
    pub(super) async fn start(&mut self, host: usize) {
        let min_nodes = if self.rng.percent(10) { 2 } else { 1 };
        self.start_with_min_nodes(host, min_nodes).await;
    }

    pub(super) async fn start_with_min_nodes(&mut self, host: usize, min_nodes: usize) {
        if self.hosts[host].process.is_some() {
            return;
        }
        self.cluster.disk(NAMES[host]).repair();
        self.set_clock(host, 25);
        let builder = self.with_roles(with_min_nodes(self.cluster.builder(NAMES[host]), min_nodes), host);
        let builder = if self.hosts[host].has_disk { builder.data_dir("/data") } else { builder };
        let tables = Tables::open(builder.start().await.unwrap());
        let set_aside = tables.node.storage().and_then(|status| status.set_aside);
        self.log(format_args!("n{host} starts as {}; set aside: {set_aside:?}", tables.node.replica()));
        self.coverage.has_set_aside |= set_aside.is_some();
        let (local, allowed) = (tables.local.get(&0), &self.hosts[host].promises.local);
        assert!(allowed.as_ref().is_none_or(|it| it.contains(&local)), "n{host} has {local:?}, none of {allowed:?}");
        self.hosts[host].process =
            Some(Process { tables, unacknowledged: Vec::new(), token: None, held: BTreeSet::new(), is_checked: false });
    }

    fn with_roles(&self, builder: Builder, host: usize) -> Builder {
        let tokens = self.tokens.0.clone();
        let gate = move |context: RoleContext| {
            let _ = tokens.send((host, context.token()));
            run_until_stopped(context)
        };
        let builder = builder.role_kind("job", run_until_stopped).role_kind("gate", gate);
        if self.has_gate { builder.role(RoleSpec::new("gate")) } else { builder }
    }

    /// Lets time pass, and checks what the processes see afterwards.
    pub(super) async fn pass(&mut self, span: Duration) {
        self.cluster.advance(span).await;
        self.observe();
    }

    /// Empties the directory of each node that was refused as a copy, as its operator would.
    fn discard_refused_copies(&mut self) {
        let is_refused = |process: &Process| process.tables.node.ended() == Some(Ended::DirectoryCopied);
        for host in self.hosts_where(|host| host.process.as_ref().is_some_and(is_refused)) {
            assert!(self.has_copied_disk, "n{host} is refused, and has no copy");
            self.log(format_args!("n{host} is refused"));
            self.cluster.crash(NAMES[host]);
            self.cluster.disk(NAMES[host]).wipe();
            self.hosts[host] = Host { has_disk: true, ..Host::default() };
            self.coverage.has_refused_copy = true;
        }
    }

    /// The writes that any disk has promised.
    pub(super) fn acknowledged(&self) -> BTreeSet<usize> {
        self.hosts.iter().flat_map(|host| &host.promises.writes).copied().collect()
    }

    pub(super) fn observe(&mut self) {
        self.discard_refused_copies();
        for (host, token) in self.tokens.1.try_iter() {
            let Host { promises, process: Some(process), .. } = &mut self.hosts[host] else { continue };
            assert!(Some(token) > promises.token, "the token of n{host} goes back: {token:?}, {:?}", promises.token);
            process.token = process.token.max(Some(token));
        }
        for (name, host) in NAMES.iter().zip(&mut self.hosts) {
            let Some(process) = host.process.as_mut().filter(|process| process.is_ready()) else { continue };
            // A node needs no other disk to keep the promises of its own.
            for kind in self.kinds.iter().filter(|_| !process.is_checked) {
                self.history.check(*kind, &process.tables.read(*kind), &host.promises.writes, self.cluster.elapsed());
            }
            process.is_checked = true;
            let read = |kind| process.tables.read(kind).into_iter().map(move |item| (kind, item));
            let held: BTreeSet<_> = [Kind::Late, Kind::Memory].into_iter().flat_map(read).collect();
            for (kind, item) in process.held.difference(&held) {
                assert!(self.history.may_be_removed(*kind, *item), "{kind:?}: {name} has dropped {item}");
            }
            process.held = held;
            let store = store_of(&self.cluster, name);
            assert!(store.table(&TableName::new("_clock").unwrap()).len() < 200, "the time does not come to rest");
            let forgotten = TableName::new("_forgotten").unwrap();
            self.coverage.has_collected |= store.stats().collected > 0;
            self.coverage.has_forgotten |= store.tables().contains(&forgotten) && !store.table(&forgotten).is_empty();
        }
    }

    /// Adds an item to a table, or removes one, at a node that is ready.
    pub(super) async fn write(&mut self, host: usize) {
        let kind = *self.rng.pick(&self.kinds);
        let Host { process: Some(process), promises, .. } = &mut self.hosts[host] else { return };
        let items = process.tables.read(kind);
        if !items.is_empty() && self.rng.percent(35) {
            let item = *self.rng.pick(&items);
            return self.remove(host, kind, item).await;
        }
        self.last_item += 1;
        let item = self.last_item;
        if self.rng.percent(20) {
            let value = self.rng.percent(70).then_some(item);
            process.tables.local.update(&0, |_| value).unwrap();
            promises.local.iter_mut().for_each(|allowed| allowed.push(value));
        }
        if kind == Kind::Late && !self.is_late_durable {
            self.history.early_items.insert(item);
        }
        let removed = process.tables.add(kind, item).await;
        self.record(host, kind, Some(item), removed).await;
    }

    async fn remove(&mut self, host: usize, kind: Kind, item: Item) {
        let Some(process) = &self.hosts[host].process else { return };
        let removed = process.tables.remove(kind, item).await;
        if matches!(kind, Kind::Counter | Kind::Merge) && self.rng.percent(70) {
            // Later items go to another key, so this removal can be final.
            self.last_item = self.last_item.next_multiple_of(ITEMS_PER_COUNTER);
        }
        self.record(host, kind, None, removed).await;
    }

    /// Removes all items that a node holds.
    pub(super) async fn remove_all(&mut self, host: usize) {
        for kind in self.kinds.clone() {
            for item in self.hosts[host].process.iter().flat_map(|it| it.tables.read(kind)).collect::<Vec<_>>() {
                self.remove(host, kind, item).await;
            }
        }
    }

    async fn record(&mut self, host: usize, kind: Kind, added: Option<Item>, removed: BTreeSet<Item>) {
        self.log(format_args!("n{host} {kind:?} adds {added:?}, removes {removed:?}"));
        let (store, at) = (store_of(&self.cluster, NAMES[host]), self.cluster.elapsed());
        let write = Write { kind, at, added, removed, context: store.context(), author: store.replica() };
        self.hosts[host].process.iter_mut().for_each(|it| it.unacknowledged.push(self.history.writes.len()));
        self.history.writes.push(write);
        // So that the order of the stamps is that of the calls.
        self.cluster.advance(Duration::from_millis(2)).await;
    }

    /// Calls `wait_durable`, and notes what it has promised.
    pub(super) async fn acknowledge(&mut self, host: usize) {
        self.observe();
        let Host { process: Some(process), promises, .. } = &mut self.hosts[host] else { return };
        let is_durable = |index: &usize| match self.history.writes[*index].kind {
            Kind::Late => process.tables.late.is_durable(),
            kind => kind != Kind::Memory,
        };
        let writes: Vec<_> = process.unacknowledged.iter().copied().filter(is_durable).collect();
        if process.is_ready() && process.tables.node.wait_durable(SECOND).await.is_ok() {
            process.unacknowledged.retain(|index| !writes.contains(index));
            promises.writes.extend(writes);
            promises.token = promises.token.max(process.token);
            promises.local = Some(vec![process.tables.local.get(&0)]);
            self.log(format_args!("n{host} is durable"));
        }
    }

    /// Makes [`Kind::Late`] durable at one node.
    pub(super) fn declare_late(&self, host: usize) {
        self.log(format_args!("n{host} makes Late durable"));
        self.hosts[host].process.iter().for_each(|it| drop(open_durable::<Lww<Item>>(&it.tables.node, "late")));
    }

    /// Waits until all nodes run and have converged.
    pub(super) async fn converge(&mut self) {
        for _ in 0..240 {
            self.pass(SECOND / 2).await;
            for host in self.hosts_where(|host| host.process.is_none()) {
                self.start(host).await;
            }
            if self.cluster.settle_within(Duration::ZERO).await.is_ok() {
                return;
            }
        }
        self.cluster.settle_within(Duration::ZERO).await.unwrap();
    }

    /// Ends all faults, starts all nodes, and checks their tables against the history.
    pub(super) async fn heal_and_check(&mut self) {
        self.log(format_args!("all heals"));
        self.partition = None;
        for host in self.shuffled_hosts() {
            self.cluster.disk(NAMES[host]).repair();
            self.start(host).await;
        }
        self.converge().await;
        self.check_archive();
        let acknowledged = self.acknowledged();
        self.coverage.acknowledged = acknowledged.len();
        let processes: Vec<_> = self.hosts.iter().flat_map(|host| &host.process).collect();
        for kind in &self.kinds {
            let items = processes[0].tables.read(*kind);
            self.log(format_args!("{kind:?} has {items:?}"));
            assert!(processes.iter().all(|it| it.tables.read(*kind) == items), "{kind:?}: the nodes differ");
            self.history.check(*kind, &items, &acknowledged, self.cluster.elapsed());
        }
        if !self.is_late_durable && processes.iter().all(|it| it.tables.late.is_durable()) {
            self.pass(6 * SECOND).await;
            (self.is_late_durable, self.backup) = (true, None);
        }
    }

    pub(super) fn shuffled_hosts(&mut self) -> Vec<usize> {
        let mut hosts = self.hosts_where(|_| true);
        hosts.sort_by_cached_key(|_| self.rng.next());
        hosts
    }

    pub(super) fn coverage(&self) -> Coverage {
        Coverage { trace_hash: self.cluster.trace_hash(), ..self.coverage }
    }
}

impl Process {
    pub(super) fn is_ready(&self) -> bool {
        matches!(self.tables.node.status().phase, Phase::Standalone | Phase::Clustered)
    }
}

async fn run_until_stopped(context: RoleContext) -> unisono::role::RoleResult {
    context.stopped().await;
    Ok(())
}
