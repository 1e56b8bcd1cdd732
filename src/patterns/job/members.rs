//! [`QueueMembers`]: which members keep the jobs of a queue, and which run them.

use crate::engine::{Liveness, Member, QueueHost, RoleStatus, Status, Unplaced};
use crate::id::ReplicaId;
use crate::roles::{PartitionPolicy, entity_role_kind, first_shard_role_name, shard_role_name, worker_kind};

/// The time between the turns of two workers, and the longest time until the last turn.
const TURN_MS: u64 = 20;
const ALL_TURNS_MS: u64 = 500;

#[derive(Clone, Copy)]
pub(super) struct QueueMembers<'a> {
    pub(super) status: &'a Status,
    /// The entity type of the jobs.
    pub(super) entity: &'a str,
}

/// A shard from which this node may take jobs.
pub(super) struct ShardAccess {
    pub(super) index: u32,
    pub(super) is_own: bool,
    /// For so long after a job is due, other workers have their turns. So idle workers do not all ask for it.
    pub(super) turn_ms: u64,
}

impl<'a> QueueMembers<'a> {
    /// The members that have the handler and the labels, and are not gone.
    pub(super) fn workers(self) -> Vec<ReplicaId> {
        let Some(shard) = self.status.role(&first_shard_role_name(self.entity)) else { return Vec::new() };
        let hosts = self.hosts_of(worker_kind(self.entity)).filter(|host| shard.spec.accepts_labels(&host.labels));
        hosts.map(|host| host.replica).filter(|worker| !self.is_gone(*worker)).collect()
    }

    pub(super) fn member(self, replica: ReplicaId) -> Option<&'a Member> {
        self.status.members.iter().find(|member| member.replica == replica)
    }

    /// Whether the jobs of this worker must run elsewhere.
    pub(super) fn is_gone(self, worker: ReplicaId) -> bool {
        self.member(worker).is_none_or(|member| member.liveness == Liveness::Down || member.hung)
    }

    /// Whether the jobs of this shard may not run here: this node is in a minority, or the queue was removed.
    pub(super) fn is_cut_off(self, shard: u32) -> bool {
        let is_held_back = |role: &RoleStatus| {
            let may_stop = role.spec.partition != PartitionPolicy::Majority || self.status.may_stop_for_minority.0;
            may_stop && role.unplaced == Some(Unplaced::Partition) && role.running().count() == 0
        };
        self.shard(shard).is_none_or(is_held_back)
    }

    pub(super) fn shard_owner_of(self, shard: u32) -> Option<ReplicaId> {
        Some(self.shard(shard)?.running().max_by_key(|host| host.token)?.replica)
    }

    /// The one worker of a serial queue.
    pub(super) fn sole_worker(self) -> Option<ReplicaId> {
        let workers = self.workers();
        self.shard_owner_of(0).filter(|shard_owner| workers.contains(shard_owner)).or(workers.into_iter().min())
    }

    /// Empty if this node is no worker.
    pub(super) fn open_shards(self) -> Vec<ShardAccess> {
        let workers = self.workers();
        let own = self.status.replica;
        let Some(own_place) = workers.iter().position(|worker| *worker == own) else { return Vec::new() };
        let shard_owners = self.hosts_of(entity_role_kind(self.entity));
        let shard_owners: Vec<_> = shard_owners.map(|host| host.replica).collect();
        let turn_ms = TURN_MS.min(ALL_TURNS_MS.div_ceil(workers.len() as u64));
        let mut open = Vec::new();
        for index in 0..self.status.shard_count(self.entity).unwrap_or(0) {
            let hosts = self.shard(index).into_iter().flat_map(RoleStatus::running);
            let Some(shard_owner) = hosts.max_by_key(|host| host.token) else { continue };
            if shard_owner.replica == own {
                open.push(ShardAccess { index, is_own: true, turn_ms: 0 });
                continue;
            }
            let is_worker = workers.contains(&shard_owner.replica);
            if !shard_owners.contains(&shard_owner.replica) || self.status.is_stalled(shard_owner) {
                continue;
            }
            let turn = (own_place + index as usize) % workers.len() + usize::from(is_worker);
            open.push(ShardAccess { index, is_own: false, turn_ms: turn as u64 * turn_ms });
        }
        open
    }

    fn shard(self, index: u32) -> Option<&'a RoleStatus> {
        self.status.role(&shard_role_name(self.entity, index))
    }

    fn hosts_of(self, kind: String) -> impl Iterator<Item = &'a QueueHost> {
        self.status.queue_hosts.0.iter().filter(move |host| host.kinds.contains(&kind))
    }
}
