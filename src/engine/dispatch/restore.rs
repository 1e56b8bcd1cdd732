//! A start with a data directory: its rows wait until the node has pulled those of its contact node, or founds a
//! cluster.

use std::time::Duration;

use crate::engine::api::disk::{DiskInput, DiskSummary};
use crate::engine::lifecycle::recovered::RecoveredState;
use crate::engine::net_context::net;
use crate::engine::protocol::message::DatagramMessage;
use crate::engine::timers::EngineTimer;
use crate::engine::{Engine, Event};
use crate::id::ReplicaId;
use crate::membership::SwimState;
use crate::sabotage::{Rule, is_broken};
use crate::values::shares::backup_shares::replaced_shares;

/// The pause between two steps of a restore, in which other inputs are handled.
const RESTORE_STEP_PAUSE: Duration = Duration::from_micros(100);

/// How often a member with the same data directory is asked whether it lives.
const RIVAL_QUERY_INTERVAL: Duration = Duration::from_millis(100);

/// How many addresses of members a data directory keeps.
const MAX_STORED_ADDRESSES: usize = 64;

/// For how long after its start a node tries the stored addresses although no listed disk is missing.
const MIN_STORED_ADDRESS_SEARCH: Duration = Duration::from_secs(60);

impl Engine {
    pub(in crate::engine) fn on_disk_input(&mut self, input: DiskInput) {
        if self.cx.has_joined_or_founded_cluster() {
            return;
        }
        let recovered = self.recovered.get_or_insert_default();
        match input {
            DiskInput::Rows(rows) => recovered.add_replicated_rows(rows),
            DiskInput::LocalRows(rows) => recovered.local.add_rows(rows),
            DiskInput::End(summary) => self.on_disk_loaded(*summary),
        }
    }

    fn on_disk_loaded(&mut self, summary: DiskSummary) {
        let Self { cx, members, transport, restart, recovered: Some(recovered), .. } = self else { return };
        recovered.local.checkpoint = summary.local_checkpoint;
        cx.store.unsent().restore_local(cx.now, std::mem::take(&mut recovered.local));
        recovered.predecessor =
            summary.checkpoint.as_ref().filter(|_| summary.is_own).map(|checkpoint| checkpoint.replica);
        recovered.set_aside = summary.set_aside;
        // A node writes its first checkpoint once it has a cluster.
        cx.founding.unreplaced_damaged_file = summary.damaged_file.filter(|_| summary.checkpoint.is_none());
        recovered.directory = summary.directory;
        recovered.adopt_stale = summary.adopt_stale;
        // They are outdated if release 0.1.6 has written the disk since: it keeps them, and does not update them.
        let down = summary.down_disks.filter(|down| Some(down.writer) == recovered.writer_of_own_row());
        restart.on_disk_loaded(cx, down.map(|down| down.directories).unwrap_or_default());
        for address in summary.checkpoint.iter().flat_map(|checkpoint| &checkpoint.addresses) {
            transport.known_addresses.insert(cx.now.instant, *address);
            transport.silent_stored_addresses.push(*address);
            cx.founding.expect_members();
        }
        transport.ping_known_addresses(cx, members);
        recovered.replicated.checkpoint = summary.checkpoint;
        recovered.replicated.finish_loading(replaced_shares);
        restart.update(cx, members, Some(recovered));
    }

    /// Makes this node ready once its store has the rows of its disk: it has pulled everything, or has no contact node.
    pub(in crate::engine) fn restore_and_become_ready(&mut self, is_unconfirmed: bool) {
        let has_begun = self.recovered.as_ref().is_some_and(|recovered| recovered.is_judged);
        if !has_begun && !self.cx.is_leaving() && self.refuse_too_old_cluster() {
            return;
        }
        if let Some(recovered) = &mut self.recovered {
            recovered.ready_as_unconfirmed = Some(is_unconfirmed);
            if !recovered.is_judged {
                if self.cx.is_leaving() {
                    return;
                }
                self.cx.inherit_non_voter_flag();
                recovered.rival = recovered.find_rival(&self.cx, &self.members);
                if let Some(rival) = recovered.rival {
                    self.replication.request_digest(net!(self), rival, false);
                    return self.cx.timers.set(EngineTimer::Join, self.cx.now.instant + RIVAL_QUERY_INTERVAL);
                }
                recovered.judge(&self.cx);
                if let Some(disk) = recovered.replicated.checkpoint.as_ref().filter(|_| !recovered.has_complete_list())
                {
                    self.witnesses.await_addresses(&self.cx, disk.addresses.clone());
                }
            }
            let is_done = self.cx.store.restore(self.cx.now, &mut recovered.replicated);
            self.replication.adopt_time_of_store(&self.cx);
            self.system.invalidate_all();
            if !is_done {
                return self.cx.timers.set(EngineTimer::Join, self.cx.now.instant + RESTORE_STEP_PAUSE);
            }
            self.witnesses.on_restored(&self.cx);
        }
        let RecoveredState { predecessor, set_aside, directory, forgotten, .. } =
            self.recovered.take().unwrap_or_default();
        if let Some((path, reason)) = set_aside {
            self.cx.emit_event(Event::DataSetAside { path, reason });
        }
        self.voters.disks_mut().set_directory(&self.cx, directory);
        self.become_member(is_unconfirmed);
        if self.voters.disks().announced_directory().is_some() {
            self.system.invalidate_all();
            self.tend_disk();
        }
        for node in forgotten {
            // A node that has come meanwhile stays.
            let _ = self.evict_node_on_operator_request(&node);
        }
        self.cx.store.record_ended(self.cx.now, &mut predecessor.into_iter());
    }

    /// Ends this node if the sender of a digest has its data directory. No row of the disk has been merged yet.
    pub(in crate::engine) fn refuse_copied_directory(&mut self, sender: ReplicaId) {
        if self.recovered.as_mut().and_then(|recovered| recovered.rival.take_if(|rival| *rival == sender)).is_none() {
            return;
        }
        let Some(node) = self.members.node_id_of_replica(sender) else { return };
        self.withdraw_before_ready(Event::DirectoryCopied { node });
    }

    /// Ends a node that the members have admitted, and that must not become ready.
    pub(super) fn withdraw_before_ready(&mut self, reason: Event) {
        self.cx.emit_event(reason);
        net!(self).broadcast(&DatagramMessage::Leave, None);
        self.leave.withdraw_after_being_superseded(&mut self.cx, &mut self.members, &mut self.placement);
    }

    /// The housekeeping of a node with a data directory.
    pub(in crate::engine) fn tend_disk(&mut self) {
        self.cx.store.join_past_context();
        self.store_addresses();
    }

    /// Pings the stored addresses at which no admitted member has been. The network may come up after the hosts.
    pub(in crate::engine) fn search_stored_addresses(&mut self) {
        let Self { cx, members, transport, voters, .. } = self;
        let is_needed = !cx.is_ready()
            || voters.disks().has_missing()
            || cx.now.instant.since(cx.founding.since) < MIN_STORED_ADDRESS_SEARCH;
        if !is_needed || cx.is_leaving() || is_broken(Rule::StoredAddressesTriedOnce) {
            return transport.silent_stored_addresses.clear();
        }
        let own = members.swim.identity().address;
        // SWIM tries a Down member again only if it is in the roster.
        let is_admitted = |address| {
            let there = members.swim.member_at_address(address).filter(|_| members.is_live_address(address));
            there.is_some_and(|(process, _)| members.roster.get(process.replica).is_some())
        };
        transport.silent_stored_addresses.retain(|address| *address != own && !is_admitted(*address));
        let mut silent = transport.silent_stored_addresses.clone();
        silent.retain(|address| !members.is_live_address(*address));
        for address in silent {
            transport.contact_discovered_address(cx, members, address, false);
        }
    }

    /// Lets the disk have the addresses of the members, if this node has one and is a member.
    pub(in crate::engine) fn store_addresses(&self) {
        let Self { cx, members, transport, .. } = self;
        if !cx.has_joined_or_founded_cluster() {
            return;
        }
        cx.store.refresh_checkpoint(cx.now, || {
            // A member that leaves is out of the roster before it is Down, and so before its address is a known one.
            let live = members.swim.members().filter(|(_, liveness)| *liveness != SwimState::Down);
            let live = live.map(|(identity, _)| identity.address);
            let mut addresses: Vec<_> = live.chain(transport.known_addresses.iter()).collect();
            addresses.retain(|address| *address != members.swim.identity().address);
            addresses.truncate(MAX_STORED_ADDRESSES);
            addresses.sort_unstable();
            addresses.dedup();
            addresses
        });
    }
}
