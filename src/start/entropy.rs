//! The only place in the crate that draws true randomness.
//!
//! A replica id must never occur twice, not even in a process that was cloned, forked or restored from an image. So it
//! comes from the operating system. The state of a generator in user space would be cloned along. All other randomness
//! below the driver follows from the seed drawn here, so that a run can be replayed.

use rand::TryRng;
use rand::rngs::SysRng;

use crate::id::ReplicaId;

/// The error returned when the operating system's random number generator fails while a node starts.
#[derive(Debug, thiserror::Error)]
#[error(
    "the operating system's random number generator failed ({why}); if the host is still booting, start the node later"
)]
pub struct EntropyError {
    why: String,
}

/// The random numbers that a node draws when it starts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StartupRandomSeeds {
    /// The replica id of this process.
    pub(crate) replica: ReplicaId,
    /// The seed of the engine's random decisions.
    pub(crate) seed: u64,
    /// The seed of the store's hash maps, so that an attacker cannot choose keys that collide.
    pub(crate) hash_seed: u64,
}

impl StartupRandomSeeds {
    pub(crate) fn new() -> Result<Self, EntropyError> {
        Ok(Self { replica: ReplicaId(os_random_u64()?), seed: os_random_u64()?, hash_seed: os_random_u64()? })
    }
}

/// A random number for a node that runs; `None` if the operating system gives none now.
pub(crate) fn try_os_random() -> Option<u64> {
    os_random_u64().ok()
}

fn os_random_u64() -> Result<u64, EntropyError> {
    SysRng.try_next_u64().map_err(|error| EntropyError { why: error.to_string() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_runs_are_the_same() {
        let (one, two) = (StartupRandomSeeds::new().unwrap(), StartupRandomSeeds::new().unwrap());
        assert_ne!(one.replica, two.replica);
        assert_ne!(one.seed, two.seed);
        assert_ne!(one.hash_seed, two.hash_seed);
    }
}
