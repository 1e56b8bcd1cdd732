//! What became of the addresses that a strategy has reported.
//!
//! ```text
//!   found ─▶ Awaited ─ a member has it ─▶ Member ─ none has it ─▶ forgotten
//!               └─ 10 s ─▶ Missing ─ a member has it ─┘
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::broadcast;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::Instant;

/// Longer than a join takes, also with lost packets.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of addresses that are followed for a strategy. Those that have failed to join make room.
const MAX_FOLLOWED_ADDRESSES: usize = 4_096;

/// Maximum number of unread events of a reader.
const MAX_UNREAD_EVENTS: usize = 1_024;

/// A membership change at an address that a discovery strategy has reported.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum MemberEvent {
    /// A live member has this address. Another strategy may have found the member first.
    Joined(SocketAddr),
    /// No member has this address 10 s after it was discovered. This event is reported once. The node retries whenever
    /// the address is discovered again, so `Joined` may follow.
    FailedToJoin(SocketAddr),
    /// The member at this address has left, or is Down. If the address is discovered again, it counts as new.
    Gone(SocketAddr),
}

/// A receiver of one strategy's [`MemberEvent`]s, returned by
/// [`StrategyContext::member_events`](super::StrategyContext::member_events).
#[derive(Debug)]
pub struct MemberEvents(pub(super) Option<broadcast::Receiver<MemberEvent>>);

impl MemberEvents {
    /// Waits for the next event. If more than 1,024 events are unread, the oldest are dropped.
    ///
    /// Never completes if the strategy runs without a node, as in [`keep_connected`](crate::config::keep_connected).
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future loses no event.
    pub async fn next(&mut self) -> MemberEvent {
        while let Some(receiver) = &mut self.0 {
            match receiver.recv().await {
                Ok(event) => return event,
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => break,
            }
        }
        std::future::pending().await
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum AddressState {
    Awaited { until: Instant },
    Missing,
    Member,
}

/// The addresses of one strategy.
#[derive(Default)]
pub(super) struct FollowedAddresses {
    states: BTreeMap<SocketAddr, AddressState>,
    /// Made by the first reader.
    readers: Option<broadcast::Sender<MemberEvent>>,
    pub(super) joined: u64,
    pub(super) failed_to_join: u64,
    pub(super) gone: u64,
}

impl FollowedAddresses {
    pub(super) fn subscribe(&mut self) -> broadcast::Receiver<MemberEvent> {
        self.readers.get_or_insert_with(|| broadcast::Sender::new(MAX_UNREAD_EVENTS)).subscribe()
    }

    /// Returns whether the address is new.
    pub(super) fn add(&mut self, address: SocketAddr, now: Instant) -> bool {
        if self.states.contains_key(&address) {
            return false;
        }
        if self.states.len() >= MAX_FOLLOWED_ADDRESSES {
            self.states.retain(|_, state| *state != AddressState::Missing);
        }
        let has_room = self.states.len() < MAX_FOLLOWED_ADDRESSES;
        if has_room {
            self.states.insert(address, AddressState::Awaited { until: now + JOIN_TIMEOUT });
        }
        has_room
    }

    /// Reports what has changed. Returns when the next address fails to join.
    pub(super) fn update(&mut self, members: &BTreeSet<SocketAddr>, now: Instant) -> Option<Instant> {
        let mut events = Vec::new();
        let mut deadline = None;
        for (address, state) in &self.states {
            match (*state, members.contains(address)) {
                (AddressState::Member, true) | (AddressState::Missing, false) => {}
                (AddressState::Member, false) => events.push(MemberEvent::Gone(*address)),
                (_, true) => events.push(MemberEvent::Joined(*address)),
                (AddressState::Awaited { until }, false) if until <= now => {
                    events.push(MemberEvent::FailedToJoin(*address));
                }
                (AddressState::Awaited { until }, false) => deadline = Some(until.min(deadline.unwrap_or(until))),
            }
        }
        for event in events {
            self.apply(event);
        }
        deadline
    }

    fn apply(&mut self, event: MemberEvent) {
        match event {
            MemberEvent::Joined(address) => {
                self.states.insert(address, AddressState::Member);
                self.joined += 1;
            }
            MemberEvent::FailedToJoin(address) => {
                self.states.insert(address, AddressState::Missing);
                self.failed_to_join += 1;
            }
            MemberEvent::Gone(address) => {
                self.states.remove(&address);
                self.gone += 1;
            }
        }
        if let Some(readers) = &self.readers {
            // An error means that no one reads.
            let _ = readers.send(event);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_change_of_an_address_is_reported_once() {
        let address = SocketAddr::from(([10, 0, 0, 1], 4_871));
        let began = Instant::now();
        let mut followed = FollowedAddresses::default();
        let mut events = followed.subscribe();
        let mut step = |second, is_member: bool| {
            let now = began + Duration::from_secs(second);
            followed.add(address, now);
            followed.update(&is_member.then_some(address).into_iter().collect(), now);
            events.try_recv().ok()
        };
        assert_eq!([step(0, false), step(9, false)], [None; 2]);
        assert_eq!([step(10, false), step(60, false)], [Some(MemberEvent::FailedToJoin(address)), None]);
        assert_eq!([step(61, true), step(62, true)], [Some(MemberEvent::Joined(address)), None]);
        assert_eq!([step(63, false), step(64, false)], [Some(MemberEvent::Gone(address)), None]);
        assert_eq!(step(74, false), Some(MemberEvent::FailedToJoin(address)));
    }

    #[cfg(feature = "slow-tests")]
    #[tokio::test(start_paused = true)]
    async fn addresses_that_failed_make_room_for_new_ones() {
        let mut followed = FollowedAddresses::default();
        let address = |port| SocketAddr::from(([10, 0, 0, 1], port));
        let added = (0..5_000).filter(|port| followed.add(address(*port), Instant::now())).count();
        assert_eq!(added, MAX_FOLLOWED_ADDRESSES);
        followed.update(&BTreeSet::new(), Instant::now() + JOIN_TIMEOUT);
        assert!(followed.add(address(9_000), Instant::now()));
    }
}
