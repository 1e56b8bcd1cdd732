//! The settings of the flight recorder.

use std::path::PathBuf;

use super::Builder;
use crate::recording::RecorderConfig;

/// # Flight recorder
impl Builder {
    /// Records all of this node's inputs to a file, from startup, so that the run can be [replayed](crate::recorder).
    ///
    /// `{node}` in the path expands to the node name. See [`RecorderConfig::file`].
    pub fn record(mut self, path: impl Into<PathBuf>) -> Self {
        self.settings.config.recorder.file = Some(path.into());
        self
    }

    /// Replaces all [flight recorder](crate::recorder) settings, including a file set with [`record`](Self::record).
    pub fn recorder(mut self, recorder: RecorderConfig) -> Self {
        self.settings.config.recorder = recorder;
        self
    }
}
