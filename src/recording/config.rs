//! [`RecorderConfig`]: whether a node records its run, and where its event log is dumped.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The flight recorder: the table `[recorder]` of a file. See [`recorder`](crate::recorder).
///
/// A recording begins with the node, and cannot continue after a gap. A killed process loses about its last 100 ms. On
/// Unix, only the owner of the file can read it.
///
/// While a node records, a write waits until the engine has handled its current input, and local tables share one lock
/// with replicated ones.
///
/// ```toml
/// [recorder]
/// file = "/var/lib/parking/{node}.run"
/// max_bytes = 100_000_000
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RecorderConfig {
    /// The file into which the node records its run. `{node}` stands for the name of the node. A file that is there
    /// already gets `.1` appended to its name, so a restart keeps the run before it. Default: none, no recording.
    pub file: Option<PathBuf>,
    /// The size in bytes at which the recording ends; 1,024 if less is given. The node goes on. Default: 1 GiB.
    pub max_bytes: u64,
    /// Whether to record hashes instead of the keys and values of rows, and only the sizes of datagrams and frames.
    /// **Such a file can be listed, but not replayed.** Default: false.
    ///
    /// Names, addresses, specs of roles and texts of errors stay readable.
    pub hash_values: bool,
    /// The directory for dumps of the [event log](crate::recorder::Story). Default: the temporary directory of the
    /// system.
    pub story_dir: Option<PathBuf>,
}

impl Default for RecorderConfig {
    fn default() -> Self {
        Self { file: None, max_bytes: 1 << 30, hash_values: false, story_dir: None }
    }
}
