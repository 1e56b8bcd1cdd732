//! What changes of the members, and the passing of time, do to topics.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::error::Missed;
use super::local::{INTEREST_LINGER, LocalTopic};
use super::log::TopicLog;
use super::state::TopicHubState;
use crate::engine::{Liveness, Status};
use crate::id::ReplicaId;

/// With more links to former members than this, those links are forgotten.
const MAX_LINKS_TO_FORMER_MEMBERS: usize = 4_096;

/// The interest of a joining node may be known before the joining node is. After this many probes it counts as gone.
const MAX_PROBES_OF_STRANGER: u32 = 50;

impl TopicHubState {
    /// Suspends the links to members that are Down or gone, and resumes the links to those that are back.
    pub(super) fn on_status(&mut self, status: &Status) {
        let others = status.members.iter().filter(|member| member.replica != status.replica);
        let mut members = BTreeMap::new();
        members.extend(others.map(|member| (member.replica, member.liveness != Liveness::Down)));
        if members == self.links.members {
            return;
        }
        let before = std::mem::replace(&mut self.links.members, members.clone());
        let gone = before.iter().filter(|(peer, was_live)| **was_live && !members.contains_key(peer));
        let changed = members.iter().filter(|(peer, is_live)| before.get(peer) != Some(is_live));
        let mut is_loss = false;
        for (peer, is_live) in gone.map(|(peer, _)| (*peer, false)).chain(changed.map(|(peer, live)| (*peer, *live))) {
            // Any member may have published on any topic, even one from which nothing has ever arrived.
            is_loss |= !is_live && !self.links.by_peer.get(&peer).is_some_and(|link| link.has_heard_goodbye);
            self.reset_link(peer, !is_live);
        }
        if before.keys().any(|peer| !members.contains_key(peer)) {
            self.for_each_log(&|log| log.retain_publisher_nodes(|peer| members.contains_key(&peer)));
        }
        if is_loss {
            self.for_each_log(&|log| log.push(Err(Missed::Unknown)));
        }
        if self.links.by_peer.len() > members.len() + MAX_LINKS_TO_FORMER_MEMBERS {
            self.links.by_peer.retain(|peer, _| members.contains_key(peer));
        }
    }

    /// This node has a new replica id, so its peers no longer know which of its packets they have.
    pub(super) fn on_new_replica_id(&mut self) {
        let live = self.links.by_peer.iter().filter(|(_, link)| !link.is_suspended);
        for peer in live.map(|(peer, _)| *peer).collect::<Vec<_>>() {
            self.reset_link(peer, true);
            self.reset_link(peer, false);
        }
        self.for_each_log(&|log| log.push(Err(Missed::Unknown)));
    }

    fn for_each_log(&mut self, act: &dyn Fn(&mut TopicLog)) {
        let subscribed = self.topics.iter().filter(|(_, entry)| entry.local.is_some());
        for topic in subscribed.map(|(topic, _)| Arc::clone(topic)).collect::<Vec<_>>() {
            self.deliver(&topic, act);
        }
    }

    /// Suspends or resumes a link. Suspending drops what waits for the peer: messages are not replayed later.
    fn reset_link(&mut self, peer: ReplicaId, suspends: bool) {
        let Some(link) = self.links.by_peer.get_mut(&peer).filter(|link| link.is_suspended != suspends) else { return };
        (link.is_suspended, link.probes_as_stranger) = (suspends, 0);
        let unacked_topics: Vec<_> = if suspends { link.reset().collect() } else { Vec::new() };
        let unacked: BTreeSet<&str> = unacked_topics.iter().map(|topic| &**topic).collect();
        for (topic, entry) in &mut self.topics {
            let Some(flow) = entry.flows.get_mut(&peer) else { continue };
            (flow.is_suspended, flow.has_turn, flow.used_credit) = (suspends, false, 0);
            if suspends && (flow.has_records() || unacked.contains(&**topic)) {
                flow.mark_lost(&mut self.counters.backlog_bytes);
            }
            self.links.give_turn(peer, topic, flow);
            self.wakeups.waiters.extend(entry.room.take());
        }
        self.links.schedule(peer);
        self.wakeups.waiters.extend(self.drained.take());
    }

    /// Probes the links, and ends the interests that have lingered. The caller drops these after it has released the
    /// lock.
    pub(super) fn on_tick(&mut self) -> Vec<LocalTopic> {
        let (mut awaits_ack, mut strangers) = (false, Vec::new());
        for (peer, link) in &mut self.links.by_peer {
            if link.probe() {
                awaits_ack = true;
                self.links.due.insert(*peer);
                link.probes_as_stranger += u32::from(!self.links.members.contains_key(peer));
                strangers.extend((link.probes_as_stranger > MAX_PROBES_OF_STRANGER).then_some(*peer));
            }
        }
        strangers.into_iter().for_each(|peer| self.reset_link(peer, true));
        let mut ended = Vec::new();
        while self.lingering.front().is_some_and(|(since, _)| since.elapsed() >= INTEREST_LINGER)
            && let Some((_, topic)) = self.lingering.pop_front()
        {
            let Some(entry) = self.topics.get_mut(&topic) else { continue };
            if entry.local.as_ref().is_none_or(|local| local.log.lock().subscribers() > 0) {
                continue;
            }
            let Some(local) = entry.local.take_if(|local| local.has_lingered()) else { continue };
            let due = local.log.lock().take_all_free_credit();
            self.return_credit(&topic, due);
            self.release_topic(&topic);
            ended.push(local);
        }
        self.is_ticking = awaits_ack || !self.lingering.is_empty();
        ended
    }
}
