//! Peer discovery for networks where UDP broadcast is unavailable.
//!
//! A discovery strategy looks for peer addresses while the node runs. This example reads peer addresses from a file:
//!
//! ```
//! use unisono::{Cluster, discovery::File};
//!
//! let builder = Cluster::builder().own_port(4871).discovery(File::new("/etc/app/peers"));
//! ```
//!
//! Several strategies can run at once. In a configuration file, each strategy is a `[[discovery]]` section; see
//! [`DiscoveryKind`](crate::config::DiscoveryKind).
//!
//! | `kind` | Finds | Feature |
//! |---|---|---|
//! | `static`, `file` | hosts in a list, or in a file that may change | |
//! | `local` | other nodes on this host | |
//! | `self` | no peers, for trying out a single node | |
//! | `multicast` | nodes that send to a multicast group | |
//! | `dns`, `srv` | a DNS name's A and AAAA records, or its SRV records | `dns` |
//! | `kubernetes` | pods, by watching the Kubernetes API | `kubernetes` |
//! | `rancher` | containers of the same Rancher service | `clouds` |
//!
//! For a custom address source, implement [`Lookup`] (polled) or [`Strategy`] (pushes addresses). A custom source can
//! observe whether a discovered node joined, failed to join or left; see [`MemberEvent`]. In the repository,
//! `docs/operations.md` has a complete configuration file, and `docs/kubernetes.md` explains the Helm chart.
//!
//! A wrong address is harmless, and a failing strategy disconnects no member: the node logs the failure and retries.
//! Before bootstrapping a cluster, a new node waits for each discovery [`Lookup`]'s first result; see
//! [`FoundingConfig`](crate::config::FoundingConfig).

// Input: an external source, such as a list, a subnet or a name server. Output: addresses at which a member *may*
// listen. Of members, discovery knows only the addresses, and it cannot remove one. A wrong address costs
// one datagram; a strategy that fails costs a warning and a restart.
//
//   StaticList, File, Dns … ─▶ Lookup ─┬─▶ StrategyContext::found ─▶ drop own address and repeats ─▶ Input::Discovered
//   your own Strategy ─────────────────┘
//   Broadcast, Multicast ─▶ BeaconLoop ─▶ StrategyContext::report_received_beacon, with the replica id ─▶ Input::Beacon
//   StrategyContext::alone ─▶ strategies: look every second while the node is alone, rarely otherwise

pub(crate) mod beacon;
mod beacon_loop;
mod beacon_sender;
mod beacon_socket;
mod beacon_timer;
mod broadcast;
#[cfg(feature = "dns")]
mod dns;
mod file;
mod interfaces;
#[cfg(feature = "kubernetes-unversioned")]
mod kubernetes;
mod local;
mod lookup;
mod lookup_loop;
mod member_events;
mod multicast;
mod node_socket;
mod options;
#[cfg(feature = "kubernetes-unversioned")]
mod pods;
#[cfg(feature = "clouds")]
mod rancher;
mod seeds;
mod static_list;
mod status;
mod strategy;
mod target;

pub use beacon_sender::BeaconCounts;
pub(crate) use beacon_sender::{BeaconIdentity, BeaconOrigin};
pub(crate) use beacon_socket::BeaconSocket;
#[cfg(feature = "testkit")]
pub(crate) use beacon_timer::BeaconTimer;
pub use broadcast::Broadcast;
pub(crate) use broadcast::{BroadcastBeaconTransport, is_beacon};
#[cfg(feature = "dns")]
pub use dns::{Dns, DnsError, Srv};
pub use file::File;
pub(crate) use interfaces::{
    AmbiguousAddress, InterfaceAddress, InterfaceRoutes, choose_own_address, is_interface_of_this_host,
    list_interface_addresses,
};
pub use interfaces::{LocalAddress, Nets, NoInterface, NoNets, NoPlace, own_address};
#[cfg(feature = "kubernetes-unversioned")]
pub use kubernetes::{Kubernetes, KubernetesError};
pub use local::Local;
pub use lookup::{Changed, Lookup, LookupError, LookupResult, Tuned, ask};
pub use member_events::{MemberEvent, MemberEvents};
pub use multicast::{Multicast, MulticastConfig};
pub(crate) use node_socket::NodeUdpSocket;
pub use options::{AddressRecords, KubernetesAddress, KubernetesConfig, KubernetesSource};
#[cfg(feature = "clouds")]
pub use rancher::Rancher;
#[cfg(feature = "testkit")]
pub(crate) use seeds::SeedTracker;
pub use static_list::StaticList;
pub use status::StrategyStatus;
pub(crate) use status::{DiscoveryStatus, FinishedDiscoveryLookup, LookupAnswerState};
pub use strategy::{Strategy, StrategyContext, StrategyRun};
pub use target::{Target, TargetError};
