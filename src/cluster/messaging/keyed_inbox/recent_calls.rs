//! [`RecentCalls`]: how many messages a receiver has taken in the last minute, without a timer.

use std::time::Duration;

/// The counts of the present minute and of the one before. Times are the age of the shard.
#[derive(Clone, Copy, Default)]
pub(super) struct RecentCalls {
    minute: u32,
    present: u32,
    previous: u32,
}

impl RecentCalls {
    pub(super) fn add(&mut self, now: Duration) {
        *self = self.as_of(now);
        self.present = self.present.saturating_add(1);
    }

    /// An estimate: the calls of the previous minute count as evenly spread.
    pub(super) fn in_last_minute(self, now: Duration) -> u32 {
        let Self { present, previous, .. } = self.as_of(now);
        let overlap = u64::from(previous) * (60 - now.as_secs() % 60) / 60;
        present.saturating_add(u32::try_from(overlap).unwrap_or(u32::MAX))
    }

    fn as_of(self, now: Duration) -> Self {
        let minute = u32::try_from(now.as_secs() / 60).unwrap_or(u32::MAX);
        match minute.saturating_sub(self.minute) {
            0 => self,
            1 => Self { minute, present: 0, previous: self.present },
            _ => Self { minute, present: 0, previous: 0 },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_steady_rate_reads_as_itself_and_fades_after_its_end() {
        let mut calls = RecentCalls::default();
        for second in 0..200 {
            calls.add(Duration::from_secs(second));
        }
        assert_eq!(
            [200, 270, 300, 9_000].map(|second| calls.in_last_minute(Duration::from_secs(second))),
            [60, 10, 0, 0]
        );
    }
}
