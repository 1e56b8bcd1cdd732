//! [`AgreedContexts`]: which writes other members are known to hold, because their digests once equalled this node's.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::crdt::CausalContext;
use crate::id::ReplicaId;
use crate::store::{Digest, Store};

/// A context grows with the cluster, and a leave needs only one holder.
const MAX_MEMBERS_KEPT: usize = 8;

/// The own context at the last equal digest of each of a few members, oldest first.
#[derive(Debug, Default)]
pub(in crate::engine) struct AgreedContexts(VecDeque<(ReplicaId, Digest, Arc<CausalContext>)>);

impl AgreedContexts {
    /// `digest` is that of the member, and was just found equal to that of the store.
    pub(super) fn record(&mut self, store: &Store, member: ReplicaId, digest: Digest) {
        let known = self.0.back().filter(|(_, newest, _)| *newest == digest).map(|(.., context)| Arc::clone(context));
        let context = known.unwrap_or_else(|| Arc::new(store.context()));
        self.take(member);
        if self.0.len() == MAX_MEMBERS_KEPT {
            self.0.pop_front();
        }
        self.0.push_back((member, digest, context));
    }

    /// The application may have written between the comparison and the copy, so the own writes in it prove nothing.
    pub(in crate::engine) fn get(&self, member: ReplicaId) -> Option<&CausalContext> {
        self.0.iter().find(|(other, ..)| *other == member).map(|(.., context)| &**context)
    }

    pub(in crate::engine) fn take(&mut self, member: ReplicaId) -> Option<Arc<CausalContext>> {
        let position = self.0.iter().position(|(other, ..)| *other == member)?;
        self.0.remove(position).map(|(.., context)| context)
    }
}
