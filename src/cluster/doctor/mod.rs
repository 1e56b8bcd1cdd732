//! Turns observations into findings with remedies. Nothing here touches the network.

mod finding;
mod local_setup;
mod network_paths;
mod peers;
mod problems;
mod roles;
mod storage;
mod table_types;

pub use finding::{Check, Finding, Severity};
pub(super) use local_setup::{
    ambiguous_address_finding, diagnose_discovery, diagnose_encryption, is_broadcast_strategy, no_interface_finding,
    sort_by_severity,
};
pub(super) use network_paths::DoctorLocalNode;
pub(super) use peers::{diagnose_peers, duplicate_name_finding};
pub(super) use problems::{
    diagnose_members, entities_full_finding, overdue_timer_finding, presence_full_finding, problem_finding,
};
pub(super) use roles::{SLOW_ROLE_START, diagnose_roles};
pub(super) use storage::{diagnose_disk, no_data_dir_finding};
pub(super) use table_types::{type_change_finding, undecodable_rows_finding};
