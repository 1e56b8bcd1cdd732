//! The flight recorder: what happened on a node, to read or to repeat.
//!
//! Every node keeps a log of its last events and their causes. Read it with [`Cluster::story`] or `unisono record`.
//!
//! With [`Builder::record`] or `UNISONO_RECORD=FILE`, a node also records all its inputs from its start. [`replay`] or
//! `unisono replay FILE --steps` repeats that run without your application.
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! use unisono::{Cluster, Counter, recorder};
//!
//! let path = std::env::temp_dir().join(format!("larry-{}.run", std::process::id()));
//! let cluster = Cluster::builder().port(0).record(&path).start().await?;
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
//! # Rules that surprise
//!
//! - **The file holds all rows and messages unencrypted**, but never a cluster key. A file with
//!   [hashed values](RecorderConfig::hash_values) hides them, but cannot be repeated.
//! - **A recording ends at its size limit**, or when the disk is full or too slow. The node keeps running, and
//!   [`Cluster::recording`] gives the reason.
//! - **Only the build that recorded a run is sure to repeat it**, on the same kind of processor. Every later version
//!   opens the file.

#[cfg(doc)]
use crate::{Builder, cluster::*, configuration::*, patterns::*, recording::RecorderConfig};

pub use crate::recording::{
    Diverged, Recording, RecordingEnd, ReplayError, Replayed, ReplayedStep, Story, StoryEntry, replay,
};
