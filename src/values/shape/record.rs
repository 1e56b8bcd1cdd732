//! [`ShapeRecord`]: the row that says with which shapes a table was written, and which records a program conflicts with.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::Shape;
use super::appended::AppendedFields;
use super::compare::{Match, compare};
use super::mismatch::TypeMismatch;
use crate::store::StoredTable;
use crate::util::text::excerpt;

/// The first byte of a record. A record in a later format is ignored.
const FORMAT: u8 = 1;

/// Precedes the hash in the text that `accept_stored_types` takes.
const HASH_PREFIX: &str = ", shape ";

/// The shapes of the positional parts of a row.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct TableShape {
    /// The suffix of the table in the store, such as `lww` or `set`. Tables of different forms share no rows.
    pub(crate) form: String,
    pub(crate) key: Shape,
    /// Unknown if the values have field names.
    pub(crate) value: Shape,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct ShapeRecord {
    pub(crate) shape: TableShape,
    /// The hashes of the shapes that its author has accepted.
    supersedes: Vec<u64>,
    /// The names of the types, for operators.
    types: String,
}

impl TableShape {
    fn hash(&self) -> u64 {
        xxh3_64(&postcard::to_stdvec(self).unwrap_or_default())
    }

    /// Only a row that holds nothing but its value shows where that ends.
    fn may_append(&self) -> bool {
        self.form == "lww"
    }

    fn compare_with_old(&self, old: &Self) -> Result<Match, String> {
        let key = compare(&old.key, &self.key, false).map_err(|why| format!("in the key, {why}"))?;
        let value =
            compare(&old.value, &self.value, self.may_append()).map_err(|why| format!("in the value, {why}"))?;
        Ok(Match { covers_old: key.covers_old && value.covers_old })
    }

    /// How the rows of these records may differ in length from those of this shape.
    pub(crate) fn appended_fields(&self, records: &[ShapeRecord]) -> AppendedFields {
        let own = self.value.outer_fields().len();
        let counts = records.iter().map(|record| record.shape.value.outer_fields().len());
        let counts = counts.filter(|count| self.may_append() && own > 0 && *count > 0);
        AppendedFields {
            fewest: counts.clone().filter(|count| *count < own).min(),
            has_longer_rows: counts.max() > Some(own),
        }
    }

    /// The name of a field of the value's outermost struct.
    pub(crate) fn field_name(&self, index: usize) -> &str {
        self.value.outer_fields().get(index).map_or("", |field| field.name())
    }
}

impl ShapeRecord {
    /// `accepted` are the arguments of `accept_stored_types`.
    pub(crate) fn new(shape: TableShape, types: &str, accepted: &[String]) -> Self {
        let mut supersedes: Vec<_> = accepted.iter().filter_map(|text| split_stored_types(text).1).collect();
        supersedes.sort_unstable();
        Self { shape, supersedes, types: excerpt(types) }
    }

    /// Programs that differ only in the names of their types share a row.
    pub(crate) fn row_key(&self) -> [u8; 8] {
        xxh3_64(&postcard::to_stdvec(&(&self.shape, &self.supersedes)).unwrap_or_default()).to_be_bytes()
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        postcard::to_extend(self, vec![FORMAT]).unwrap_or_default()
    }

    pub(crate) fn decode(row: &[u8]) -> Option<Self> {
        postcard::from_bytes(row.strip_prefix(&[FORMAT])?).ok()
    }

    /// The distinct records of one form in a table of shapes, in the order of their keys.
    pub(crate) fn all_in(records: &StoredTable, form: &str) -> Vec<Self> {
        let mut distinct = Vec::new();
        for record in records.snapshot().iter().filter_map(|(_, row)| Self::decode(&row)) {
            if record.shape.form == form && !distinct.contains(&record) {
                distinct.push(record);
            }
        }
        distinct
    }

    /// Checks that imported records add no conflict for `readers`, or for the authors of the `held` records.
    pub(crate) fn check_import(
        subject: &str,
        held: &StoredTable,
        mut readers: Vec<Self>,
        imported: &[Self],
    ) -> Result<(), Box<TypeMismatch>> {
        let held: Vec<_> = held.snapshot().iter().filter_map(|(_, row)| Self::decode(&row)).collect();
        let all = [&held, imported].concat();
        readers.extend_from_slice(&held);
        // A record that has a conflict already is that of a former program.
        for reader in readers.iter().filter(|reader| find_conflicts(reader, &held).is_empty()) {
            let remedy = "import the backup with the program that wrote it, or restore it, which replaces the table";
            if let Some((_, difference)) = find_conflicts(reader, &all).into_iter().next() {
                return Err(TypeMismatch::new(subject, difference, remedy));
            }
        }
        Ok(())
    }

    /// The text that `accept_stored_types` takes.
    pub(crate) fn stored_types(&self) -> String {
        format!("{}{HASH_PREFIX}{:016x}", self.types, self.shape.hash())
    }

    fn supersedes(&self, other: &Self) -> bool {
        !self.supersedes.is_empty() && self.supersedes.contains(&other.shape.hash())
    }

    /// Whether a program that can read the rows of this record can read those of an older one.
    fn stands_for(&self, old: &Self) -> bool {
        self.supersedes(old) || self.shape.compare_with_old(&old.shape).is_ok_and(|found| found.covers_old)
    }
}

/// Splits an argument of `accept_stored_types` into the names of the types and the hash of their shape.
pub(crate) fn split_stored_types(text: &str) -> (&str, Option<u64>) {
    let split = text.rsplit_once(HASH_PREFIX);
    split.and_then(|(types, hash)| Some((types, Some(u64::from_str_radix(hash, 16).ok()?)))).unwrap_or((text, None))
}

/// The records whose rows a program would misread, each with its first difference.
pub(crate) fn find_conflicts<'a>(own: &ShapeRecord, records: &'a [ShapeRecord]) -> Vec<(&'a ShapeRecord, String)> {
    let mut readable = Vec::new();
    let mut conflicts = Vec::new();
    for record in records.iter().filter(|record| record.shape.form == own.shape.form) {
        match own.shape.compare_with_old(&record.shape) {
            Err(difference) if !own.supersedes(record) && !record.supersedes(own) => {
                conflicts.push((record, difference));
            }
            _ => readable.push(record),
        }
    }
    // A field that was renamed through an alias, or an accepted change, connects shapes that differ directly.
    while let Some(newer) = readable.pop() {
        readable.extend(conflicts.extract_if(.., |(old, _)| newer.stands_for(old)).map(|(old, _)| old));
    }
    conflicts
}
