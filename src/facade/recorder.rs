//! The flight recorder: read or replay what happened on a node.
//!
//! Every node keeps a log of its recent events and their causes. Read the event log with [`Cluster::story`] or
//! `unisono record`.
//!
//! With [`Builder::record`] or `UNISONO_RECORD=FILE`, a node also records all its inputs from startup. [`replay`] or
//! `unisono replay FILE --steps` replays the recording without your application.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! use unisono::{Cluster, Counter, recorder};
//!
//! let path = std::env::temp_dir().join(format!("larry-{}.run", std::process::id()));
//! let cluster = Cluster::builder().name("parking").port(0).record(&path).start().await?;
//! cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
//! cluster.table::<String, Counter>("visits")?.add("home", 1)?;
//! println!("{}", cluster.story());
//!
//! let recording = cluster.stop_recording().await.ok_or("the node does not record")?;
//! let replayed = recorder::replay(&path, |step| println!("{step}"))?;
//! assert_eq!(replayed.trace_hash, recording.trace_hash);
//! # Ok(std::fs::remove_file(path)?)
//! # }
//! ```
//!
//! # Caveats
//!
//! - **A recording holds all rows and messages unencrypted**, but never a cluster key. A recording with
//!   [hashed values](RecorderConfig::hash_values) hides the rows and messages, but cannot be replayed.
//! - **Recording stops at the file size limit**, or when the disk is full or too slow. The node keeps running, and
//!   [`Cluster::recording`] reports why recording stopped.
//! - **Replay is guaranteed only with the build that made the recording**, on the same CPU architecture. Every later
//!   unisono version can still open the recording.

#[cfg(doc)]
use crate::{Builder, cluster::*, configuration::*, patterns::*, recording::RecorderConfig};

pub use crate::recording::{
    Diverged, Recording, RecordingEnd, ReplayError, Replayed, ReplayedStep, Story, StoryEntry, replay,
};
