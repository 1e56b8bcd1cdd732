//! A fingerprint of 128 bits for everything that role assignment reads.

use std::fmt;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::Xxh3;

/// A hash of everything that role assignment reads. Nodes with equal fingerprints compute equal assignments.
///
/// It takes 16 bytes on the wire. xxh3 guards against accidents, not against a member that wants to deceive; such a
/// member could report any fingerprint anyway.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "[u8; 16]", into = "[u8; 16]")]
pub struct Fingerprint(pub u128);

impl From<[u8; 16]> for Fingerprint {
    fn from(bytes: [u8; 16]) -> Self {
        Self(u128::from_be_bytes(bytes))
    }
}

impl From<Fingerprint> for [u8; 16] {
    fn from(fingerprint: Fingerprint) -> Self {
        fingerprint.0.to_be_bytes()
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Builds a [`Fingerprint`] from sections of byte strings, in the order given.
///
/// Every piece is hashed with a tag and its length. So `"ab", "c"` and `"a", "bc"` differ, and so do an
/// empty section and a missing one.
///
/// ```
/// # #[cfg(feature = "internals")] {
/// use unisono::internal::agreement::FingerprintBuilder;
///
/// let mut builder = FingerprintBuilder::new();
/// builder.begin_section("view").add_bytes(b"larry").add_bytes(b"gary");
/// let fingerprint = builder.finish();
/// assert_eq!(fingerprint.to_string().len(), 32);
/// # }
/// ```
#[derive(Clone)]
pub struct FingerprintBuilder {
    hash: Xxh3,
}

impl FingerprintBuilder {
    const SECTION_TAG: u8 = 0;
    const BYTES_TAG: u8 = 1;

    /// Starts without any section.
    pub fn new() -> Self {
        Self { hash: Xxh3::new() }
    }

    /// Starts a section.
    pub fn begin_section(&mut self, name: impl AsRef<[u8]>) -> &mut Self {
        self.hash_tagged(Self::SECTION_TAG, name.as_ref())
    }

    /// Adds a byte string to the section.
    pub fn add_bytes(&mut self, bytes: &[u8]) -> &mut Self {
        self.hash_tagged(Self::BYTES_TAG, bytes)
    }

    /// The fingerprint of all that was added.
    pub fn finish(&self) -> Fingerprint {
        Fingerprint(self.hash.digest128())
    }

    fn hash_tagged(&mut self, tag: u8, bytes: &[u8]) -> &mut Self {
        let mut head = [tag; 9];
        head[1..].copy_from_slice(&(bytes.len() as u64).to_be_bytes());
        self.hash.update(&head);
        self.hash.update(bytes);
        self
    }
}

impl Default for FingerprintBuilder {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for FingerprintBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("FingerprintBuilder").field(&self.finish()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fingerprint_of(sections: &[(&str, &[&str])]) -> Fingerprint {
        let mut builder = FingerprintBuilder::new();
        for (name, pieces) in sections {
            builder.begin_section(name);
            for piece in *pieces {
                builder.add_bytes(piece.as_bytes());
            }
        }
        builder.finish()
    }

    /// Members of different releases compare fingerprints, so the encoding must not change. The first value is the
    /// published XXH3-128 of an empty input.
    #[test]
    fn golden_vectors() {
        assert_eq!(fingerprint_of(&[]).to_string(), "99aa06d3014798d86001c324468d497f");
        assert_eq!(
            fingerprint_of(&[("view", &["larry", "sally"]), ("roles", &[])]).to_string(),
            "62a2aa648fbad06146b434554fd6f7c7"
        );
    }

    #[test]
    fn pieces_and_sections_stay_distinct() {
        let all = [
            fingerprint_of(&[("view", &["ab", "c"])]),
            fingerprint_of(&[("view", &["a", "bc"])]),
            fingerprint_of(&[("view", &["abc"])]),
            fingerprint_of(&[("view", &["abc", ""])]),
            fingerprint_of(&[("view", &["abc"]), ("roles", &[])]),
            fingerprint_of(&[("view", &["abc", "roles"])]),
            fingerprint_of(&[("view", &[]), ("abc", &[])]),
            fingerprint_of(&[("roles", &[]), ("view", &["abc"])]),
            fingerprint_of(&[("view", &["abc\u{1}def"])]),
            fingerprint_of(&[("view", &["abc", "def"])]),
        ];
        let distinct: std::collections::BTreeSet<_> = all.iter().collect();
        assert_eq!(distinct.len(), all.len());
    }

    #[test]
    fn a_fingerprint_takes_sixteen_bytes() {
        let fingerprint = fingerprint_of(&[("view", &["larry"])]);
        let bytes = postcard::to_stdvec(&fingerprint).unwrap();
        assert_eq!(bytes.len(), 16);
        assert_eq!(postcard::from_bytes::<Fingerprint>(&bytes).unwrap(), fingerprint);
    }
}
