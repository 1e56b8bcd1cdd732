//! The flight recorder: a run in a file that replays, and the last events in memory for reading.
//!
//! ```text
//!   gate ─▶ Recorder ─▶ engine         application ─▶ store
//!              └─────────────▶ Tape ◀───────────────────┘
//!                               └─ own thread ─▶ file ─▶ replay: a fresh engine, compared after each step
//!   events, commands ─▶ Ring ─▶ Story
//! ```
//!
//! This room writes and reads files. It reads no clock and sees no key.
//!
//! Every later version reads a recording. This one writes format 2: a first line (`header`), and records (`step`) that
//! are positional but for the settings and the rare inputs (`named`). `format_1` reads the format before it.

mod config;
pub(crate) mod file;
pub(crate) mod format_1;
mod header;
pub(crate) mod named;
mod recorder;
mod replay;
mod ring;
mod step;
mod stored_input;
mod story;
mod tape;
pub(crate) mod words;

pub use config::RecorderConfig;
pub(crate) use recorder::{Recorded, Recorder};
pub use replay::{Diverged, ReplayError, Replayed, ReplayedStep, replay};
pub(crate) use ring::StoryBuffer;
pub use step::RecordingEnd;
#[cfg(feature = "testkit")]
pub(crate) use step::hash_output;
pub use story::{Story, StoryEntry};
pub use tape::Recording;
pub(crate) use tape::Tape;

#[cfg(test)]
mod tests;
