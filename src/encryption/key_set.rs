//! The keys that a node holds at one time, and whether it also speaks without a key.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::key::{Key, KeyError, KeyId, MAX_CLUSTER_KEYS};

/// The encryption mode: whether a node with a cluster key also communicates with nodes that have none.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
#[doc(alias = "EncryptionMode")]
pub enum Mode {
    /// All traffic is encrypted and authenticated. Unencrypted traffic is rejected.
    #[default]
    Require,
    /// Traffic with nodes that share a key is encrypted, and all other traffic is unencrypted. **This mode does not
    /// keep any process out.** Use it as the intermediate step when you enable encryption on a running cluster.
    Prefer,
    /// The node has no key, and all traffic is unencrypted. **Any process that reaches the node has full access to the
    /// cluster.** This mode states that the network is trusted: without it, a node outside loopback needs a key.
    /// Adding a key at run time changes the mode to `Require`.
    Off,
}

/// How the traffic with a member is protected.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Protection {
    /// Traffic with the member is encrypted and authenticated. This node encrypts with the key that has this id.
    #[doc(alias = "Encrypted")]
    Sealed(KeyId),
    /// Traffic with the member is neither encrypted nor authenticated.
    Plain,
    /// No traffic is exchanged with the member: a key is required, and the member is not known to share one with this
    /// node.
    NoCommonKey,
}

/// Up to four keys in order of preference, for one cluster. Cheap to clone.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct KeySet {
    cluster: Arc<str>,
    keys: Arc<[Key]>,
    mode: Mode,
}

impl KeySet {
    /// A set without keys: all traffic is plain.
    pub fn empty(cluster: &str) -> Self {
        Self { cluster: cluster.into(), ..Self::default() }
    }

    /// The same set with other keys, at least one. They end the mode `Off`.
    pub fn with_keys(&self, keys: Vec<Key>) -> Result<Self, KeyError> {
        match keys.len() {
            0 => return Err(KeyError::Empty),
            1..=MAX_CLUSTER_KEYS => {}
            count => return Err(KeyError::TooMany(count)),
        }
        let mode = if self.mode == Mode::Off { Mode::Require } else { self.mode };
        match (1..keys.len()).find(|at| keys[..*at].iter().any(|key| key.id() == keys[*at].id())) {
            Some(at) => Err(KeyError::SameId(keys[at].id())),
            None => Ok(Self { keys: keys.into(), mode, ..self.clone() }),
        }
    }

    /// The same set in another mode.
    #[must_use]
    pub fn with_mode(&self, mode: Mode) -> Self {
        Self { mode, ..self.clone() }
    }

    /// The same keys for another cluster.
    #[must_use]
    pub fn with_cluster(&self, cluster: &str) -> Self {
        Self { cluster: cluster.into(), ..self.clone() }
    }

    /// Parses keys that are separated by commas or white space, at least one. `#` begins a comment.
    pub fn parse(text: &str) -> Result<Vec<Key>, KeyError> {
        let lines = text.trim_start_matches('\u{feff}').lines().filter_map(|line| line.split('#').next());
        let words = lines.flat_map(|line| line.split(',')).flat_map(str::split_whitespace);
        let keys = words.map(str::parse).collect::<Result<_, _>>()?;
        Self::default().with_keys(keys).map(|checked| checked.keys.to_vec())
    }

    /// The keys, the most preferred one first.
    pub fn keys(&self) -> &[Key] {
        &self.keys
    }

    /// Their ids.
    pub fn ids(&self) -> Vec<KeyId> {
        self.keys.iter().map(Key::id).collect()
    }

    /// The mode. It has no effect without keys.
    pub fn mode(&self) -> Mode {
        self.mode
    }

    /// Whether there is no key.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Whether plain traffic is sent and accepted.
    pub fn allows_plain(&self) -> bool {
        self.is_empty() || self.mode == Mode::Prefer
    }

    /// How datagrams to a node with these keys are protected. A node that has shown a key never gets plain ones.
    pub fn protection(&self, theirs: &[KeyId]) -> Protection {
        match self.preferred_common_key(theirs.iter().copied()) {
            Some(key) => Protection::Sealed(key.id()),
            None if self.allows_plain() && theirs.is_empty() => Protection::Plain,
            None => Protection::NoCommonKey,
        }
    }

    /// Whether a stream with a node that has this set can be sealed.
    pub fn seals_with(&self, other: &Self) -> bool {
        self.cluster == other.cluster && self.keys.iter().any(|key| other.keys.contains(key))
    }

    /// The most preferred key among these.
    pub(super) fn preferred_common_key(&self, theirs: impl Iterator<Item = KeyId> + Clone) -> Option<&Key> {
        self.keys.iter().find(|key| theirs.clone().any(|id| id == key.id()))
    }

    pub(crate) fn cluster_name(&self) -> &str {
        &self.cluster
    }
}
