//! What a member costs the others if its link is thin, its application hangs or its disk fails. The trials in
//! `simulations/sick_members.rs` time the failovers beside it.

mod failing_disks;
mod hung_applications;
mod thin_links;
