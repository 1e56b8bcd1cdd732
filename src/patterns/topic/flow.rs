//! What one topic has for one interested peer: the records that wait for the link, and the credit in use.

use std::collections::VecDeque;

use super::record::TopicRecord;

/// How much credit the waiting publishers of one node may use for one topic on one node.
pub(super) const CREDIT_WINDOW: usize = 1 << 20;

/// A message takes its size as credit, but at least this. So a window holds at most 1,024 messages.
const MIN_MESSAGE_CREDIT: usize = 1 << 10;

/// Maximum number of bytes that wait in one flow, and in all flows of a node.
const MAX_FLOW_BACKLOG_BYTES: usize = 4 << 20;
/// This limit does not refuse a message of a topic of which nothing waits.
const MAX_TOTAL_BACKLOG_BYTES: usize = 64 << 20;

/// A chunk of this many bytes gets no further records. A chunk is what a topic sends in one turn.
const TARGET_CHUNK_BYTES: usize = 16 << 10;

/// The credit that a message of this size takes.
pub(super) fn credit_for(bytes: usize) -> usize {
    bytes.max(MIN_MESSAGE_CREDIT)
}

/// One topic, from this node to one peer. Methods with `total` keep the sum of the backlogs of all flows in it.
#[derive(Default)]
pub(super) struct TopicFlow {
    pub(super) used_credit: usize,
    /// Whether the topic waits for its turn on the link.
    pub(super) has_turn: bool,
    pub(super) is_suspended: bool,
    chunks: VecDeque<Vec<u8>>,
    backlog_bytes: usize,
    /// The number of messages that were refused after the last record.
    refused: u64,
}

impl TopicFlow {
    pub(super) fn backlog_bytes(&self) -> usize {
        self.backlog_bytes
    }

    pub(super) fn has_records(&self) -> bool {
        self.refused > 0 || !self.chunks.is_empty()
    }

    /// An empty flow always has room, so that busy topics cannot shut out a quiet one.
    fn has_room(&self, bytes: usize, total: usize) -> bool {
        self.chunks.is_empty()
            || (self.backlog_bytes + bytes <= MAX_FLOW_BACKLOG_BYTES && total + bytes <= MAX_TOTAL_BACKLOG_BYTES)
    }

    /// Whether a waiting publisher has to wait for this flow.
    pub(super) fn blocks(&self, bytes: usize, total: usize) -> bool {
        !self.is_suspended && (self.used_credit + credit_for(bytes) > CREDIT_WINDOW || !self.has_room(bytes, total))
    }

    /// Queues a message, or counts it as refused. Returns whether it was queued.
    pub(super) fn offer(&mut self, message: &[u8], takes_credit: bool, total: &mut usize) -> bool {
        if self.is_suspended || !self.has_room(message.len(), *total) {
            self.refused += 1;
            return false;
        }
        self.append_refusals(total);
        self.append(TopicRecord::Message { bytes: message.len(), takes_credit }, message, total);
        self.used_credit += if takes_credit { credit_for(message.len()) } else { 0 };
        true
    }

    pub(super) fn append(&mut self, record: TopicRecord, message: &[u8], total: &mut usize) {
        let mut chunk = match self.chunks.back() {
            Some(last) if last.len() < TARGET_CHUNK_BYTES => self.chunks.pop_back().unwrap_or_default(),
            _ => Vec::new(),
        };
        let before = chunk.len();
        record.append_to(&mut chunk, message);
        self.backlog_bytes += chunk.len() - before;
        *total += chunk.len() - before;
        self.chunks.push_back(chunk);
    }

    fn append_refusals(&mut self, total: &mut usize) {
        let refused = std::mem::take(&mut self.refused);
        if refused > 0 {
            self.append(TopicRecord::Refused(refused), &[], total);
        }
    }

    /// The records for the next packet. Refusals are reported even if no message follows them.
    pub(super) fn take_chunk(&mut self, total: &mut usize) -> Option<Vec<u8>> {
        if self.chunks.is_empty() {
            self.append_refusals(total);
        }
        let chunk = self.chunks.pop_front()?;
        self.backlog_bytes -= chunk.len();
        *total -= chunk.len();
        Some(chunk)
    }

    /// Drops the backlog, and queues the notice of that.
    pub(super) fn mark_lost(&mut self, total: &mut usize) {
        *total -= std::mem::take(&mut self.backlog_bytes);
        (self.chunks, self.refused) = (VecDeque::new(), 0);
        self.append(TopicRecord::Lost, &[], total);
    }
}
