//! The anti-amplification limit: how many bytes a datagram may make this node send to addresses that are not validated.
//!
//! The source address of a datagram can be forged, and the datagram can name any other address. So it causes at most as
//! many bytes as it has, to all such addresses together: an answer to its sender, and pings to the addresses that it
//! names. This needs no memory of addresses.

use std::net::SocketAddr;

/// A datagram may cause this many times its bytes, if they only validate its sender's address (RFC 9000 §8.1).
pub(in crate::engine) const MAX_AMPLIFICATION_FACTOR: usize = 3;

/// The bytes that the datagram that is being handled may still cause, if there is one.
#[derive(Debug, Default)]
pub(in crate::engine) struct AmplificationBudget(Option<InboundDatagramReplyBudget>);

#[derive(Debug)]
struct InboundDatagramReplyBudget {
    from: SocketAddr,
    /// How many bytes the datagram may still cause.
    bytes_left: usize,
}

impl AmplificationBudget {
    /// Begins to handle a datagram of this length.
    pub(in crate::engine) fn begin_inbound_datagram(&mut self, from: SocketAddr, length: usize) {
        self.0 = Some(InboundDatagramReplyBudget { from, bytes_left: length });
    }

    /// Ends the handling. What this node sends from now on is its own decision.
    pub(in crate::engine) fn end_inbound_datagram(&mut self) {
        self.0 = None;
    }

    /// Takes the bytes that are left, for what the datagram causes later.
    pub(in crate::engine) fn take_rest(&mut self) -> Self {
        Self(self.0.as_mut().map(|cause| InboundDatagramReplyBudget {
            from: cause.from,
            bytes_left: std::mem::take(&mut cause.bytes_left),
        }))
    }

    /// Whether no datagram is being handled.
    pub(in crate::engine) fn has_no_inbound_datagram(&self) -> bool {
        self.0.is_none()
    }

    /// Whether a datagram of this length may go to an address that is not validated. If so, spends its bytes.
    pub(in crate::engine) fn try_spend(&mut self, to: SocketAddr, length: usize, is_ping: bool) -> bool {
        let Some(cause) = &mut self.0 else { return is_ping };
        let fits = (is_ping || cause.from == to) && length <= cause.bytes_left;
        if fits {
            cause.bytes_left -= length;
        }
        fits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_datagram_causes_no_more_bytes_than_it_has() {
        let address = |last| SocketAddr::from(([10, 0, 0, last], 4_871));
        let mut budget = AmplificationBudget::default();
        assert!(budget.try_spend(address(1), 37, true), "discovery found an address");
        assert!(!budget.try_spend(address(1), 37, false), "which gets nothing else before it has answered");
        budget.begin_inbound_datagram(address(1), 100);
        assert!(!budget.try_spend(address(1), 101, false));
        assert!(!budget.try_spend(address(2), 10, false), "another address gets only pings");
        assert!(
            budget.try_spend(address(1), 60, false) && !budget.try_spend(address(1), 41, false),
            "nor in two pieces"
        );
        assert!(
            budget.try_spend(address(2), 37, true) && !budget.try_spend(address(3), 37, true),
            "nor to several addresses"
        );
        budget.end_inbound_datagram();
        assert!(budget.has_no_inbound_datagram() && budget.try_spend(address(3), 37, true));
    }
}
