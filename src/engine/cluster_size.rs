//! The sizes at which a cluster changes how it works.

/// With more other members than this, timers back off, and changes are processed in batches.
pub(in crate::engine) const LARGE_CLUSTER_THRESHOLD: usize = 16;

/// With more members than this, a long burst of joins overloads a small host.
pub(in crate::engine) const VERY_LARGE_CLUSTER_THRESHOLD: usize = 128;

/// Whether a cluster of this many members is large. The number includes this node.
pub(in crate::engine) fn is_large(members: usize) -> bool {
    members.saturating_sub(1) > LARGE_CLUSTER_THRESHOLD
}
