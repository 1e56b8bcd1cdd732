//! [`WriteTracker`]: notes what a server writes through its handle of a table.

use std::sync::Mutex;

use crate::cluster::pause_gate::WriteFence;
use crate::engine::AwaitedWrites;
use crate::store::StoreTransaction;
use crate::util::sync::IgnorePoison as _;

/// What all clones of a server's handle share.
#[derive(Debug, Default)]
pub(crate) struct WriteTracker {
    /// Set if the server is a role that can move.
    pub(crate) fence: Option<WriteFence>,
    written: Mutex<Option<AwaitedWrites>>,
}

impl WriteTracker {
    pub(crate) fn new(fence: Option<WriteFence>) -> Self {
        Self { fence, written: Mutex::default() }
    }

    pub(super) fn note(&self, transaction: &StoreTransaction<'_>) {
        if let Some(rows) = transaction.written_rows() {
            self.written.lock().ignore_poison().get_or_insert_default().add_transaction(rows);
        }
    }

    /// The writes since the last call; `None` if the table has not changed. Writes for which no other member exists,
    /// and those to a local table, are not listed.
    pub(crate) fn take(&self) -> Option<AwaitedWrites> {
        self.written.lock().ignore_poison().take()
    }
}
