//! The row of a kept version: `{"key": …, "state": …}` in MessagePack, whatever these types are.

use bytes::Bytes;
use xxhash_rust::xxh3::Xxh3;

use super::saved::SavedVersion;
use crate::values::codec::encoding::{Encoding, Named};
use crate::values::codec::row_codec::RowError;

/// The key of the entity.
#[derive(Clone, Copy)]
pub(crate) enum KeptKey<'a> {
    WithNames(&'a [u8]),
    /// As in the table of states, from a node that does not know its type. The field is then `encoded_key`.
    ByPosition(&'a [u8]),
}

pub(crate) fn kept_table_name(entity: &str) -> String {
    format!("entity:{entity}/kept")
}

impl KeptKey<'_> {
    /// The bytes of its rows up to the state.
    pub(crate) fn row_start(self) -> Result<Vec<u8>, RowError> {
        Ok(match self {
            Self::WithNames(key) => [b"\x82\xa3key", key, b"\xa5state"].concat(),
            Self::ByPosition(key) => {
                [b"\x82\xabencoded_key", &*Named::bytes(&Bytes::copy_from_slice(key), false)?, b"\xa5state"].concat()
            }
        })
    }

    /// The id and the row of a version. The same key and version have the same id on all nodes.
    pub(crate) fn row(self, version: &SavedVersion) -> Result<(String, Vec<u8>), RowError> {
        const NIL: &[u8] = b"\xc0";
        let (Self::WithNames(key) | Self::ByPosition(key)) = self;
        let mut id = Xxh3::new();
        id.update(key);
        id.update(&version.encode()?);
        let row = [&self.row_start()?, version.state.as_deref().unwrap_or(NIL)].concat();
        Ok((format!("{:016x}", id.digest()), row))
    }
}
