//! From a publish to the packets of the links.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::flow::{CREDIT_WINDOW, TopicFlow, credit_for};
use super::log::{PublisherNode, TopicMessage};
use super::record::TopicRecord;
use super::state::TopicHubState;
use crate::id::ReplicaId;

/// How many bytes a link may have under way. The links share the total, within these limits. The queues of the engine
/// are much larger, so topics leave room for calls.
const MAX_TOTAL_WINDOW_BYTES: usize = 16 << 20;
const MAX_LINK_WINDOW_BYTES: usize = 256 << 10;
const MIN_LINK_WINDOW_BYTES: usize = 16 << 10;

/// The size of `TopicHubState::published_topics`. A collision can only cause a report of a loss that is none.
const PUBLISHED_TOPICS_WORDS: usize = 1 << 10;

/// The result of publishing a message to a topic. The fields count nodes, including this one, rather than subscribers.
///
/// A node still counts as subscribed for five seconds after its last subscription is dropped.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct PublishOutcome {
    /// The number of subscribed nodes for which the message was queued.
    pub taken: usize,
    /// The number of subscribed nodes that will not get the message, because they are Down or their backlog is full.
    /// Their subscribers get [`Missed`](crate::topic::Missed).
    pub refused: usize,
}

/// The word and the bit of a topic in `TopicHubState::published_topics`.
fn published_bit(topic: &str) -> (usize, u64) {
    let [bit, low, high, ..] = xxh3_64(topic.as_bytes()).to_le_bytes();
    (usize::from(u16::from_le_bytes([low, high])) % PUBLISHED_TOPICS_WORDS, 1 << (bit % 64))
}

impl TopicHubState {
    pub(super) fn has_published(&self, topic: &str) -> bool {
        let (word, bit) = published_bit(topic);
        self.published_topics.get(word).is_some_and(|word| word & bit != 0)
    }

    /// Gives a topic one flow for each of these peers, which are in order, and no other.
    pub(super) fn set_interested_peers(&mut self, topic: &str, peers: &[ReplicaId]) {
        if self.topics.get(topic).into_iter().flat_map(|entry| entry.flows.keys()).eq(peers) {
            return;
        }
        let (has_published, name) = (self.has_published(topic), Arc::<str>::from(topic));
        let (entry, total) = (self.topics.entry(Arc::clone(&name)).or_default(), &mut self.counters.backlog_bytes);
        entry.flows.retain(|peer, flow| {
            let stays = peers.binary_search(peer).is_ok();
            *total -= if stays { 0 } else { flow.backlog_bytes() };
            stays
        });
        for peer in peers {
            entry.flows.entry(*peer).or_insert_with(|| {
                let mut flow = TopicFlow::default();
                flow.is_suspended = self.links.get_or_create(*peer).is_suspended;
                if has_published {
                    flow.append(TopicRecord::Skipped, &[], total);
                    self.links.give_turn(*peer, &name, &mut flow);
                }
                flow
            });
        }
        self.release_topic(topic);
    }

    /// The nodes that have no room for a message of a waiting publisher.
    pub(super) fn nodes_without_room(&self, topic: &str, bytes: usize) -> Vec<PublisherNode> {
        let Some(entry) = self.topics.get(topic) else { return Vec::new() };
        let local = entry.local.as_ref().filter(|local| local.used_credit + credit_for(bytes) > CREDIT_WINDOW);
        let flows = entry.flows.iter().filter(|(_, flow)| flow.blocks(bytes, self.counters.backlog_bytes));
        local
            .map(|_| PublisherNode::Local)
            .into_iter()
            .chain(flows.map(|(peer, _)| PublisherNode::Peer(*peer)))
            .collect()
    }

    /// Gives each interested node a copy of a message.
    pub(super) fn publish(&mut self, topic: &str, message: Vec<u8>, takes_credit: bool) -> PublishOutcome {
        let (word, bit) = published_bit(topic);
        self.published_topics.resize(PUBLISHED_TOPICS_WORDS, 0);
        self.published_topics[word] |= bit;
        self.counters.published += 1;
        let mut sent = PublishOutcome::default();
        let only_topic = (Bound::Included(topic), Bound::Included(topic));
        let Some((name, entry)) = self.topics.range_mut::<str, _>(only_topic).next() else { return sent };
        for (peer, flow) in &mut entry.flows {
            let is_taken = flow.offer(&message, takes_credit, &mut self.counters.backlog_bytes);
            *(if is_taken { &mut sent.taken } else { &mut sent.refused }) += 1;
            self.links.give_turn(*peer, name, flow);
        }
        self.counters.copies_taken += sent.taken as u64;
        self.counters.copies_refused += sent.refused as u64;
        if let Some(local) = &mut entry.local {
            local.used_credit += if takes_credit { credit_for(message.len()) } else { 0 };
            sent.taken += 1;
            let message = TopicMessage { bytes: message.into(), publisher: PublisherNode::Local, takes_credit };
            self.deliver(topic, |log| log.push(Ok(message)));
        }
        sent
    }

    /// Sends what the links have, as far as their windows allow.
    pub(super) fn send_packets(&mut self, send: &mut dyn FnMut(ReplicaId, Bytes)) {
        self.is_event_loop_woken = false;
        let window = (MAX_TOTAL_WINDOW_BYTES / self.links.members.len().max(1))
            .clamp(MIN_LINK_WINDOW_BYTES, MAX_LINK_WINDOW_BYTES);
        while let Some(peer) = self.links.due.pop_first() {
            self.counters.retransmitted += self.links.get_or_create(peer).send_due(|packet| send(peer, packet));
            while let Some(packet) = self.next_packet(peer, window) {
                self.links.packets += 1;
                self.start_ticking();
                send(peer, packet);
            }
        }
    }

    /// Credit goes first, then the topics in turn, and the goodbye last.
    fn next_packet(&mut self, peer: ReplicaId, window: usize) -> Option<Bytes> {
        let link = self.links.by_peer.get_mut(&peer).filter(|link| !link.is_suspended && link.has_room(window))?;
        if std::mem::take(&mut link.owes_reset) {
            return Some(link.send("".into(), &TopicRecord::Reset.encode(), window));
        }
        if let Some((topic, credit)) = link.credits.pop_first() {
            return Some(link.send(topic, &TopicRecord::Credit(credit).encode(), window));
        }
        while let Some(topic) = link.turns.pop_front() {
            let Some(entry) = self.topics.get_mut(&topic) else { continue };
            let Some(flow) = entry.flows.get_mut(&peer) else { continue };
            let chunk = flow.take_chunk(&mut self.counters.backlog_bytes);
            flow.has_turn = flow.has_records();
            link.turns.extend(flow.has_turn.then(|| Arc::clone(&topic)));
            if let Some(chunk) = chunk {
                self.wakeups.waiters.extend(entry.room.take());
                return Some(link.send(topic, &chunk, window));
            }
        }
        link.owes_goodbye.then(|| link.send_goodbye(window))
    }
}
