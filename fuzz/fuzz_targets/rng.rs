//! A source of choices that reads bytes in place of random numbers. It has the interface of
//! `testkit::Rng`. Each small choice takes one byte, so a changed byte changes one choice. Unique values, such as ids,
//! do not come from the bytes. After the last byte the numbers are pseudorandom, so that the cluster can heal.

use unisono::internal::testkit;

/// A stream of choices.
pub(crate) struct Rng {
    bytes: Vec<u8>,
    at: usize,
    fallback: testkit::Rng,
}

impl Rng {
    pub(crate) fn from_bytes(bytes: &[u8]) -> Self {
        // `testkit::Rng::new` makes the state 0x5ca1_ab1e of this seed. The inputs of the corpus rely on that state.
        let seed = 0x5ca1_ab1e_u64.wrapping_sub(0x9e37_79b9_7f4a_7c15) ^ 0x5ca1_ab1e;
        Self { bytes: bytes.to_vec(), at: 0, fallback: testkit::Rng::new(seed) }
    }

    pub(crate) fn is_exhausted(&self) -> bool {
        self.at >= self.bytes.len()
    }

    /// Never returns the same number twice.
    pub(crate) fn next(&mut self) -> u64 {
        self.fallback.next()
    }

    /// A number below `bound`, which is not 0.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        match bound {
            1 => 0,
            2..=256 => self.byte() % bound,
            _ => (self.byte() << 8 | self.byte()) % bound,
        }
    }

    /// A number from `low` to `high`, both included.
    pub(crate) fn between(&mut self, low: usize, high: usize) -> usize {
        low + self.below(high - low + 1)
    }

    /// Returns true in `percent` of a hundred cases.
    pub(crate) fn percent(&mut self, percent: usize) -> bool {
        percent > 0 && self.below(100) < percent
    }

    pub(crate) fn pick<'a, T>(&mut self, of: &'a [T]) -> &'a T {
        &of[self.below(of.len())]
    }

    fn byte(&mut self) -> usize {
        match self.bytes.get(self.at) {
            Some(&byte) => {
                self.at += 1;
                byte.into()
            }
            None => usize::from(self.next().to_le_bytes()[0]),
        }
    }
}
