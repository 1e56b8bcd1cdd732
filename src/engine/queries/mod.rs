//! Queries of the application: convergence, replication of writes, schemas and status.

pub(super) mod convergence_waiters;
pub(super) mod lasting_problems;
pub(super) mod replication_waiters;
pub(super) mod schemas;
pub(super) mod status;
mod write_barrier;

/// Callers that wait for a condition on all members, and the comparison of schemas.
#[derive(Debug, Default)]
pub(in crate::engine) struct Queries {
    pub(in crate::engine) convergence: convergence_waiters::ConvergenceWaiters,
    pub(in crate::engine) replicated: replication_waiters::ReplicationWaiters,
    pub(in crate::engine) schemas: schemas::SchemaMismatchMonitor,
}
