//! Findings about durable rows and saved states that do not fit the types of this program.

use super::finding::{Check, Finding, Severity};
use crate::cluster::table::DecodedSample;
use crate::engine::Event;
use crate::store::TypeChange;
use crate::util::text::excerpt;

pub(crate) fn type_change_finding(change: TypeChange) -> Finding {
    let TypeChange { table, stored, ours } = change;
    let event = Event::StoredTypesDiffer { table, stored, ours };
    Check::StoredTypesDiffer.finding_from_message(Severity::Error, &event.to_string())
}

pub(crate) fn undecodable_rows_finding(sample: &DecodedSample) -> Option<Finding> {
    let DecodedSample { table, failed, checked, .. } = sample;
    let why = excerpt(sample.first_error.as_ref()?);
    if !sample.has_saved_states {
        let problem = format!("{failed} of {checked} checked rows of the durable table {table:?} do not decode: {why}");
        let remedy = "read them with the types that wrote them and copy them to a new table, or remove them";
        return Some(Check::UndecodableRows.finding(Severity::Error, problem, remedy));
    }
    let entity = table.strip_prefix("entity:").unwrap_or(table);
    let problem = format!("{failed} of {checked} checked states of the type {entity} do not decode: {why}");
    let remedy = if why.starts_with("duplicate field") {
        "they have its former name too: deploy a type that reads that as a field of its own, and joins the two"
    } else {
        "give new fields `#[serde(default)]`, or go back to the former type; `unisono set` replaces one state"
    };
    Some(Check::UndecodableRows.finding(Severity::Error, problem, remedy))
}
