//! The link to one peer: packets in order and without duplicates, over a transport that may lose and reorder them.
//!
//! The protocol is go-back-N. A sender keeps each packet until it is acknowledged. A receiver takes only the next
//! number, and acknowledges only on request. A sender repeats packets only if a probe finds a gap: a probe travels
//! behind the packets, so a slow link causes no retransmission.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;

use super::record::{TopicPacket, TopicRecord};
use crate::cluster::messaging::begin_topic_message;
use crate::wire;

/// A packet takes at least this much of the window. So the window also bounds the number of packets.
const MIN_PACKET_COST: usize = 512;

/// Both directions between this node and one peer.
#[derive(Default)]
pub(super) struct TopicLink {
    /// The topics that have records for the peer, in the order of their turns.
    pub(super) turns: VecDeque<Arc<str>>,
    /// The credit that is yet to be sent to the peer, by topic.
    pub(super) credits: BTreeMap<Arc<str>, usize>,
    /// Whether the peer is Down or gone. It is sent nothing then.
    pub(super) is_suspended: bool,
    /// How often the peer was probed while it was not among the members.
    pub(super) probes_as_stranger: u32,
    pub(super) owes_reset: bool,
    pub(super) owes_goodbye: bool,
    pub(super) has_heard_goodbye: bool,
    /// The packets from number `base` on, each with its topic.
    unacked: VecDeque<(Arc<str>, Bytes)>,
    base: u64,
    /// The number after that of the goodbye, once that was sent.
    goodbye_end: u64,
    in_flight: usize,
    sent_since_ack_request: usize,
    round: u64,
    is_probe_due: bool,
    is_resend_due: bool,
    /// The number of the next packet of the peer.
    expected: u64,
    is_ack_due: bool,
    gap_in_round: Option<u64>,
}

fn encode_packet(header: &TopicPacket<'_>, records: &[u8]) -> Bytes {
    let mut bytes = wire::encode_append(begin_topic_message(records.len() + 64), header);
    bytes.extend_from_slice(records);
    bytes.into()
}

impl TopicLink {
    /// `first_number` must be above the numbers of all former links to this peer.
    pub(super) fn new(first_number: u64) -> Self {
        Self { base: first_number, ..Self::default() }
    }

    fn next_number(&self) -> u64 {
        self.base + self.unacked.len() as u64
    }

    pub(super) fn has_room(&self, window: usize) -> bool {
        self.in_flight < window
    }

    /// Whether a node that leaves still has to wait for this peer.
    pub(super) fn awaits_ack_of_goodbye(&self) -> bool {
        !self.is_suspended && (self.owes_goodbye || self.base < self.goodbye_end)
    }

    pub(super) fn send_goodbye(&mut self, window: usize) -> Bytes {
        let packet = self.send("".into(), &TopicRecord::Goodbye.encode(), window);
        (self.owes_goodbye, self.goodbye_end) = (false, self.next_number());
        packet
    }

    /// Makes the next packet, and keeps it until it is acknowledged.
    pub(super) fn send(&mut self, topic: Arc<str>, records: &[u8], window: usize) -> Bytes {
        self.sent_since_ack_request += (records.len() + topic.len()).max(MIN_PACKET_COST);
        let wants_ack = self.sent_since_ack_request >= window / 4 || self.owes_goodbye;
        if wants_ack {
            self.sent_since_ack_request = 0;
        }
        let header = TopicPacket::Data { base: self.base, number: self.next_number(), wants_ack, topic: &topic };
        let packet = encode_packet(&header, records);
        self.in_flight += packet.len().max(MIN_PACKET_COST);
        self.unacked.push_back((topic, packet.clone()));
        packet
    }

    /// Schedules a probe if packets are not acknowledged. Returns whether there are any.
    pub(super) fn probe(&mut self) -> bool {
        self.is_probe_due = !self.unacked.is_empty();
        self.is_probe_due
    }

    /// Sends the acknowledgement, the retransmissions and the probe that are due. Returns the number of
    /// retransmissions.
    pub(super) fn send_due(&mut self, mut send: impl FnMut(Bytes)) -> u64 {
        if std::mem::take(&mut self.is_ack_due) {
            send(encode_packet(&TopicPacket::Ack { next: self.expected, gap_in_round: self.gap_in_round.take() }, &[]));
        }
        let resent = if std::mem::take(&mut self.is_resend_due) { self.unacked.len() } else { 0 };
        self.unacked.iter().take(resent).for_each(|(_, packet)| send(packet.clone()));
        if std::mem::take(&mut self.is_probe_due) {
            send(encode_packet(
                &TopicPacket::Probe { base: self.base, next: self.next_number(), round: self.round },
                &[],
            ));
        }
        resent as u64
    }

    /// Handles the header of a packet. Returns its topic if its records are the next in order.
    pub(super) fn receive<'a>(&mut self, header: TopicPacket<'a>) -> Option<&'a str> {
        match header {
            TopicPacket::Data { base, number, wants_ack, topic } => {
                self.expected = self.expected.max(base);
                self.is_ack_due |= wants_ack;
                if number == self.expected {
                    self.expected = number.checked_add(1)?;
                    return Some(topic);
                }
            }
            TopicPacket::Probe { base, next, round } => {
                self.expected = self.expected.max(base);
                (self.is_ack_due, self.gap_in_round) = (true, (self.expected < next).then_some(round));
            }
            TopicPacket::Ack { next, gap_in_round } => {
                while self.base < next
                    && let Some((_, packet)) = self.unacked.pop_front()
                {
                    self.base += 1;
                    self.in_flight -= packet.len().max(MIN_PACKET_COST);
                }
                // The probes of one round all find the same gap, and only the first answer counts.
                if gap_in_round == Some(self.round) {
                    (self.round, self.is_resend_due) = (self.round + 1, true);
                }
            }
        }
        None
    }

    /// Gives up all that waits, and the packets that are not acknowledged. Returns the topics of those packets.
    pub(super) fn reset(&mut self) -> impl Iterator<Item = Arc<str>> + use<> {
        (self.base, self.in_flight, self.owes_reset) = (self.next_number(), 0, true);
        (self.credits, self.turns) = Default::default();
        std::mem::take(&mut self.unacked).into_iter().map(|(topic, _)| topic)
    }
}
