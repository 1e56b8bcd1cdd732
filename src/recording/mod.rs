//! The flight recorder: a run in a file that replays, and the last events in memory for reading.
//!
//! ```text
//!   driver ─▶ Recorder ─▶ Engine         application ─▶ Store
//!                └────────▶ RecordingWriter ◀────────────┘
//!                             └─ own thread ─▶ file ─▶ replay: a fresh engine, compared after each step
//!   events, commands ─▶ EventLogBuffer ─▶ Story
//! ```
//!
//! This module writes and reads files. It reads no clock and sees no key.
//!
//! Every later version reads a recording. This version writes format 2: a first line (`header`), then records (`step`).
//! Records are positional, except for the settings and the rare inputs, which name their fields (`named`). `format_1`
//! reads format 1.

mod causes;
mod config;
pub(crate) mod describe;
mod event_log_buffer;
pub(crate) mod file;
pub(crate) mod format_1;
mod header;
pub(crate) mod named;
mod recorder;
mod replay;
mod step;
mod stored_input;
mod story;
mod writer;

pub use config::RecorderConfig;
pub(crate) use event_log_buffer::EventLogBuffer;
pub(crate) use recorder::{EngineWithRecorder, Recorder};
pub use replay::{Diverged, ReplayError, Replayed, ReplayedStep, replay};
pub use step::RecordingEnd;
#[cfg(feature = "testkit")]
pub(crate) use step::hash_engine_output;
pub use story::{Story, StoryEntry};
pub use writer::Recording;
pub(crate) use writer::RecordingWriter;

#[cfg(test)]
mod tests;
