//! Resolves a conflict between two live processes that are configured with the same address.
//!
//! Moving past another process means taking a `boot` later than its `boot`. A process whose clock is behind its
//! predecessor's does so once. Members may remember different predecessors, and the process moves past each of them.
//! Two live processes at one address would never stop. So a process that has moved past the same one three times within
//! ten seconds does not do so again for a minute.

use std::time::Duration;

use crate::id::ReplicaId;
use crate::membership::Identity;
use crate::time::Instant;

/// Maximum number of moves past one process within [`WINDOW`]. More are a conflict.
const MOST: usize = 3;

/// The same limit for all processes together. More predecessors than this can only be forged.
const MOST_IN_ALL: usize = 32;

/// See [`MOST`].
const WINDOW: Duration = Duration::from_secs(10);

/// How long the other process may keep the address.
const QUIET: Duration = Duration::from_secs(60);

/// The state of a conflict about this node's address.
#[derive(Debug, Default)]
pub(super) struct AddressConflict {
    /// The recent moves of this node: when, and past which process.
    moves: Vec<(Instant, ReplicaId)>,
    rival: Option<Identity>,
    /// Until when this node gives way.
    quiet_until: Option<Instant>,
}

/// What to do about a process that is ahead of this node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Resolution {
    /// Move past it.
    Move,
    /// Leave it the address, and report that.
    GiveWay,
    /// It was reported already.
    Nothing,
}

impl AddressConflict {
    /// Another process at this node's address is ahead.
    pub(super) fn answer(&mut self, now: Instant, rival: &Identity) -> Resolution {
        if self.quiet_until.is_some_and(|until| now < until) {
            return Resolution::Nothing;
        }
        self.quiet_until = None;
        self.moves.retain(|(at, _)| now.since(*at) < WINDOW);
        self.rival = Some(rival.clone());
        if self.moves_past(rival) < MOST && self.moves.len() < MOST_IN_ALL {
            self.moves.push((now, rival.replica));
            return Resolution::Move;
        }
        self.moves.clear();
        self.quiet_until = Some(now + QUIET);
        Resolution::GiveWay
    }

    /// The process that fell silent after this node had moved past it [`MOST`] times: this node keeps the address.
    pub(super) fn outlasted(&mut self, now: Instant) -> Option<Identity> {
        let is_over = self.moves.last().is_some_and(|(last, _)| now.since(*last) >= WINDOW);
        if !is_over || self.rival.as_ref().is_none_or(|rival| self.moves_past(rival) < MOST) {
            return None;
        }
        self.moves.clear();
        self.rival.take()
    }

    fn moves_past(&self, rival: &Identity) -> usize {
        self.moves.iter().filter(|(_, replica)| *replica == rival.replica).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn identity(number: usize) -> Identity {
        let at = Identity::placeholder(([127, 0, 0, 1], 1).into());
        Identity { replica: ReplicaId(number as u64), ..at }
    }

    #[test]
    fn only_a_persistent_rival_gets_the_address() {
        let mut address_conflict = AddressConflict::default();
        for predecessor in 1..=MOST + 2 {
            assert_eq!(address_conflict.answer(Instant::ZERO, &identity(predecessor)), Resolution::Move);
        }
        let answers: Vec<Resolution> =
            (0..MOST + 2).map(|_| address_conflict.answer(Instant::ZERO, &identity(100))).collect();
        assert_eq!(answers[..MOST], [Resolution::Move; MOST]);
        assert_eq!(answers[MOST..], [Resolution::GiveWay, Resolution::Nothing]);
    }
}
