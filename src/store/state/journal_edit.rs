//! [`JournalEdit`]: one put, removal or drawn stamp of the application, as a recording holds it.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::crdt::CreationTime;
use crate::store::rows::row::TableName;
use crate::time::Stamp;

/// A local change that passed all checks.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum JournalEdit {
    Put { table: TableName, key: Bytes, value: Bytes, expires: Option<Stamp> },
    Remove { table: TableName, key: Bytes },
    Stamp,
    InitialPut { table: TableName, key: Bytes, value: Bytes, expires: Option<Stamp>, time: CreationTime },
}
