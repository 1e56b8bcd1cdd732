//! Which counters of a sender have arrived: the replay window of RFC 6479.

/// A datagram is refused if one with a counter that is this much higher has arrived before it.
pub(super) const REPLAY_WINDOW_SIZE: u64 = 2_048;

/// One word more than the window has, because whole words are cleared.
const REPLAY_BITMAP_WORDS: u64 = REPLAY_WINDOW_SIZE / 64 + 1;

/// A ring of bits, one for each counter.
#[derive(Clone)]
pub(super) struct ReplayWindow {
    /// No counter up to this one is new.
    floor: u64,
    highest: u64,
    words: [u64; bitmap_word_index(REPLAY_BITMAP_WORDS - 1) + 1],
}

const fn bitmap_word_index(number: u64) -> usize {
    (number % REPLAY_BITMAP_WORDS) as usize
}

impl ReplayWindow {
    /// A window in which only counters above this one are new.
    pub(super) fn starting_above(floor: u64) -> Self {
        Self { floor, highest: floor, words: std::array::from_fn(|_| 0) }
    }

    pub(super) fn highest_seen_counter(&self) -> u64 {
        self.highest
    }

    pub(super) fn is_new(&self, counter: u64) -> bool {
        let is_unseen = || self.words[bitmap_word_index(counter / 64)] & (1 << (counter % 64)) == 0;
        counter > self.highest || (counter > self.floor && self.highest - counter < REPLAY_WINDOW_SIZE && is_unseen())
    }

    /// Marks a new counter. Call this only for an authentic datagram.
    pub(super) fn mark_seen(&mut self, counter: u64) {
        let passed = (counter / 64).saturating_sub(self.highest / 64).min(REPLAY_BITMAP_WORDS);
        (1..=passed).for_each(|step| self.words[bitmap_word_index(self.highest / 64 + step)] = 0);
        self.highest = self.highest.max(counter);
        self.words[bitmap_word_index(counter / 64)] |= 1 << (counter % 64);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[cfg(feature = "slow-tests")]
        #[test]
        fn a_window_accepts_what_a_set_of_all_counters_would(
            floor in prop_oneof![0..100_u64, Just(u64::MAX - 20_000)],
            steps in prop::collection::vec(prop_oneof![-70..70_i64, -2_120..-2_040_i64, -5_000..5_000_i64], 0..300),
        ) {
            let (mut window, mut seen) = (ReplayWindow::starting_above(floor), BTreeSet::from([floor]));
            for step in steps {
                let highest = *seen.last().unwrap();
                let counter = highest.saturating_add_signed(step);
                let is_new = counter > floor && highest.saturating_sub(counter) < REPLAY_WINDOW_SIZE && seen.insert(counter);
                prop_assert_eq!(window.is_new(counter), is_new);
                if is_new {
                    window.mark_seen(counter);
                }
            }
        }
    }
}
