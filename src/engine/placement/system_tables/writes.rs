//! The writes of this node to the system tables. Each marks its row as stale. The caller raises the
//! [`PlacementDirtyLevel`](super::PlacementDirtyLevel), since only it knows what the row affects.

use crate::engine::context::Context;
use crate::engine::placement::system_tables::{SystemTable, SystemTables};
use crate::engine::protocol::features::PROTOCOL_FEATURES_ROW_KEY;
use crate::store::{RowKey, encode_owner_row_key};
use crate::wire;

impl SystemTables {
    /// Writes a row that any member may write, or removes it. Returns whether the store took the write: that of a node
    /// which has nearly left does not.
    pub(in crate::engine) fn write_row(
        &mut self,
        cx: &Context,
        table: SystemTable,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> bool {
        let table = self.tables.of(table).clone();
        self.invalidate_row(&table, &RowKey::from(key));
        match value {
            Some(value) => cx.store.put(cx.now, &table, key, value).is_ok(),
            None => cx.store.remove(cx.now, &table, key).is_ok(),
        }
    }

    /// As [`Self::write_row`], for an owner row of this node. Counts a refusal in `own_writes_refused`.
    pub(in crate::engine) fn write_own_row(
        &mut self,
        cx: &mut Context,
        table: SystemTable,
        name: &[u8],
        value: Option<&[u8]>,
    ) -> bool {
        let table = self.tables.of(table).clone();
        self.invalidate_row(&table, &RowKey::from(encode_owner_row_key(cx.own_id, name)));
        let is_taken = match value {
            Some(value) => cx.store.put_own(cx.now, &table, name, value).is_ok(),
            None => cx.store.remove_own(cx.now, &table, name).is_ok(),
        };
        cx.stats.own_writes_refused += u64::from(!is_taken);
        is_taken
    }

    pub(in crate::engine) fn publish_features(&mut self, cx: &mut Context) {
        let value = wire::encode(&cx.config.features);
        self.write_own_row(cx, SystemTable::Members, PROTOCOL_FEATURES_ROW_KEY, Some(&value));
    }
}
