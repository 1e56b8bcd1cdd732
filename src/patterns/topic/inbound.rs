//! From an arriving packet to the logs of the subscribers, and to the credit of the publishers.

use std::sync::Arc;

use bytes::Bytes;

use super::error::Missed;
use super::flow::credit_for;
use super::log::{PublisherNode, TopicMessage};
use super::record::{MAX_TOPIC_NAME_BYTES, TopicPacket, TopicRecord};
use super::state::TopicHubState;
use crate::driver::WatchReceiver;
use crate::engine::Status;
use crate::id::ReplicaId;
use crate::wire::Malformed;

impl TopicHubState {
    /// Handles one packet of a peer.
    pub(super) fn on_packet(
        &mut self,
        from: ReplicaId,
        header: TopicPacket<'_>,
        records: &[u8],
        status: &WatchReceiver<Arc<Status>>,
    ) {
        let link = self.links.get_or_create(from);
        let topic = link.receive(header).filter(|topic| topic.len() <= MAX_TOPIC_NAME_BYTES);
        if !matches!(header, TopicPacket::Data { wants_ack: false, .. }) {
            self.links.schedule(from);
            self.wakeups.waiters.extend(self.drained.take());
        }
        let Some(topic) = topic else { return };
        // A copy, because an unread message would otherwise keep its whole frame in memory.
        let records = Bytes::copy_from_slice(records);
        let (mut rest, mut items) = (&records[..], Vec::new());
        while !rest.is_empty() {
            match TopicRecord::split_off(&mut rest) {
                Ok((TopicRecord::Message { takes_credit, .. }, message)) => {
                    self.counters.received += 1;
                    let bytes = records.slice_ref(message);
                    items.push(Ok(TopicMessage { bytes, publisher: PublisherNode::Peer(from), takes_credit }));
                }
                Ok((notice, _)) => items.extend(self.on_notice(from, topic, notice, status).map(Err)),
                Err(Malformed) => {
                    items.push(Err(Missed::Unknown));
                    break;
                }
            }
        }
        if items.is_empty() {
            return;
        }
        let is_delivered = self.deliver(topic, |log| {
            for item in items.drain(..) {
                log.push(item);
            }
        });
        if !is_delivered {
            let messages = items.iter().flatten().filter(|message| message.takes_credit);
            self.links.owe_credit(from, topic, messages.map(|message| credit_for(message.bytes.len())).sum());
        }
    }

    /// Handles a record that is no message. Returns the loss that it means for the subscribers of the topic.
    fn on_notice(
        &mut self,
        from: ReplicaId,
        topic: &str,
        notice: TopicRecord,
        status: &WatchReceiver<Arc<Status>>,
    ) -> Option<Missed> {
        match notice {
            TopicRecord::Message { .. } => {}
            TopicRecord::Refused(count) => return Some(Missed::Count(count)),
            TopicRecord::Lost => return Some(Missed::Unknown),
            TopicRecord::Skipped => {
                let local = self.topics.get(topic)?.local.as_ref()?;
                return (!local.is_awaited_by_ready(from, &status.get())).then_some(Missed::Unknown);
            }
            TopicRecord::Credit(credit) => {
                let entry = self.topics.get_mut(topic)?;
                let flow = entry.flows.get_mut(&from)?;
                flow.used_credit = flow.used_credit.saturating_sub(credit);
                self.wakeups.waiters.extend(entry.room.take());
            }
            TopicRecord::Reset => {
                for entry in self.topics.values_mut() {
                    let Some(flow) = entry.flows.get_mut(&from) else { continue };
                    flow.used_credit = 0;
                    self.wakeups.waiters.extend(entry.room.take());
                }
            }
            TopicRecord::Goodbye => self.links.get_or_create(from).has_heard_goodbye = true,
        }
        None
    }
}
