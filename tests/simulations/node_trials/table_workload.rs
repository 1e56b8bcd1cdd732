//! The application that writes tables, and the checks of them that hold all the time.

use std::collections::BTreeSet;
use std::sync::mpsc::{Receiver, Sender, channel};

use unisono::internal::engine::SetAsideReason;
use unisono::internal::store::TableName;
use unisono::member::Ended;
use unisono::role::FencingToken;
use unisono::{Builder, Cluster, Lww, RoleContext, RoleSpec};

use super::archive::Archive;
use super::hosts::{Host, MS, Process, World};
use super::setup::Setup;
use super::table_history::{DiskAge, History, Promises, Write};
use super::tables::{ITEMS_PER_COUNTER, Item, Kind, SHARED_KEYS, Tables, open_durable};
use crate::known_anomalies;
use crate::workloads::durable::store_of;
use crate::workloads::{SECOND, idle};

/// The index of a node, and the token with which a role has started there.
type SeenToken = (usize, FencingToken);

pub(super) struct TokenChannel(pub(super) Sender<SeenToken>, Receiver<SeenToken>);

impl Default for TokenChannel {
    fn default() -> Self {
        let (sender, receiver) = channel();
        Self(sender, receiver)
    }
}

#[derive(Default)]
pub(super) struct TableWorkload {
    pub(super) history: History,
    pub(super) archive: Archive,
    pub(super) tokens: TokenChannel,
    /// Whether two hosts may have the same directory.
    pub(super) has_copied_disk: bool,
    /// Whether a node has been off for days, and whether the others ran meanwhile.
    pub(super) has_been_away: bool,
    pub(super) has_stale_disks: bool,
    last_item: Item,
    /// Whether [`Kind::Late`] was durable on all disks, and no earlier copy exists.
    pub(super) is_late_durable: bool,
}

/// What one process has done with its tables.
pub(super) struct TableUser {
    tables: Tables,
    /// Its writes for which `wait_durable` has not returned yet.
    unacknowledged: Vec<usize>,
    /// The highest token of its tasks.
    token: Option<FencingToken>,
    /// The items of tables in memory that it has held.
    held: BTreeSet<(Kind, Item)>,
    /// The items of durable tables that it showed at the last look.
    shown: BTreeSet<(Kind, Item)>,
    /// Whether it was found ready, and its tables were compared with the promises of its disk.
    is_checked: bool,
    /// The processes that it can join, and the promised removals that all of them show.
    contact_nodes: Vec<u32>,
    known_removals: BTreeSet<usize>,
    are_contact_nodes_current: bool,
}

pub(super) fn with_roles(builder: Builder, setup: &Setup, host: usize, tokens: Sender<SeenToken>) -> Builder {
    let report_token = move |context: RoleContext| {
        let _ = tokens.send((host, context.token()));
        idle(context)
    };
    let builder = builder.role_kind("job", idle).role_kind("token", report_token);
    if setup.has_token_role { builder.role(RoleSpec::new("token")) } else { builder }
}

impl World {
    pub(super) fn open_tables(&self, host: usize, node: &Cluster) -> TableUser {
        let tables = Tables::open(node.clone());
        let local = tables.local.get(&0);
        let allowed = &self.hosts[host].promises.local;
        assert!(allowed.as_ref().is_none_or(|it| it.contains(&local)), "n{host} has {local:?}, none of {allowed:?}");
        let neighbours = self.ready_neighbours(host).into_iter().map(|other| &self.hosts[other]);
        let contact_nodes: Vec<_> = neighbours.clone().flat_map(|other| &other.process).collect();
        let is_known_removal = |index: &usize| {
            let Write { kind, added, removed, .. } = &self.tables.history.writes[*index];
            added.is_none()
                && contact_nodes.iter().all(|it| it.user.tables.read(*kind).iter().all(|item| !removed.contains(item)))
        };
        let promised =
            contact_nodes.first().and(neighbours.clone().next()).map(|contact_node| &contact_node.promises.writes);
        // A frozen node may wake in time to be the contact node.
        let is_any_frozen = self.processes().any(Process::is_frozen);
        // So may a node that is still pulling, and with latency it lacks the latest writes then.
        let may_lag = !self.setup.zone_latency.is_zero() && self.processes().any(|it| !it.is_ready());
        let are_united = !is_any_frozen
            && !may_lag
            && (contact_nodes.iter().all(|contact_node| contact_node.holds_all) || contact_nodes.len() == 1);
        TableUser {
            known_removals: promised
                .into_iter()
                .flatten()
                .copied()
                .filter(|it| are_united && is_known_removal(it))
                .collect(),
            contact_nodes: contact_nodes.iter().map(|contact_node| contact_node.number).collect(),
            are_contact_nodes_current: neighbours.clone().all(|other| other.promises.age == DiskAge::Current),
            tables,
            unacknowledged: Vec::new(),
            token: None,
            held: BTreeSet::new(),
            shown: BTreeSet::new(),
            is_checked: false,
        }
    }

    /// Sometimes looks at all tables as soon as a node is ready, and in the milliseconds after that.
    pub(super) async fn watch_join(&mut self, host: usize) {
        let is_new = self.hosts[host].process.as_ref().is_some_and(|process| !process.user.is_checked);
        if self.setup.has_entities || !is_new || !self.rng.percent(70) {
            return;
        }
        let _ = self.node(host).wait_ready(4 * SECOND).await;
        for _ in 0..8 {
            self.observe();
            self.cluster.advance(MS).await;
        }
    }

    /// Empties the directory of each node that was refused as a copy, as its operator would.
    fn discard_refused_copies(&mut self) {
        let is_refused =
            |host: &Host| host.process.as_ref().is_some_and(|it| it.node.ended() == Some(Ended::DirectoryCopied));
        for host in self.hosts_where(is_refused) {
            assert!(self.tables.has_copied_disk, "n{host} is refused, and has no copy");
            self.log(format_args!("n{host} is refused"));
            self.cluster.crash(&self.hosts[host].machine);
            self.hosts[host].process = None;
            self.wipe_disk(host);
        }
    }

    pub(super) fn observe_tables(&mut self) {
        if self.setup.kinds.is_empty() {
            return;
        }
        self.discard_refused_copies();
        while let Ok((host, token)) = self.tables.tokens.1.try_recv() {
            let Host { promises, process: Some(process), .. } = &mut self.hosts[host] else { continue };
            self.faults.note_check("a token does not go back", promises.token.is_some());
            assert!(Some(token) > promises.token, "the token of n{host} goes back: {token:?}, {:?}", promises.token);
            process.user.token = process.user.token.max(Some(token));
        }
        for host in self.hosts_where(Host::runs) {
            self.note_stale_disk(host);
        }
        // Notes of removals last for the grace.
        let keeps_notes = !self.tables.has_stale_disks;
        for host in self.hosts_where(Host::is_ready) {
            self.check_first_look(host);
            let Host { machine, process: Some(process), promises, .. } = &mut self.hosts[host] else { continue };
            promises.knows_other_node |= process.node.active_nodes().len() > 1;
            let read = |kind| process.user.tables.read(kind).into_iter().map(move |item| (kind, item));
            let held: BTreeSet<_> = [Kind::Late, Kind::Memory].into_iter().flat_map(read).collect();
            for (kind, item) in process.user.held.difference(&held) {
                assert!(self.tables.history.may_be_removed(*kind, *item), "{kind:?}: n{host} has dropped {item}");
            }
            process.user.held = held;
            let read =
                |kind: &Kind| process.user.tables.read(*kind).into_iter().map(|item| (*kind, item)).collect::<Vec<_>>();
            let shown: BTreeSet<_> = self.setup.kinds.iter().flat_map(read).collect();
            for (kind, item) in shown.difference(&process.user.shown) {
                let replica = process.node.replica();
                self.tables.history.check_new_item(&self.faults, (*kind, *item), replica, promises, keeps_notes);
            }
            for (kind, item) in process.user.shown.difference(&shown).filter(|(kind, _)| kind.replaces()) {
                let key = kind.key_of(*item);
                let has_value = shown.iter().any(|(other, item)| other == kind && kind.key_of(*item) == key);
                assert!(
                    has_value || self.tables.history.is_key_removed(*kind, *item),
                    "{kind:?}: n{host} lacks key {key}"
                );
            }
            process.user.shown = shown;
            let gaps = store_of(&self.cluster, machine).table(&TableName::new("_clock").unwrap()).len();
            assert!(gaps < 200, "the time does not come to rest");
        }
    }

    /// A node that has found its disk stale drops the rows at once. The file is set aside a moment later.
    fn note_stale_disk(&mut self, host: usize) {
        let Host { machine, process: Some(process), promises, .. } = &mut self.hosts[host] else { return };
        let set_aside = process.node.storage().and_then(|status| status.set_aside);
        let is_stale = matches!(set_aside, Some((_, SetAsideReason::Stale { .. })))
            || store_of(&self.cluster, machine).stale_disk_age().is_some();
        if is_stale && !process.user.is_checked {
            let known_anomaly = self.tables.has_stale_disks.then_some(known_anomalies::STALE_DISK);
            self.faults.require(known_anomaly, || format!("the disk of n{host} is lost, although it is not stale"));
            *promises = Promises { local: promises.local.take(), ..Promises::default() };
        }
    }

    /// A node that has just become ready needs no other disk to keep the promises of its own.
    fn check_first_look(&mut self, host: usize) {
        let Some(process) = self.hosts[host].process.as_mut().filter(|process| !process.user.is_checked) else {
            return;
        };
        process.user.is_checked = true;
        let contact_nodes = std::mem::take(&mut process.user.contact_nodes);
        let are_contact_nodes_current = process.user.are_contact_nodes_current;
        let known_removals = std::mem::take(&mut process.user.known_removals);
        let status = process.node.status();
        let is_there = |number: &u32| self.processes().any(|it| it.number == *number && it.is_ready());
        // Without discovery, it may have joined another node that has just started.
        let is_member = |node: &Cluster| status.members.iter().any(|member| member.replica == node.replica());
        let knows_contact_node = self.processes().any(|it| contact_nodes.contains(&it.number) && is_member(&it.node));
        let has_joined = knows_contact_node && contact_nodes.iter().all(is_there) && self.side.is_empty();
        if has_joined {
            self.check_writes(host, &known_removals);
        }
        let promises = &mut self.hosts[host].promises;
        if promises.age == DiskAge::Stale {
            let is_merged =
                promises.knows_other_node && !promises.writes.is_empty() && has_joined && are_contact_nodes_current;
            assert!(!is_merged, "the stale disk of n{host} is merged");
            // It has founded a cluster, and is written anew.
            promises.age = DiskAge::Unknown;
        }
        self.check_writes(host, &self.hosts[host].promises.writes);
    }

    /// Checks the tables of a node against the promises of these disks.
    pub(super) fn check_tables_of(&self, host: usize, counts: impl Fn(&Promises) -> bool) {
        let disks = self.hosts.iter().map(|host| &host.promises).filter(|promises| counts(promises));
        self.check_writes(host, &disks.flat_map(|promises| &promises.writes).copied().collect());
    }

    fn check_writes(&self, host: usize, acknowledged: &BTreeSet<usize>) {
        let Some(process) = &self.hosts[host].process else { return };
        for kind in &self.setup.kinds {
            let items = process.user.tables.read(*kind);
            self.log(format_args!("n{host} has {kind:?} {items:?}"));
            self.tables.history.check(&self.faults, *kind, &items, acknowledged, self.cluster.elapsed());
        }
    }

    /// All nodes must have converged.
    pub(super) async fn check_tables(&mut self) {
        self.check_archive();
        self.check_tables_of(0, |_| true);
        let users: Vec<_> = self.processes().map(|process| &process.user).collect();
        for kind in &self.setup.kinds {
            let items = users[0].tables.read(*kind);
            assert!(users.iter().all(|user| user.tables.read(*kind) == items), "{kind:?}: the nodes differ");
        }
        if !self.tables.is_late_durable && users.iter().all(|user| user.tables.late.is_durable()) {
            self.cluster.advance(6 * SECOND).await;
            self.tables.is_late_durable = true;
            self.disk_copy = None;
        }
        for host in &mut self.hosts {
            if host.promises.age == DiskAge::Stale {
                host.promises.age = DiskAge::Unknown;
            }
        }
    }

    pub(super) async fn write_some(&mut self) {
        if self.setup.kinds.is_empty() {
            return;
        }
        for _ in 0..self.rng.between(1, 3) {
            let Some(host) = self.pick_host(Host::is_ready) else { return };
            for _ in 0..self.rng.between(1, 3) {
                self.write(host).await;
            }
            if self.rng.percent(70) {
                self.acknowledge(host).await;
            }
        }
    }

    /// Adds an item to a table, or removes one, at a node that is ready.
    pub(super) async fn write(&mut self, host: usize) {
        let kind = *self.rng.pick(&self.setup.kinds);
        let Some(process) = &self.hosts[host].process else { return };
        let items = process.user.tables.read(kind);
        if !items.is_empty() && self.rng.percent(35) {
            let item = *self.rng.pick(&items);
            return self.remove(host, kind, item).await;
        }
        self.add(host, kind).await;
    }

    /// Adds an item to each table, and one to each key where an item replaces others.
    pub(super) async fn overwrite_all(&mut self, host: usize) {
        for kind in self.setup.kinds.clone() {
            let keys = if kind.replaces() { SHARED_KEYS } else { 1 };
            for _ in 0..keys {
                if self.hosts[host].is_ready() {
                    self.add(host, kind).await;
                }
            }
        }
    }

    async fn add(&mut self, host: usize, kind: Kind) {
        let Host { process: Some(process), promises, .. } = &mut self.hosts[host] else { return };
        let tables = &process.user.tables;
        self.tables.last_item += 1;
        let item = self.tables.last_item;
        if self.rng.percent(20) {
            let value = self.rng.percent(70).then_some(item);
            tables.local.update(&0, |_| value).unwrap();
            if let Some(allowed) = &mut promises.local {
                allowed.push(value);
            }
        }
        let removed = tables.add(kind, item).await;
        self.record(host, kind, Some(item), removed).await;
    }

    async fn remove(&mut self, host: usize, kind: Kind, item: Item) {
        let Some(process) = &self.hosts[host].process else { return };
        let removed = process.user.tables.remove(kind, item).await;
        if matches!(kind, Kind::Counter | Kind::Merge) && self.rng.percent(70) {
            // Later items go to another key, so this removal can be final.
            self.tables.last_item = self.tables.last_item.next_multiple_of(ITEMS_PER_COUNTER);
        }
        self.record(host, kind, None, removed).await;
    }

    /// Removes all items that a node holds.
    pub(super) async fn remove_all(&mut self, host: usize) {
        for kind in self.setup.kinds.clone() {
            let items = self.hosts[host].process.as_ref().map(|process| process.user.tables.read(kind));
            for item in items.unwrap_or_default() {
                self.remove(host, kind, item).await;
            }
        }
    }

    async fn record(&mut self, host: usize, kind: Kind, added: Option<Item>, removed: BTreeSet<Item>) {
        self.log(format_args!("n{host} {kind:?} adds {added:?}, removes {removed:?}"));
        let store = store_of(&self.cluster, &self.hosts[host].machine);
        let at = self.cluster.elapsed();
        if let Some(process) = &mut self.hosts[host].process {
            process.user.unacknowledged.push(self.tables.history.writes.len());
        }
        let is_late_durable = self.hosts[host].process.as_ref().is_some_and(|it| it.user.tables.late.is_durable());
        let write = Write {
            kind,
            is_in_memory: kind == Kind::Late && !is_late_durable,
            at,
            time: self.node(host).now(),
            added,
            removed,
            context: store.context(),
            author: store.replica(),
        };
        self.tables.history.writes.push(write);
        // So that the order of the stamps is that of the calls.
        self.cluster.advance(2 * MS).await;
    }

    /// Calls `wait_durable`, and notes what it has promised.
    pub(super) async fn acknowledge(&mut self, host: usize) {
        self.observe();
        let Host { process: Some(process), promises, .. } = &mut self.hosts[host] else { return };
        let is_ready = process.is_ready();
        let user = &mut process.user;
        let is_durable = |index: &usize| match self.tables.history.writes[*index].kind {
            Kind::Late => user.tables.late.is_durable(),
            kind => kind != Kind::Memory,
        };
        let writes: Vec<_> = user.unacknowledged.iter().copied().filter(is_durable).collect();
        if is_ready && process.node.wait_durable(SECOND).await.is_ok() {
            user.unacknowledged.retain(|index| !writes.contains(index));
            promises.writes.extend(writes);
            promises.token = promises.token.max(user.token);
            promises.local = Some(vec![user.tables.local.get(&0)]);
            self.log(format_args!("n{host} is durable"));
        }
    }

    /// Makes [`Kind::Late`] durable at one node.
    pub(super) fn declare_late(&self, host: usize) {
        if let Some(process) = &self.hosts[host].process {
            self.log(format_args!("n{host} makes Late durable"));
            open_durable::<Lww<Item>>(&process.node, "late");
        }
    }
}
