//! [`RecorderConfig`]: whether a node records its run, and where its event log is dumped.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// Settings for the [flight recorder](crate::recorder): the `[recorder]` table of a TOML file.
///
/// A recording starts with the node, and cannot resume once it has stopped. If the process is killed, about the last
/// 100 ms are lost. On Unix, only the file's owner can read it.
///
/// While a node is recording, each table write waits until the node has processed its current input, and local tables
/// share one lock with replicated tables.
///
/// # Examples
///
/// ```toml
/// [recorder]
/// file = "/var/lib/parking/{node}.run"
/// max_bytes = 100_000_000
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RecorderConfig {
    /// The file to which the node records its run. `{node}` expands to the node name. An existing file is renamed with
    /// the suffix `.1`, so a restart keeps the previous recording. Default: none, no recording.
    pub file: Option<PathBuf>,
    /// The file size in bytes at which recording stops; the node keeps running. Values below 1,024 are raised to 1,024.
    /// Default: 1 GiB.
    pub max_bytes: u64,
    /// Whether to record only hashes of row keys and values, and only the sizes of datagrams and frames. **The steps of
    /// a hashed recording can be listed, but not replayed.** Default: false.
    ///
    /// Names, addresses, role specs and error messages stay readable in a hashed recording.
    pub hash_values: bool,
    /// The directory to which the node dumps its [log of recent events](crate::recorder::Story), on request or after a
    /// panic. Default: the system's temporary directory.
    pub story_dir: Option<PathBuf>,
}

impl Default for RecorderConfig {
    fn default() -> Self {
        Self { file: None, max_bytes: 1 << 30, hash_values: false, story_dir: None }
    }
}
