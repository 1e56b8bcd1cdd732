//! [`DeliveryRetryState`]: what a sender keeps between two attempts.

use crate::cluster::messaging::inbox::MessageBody;
use crate::cluster::messaging::packet::UndeliveredReason;

/// The state of a call, or of a cast that waits, between attempts.
pub(super) struct DeliveryRetryState {
    pub(super) body: Option<MessageBody>,
    /// Whether a receiver has the call and may begin it.
    pub(super) sent: bool,
    /// Why the last receiver did not begin it, and its node.
    pub(super) last: Option<(UndeliveredReason, String)>,
}

impl DeliveryRetryState {
    pub(super) fn new(value: impl Send + 'static) -> Self {
        Self { body: Some(MessageBody::Value(Box::new(value))), sent: false, last: None }
    }
}
