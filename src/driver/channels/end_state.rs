//! Why a node ended. All its handles see the reason at once.
//!
//! ```text
//!   handles dropped ──▶ Stopped ──┐
//!   event loop panics ▶ Panicked ─┤
//!   left in order ────▶ Left ─────┼─▶ NodeShutdownState ─▶ writes and waits fail, streams end
//!   runtime dropped ──▶ Runtime ──┘    ▲
//!   name given up ────▶ NameTaken ─────┘   the same, but events go on until the node is stopped
//! ```

use std::sync::{Arc, OnceLock};

use super::ordered_watch::{WatchReceiver, WatchSender};
use crate::id::NodeId;

/// The reason why a node has stopped.
///
/// Returned by [`Cluster::ended`](crate::Cluster::ended), and included in the errors of writes and waits on a stopped
/// node.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
#[doc(alias = "ShutdownReason")]
pub enum Ended {
    /// The node has [left](crate::Cluster::leave) the cluster, or is leaving.
    Left,
    /// All handles to the node were dropped.
    Stopped,
    /// Another process is using the node's name; see [`Event::NameTaken`](crate::Event::NameTaken).
    NameTaken,
    /// The tokio runtime on which the node ran was shut down.
    Runtime,
    /// The node's event loop panicked. This is a bug: please report it, with the panic message from the log.
    Panicked,
    /// The node's data directory is a copy of a live member's directory; see
    /// [`Event::DirectoryCopied`](crate::Event::DirectoryCopied).
    DirectoryCopied,
    /// A member runs a release older than 0.2.0, so the node did not become ready.
    /// [`Cluster::wait_ready`](crate::Cluster::wait_ready) and the log name that member.
    MemberTooOld,
}

impl std::fmt::Display for Ended {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Left => "the node left the cluster",
            Self::Stopped => "the last handle to the node was dropped",
            Self::NameTaken => "another process is using the node's name",
            Self::DirectoryCopied => {
                "the node's data directory is a copy of a live member's directory; see `storage.detach`"
            }
            Self::MemberTooOld => "a member runs a release older than 0.2.0; upgrade all members to 0.2.0 first",
            Self::Runtime => "the node's tokio runtime was shut down",
            Self::Panicked => "the node's event loop panicked (see the log for details)",
        })
    }
}

impl std::error::Error for Ended {}

/// The shared record of how a node ended. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct NodeShutdownState(Arc<NodeShutdownStateInner>);

#[derive(Debug)]
struct NodeShutdownStateInner {
    why: OnceLock<Ended>,
    too_old_member: OnceLock<NodeId>,
    membership_ended: WatchSender<bool>,
    gone: WatchSender<bool>,
}

impl NodeShutdownState {
    pub(crate) fn new() -> Self {
        Self(Arc::new(NodeShutdownStateInner {
            why: OnceLock::new(),
            too_old_member: OnceLock::new(),
            membership_ended: WatchSender::new(false),
            gone: WatchSender::new(false),
        }))
    }

    /// Records that the node ended. Only the first reason counts.
    pub(crate) fn mark_stopped(&self, why: Ended) {
        self.set_reason(why);
        // A caller whose wait ends must find the node gone.
        self.0.gone.set(true);
        self.0.membership_ended.set(true);
    }

    /// Records why the node is no longer a member, while it still ends its roles and hands over its rows.
    pub(crate) fn set_membership_ended(&self, why: Ended) {
        self.set_reason(why);
        self.0.membership_ended.set(true);
    }

    /// Records that the node has ended because of this member.
    pub(crate) fn end_for_too_old_member(&self, member: &NodeId) {
        self.0.too_old_member.get_or_init(|| member.clone());
        self.set_membership_ended(Ended::MemberTooOld);
    }

    /// The member behind [`Ended::MemberTooOld`].
    pub(crate) fn too_old_member(&self) -> Option<&NodeId> {
        self.0.too_old_member.get()
    }

    /// Records the reason, and wakes no task.
    pub(crate) fn set_reason(&self, why: Ended) {
        // An error means that there is a reason already.
        let _ = self.0.why.set(why);
    }

    /// Why the node is no longer a member; `None` while it is one.
    pub(crate) fn membership_end_reason(&self) -> Option<Ended> {
        self.0.why.get().copied()
    }

    /// The reason to give to a caller that was refused. A node that is still leaving refuses calls as well.
    pub(crate) fn refusal_reason(&self) -> Ended {
        self.membership_end_reason().unwrap_or(Ended::Left)
    }

    /// Whether the node is gone.
    pub(crate) fn is_stopped(&self) -> bool {
        self.0.why.get().is_some() && self.0.gone.get()
    }

    /// Turns true when the node is no longer a member, which may be before it is gone. Waits and watches end then.
    pub(crate) fn watch_membership_ended(&self) -> WatchReceiver<bool> {
        self.0.membership_ended.subscribe()
    }

    /// Turns true when the node ends.
    pub(crate) fn watch_stopped(&self) -> WatchReceiver<bool> {
        self.0.gone.subscribe()
    }
}
