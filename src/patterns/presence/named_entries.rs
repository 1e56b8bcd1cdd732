//! [`NamedEntries`]: the entries of this node that have names as soon as all members read them.
//!
//! An entry outlasts an update of the other nodes. If it stayed by position, the next update, which changes its fields,
//! could not read it. So this node keeps both encodings, and writes its entries again when the right one changes.

use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::store::MAX_VALUE;
use crate::values::codec::message::MessageEncoding;
use crate::values::{RowError, ValueUsage};

/// A value in both encodings.
pub(super) struct NamedValue {
    by_name: Vec<u8>,
    /// `None` if the value needs names.
    by_position: Option<Vec<u8>>,
}

pub(super) struct NamedEntry {
    /// The place of its table.
    pub(super) table: usize,
    pub(super) name: Box<[u8]>,
    pub(super) value: NamedValue,
}

/// It is locked while one of the entries is written or removed.
pub(super) struct NamedEntries {
    /// Whether the rows have names now.
    pub(super) all_take_names: bool,
    pub(super) by_number: BTreeMap<u64, NamedEntry>,
}

impl NamedValue {
    pub(super) fn encode<V: Serialize + DeserializeOwned>(value: &V) -> Result<Self, RowError> {
        let by_name = MessageEncoding::Names
            .encode(value, ValueUsage::DecodedMessage)
            .map_err(|why| RowError::Encode { what: "value", why })?;
        if by_name.len() > MAX_VALUE {
            return Err(RowError::ValueTooLong { bytes: by_name.len() });
        }
        let by_position = MessageEncoding::Positions
            .encode(value, ValueUsage::DecodedMessage)
            .ok()
            .filter(|bytes| bytes.len() <= MAX_VALUE);
        Ok(Self { by_name: by_name.to_vec(), by_position: by_position.map(|bytes| bytes.to_vec()) })
    }

    pub(super) fn bytes(&self, all_take_names: bool) -> &[u8] {
        match &self.by_position {
            Some(by_position) if !all_take_names => by_position,
            _ => &self.by_name,
        }
    }
}
