//! Keys: only processes that hold a key of the cluster can join it, or read or change its traffic.
//!
//! **Every holder of a key is trusted completely.** It can read and write all tables, run any role, and speak in the
//! name of any member. There are no certificates for single members, and no permissions. **Without a key**, the same is
//! true of every process that reaches a node.
//!
//! Make a key, and keep it out of version control:
//!
//! ```sh
//! (umask 077; openssl rand -base64 32 > cluster.key)
//! ```
//!
//! Give the key to all nodes: as a file with [`Builder::key_file`], with [`Builder::key`], or as `UNISONO_KEYS` through
//! [`Settings::with_env`]. Datagrams, beacons and streams are then encrypted and authenticated, and replays are
//! refused. `docs/keyed-wire.md` in the repository specifies the protocol.
//!
//! # Rotation
//!
//! Add the new key on all nodes, and then remove the old one on all nodes. Within each step, order and timing do not
//! matter, because a node seals for each member with a key that this member holds. Streams stay open, and no node
//! restarts. With a key file, each step is one edit: the nodes read the file every 10 s.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! use std::time::Duration;
//! use unisono::Cluster;
//! use unisono::error::KeyringError;
//! use unisono::security::{Key, Protection};
//!
//! let (old, new) = (Key::generate()?, Key::generate()?);
//! let node = |name| Cluster::builder().node(name).port(0).key(old.clone());
//! let larry = node("larry").start().await?;
//! let gary = node("gary").peer(larry.address()).start().await?;
//! larry.wait_until(|status| status.members.len() == 2, Duration::from_secs(10)).await?;
//!
//! larry.keyring().add(new.clone()).await?;
//! // Too early: gary holds only the old key.
//! assert!(matches!(larry.keyring().remove(old.id()).await, Err(KeyringError::CutsOff { .. })));
//! gary.keyring().add(new.clone()).await?;
//!
//! for node in [&larry, &gary] {
//!     node.converged().await?; // all members have answered, so their keys are known
//!     node.keyring().remove(old.id()).await?;
//! }
//! assert_eq!(larry.keyring().members().await?[0].protection, Protection::Sealed(new.id()));
//! # Ok(())
//! # }
//! ```
//!
//! # A first key for a running cluster
//!
//! Give each node the key with [`Mode::Prefer`]. When [`Keyring::members`] shows all members as sealed, change each
//! node to [`Mode::Require`]. Both steps work by rolling restarts, or through the [`Keyring`]. Plain streams are
//! replaced during the first step, so calls that are under way on them may fail.
//!
//! # Rules that surprise
//!
//! - **A node with a wrong key, or with none, ends up in a cluster of its own**, and runs its roles there. Both sides
//!   report it ([`Event::NotAuthentic`], [`Event::KeyRefused`]). If `peers` or a lookup named the other node, the
//!   refused node waits 30 s first, and [`Cluster::wait_ready`] fails with the reason.
//! - **A node that is away during a rotation needs a current key** to come back. [`Keyring::remove`] does not wait for
//!   members that are Down, and a key file waits for no member.
//! - **A key that leaks exposes recorded datagrams**, which carry rows. Recorded streams stay secret.
//! - **Addresses, sizes, times and the ids of keys are visible** on the network.
//! - **Do not clone or restore the memory of a running node.** It repeats nonces until it notices that, which exposes
//!   some datagrams and lets a listener forge some.

#[cfg(doc)]
use crate::{Builder, cluster::*, configuration::*, engine::*, patterns::*};

pub use crate::cluster::Keyring;
pub use crate::engine::MemberKeys;
pub use crate::seal::{Key, KeyId, Mode, NotAuthentic, Protection, RekeyReason, SealStats};
