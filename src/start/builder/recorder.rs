//! The settings of the flight recorder.

use std::path::PathBuf;

use super::Builder;
use crate::recording::RecorderConfig;

impl Builder {
    /// Records the run of this node into a file, see [`RecorderConfig::file`] and [`recorder`](crate::recorder).
    pub fn record(mut self, path: impl Into<PathBuf>) -> Self {
        self.settings.config.recorder.file = Some(path.into());
        self
    }

    /// Replaces all settings of the flight recorder, including the file.
    pub fn recorder(mut self, recorder: RecorderConfig) -> Self {
        self.settings.config.recorder = recorder;
        self
    }
}
