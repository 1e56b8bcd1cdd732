//! [`Origins`]: the versions in which the state and the alarm of a saved entity last changed.
//!
//! The stored form of a version has no field for them, so they follow its ancestors, behind a tag. Release 0.1.6 may
//! have copied them into a version of its own, so the tag names the writer for which they hold.

use crate::id::ReplicaId;
use crate::time::Stamp;

/// The author of a version, and the stamp in its lineage.
pub(crate) type VersionId = (ReplicaId, Stamp);

/// The author in the tag.
const NO_REPLICA: ReplicaId = ReplicaId(0);

const THIS_VERSION: VersionId = (NO_REPLICA, Stamp(0));

/// `None` stands for the version itself. That is also right if nothing is known.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Origins {
    pub(crate) state: Option<VersionId>,
    pub(crate) alarm: AlarmOrigin,
    /// They show a deletion even after the entity was created again.
    pub(super) deletions: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum AlarmOrigin {
    /// If it has an alarm, this version has set it. Otherwise it never had one, as far as is known.
    #[default]
    Implied,
    ChangedHere,
    Earlier(VersionId),
}

impl Origins {
    /// Those of a copy of the version `id`, to which these belong.
    pub(crate) fn inherited_from(self, id: VersionId, has_alarm: bool) -> Self {
        let alarm = match self.alarm {
            AlarmOrigin::Implied if !has_alarm => AlarmOrigin::Implied,
            AlarmOrigin::Implied | AlarmOrigin::ChangedHere => AlarmOrigin::Earlier(id),
            earlier @ AlarmOrigin::Earlier(_) => earlier,
        };
        Self { state: self.state.or(Some(id)), alarm, ..self }
    }

    /// Makes the later of both origins that of the state.
    pub(super) fn count_alarm_as_state(&mut self) {
        self.state = match self.alarm {
            AlarmOrigin::Earlier(set) => self.state.map(|changed| if set.1 > changed.1 { set } else { changed }),
            AlarmOrigin::Implied | AlarmOrigin::ChangedHere => None,
        };
    }

    pub(super) fn append_to(self, ancestors: &mut Vec<VersionId>, writer: Stamp) {
        ancestors.extend([(NO_REPLICA, writer), self.state.unwrap_or(THIS_VERSION)]);
        match self.alarm {
            AlarmOrigin::Implied => {}
            AlarmOrigin::ChangedHere => ancestors.push(THIS_VERSION),
            AlarmOrigin::Earlier(id) => ancestors.push(id),
        }
        if self.deletions > 0 {
            ancestors.push((NO_REPLICA, Stamp(self.deletions)));
        }
    }

    /// Leaves only true ancestors.
    pub(super) fn take_from(ancestors: &mut Vec<VersionId>, writer: Option<Stamp>) -> Self {
        let Some(tag) = ancestors.iter().position(|(author, _)| *author == NO_REPLICA) else { return Self::default() };
        let mut entries = ancestors.drain(tag..);
        if entries.next().map(|(_, stamp)| stamp) != writer {
            return Self::default();
        }
        let state = entries.next().filter(|id| *id != THIS_VERSION);
        let mut origins = Self { state, ..Self::default() };
        for entry in entries {
            match entry {
                THIS_VERSION => origins.alarm = AlarmOrigin::ChangedHere,
                (NO_REPLICA, Stamp(count)) => origins.deletions = count,
                id => origins.alarm = AlarmOrigin::Earlier(id),
            }
        }
        origins
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_hold_only_for_the_writer_that_has_noted_them() {
        let ancestor = (ReplicaId(7), Stamp(9));
        let origins = Origins { state: Some((ReplicaId(7), Stamp(3))), alarm: AlarmOrigin::ChangedHere, deletions: 2 };
        for (writer, expected) in
            [(Some(Stamp(1)), origins), (Some(Stamp(2)), Origins::default()), (None, Origins::default())]
        {
            let mut ancestors = vec![ancestor];
            origins.append_to(&mut ancestors, Stamp(1));
            assert_eq!((Origins::take_from(&mut ancestors, writer), ancestors), (expected, vec![ancestor]));
        }
    }
}
