//! Turns observations into findings with remedies. Only `running_node` and `without_node` touch the network.

mod entities;
mod finding;
mod local_setup;
mod memory;
mod message_types;
mod network_paths;
mod overload;
mod peers;
mod placement;
mod problems;
mod roles;
mod running_node;
mod storage;
mod table_types;
mod without_node;

pub(crate) use entities::diagnose_entities;
pub use finding::{Check, Finding, Severity};
pub(crate) use local_setup::{
    ambiguous_address_finding, diagnose_discovery, diagnose_encryption, is_broadcast_strategy, no_interface_finding,
    sort_by_severity,
};
pub(crate) use memory::diagnose_memory;
pub(crate) use message_types::diagnose_message_types;
pub(crate) use network_paths::DoctorLocalNode;
pub(crate) use overload::diagnose_overload;
pub(crate) use peers::{diagnose_peers, duplicate_name_finding};
pub(crate) use problems::{diagnose_members, overdue_timer_finding, presence_full_finding, problem_finding};
pub(crate) use roles::diagnose_roles;
pub(crate) use storage::{diagnose_disk, no_data_dir_finding};
pub(crate) use table_types::{
    hidden_rows_finding, type_change_finding, type_mismatch_finding, undecodable_rows_finding,
};
