//! Sets and removes keys that are given as JSON. The writes are those of [`Table`], with encoded keys.

use std::collections::BTreeSet;
use std::marker::PhantomData;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use serde::ser::{Serialize, SerializeTuple, Serializer};
use serde_json::Value as Json;

use super::pages::MAX_MEMBERS_OF_ONE_KEY;
use super::view::{JsonTable, guarded};
use crate::cluster::table::elements::multiset_element_hash;
use crate::cluster::table::open_tables::OpenTable;
use crate::cluster::table::{Table, WriteError};
use crate::roles::QUEUE_PREFIX;
use crate::store::RowUpdate;
use crate::util::text::with_json_escapes;
use crate::values::entity_state::saved::{Saved, SavedVersion};
use crate::values::{
    Counter, EncodedParts, MultiValue, Set, TableValue, decode_value, keep_unchanged_job_parts, merge_replica_shares,
    part_of_row_key, replica_share_row_key,
};

/// Why a key was not set or removed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum JsonEditError {
    /// The types of the table are not known, or the value does not fit them.
    #[error("{0}")]
    Types(String),
    #[error(transparent)]
    Write(#[from] WriteError),
}

/// A key that is encoded already. postcard writes a tuple of bytes as it is.
struct VerbatimKey<'a>(&'a [u8]);

impl Serialize for VerbatimKey<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut tuple = to.serialize_tuple(self.0.len())?;
        self.0.iter().try_for_each(|byte| tuple.serialize_element(byte))?;
        tuple.end()
    }
}

impl JsonTable {
    /// Writes so that a read on this node returns this value.
    pub(crate) fn set(&self, key: &[u8], text: &str) -> Result<(), JsonEditError> {
        let (Some(open), Some(encode)) = (&self.open, self.values.and_then(|values| values.encode)) else {
            return Err(JsonEditError::Types(self.types_are_unknown()));
        };
        if self.is_inexact_copy(key, text)? {
            return Ok(());
        }
        let wrong = |why| JsonEditError::Types(format!("the value does not match the table's type: {why}"));
        let mut parts = guarded(|| encode(text)).map_err(wrong)?;
        if let Some(present) = self.bytes_shown_as(key, text) {
            parts = vec![present.into()];
        } else if let Some(present) = self.job_record(key) {
            let inexact =
                || wrong("the edit changes a part of the job that JSON cannot represent; enqueue a new job".to_owned());
            parts = vec![keep_unchanged_job_parts(&present, &parts.concat()).ok_or_else(inexact)?];
        }
        match self.form() {
            "set" | "bag" => self.replace_elements(open, key, &parts)?,
            "counter" => self.set_count(open, key, &parts.concat())?,
            "multi" | "merge" => {
                let table = self.handle::<MultiValue<()>>(open);
                table.update_replica_shares(&VerbatimKey(key), |key, writer, all| {
                    table.replace_replica_shares(writer, key, all, |_| true, &parts.concat())
                })?;
            }
            "saved" => self.set_saved_state(open, key, Some(parts.concat().into()))?,
            _ => self.update_row(open, key, RowUpdate::Put(parts.concat()))?,
        }
        Ok(())
    }

    /// The present state of this key, if the table is that of a queue.
    fn job_record(&self, key: &[u8]) -> Option<Bytes> {
        self.name().strip_prefix("entity:")?.strip_prefix(QUEUE_PREFIX)?;
        self.entry(key, 1).filter(|_| self.form() == "saved")?.value.named_bytes().ok()
    }

    /// The bytes of the present value, if it has names and `get` shows it as this text. They may have more than the
    /// text: fields that this program does not know, or an order.
    fn bytes_shown_as(&self, key: &[u8], text: &str) -> Option<Bytes> {
        let present = self.entry(key, 1).filter(|_| matches!(self.form(), "named" | "saved"))?;
        let to_json = self.values?.to_json;
        let shown = guarded(|| to_json(&present.value, self.appended_fields())).ok()?.to_string();
        let given = serde_json::from_str::<Json>(&with_json_escapes(text)).ok()?.to_string();
        present.value.named_bytes().ok().filter(|_| given == shown)
    }

    /// Whether the text is what `get` shows of a value that it cannot show exactly.
    ///
    /// # Errors
    /// If the text may be an edit of that. It would also change the parts that its writer has left alone.
    fn is_inexact_copy(&self, key: &[u8], text: &str) -> Result<bool, JsonEditError> {
        let Some(present) = self.entry(key, MAX_MEMBERS_OF_ONE_KEY) else { return Ok(false) };
        let given = || serde_json::from_str::<Json>(&with_json_escapes(text)).unwrap_or_default();
        let is_long_list = || given().as_array().is_some_and(|members| 2 * members.len() > MAX_MEMBERS_OF_ONE_KEY);
        let why = if present.left_out > 0 && is_long_list() {
            "`get` shows only some elements of the current value, so `set` would remove the others"
        } else if self.is_changed_by_json(&present.value) && self.job_record(key).is_none() {
            "JSON cannot represent all of the current value, so `set` would also change parts that you did not edit"
        } else {
            return Ok(false);
        };
        if given() == self.decode(&present).value {
            return Ok(true);
        }
        Err(JsonEditError::Types(format!(
            "{why}; change the value in the application, or remove it and then set a new value"
        )))
    }

    /// Removes a key, also if its value does not decode. Returns whether it had a value.
    pub(crate) fn remove(&self, key: &[u8]) -> Result<bool, JsonEditError> {
        let open = self.open.as_ref().ok_or_else(|| JsonEditError::Types(self.types_are_unknown()))?;
        if self.entry(key, 1).is_none() {
            self.context.now_if_running()?;
            return Ok(false);
        }
        match self.form() {
            "set" | "bag" => self.replace_elements(open, key, &Vec::new())?,
            "counter" => self.remove_shares::<Counter>(open, key)?,
            "multi" | "merge" => self.remove_shares::<MultiValue<()>>(open, key)?,
            "saved" => self.set_saved_state(open, key, None)?,
            _ => self.update_row(open, key, RowUpdate::Remove)?,
        }
        Ok(true)
    }

    /// A handle for writes that decode nothing of the application. `T` only selects how shares are stored.
    fn handle<T>(&self, open: &Arc<OpenTable>) -> Table<(), T> {
        let (context, shared, reader) = (Arc::clone(&self.context), Arc::clone(open), open.reader.clone());
        Table {
            context,
            shared,
            reader,
            checks_keys: false,
            checks_values: true,
            creation: Weak::new(),
            tracker: None,
            types: PhantomData,
        }
    }

    fn remove_shares<T: TableValue>(&self, open: &Arc<OpenTable>, key: &[u8]) -> Result<(), WriteError> {
        let table = self.handle::<T>(open);
        table.update_replica_shares(&VerbatimKey(key), |key, writer, all| {
            table.remove_live_replica_shares(writer, key, all)
        })
    }

    fn set_saved_state(&self, open: &Arc<OpenTable>, key: &[u8], state: Option<Bytes>) -> Result<(), WriteError> {
        let table = self.handle::<Saved<()>>(open);
        table.update_replica_shares(&VerbatimKey(key), |key, writer, all| {
            let version = SavedVersion::by_operator(&all.live, state);
            table.replace_replica_shares(writer, key, all, |_| true, &version.encode()?)
        })
    }

    /// As in `Table::update`, a row keeps its expiry unless the table has a ttl.
    fn update_row(&self, open: &Arc<OpenTable>, key: &[u8], update: RowUpdate) -> Result<(), WriteError> {
        let now = self.context.now_if_running()?;
        self.handle::<Counter>(open).writer().check_shapes(now)?;
        let permanent_row = open.check_permanent_row();
        open.store.transact(now, |writer| {
            if update.is_permanent_put(writer, &open.stored, key) {
                permanent_row?;
            }
            writer.apply_update(&open.stored, key, update, open.config.ttl)?;
            Ok(())
        })
    }

    /// Adds the difference, so additions that happen at the same time still count.
    fn set_count(&self, open: &Arc<OpenTable>, key: &[u8], count: &[u8]) -> Result<(), WriteError> {
        let table = self.handle::<Counter>(open);
        let present = merge_replica_shares::<Counter>(&table.replica_shares_of_key(key).live)?.unwrap_or(0);
        let amount = decode_value::<i64>(count)?.checked_sub(present).ok_or(WriteError::Overflow)?;
        table.add_to_own_share(&VerbatimKey(key), amount, None).map(drop)
    }

    fn replace_elements(&self, open: &Arc<OpenTable>, key: &[u8], elements: &EncodedParts) -> Result<(), WriteError> {
        let (table, is_bag) = (self.handle::<Set<()>>(open), self.form() == "bag");
        let share_of = |element: &Vec<u8>| {
            if is_bag {
                (multiset_element_hash(element).to_vec(), element.clone())
            } else {
                (element.clone(), Vec::new())
            }
        };
        let shares: Vec<_> = elements.iter().map(share_of).collect();
        // An element that is too long must fail before the first write.
        for (part, _) in &shares {
            replica_share_row_key(key, part, open.store.replica())?;
        }
        let parts: BTreeSet<&[u8]> = shares.iter().map(|(part, _)| part.as_slice()).collect();
        table.update_elements(&VerbatimKey(key), |key, writer| {
            let before = open.elements.as_ref().map(|index| index.row_keys(key, None)).unwrap_or_default();
            for (part, payload) in &shares {
                table.put_replica_share(writer, key, part, payload)?;
            }
            for row in before.iter().filter(|row| part_of_row_key(row).is_none_or(|part| !parts.contains(part))) {
                writer.remove(&open.stored, row)?;
            }
            Ok(())
        })
    }
}
