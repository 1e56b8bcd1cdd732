//! Agreement and convergence: fingerprints of the assignment input, and a state machine that compares them.
//!
//! Input: this node's own fingerprint, the view, and the fingerprint that each member reports. Output: whether this
//! node may start missing instances (agreed, or timed out), whether it may stop or move instances (converged), and
//! which member delays agreement. This module does not know what a fingerprint covers: the engine passes in the bytes.
//!
//! ```text
//!                 every report of the view is equal             unchanged for `settle`
//!   disagreed ────────────────────────────────────▶ agreed ──────────────────────────▶ converged
//!       │  ▲                                           │                                  │
//!       │  └───── view or fingerprint changed, or a report differs: at once ──────────────┘
//!       ▼ after `timeout`
//!   timed out: start missing instances, stop none
//! ```
//!
//! Each side of a partition agrees on its own: its view contains only its own members, and only their reports count.
//!
//! While the fingerprint keeps changing, members agree on single steps instead: see [`RoleStepsProposal`].

mod ballot;
mod fingerprint;
mod state_machine;

pub use ballot::{ProposalVote, RoleStepsProposal, VotesByProposer, collect_votes};
pub use fingerprint::{Fingerprint, FingerprintBuilder};
pub use state_machine::{AgreementLagReason, AgreementTransition, FingerprintAgreement};
