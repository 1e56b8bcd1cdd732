//! For the doctor: whether the rows of tables and saved entities fit the types that the application uses.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::open_tables::{OpenTable, OpenTables, split_table_name_and_crdt_suffix};
use crate::driver::panic_guard::catch_panic;
use crate::store::TypeChange;
use crate::values::RowError;
use crate::values::entity_state::saved::SAVED_LAYOUT;

/// How many keys of a table are decoded, unless a reader has skipped a row of it.
const SAMPLE_KEYS: usize = 1_000;

/// After this many keys, other tasks run.
const BATCH_KEYS: usize = 100;

/// After this time, each remaining table gets one batch.
const MAX_DECODE_TIME: Duration = Duration::from_secs(2);

/// The result of decoding the rows of a table.
pub(crate) struct DecodedSample {
    pub(crate) table: String,
    pub(crate) has_saved_states: bool,
    pub(crate) checked: usize,
    pub(crate) failed: usize,
    pub(crate) first_error: Option<String>,
}

/// Rows that an open table does not show, because they were written with another encoding or CRDT type.
pub(crate) struct HiddenRows {
    pub(crate) table: String,
    pub(crate) count: usize,
    pub(crate) stored_as: String,
    pub(crate) opened_as: String,
}

impl OpenTables {
    pub(crate) fn hidden_rows(&self) -> Vec<HiddenRows> {
        let open = self.all();
        let mut hidden = Vec::new();
        for store in [&self.store, self.store.unsent()] {
            for stored in store.all_tables() {
                let (name, stored_as) = split_table_name_and_crdt_suffix(stored.name().as_str());
                let found = open.binary_search_by_key(&name, |table| &table.name).ok().map(|index| &open[index]);
                let Some(table) = found.filter(|table| Arc::ptr_eq(&table.store, store)) else { continue };
                let (_, opened_as) = split_table_name_and_crdt_suffix(table.stored.name().as_str());
                if stored_as != opened_as && stored.name().has_application_rows() && !stored.is_empty() {
                    hidden.push(HiddenRows {
                        table: name.to_owned(),
                        count: stored.len(),
                        stored_as: stored_as.to_owned(),
                        opened_as: opened_as.to_owned(),
                    });
                }
            }
        }
        hidden
    }

    /// The tables whose rows were stored with other types.
    pub(crate) fn type_changes(&self) -> Vec<TypeChange> {
        self.all().iter().filter_map(|table| table.store.type_change(&table.name)).collect()
    }

    /// The tables on whose rows application code has panicked.
    #[cfg(feature = "testkit")]
    pub(crate) fn names_with_panics(&self) -> Vec<String> {
        self.all().iter().filter(|table| table.reader.panic_count() > 0).map(|table| table.name.to_string()).collect()
    }

    /// Decodes rows of each durable table. Cancel safe.
    pub(crate) async fn decode_stored_rows(&self) -> Vec<DecodedSample> {
        let deadline = Instant::now() + MAX_DECODE_TIME;
        let mut tables = self.all();
        tables.retain(|table| {
            !table.stored.is_empty()
                && table.reader.check_types().is_ok()
                && (table.store.is_durable(&table.name) || has_saved_states(table))
        });
        let mut samples = Vec::new();
        for table in tables {
            samples.push(decode_rows(&table, deadline).await);
        }
        samples
    }
}

fn has_saved_states(table: &OpenTable) -> bool {
    split_table_name_and_crdt_suffix(table.stored.name().as_str()).1 == SAVED_LAYOUT.table_suffix
}

async fn decode_rows(table: &OpenTable, deadline: Instant) -> DecodedSample {
    let limit = if table.reader.undecodable_row_count() == 0 { SAMPLE_KEYS } else { usize::MAX };
    let check_key = table.check_key.get().copied().unwrap_or(|_| Ok(()));
    let mut results = table.check_rows.check(
        &table.stored,
        table.groups.as_deref(),
        table.elements.as_deref(),
        table.reader.clone(),
        check_key,
    );
    let mut sample = DecodedSample {
        table: table.name.to_string(),
        has_saved_states: has_saved_states(table),
        checked: 0,
        failed: 0,
        first_error: None,
    };
    while sample.checked < limit {
        let error = match catch_panic(|| results.next()) {
            Ok(None) => break,
            Ok(Some(Err(RowError::Decode { why, .. }))) if sample.has_saved_states => Some(why),
            Ok(Some(result)) => result.err().map(|error| error.to_string()),
            Err(panic) => {
                sample.checked += 1;
                sample.failed += 1;
                sample.first_error.get_or_insert(panic);
                break;
            }
        };
        sample.checked += 1;
        if let Some(error) = error {
            sample.failed += 1;
            sample.first_error.get_or_insert(error);
        }
        if sample.checked.is_multiple_of(BATCH_KEYS) {
            tokio::task::yield_now().await;
            if Instant::now() >= deadline {
                break;
            }
        }
    }
    sample
}
