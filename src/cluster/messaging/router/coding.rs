//! How the messages of this node are encoded, and what the doctor learns when they are decoded.

use super::MessageRouter;
use crate::cluster::messaging::endpoint::Endpoint;
use crate::cluster::messaging::message_key::MessageKey;
use crate::cluster::messaging::packet::MAX_BODY_BYTES;
use crate::id::ReplicaId;
use crate::util::log::log;
use crate::values::codec::dropped_fields::DroppedFields;
use crate::values::codec::message::DecodeError;
use crate::values::codec::message_encoder::MessageEncoder;

impl MessageRouter {
    /// For a message to a role or a handler, or a reply. The key shares the body with the value.
    pub(in crate::cluster::messaging) fn encoder(is_named: bool, key: Option<&MessageKey>) -> MessageEncoder {
        let max_bytes = MAX_BODY_BYTES - key.map_or(0, MessageKey::prefix_len);
        MessageEncoder::new(is_named, max_bytes)
    }

    /// Runs `decode`, and notes a failure or dropped fields for the doctor. The error is the text for the sender.
    /// `what` is the start of a phrase that ends with the endpoint, such as `calls to`.
    #[inline]
    pub(crate) fn receive<'a, T>(
        &self,
        what: &str,
        source: impl Fn() -> (Endpoint<'a>, ReplicaId),
        decode: impl FnOnce(&mut DroppedFields) -> Result<T, DecodeError>,
    ) -> Result<T, String> {
        let mut dropped = DroppedFields::default();
        match decode(&mut dropped) {
            Ok(value) => {
                if !dropped.is_empty() {
                    self.report_dropped_by(what, source(), dropped);
                }
                Ok(value)
            }
            Err(error) => Err(self.report_undecoded(what, source(), error)),
        }
    }

    #[cold]
    fn report_dropped_by(&self, what: &str, source: (Endpoint<'_>, ReplicaId), dropped: DroppedFields) {
        let (subject, writer) = self.describe_source(what, source);
        self.report_dropped_fields(subject, writer, dropped);
    }

    /// The subject and the writer.
    #[cold]
    fn describe_source(&self, what: &str, (at, from): (Endpoint<'_>, ReplicaId)) -> (String, String) {
        (format!("{what} {at}"), self.local_node.statuses.get().name_of(from))
    }

    #[cold]
    pub(crate) fn report_dropped_fields(&self, subject: String, writer: String, dropped: DroppedFields) {
        self.dropped_fields.add(subject, writer, dropped, |all, more| all.add_all(&more));
    }

    #[cold]
    fn report_undecoded(&self, what: &str, source: (Endpoint<'_>, ReplicaId), error: DecodeError) -> String {
        let why = error.to_string();
        let (subject, writer) = self.describe_source(what, source);
        if self.undecoded.add(subject.clone(), writer.clone(), error, |last, error| *last = error) {
            // The text may quote the value, which must not get into the span of a trace.
            let node = self.local_node.node.as_str();
            log!(warn,
                parent: None, node, subject, writer, why,
                "failed to deserialize a message; run the doctor for details"
            );
        }
        why
    }
}
