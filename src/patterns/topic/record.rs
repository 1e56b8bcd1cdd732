//! The encoding of topic traffic: a packet has a header, and then the records of one topic.

use serde::{Deserialize, Serialize};

use crate::wire::{self, Malformed};

/// Maximum size of an encoded message, in bytes.
pub(super) const MAX_TOPIC_MESSAGE_BYTES: usize = 64 << 10;

/// Maximum length of the name of a topic, in bytes.
pub(super) const MAX_TOPIC_NAME_BYTES: usize = 255;

/// The header of a packet. In each, `base` is the lowest number that the sender can still send again.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum TopicPacket<'a> {
    /// Records follow. The topic is empty for those that concern the whole link.
    Data { base: u64, number: u64, wants_ack: bool, topic: &'a str },
    /// Asks whether all packets below `next` have arrived. `round` counts the retransmissions of the link.
    Probe { base: u64, next: u64, round: u64 },
    /// All packets below `next` have arrived. `gap_in_round` answers a probe that found later ones missing.
    Ack { next: u64, gap_in_round: Option<u64> },
}

/// One record of a packet.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) enum TopicRecord {
    /// A message, whose bytes follow. With `takes_credit`, its publisher wants to know when it was read.
    Message { bytes: usize, takes_credit: bool },
    /// The publisher refused this number of messages.
    Refused(u64),
    /// The publisher dropped messages that may or may not have arrived.
    Lost,
    /// The publisher has published before it knew of the interest of the receiver.
    Skipped,
    /// The subscribers have read messages with this much credit.
    Credit(usize),
    /// The sender has dropped packets, and with them perhaps credit.
    Reset,
    /// The sender leaves, and has sent all its messages.
    Goodbye,
}

impl TopicRecord {
    /// Appends this record, and the bytes of its message.
    pub(super) fn append_to(self, records: &mut Vec<u8>, message: &[u8]) {
        records.reserve(message.len() + 8);
        *records = wire::encode_append(std::mem::take(records), &self);
        records.extend_from_slice(message);
    }

    pub(super) fn encode(self) -> Vec<u8> {
        wire::encode(&self)
    }

    /// Takes the next record, and the bytes of its message, off the front of `records`.
    pub(super) fn split_off<'a>(records: &mut &'a [u8]) -> Result<(Self, &'a [u8]), Malformed> {
        let (record, rest) = wire::decode_prefix(records)?;
        let length = if let Self::Message { bytes, .. } = record { bytes } else { 0 };
        let (message, rest) =
            rest.split_at_checked(length).filter(|_| length <= MAX_TOPIC_MESSAGE_BYTES).ok_or(Malformed)?;
        *records = rest;
        Ok((record, message))
    }
}

/// Decodes a packet and encodes it again, for the fuzzer. `None` if the bytes are no packet.
#[cfg(feature = "internals")]
pub fn recode_topic_packet(bytes: &[u8]) -> Option<Vec<u8>> {
    let (header, mut records) = wire::decode_prefix::<TopicPacket<'_>>(bytes).ok()?;
    let mut again = wire::encode(&header);
    while !records.is_empty() {
        let (record, message) = TopicRecord::split_off(&mut records).ok()?;
        record.append_to(&mut again, message);
    }
    Some(again)
}
