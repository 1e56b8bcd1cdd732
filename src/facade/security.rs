//! Cluster keys: only processes that hold a cluster key can join the cluster, or read or modify its traffic.
//!
//! **Every key holder is fully trusted.** A key holder can read and write all tables, run any role, and impersonate any
//! member.
//!
//! **A node that binds or advertises an address other than loopback does not start without a key.** If you trust every
//! process that can reach the nodes, state that with [`Mode::Off`] instead. On loopback, a key is optional; without
//! one, every user of the host can join.
//!
//! Generate a key, and keep it out of version control:
//!
//! ```sh
//! (umask 077; openssl rand -base64 32 > cluster.key)
//! ```
//!
//! Give the key to all nodes: as a file with [`Builder::key_file`], with [`Builder::key`], or as `UNISONO_KEYS` through
//! [`Settings::with_env`]. All traffic between nodes is then encrypted and authenticated, and replayed packets are
//! rejected. `src/encryption/DESIGN.md` in the repository specifies the protocol.
//!
//! A node with a wrong key joins no cluster, and both sides report the mismatch ([`Event::NotAuthentic`],
//! [`Event::KeyRefused`]). While an address from `peers` or a lookup refuses its key, the node bootstraps no cluster
//! either, unless it finds another node with that key. [`Cluster::wait_ready`] fails with the reason. On loopback, the
//! node waits only for 30 s. If nodes find each other only by broadcast, `min_nodes` keeps it from running alone.
//!
//! # Key rotation
//!
//! You can rotate the key without a restart, because nodes reload their key file every 10 s. During rotation, no member
//! goes down, and no write is lost.
//!
//! 1. Add the new key as the first line of each node's key file, in any node order.
//! 2. Wait until `unisono members` shows two keys in the `HOLDS KEYS` column for all other members.
//! 3. Remove the old key from all key files. Any node that lacks the new key is now locked out, even if it was offline
//!    during rotation.
//!
//! A program can do the same through its [`Keyring`].
//!
//! # Enable encryption on a running cluster
//!
//! Give each node the key with [`Mode::Prefer`], which still accepts unencrypted traffic. In-flight calls may fail
//! while you roll out the key. When [`Keyring::members`] shows all members as `Sealed` (encrypted), switch each node to
//! [`Mode::Require`]. You can switch to `Prefer` and to `Require` by rolling restarts, or through the [`Keyring`].
//!
//! # Caveats
//!
//! - **A leaked key decrypts recorded UDP traffic**, which carries rows. TCP traffic has forward secrecy.
//! - **Addresses, packet sizes, timing and key ids are visible** on the network.
//! - **Do not clone or restore a memory snapshot of a running node.** A cloned node temporarily reuses encryption
//!   nonces, so an attacker can read and forge some datagrams.

#[cfg(doc)]
use crate::{Builder, cluster::*, configuration::*, engine::*, patterns::*};

pub use crate::cluster::Keyring;
pub use crate::encryption::{Key, KeyId, Mode, NotAuthentic, Protection, RekeyReason, SealStats};
pub use crate::engine::MemberKeys;
