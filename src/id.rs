//! Identities: the stable name of a node, and the id of one of its processes.
//!
//! A [`NodeId`] is what people configure and read in logs; it survives restarts. A [`ReplicaId`] is drawn anew each
//! time a process starts, is never stored and never reused. Every dot of the replicated map contains one. A replica
//! that lost its memory must not continue under its former id: it would draw dots that others have already seen, and
//! they would drop its writes as known.

use std::fmt;
use std::sync::Arc;

use serde::de::Visitor;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// The stable name of a node: 1 to 64 bytes of printable text without spaces.
///
/// Only one live process holds a name at a time: the one that joined first. Another process can take over the name only
/// with evidence that the holder is gone: the holder has left or is Down, another process listens at its address, or it
/// responded over neither UDP nor TCP within 500 ms. Otherwise the new process is rejected with
/// [`WaitError::NameTaken`](crate::error::WaitError::NameTaken). The hosts' clocks play no part in this decision.
///
/// # Examples
///
/// ```
/// use unisono::NodeId;
///
/// let larry = NodeId::new("larry")?;
/// assert_eq!(larry.as_str(), "larry");
/// assert!(NodeId::new("").is_err());
/// # Ok::<(), unisono::error::NodeIdError>(())
/// ```
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(Arc<str>);

/// The error returned when a string is not a valid [`NodeId`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum NodeIdError {
    /// The node name is empty.
    #[error("the node name is empty; use a name of 1 to {} bytes", NodeId::MAX_BYTES)]
    Empty,
    /// The node name is longer than [`NodeId::MAX_BYTES`].
    #[error("the node name is {bytes} bytes long; shorten it to at most {} bytes", NodeId::MAX_BYTES)]
    TooLong {
        /// The length of the name, in bytes.
        bytes: usize,
    },
    /// The node name contains whitespace or a control character.
    #[error("the node name {name:?} contains a space or a control character; use printable characters only")]
    NotPrintable {
        /// The invalid name.
        name: String,
    },
}

impl NodeId {
    /// The maximum length of a node name, in UTF-8 bytes.
    pub const MAX_BYTES: usize = 64;

    /// Validates `name`, and creates a node name from it.
    ///
    /// # Errors
    ///
    /// Returns a [`NodeIdError`] if `name` is empty, is longer than 64 bytes, or contains whitespace or a control
    /// character.
    pub fn new(name: impl AsRef<str>) -> Result<Self, NodeIdError> {
        let name = name.as_ref();
        if name.is_empty() {
            return Err(NodeIdError::Empty);
        }
        if name.len() > Self::MAX_BYTES {
            return Err(NodeIdError::TooLong { bytes: name.len() });
        }
        let plain = name.bytes().all(|byte| byte.is_ascii_graphic());
        if !plain && name.chars().any(|c| c.is_whitespace() || c.is_control()) {
            return Err(NodeIdError::NotPrintable { name: name.to_owned() });
        }
        Ok(Self(name.into()))
    }

    /// Returns the node name as a string slice.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl AsRef<str> for NodeId {
    fn as_ref(&self) -> &str {
        self.as_str()
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&*self.0, f)
    }
}

impl Serialize for NodeId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for NodeId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer
            .deserialize_str(ValidatingStrVisitor { what: "the name of a node", check: |name: &str| Self::new(name) })
    }
}

/// Checks a text in place while it is decoded. Every datagram contains some, so copying
/// each text first would be wasteful.
pub(crate) struct ValidatingStrVisitor<F> {
    pub(crate) what: &'static str,
    pub(crate) check: F,
}

impl<T, E: fmt::Display, F: FnOnce(&str) -> Result<T, E>> Visitor<'_> for ValidatingStrVisitor<F> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.what)
    }

    fn visit_str<E2: serde::de::Error>(self, text: &str) -> Result<T, E2> {
        (self.check)(text).map_err(E2::custom)
    }
}

impl TryFrom<String> for NodeId {
    type Error = NodeIdError;

    fn try_from(name: String) -> Result<Self, Self::Error> {
        Self::new(name)
    }
}

impl From<NodeId> for String {
    fn from(id: NodeId) -> Self {
        id.as_str().to_owned()
    }
}

impl std::str::FromStr for NodeId {
    type Err = NodeIdError;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Self::new(name)
    }
}

/// The identifier of one run of a node. Each start generates a new random replica id, which is never restored from disk
/// or reused.
///
/// `Display` and human-readable formats such as JSON write the id as 16 hexadecimal digits, because JSON parsers often
/// read numbers as floating point, and would round it.
///
/// # Examples
///
/// ```
/// use unisono::ReplicaId;
///
/// assert_eq!(ReplicaId(0xbeef).to_string(), "000000000000beef");
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReplicaId(#[serde(with = "word")] pub u64);

impl ReplicaId {
    /// Begins the id of a non-voter. An admission has a fixed layout, so nothing else arrives together with it through
    /// all releases. No voter with a data directory has ever drawn this prefix.
    const NON_VOTER_PREFIX: u64 = 0x7ff0 << 48;
    /// 52 bits stay random.
    const PREFIX_MASK: u64 = 0xfff0 << 48;

    /// Makes a random id say whether its node votes.
    pub(crate) fn marked(self, is_non_voting: bool) -> Self {
        if is_non_voting {
            Self((self.0 & !Self::PREFIX_MASK) | Self::NON_VOTER_PREFIX)
        } else if self.has_non_voter_prefix() {
            Self(self.0 | Self::PREFIX_MASK)
        } else {
            self
        }
    }

    pub(crate) fn has_non_voter_prefix(self) -> bool {
        self.0 & Self::PREFIX_MASK == Self::NON_VOTER_PREFIX
    }
}

impl fmt::Display for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl fmt::Debug for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "r{:x}", self.0)
    }
}

/// Serializes 64 bits as hexadecimal digits in human-readable formats, and as a number in all others.
pub(crate) mod word {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(crate) fn serialize<S: Serializer>(word: &u64, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            serializer.collect_str(&format_args!("{word:016x}"))
        } else {
            word.serialize(serializer)
        }
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
        if deserializer.is_human_readable() {
            let text = String::deserialize(deserializer)?;
            u64::from_str_radix(&text, 16).map_err(serde::de::Error::custom)
        } else {
            u64::deserialize(deserializer)
        }
    }
}

/// Stands for a set of members: equal sets have equal ids, whatever the order. Stored rows have it, so the hash must
/// not change.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct MemberSetId(u64);

impl MemberSetId {
    /// The id of this set with one more member.
    #[must_use]
    pub(crate) fn with(self, member: ReplicaId) -> Self {
        self.with_named(&member.0.to_be_bytes())
    }

    /// The id of a roster without members. It is not that of an empty view, so a roster never equals a view.
    pub(crate) fn empty_roster() -> Self {
        Self::default().with_named(b"")
    }

    /// Whether this is a view or a roster with only this member.
    pub(crate) fn has_only(self, member: ReplicaId) -> bool {
        self == Self::default().with(member) || self == Self::empty_roster().with(member)
    }

    /// As [`with`](Self::with), for what has no replica id.
    #[must_use]
    pub(crate) fn with_named(self, name: &[u8]) -> Self {
        Self(self.0.wrapping_add(xxhash_rust::xxh3::xxh3_64(name)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replica_ids_survive_json_readers_that_use_floating_point() {
        let larry = ReplicaId(u64::MAX - 1);
        let text = serde_json::to_string(&larry).unwrap();
        assert_eq!(text, format!("\"{larry}\""));
        assert_eq!(serde_json::from_str::<ReplicaId>(&text).unwrap(), larry);
        assert!(serde_json::from_str::<ReplicaId>("\"moe\"").is_err());
        // On the wire they are plain numbers.
        assert_eq!(postcard::to_stdvec(&larry).unwrap(), postcard::to_stdvec(&(u64::MAX - 1)).unwrap());
        assert_eq!(postcard::from_bytes::<ReplicaId>(&postcard::to_stdvec(&larry).unwrap()).unwrap(), larry);
    }

    #[test]
    fn names_are_checked_also_when_they_are_decoded() {
        assert_eq!(NodeId::new(""), Err(NodeIdError::Empty));
        assert!(matches!(NodeId::new("a b"), Err(NodeIdError::NotPrintable { .. })));
        assert_eq!(NodeId::new("x".repeat(65)), Err(NodeIdError::TooLong { bytes: 65 }));
        let bytes = postcard::to_stdvec("a b").unwrap();
        assert!(postcard::from_bytes::<NodeId>(&bytes).is_err());
        let larry = NodeId::new("larry").unwrap();
        let bytes = postcard::to_stdvec(&larry).unwrap();
        assert_eq!(postcard::from_bytes::<NodeId>(&bytes).unwrap(), larry);
    }
}
