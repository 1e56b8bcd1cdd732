//! Keeps the member list within its bound. Records of Down members are dropped first, and then new records.

use super::Swim;
use crate::membership::{Identity, SwimDatagram};
use crate::wire::MAX_MEMBERS;

/// An upper limit for the records of unknown members in one datagram.
const MAX_NEW_MEMBERS_PER_DATAGRAM: usize = 64;

impl Swim {
    fn is_member_list_nearly_full(&self) -> bool {
        self.members.len() + MAX_NEW_MEMBERS_PER_DATAGRAM > MAX_MEMBERS
    }

    /// If the list is full, forgets the members that have been Down for the longest time, because new members matter
    /// more. A host fills the list if its processes start and stop repeatedly, each at another port.
    pub(super) fn evict_oldest_down_members(&mut self) {
        while self.is_member_list_nearly_full() {
            let Some(timer) = self.runtime.take_oldest_remove_down_timer() else { return };
            self.on_foca_timer(timer);
        }
    }

    /// Removes the updates for which the list has no capacity. Returns whether it has capacity for the sender.
    pub(super) fn drop_updates_over_capacity(&mut self, datagram: &mut SwimDatagram<'_>) -> bool {
        self.evict_oldest_down_members();
        if !self.is_member_list_nearly_full() {
            return true;
        }
        let mut room = MAX_MEMBERS.saturating_sub(self.members.len());
        let (members, own) = (&self.members, self.foca.identity().address);
        let mut fits = |identity: &Identity| {
            let known = identity.address == own || members.by_address(identity.address).is_some();
            let fits = known || room > 0;
            room -= usize::from(fits && !known);
            fits
        };
        let sender_fits = fits(datagram.source());
        self.stats.records_dropped += if sender_fits { datagram.retain_updates(|update| fits(update.id())) } else { 1 };
        sender_fits
    }
}
