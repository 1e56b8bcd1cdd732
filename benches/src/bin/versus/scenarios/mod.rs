//! All rows, with their aims and with the commands that measure them.

mod calls;
mod delivery;
mod durable;
mod fleet;
mod jobs;
mod local;
mod members;
mod ordinary;
mod patterns;
mod roles;
mod saved;
mod saved_on_disk;
mod servers;
mod stalls;
mod topics;
mod writes;

use crate::row::Scenario;

const MILLISECOND: f64 = 1e6;

/// In the order of the table.
pub fn all() -> Vec<Scenario> {
    let parts = [
        calls::all,
        writes::all,
        stalls::all,
        members::all,
        ordinary::all,
        fleet::all,
        topics::all,
        patterns::all,
        saved_on_disk::all,
        saved::all,
        servers::all,
        jobs::all,
        durable::all,
        roles::all,
        local::all,
    ];
    parts.into_iter().flat_map(|part| part()).collect()
}

/// A number with commas between its thousands.
pub fn grouped(number: u64) -> String {
    if number < 1_000 { number.to_string() } else { format!("{},{:03}", grouped(number / 1_000), number % 1_000) }
}
