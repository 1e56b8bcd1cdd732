//! The flight recorder: what happened on a node, to read or to repeat.
//!
//! - Every node keeps its last events with their causes: [`Cluster::story`]. A panic of the event loop writes them to
//!   a file; so do [`Cluster::dump_story`] and, after [`Cluster::dump_story_on_panic`], any panic. A SIGKILL does not.
//! - With [`Builder::record`], a node records its run from the start: datagrams, frames, commands and the writes of
//!   the application, in their order. [`replay`] repeats it step by step, without the application.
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
//! - **The file holds all rows and messages in plain**, also if the traffic is encrypted. It never holds a key of the
//!   keyring. On Unix only its owner can read it.
//! - **A file with [hashed values](RecorderConfig::hash_values) does not replay**, because the engine needs the bytes.
//!   [`replay`] lists its steps and events. Names, addresses, specs of roles and texts of errors stay readable.
//! - **A recording cannot begin later, or go on after a gap.** It ends at its size limit, and if the disk is full or
//!   too slow. The node goes on and logs a warning; [`Cluster::recording`] says why.
//! - **While a node records, a write waits until the engine has handled its present input**, and local tables share
//!   one lock with replicated ones.
//! - **A killed process loses about its last 100 ms.** The rest replays.
//! - **Every later version opens a recording, but only the build that recorded is sure to repeat it**, on the same kind
//!   of processor. At the first step with other outputs, [`replay`] stops repeating and lists the remaining steps.
//!   [`ReplayError::Diverged`] names that step and the version that recorded.

#[cfg(doc)]
use crate::{Builder, cluster::*, configuration::*, patterns::*, recording::RecorderConfig};

pub use crate::recording::{
    Diverged, Recording, RecordingEnd, ReplayError, Replayed, ReplayedStep, Story, StoryEntry, replay,
};
