//! Keys: only processes that hold a key of the cluster can join it, or read or change its traffic.
//!
//! **Every holder of a key is trusted completely.** It can read and write all tables, run any role, and act as any
//! member. **Without a key**, the same is true of every process that reaches a node.
//!
//! Make a key, and keep it out of version control:
//!
//! ```sh
//! (umask 077; openssl rand -base64 32 > cluster.key)
//! ```
//!
//! Give the key to all nodes: as a file with [`Builder::key_file`], with [`Builder::key`], or as `UNISONO_KEYS` through
//! [`Settings::with_env`]. All traffic between nodes is then encrypted and authenticated, and replays are
//! refused. `src/seal/DESIGN.md` in the repository specifies the protocol.
//!
//! # Rotation
//!
//! You can change the key without a restart, because nodes read their key file every 10 s. No member goes down, and no
//! write is lost.
//!
//! 1. Add the new key as the first line of each node's file, in any order.
//! 2. Wait until `unisono members` shows two keys under `HOLDS KEYS` for all other members.
//! 3. Remove the old key from all files. A node that lacks the new key is now cut off, including one that was away.
//!
//! A program does the same through its [`Keyring`]:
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
//! Give each node the key with [`Mode::Prefer`], which still accepts unencrypted traffic. Calls that are under way may
//! fail during this step. When [`Keyring::members`] shows all members as `Sealed`, change each node to
//! [`Mode::Require`]. Both steps work by rolling restarts, or through the [`Keyring`].
//!
//! # Rules that surprise
//!
//! - **A node with a wrong key, or with none, founds a cluster of its own**, and runs its roles there. Both sides
//!   report it ([`Event::NotAuthentic`], [`Event::KeyRefused`]). If `peers` or a lookup named a member, the node waits
//!   30 s first, and [`Cluster::wait_ready`] fails with the reason.
//! - **A leaked key decrypts recorded UDP traffic**, which carries rows. Recorded TCP traffic stays secret.
//! - **Addresses, packet sizes, timing and key ids are visible** on the network.
//! - **Do not clone or restore the memory of a running node.** The copy repeats nonces for a while, so an attacker can
//!   read and forge some datagrams.

#[cfg(doc)]
use crate::{Builder, cluster::*, configuration::*, engine::*, patterns::*};

pub use crate::cluster::Keyring;
pub use crate::engine::MemberKeys;
pub use crate::seal::{Key, KeyId, Mode, NotAuthentic, Protection, RekeyReason, SealStats};
