//! A key of the cluster, and its id.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use base64ct::{Base64, Encoding};
use rand::TryRng;
use rand::rngs::SysRng;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use zeroize::Zeroizing;

use super::crypto::{DerivedKey, HkdfRootKey};

/// Maximum number of keys of a node.
pub(super) const MAX_CLUSTER_KEYS: usize = 4;

/// A cluster key: a secret of 32 random bytes that all nodes of a cluster share. Parses from base64, as printed by
/// `openssl rand -base64 32`.
///
/// `Debug`, `Display` and `Serialize` output only the key's [id](Self::id). So a serialized configuration contains no
/// secret, and fails to deserialize. The key's bytes are zeroed when the last clone is dropped, but state that the
/// cryptographic libraries derive from them is not.
///
/// # Examples
///
/// ```
/// use unisono::security::Key;
///
/// let key = Key::generate()?;
/// assert_eq!(key.expose_base64().parse(), Ok(key.clone()));
/// assert_eq!(format!("{key:?}"), format!("key {}", key.id()));
/// assert!("correct horse battery staple".parse::<Key>().is_err());
/// # Ok::<(), unisono::error::KeyError>(())
/// ```
#[derive(Clone)]
pub struct Key(Arc<KeyMaterial>);

struct KeyMaterial {
    id: KeyId,
    bytes: Zeroizing<[u8; 32]>,
    root: HkdfRootKey,
}

/// The non-secret identifier of a [`Key`]: eight hexadecimal digits derived from the key, identical on all nodes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyId(pub(super) [u8; 4]);

/// The error returned for an invalid cluster key, key id or key list. The message never contains a key.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum KeyError {
    /// The string is not 32 bytes in base64.
    #[error(
        "a cluster key must be 32 random bytes in base64, not a passphrase; generate one with \
         `openssl rand -base64 32`"
    )]
    Format,
    /// The key does not look random: its bytes are printable text, or have few distinct values.
    #[error("the bytes of this cluster key are not random; generate a key with `openssl rand -base64 32`")]
    NotRandom,
    /// The string is not a [`KeyId`], which has eight hexadecimal digits.
    #[error("a key id must be eight hexadecimal digits, as in 0a1b2c3d")]
    IdFormat,
    /// The key list is empty.
    #[error("the key list is empty; provide at least one cluster key")]
    Empty,
    /// The key list has this many keys, but at most four are allowed.
    #[error("{0} cluster keys are too many; keep at most {MAX_CLUSTER_KEYS}")]
    TooMany(usize),
    /// Two keys in the list have this id.
    #[error("two keys have the id {0}; list each key once, and replace one of them if they differ")]
    SameId(KeyId),
    /// The operating system's random number generator failed, with this message.
    #[error("the operating system's random number generator failed: {0}; check that this process is allowed to use it")]
    Entropy(String),
    /// The crate was built without the `encryption` feature.
    #[error("support for cluster keys is not compiled in; build unisono with the feature `encryption`")]
    NotBuiltIn,
    /// The node has a key, although its mode is [`Mode::Off`](super::Mode::Off).
    #[error("the security mode `off` allows no cluster key; set the mode to `prefer` or `require`, or remove the key")]
    ModeOff,
}

impl Key {
    /// Generates a new key with the operating system's random number generator.
    ///
    /// # Errors
    ///
    /// Returns [`KeyError::Entropy`] if the generator fails, and [`KeyError::NotBuiltIn`] without the `encryption`
    /// feature.
    pub fn generate() -> Result<Self, KeyError> {
        let mut bytes = Zeroizing::new([0; 32]);
        SysRng.try_fill_bytes(&mut *bytes).map_err(|error| KeyError::Entropy(error.to_string()))?;
        Self::from_bytes(&bytes)
    }

    /// Creates a key from 32 random bytes.
    ///
    /// # Errors
    ///
    /// Returns [`KeyError::NotRandom`] if the bytes do not look random, which affects fewer than one in 10¹³ truly
    /// random keys. Returns [`KeyError::NotBuiltIn`] without the `encryption` feature.
    pub fn from_bytes(bytes: &[u8; 32]) -> Result<Self, KeyError> {
        let is_text = bytes.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace());
        let different = (0..bytes.len()).filter(|at| !bytes[..*at].contains(&bytes[*at])).count();
        if is_text || different < 12 {
            return Err(KeyError::NotRandom);
        }
        let root = HkdfRootKey::new(bytes).ok_or(KeyError::NotBuiltIn)?;
        let [a, b, c, d, ..] = *root.expand(&[b"key id\0"]).bytes();
        Ok(Self(Arc::new(KeyMaterial { id: KeyId([a, b, c, d]), bytes: Zeroizing::new(*bytes), root })))
    }

    /// Returns the key's non-secret id, which identifies the key in events and errors.
    pub fn id(&self) -> KeyId {
        self.0.id
    }

    /// Returns the secret key in base64, for storing in a key file or a secret store. Do not log the result.
    pub fn expose_base64(&self) -> String {
        Base64::encode_string(&*self.0.bytes)
    }

    /// Derives the secret for one purpose in one cluster. The fields of each label have fixed lengths.
    pub(super) fn derive(&self, label: &str, cluster: &str, [first, second]: [&[u8]; 2]) -> DerivedKey {
        let length = u8::try_from(cluster.len()).unwrap_or(u8::MAX);
        self.0.root.expand(&[label.as_bytes(), &[0, length], cluster.as_bytes(), first, second])
    }
}

/// Compares without stopping at the first difference, so that the time does not show where that is.
pub(super) fn constant_time_eq(one: &[u8; 32], other: &[u8; 32]) -> bool {
    one.iter().zip(other).fold(0, |differs, (one, other)| std::hint::black_box(differs | (one ^ other))) == 0
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        constant_time_eq(&self.0.bytes, &other.0.bytes)
    }
}

impl Eq for Key {}

impl FromStr for Key {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<Self, KeyError> {
        let mut bytes = Zeroizing::new([0; 32]);
        match Base64::decode(text.trim(), &mut *bytes).map(<[u8]>::len) {
            Ok(32) => Self::from_bytes(&bytes),
            _ => Err(KeyError::Format),
        }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "key {}", self.id())
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for Key {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Key {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Zeroizing::new(String::deserialize(deserializer)?).parse().map_err(serde::de::Error::custom)
    }
}

impl KeyId {
    /// The ids in these bytes.
    pub(super) fn parse_list(bytes: &[u8]) -> impl Iterator<Item = Self> + Clone {
        bytes.as_chunks().0.iter().copied().map(Self)
    }

    /// Names some keys in a sentence.
    pub(crate) fn format_list(ids: &[Self]) -> String {
        let list = ids.iter().map(Self::to_string).collect::<Vec<_>>().join(", ");
        match ids {
            [] => "no key".to_owned(),
            [_] => format!("key {list}"),
            _ => format!("keys {list}"),
        }
    }
}

impl FromStr for KeyId {
    type Err = KeyError;

    fn from_str(text: &str) -> Result<Self, KeyError> {
        let is_hexadecimal = text.len() == 8 && text.bytes().all(|digit| digit.is_ascii_hexdigit());
        let number = u32::from_str_radix(text, 16).ok().filter(|_| is_hexadecimal);
        number.map(|number| Self(number.to_be_bytes())).ok_or(KeyError::IdFormat)
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", u32::from_be_bytes(self.0))
    }
}

impl fmt::Debug for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Serialize for KeyId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for KeyId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}
