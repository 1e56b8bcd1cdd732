//! Datagrams in and out: rate limits, protocol versions, first contact, and nodes of other clusters.

pub(super) mod address_validation;
mod admission_tokens;
pub(super) mod amplification_budget;
pub(super) mod datagrams;
pub(super) mod foreign_clusters;
mod key_refusals;
mod known_addresses;
mod liveness_probes;
pub(super) mod protocol_versions;
pub(super) mod rate_limiter;
pub(super) mod stream_table;
mod unanswered_streams;
pub(super) mod unvalidated_members;

use std::net::SocketAddr;

use address_validation::PingedAddresses;
use admission_tokens::AdmissionTokens;
use amplification_budget::AmplificationBudget;
use key_refusals::EncryptionKeyRefusals;
use known_addresses::KnownAddresses;
use protocol_versions::PeerProtocolVersions;
use rate_limiter::RateLimiter;
use unvalidated_members::{PostponedList, Subnets};

use crate::time::{Instant, Throttle};
use crate::wire::Versions;

/// The state for the exchange of datagrams: rate limits, the
/// protocol versions of other nodes, and nodes that are not members.
#[derive(Debug)]
pub(in crate::engine) struct Transport {
    pub(in crate::engine) rate_limiter: RateLimiter,
    pub(in crate::engine) budget: AmplificationBudget,
    pub(in crate::engine) versions: PeerProtocolVersions,
    pub(in crate::engine) contacts: PingedAddresses,
    pub(in crate::engine) admission_tokens: AdmissionTokens,
    /// The processes that this joining node has not pinged yet; `None` once it postpones no more pings.
    pub(in crate::engine) postponed_lists: Option<Vec<PostponedList>>,
    pub(in crate::engine) known_addresses: KnownAddresses,
    /// The addresses from the data directory at which no admitted member has been since the start.
    pub(in crate::engine) silent_stored_addresses: Vec<SocketAddr>,
    pub(in crate::engine) subnets: Subnets,
    /// The reports of other clusters, by the hashes of their names.
    foreign_clusters: Throttle<u64>,
    key_refusals: EncryptionKeyRefusals,
}

impl Transport {
    pub(in crate::engine) fn new(now: Instant, protocol: Versions) -> Self {
        Self {
            rate_limiter: RateLimiter::new(now),
            budget: AmplificationBudget::default(),
            versions: PeerProtocolVersions::new(protocol),
            contacts: PingedAddresses::default(),
            admission_tokens: AdmissionTokens::default(),
            postponed_lists: Some(Vec::new()),
            known_addresses: KnownAddresses::default(),
            silent_stored_addresses: Vec::new(),
            subnets: Subnets::default(),
            foreign_clusters: Throttle::default(),
            key_refusals: EncryptionKeyRefusals::new(now),
        }
    }
}
