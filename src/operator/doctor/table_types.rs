//! Findings about durable rows that do not fit the types of this program.

use super::finding::{Check, Finding, Severity};
use crate::engine::Event;
use crate::store::TypeChange;

pub(crate) fn type_change_finding(change: TypeChange) -> Finding {
    let TypeChange { table, stored, ours } = change;
    let event = Event::StoredTypesDiffer { table, stored, ours };
    Check::StoredTypesDiffer.finding_from_message(Severity::Error, &event.to_string())
}

pub(crate) fn undecodable_rows_finding(table: &str, failed: usize, checked: usize, why: &str) -> Finding {
    let problem = format!("{failed} of {checked} checked rows of the durable table {table:?} do not decode: {why}");
    let remedy = "read them with the types that wrote them and copy them to a new table, or remove them";
    Check::UndecodableRows.finding(Severity::Error, problem, remedy)
}
