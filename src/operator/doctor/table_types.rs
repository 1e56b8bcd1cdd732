//! Findings about rows and saved states that do not fit the types of this program.

use super::finding::{Check, Finding, Severity};
use crate::cluster::table::{DecodedSample, HiddenRows, TypeMismatch};
use crate::engine::Event;
use crate::store::TypeChange;
use crate::util::text::excerpt;

pub(crate) fn type_change_finding(change: TypeChange) -> Finding {
    let TypeChange { table, stored, ours } = change;
    let event = Event::StoredTypesDiffer { table, stored, ours };
    Check::StoredTypesDiffer.finding_from_event(Severity::Error, &event)
}

pub(crate) fn type_mismatch_finding(mismatch: &TypeMismatch) -> Finding {
    let TypeMismatch { subject, difference, remedy, .. } = mismatch;
    let problem = format!("this node cannot use {subject}, whose types have changed: {difference}");
    Check::StoredTypesDiffer.finding(Severity::Error, problem, remedy)
}

pub(crate) fn hidden_rows_finding(rows: HiddenRows) -> Finding {
    let HiddenRows { table, count, stored_as, opened_as } = rows;
    let problem = format!(
        "the table {table:?} is open with the encoding `{opened_as}`, which hides its rows stored with the encoding \
         `{stored_as}` ({count} in total)"
    );
    let remedy = "open the table with its previous value type, and move the rows to a table with a new name";
    Check::SchemaDiffers.finding(Severity::Note, problem, remedy)
}

pub(crate) fn undecodable_rows_finding(sample: &DecodedSample) -> Option<Finding> {
    let DecodedSample { table, failed, checked, .. } = sample;
    let why = excerpt(sample.first_error.as_ref()?);
    if !sample.has_saved_states {
        let problem =
            format!("{failed} of {checked} checked rows of the durable table {table:?} failed to deserialize: {why}");
        let remedy = "read these rows with their original types and copy them to a new table, or remove them";
        return Some(Check::UndecodableRows.finding(Severity::Error, problem, remedy));
    }
    let entity = table.strip_prefix("entity:").unwrap_or(table);
    let problem = format!("{failed} of {checked} checked states of entity type {entity} failed to deserialize: {why}");
    let remedy = if why.starts_with("duplicate field") {
        "a renamed field is stored under both its old and its new name, so deploy a type that reads both and merges \
         them"
    } else {
        "give new fields `#[serde(default)]`, roll back to the previous type, or replace a state with `unisono set`"
    };
    Some(Check::UndecodableRows.finding(Severity::Error, problem, remedy))
}
