//! What the engine gets from a data directory when its node starts.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::store::{Checkpoint, DownDisks, Row};

/// A part of the content of a data directory. All parts come before any other input.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum DiskInput {
    /// Rows of replicated tables.
    Rows(Vec<Row>),
    /// Rows of local tables.
    LocalRows(Vec<Row>),
    /// The last part.
    End(Box<DiskSummary>),
}

/// What a data directory holds besides its rows.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DiskSummary {
    /// That of the replicated tables.
    pub checkpoint: Option<Checkpoint>,
    /// That of the local tables.
    pub local_checkpoint: Option<Checkpoint>,
    /// Whether a node with this node's name wrote it. Then that process has ended, as it held the directory's lock.
    pub is_own: bool,
    /// The id of the directory. Its copies have the same.
    pub directory: Option<u64>,
    /// Whether its rows are merged also if it is stale.
    pub adopt_stale: bool,
    /// The file that was not used, and the reason.
    pub set_aside: Option<(PathBuf, SetAsideReason)>,
    /// A file that this or an earlier process has set aside as damaged.
    pub damaged_file: Option<PathBuf>,
    /// The disks whose nodes its last process had seen Down.
    pub down_disks: Option<DownDisks>,
}

/// Why a node quarantined the data file in its data directory; see [`Event::DataSetAside`](crate::Event::DataSetAside).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum SetAsideReason {
    /// The file failed an integrity check.
    #[non_exhaustive]
    Damaged {
        /// A description of the damage.
        why: String,
    },
    /// The cluster ran without the file for more than ten days, and may no longer know which of the file's rows were
    /// removed.
    #[non_exhaustive]
    Stale {
        /// How long ago the file was last written, in cluster time.
        age: Duration,
    },
    /// Another program put the file in the place of the data file while the node was running.
    Replaced,
}

impl fmt::Display for SetAsideReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Damaged { why } => write!(f, "it is damaged ({why})"),
            Self::Stale { age } => write!(f, "it was last written {} days ago", age.as_secs() / 86_400),
            Self::Replaced => f.write_str("another program put it there while the node was running"),
        }
    }
}
