//! The flight recorder of a node: its event log (the story), and the state of its recording.

use std::path::PathBuf;
use std::time::Duration;

use super::cluster::Cluster;
use crate::recording::{Recording, RecordingEnd, Story};
use crate::util::tasks::spawn_blocking;

/// How long [`Cluster::stop_recording`] waits for the disk.
const STOP_RECORDING_TIMEOUT: Duration = Duration::from_secs(10);

/// # Event log and recording
impl Cluster {
    /// Returns this node's event log: its last 2,048 events and commands, with their times and causes.
    ///
    /// The log remains available after the node has stopped. See [`recorder`](crate::recorder) for an example.
    #[doc(alias = "event_log")]
    pub fn story(&self) -> Story {
        self.node.event_log.snapshot()
    }

    /// Writes the [event log](Cluster::story) to a text file, and returns the file's path. Blocks the calling thread.
    ///
    /// The file is `unisono-NODE-RUN.story` in [`story_dir`](crate::config::RecorderConfig::story_dir), where `NODE` is
    /// the node's name and `RUN` is its replica id. The previous dump is renamed by appending `.1`.
    ///
    /// # Errors
    ///
    /// Returns an I/O error if the file cannot be written. Check that the directory exists and has free space.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let path = cluster.dump_story()?;
    /// assert!(std::fs::read_to_string(&path)?.starts_with("the story of larry"));
    /// # std::fs::remove_file(path)?;
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias = "dump_event_log")]
    pub fn dump_story(&self) -> std::io::Result<PathBuf> {
        self.node.event_log.dump()
    }

    /// Makes every panic in this process [dump the event log](Cluster::dump_story), even a panic that is caught or that
    /// aborts the process.
    ///
    /// By default, only a panic in the node's event loop dumps the log. The first call installs a panic hook that also
    /// calls the previous hook, so call this method after you install your own hook.
    #[doc(alias = "dump_event_log_on_panic")]
    pub fn dump_story_on_panic(&self) {
        self.node.event_log.dump_on_panic();
    }

    /// Returns the status of the recording from which this node's run can be replayed, or `None` if the node was
    /// started without [`Builder::record`](crate::Builder::record).
    pub fn recording(&self) -> Option<Recording> {
        self.node.recording_writer.as_ref().map(|recording_writer| recording_writer.status())
    }

    /// Stops recording this node's run for replay, waits up to 10 s until the file is [closed](Recording::closed), and
    /// returns the recording's status.
    ///
    /// The node keeps running. Returns `None` if the node was started without a recording. See
    /// [`recorder`](crate::recorder) for an example.
    ///
    /// # Cancel safety
    ///
    /// Once the future has been polled, the recording stops and the file is completed, even if the future is dropped.
    pub async fn stop_recording(&self) -> Option<Recording> {
        let recording_writer = self.node.recording_writer.clone()?;
        recording_writer.stop(RecordingEnd::Stopped, Duration::ZERO);
        // An error means that the runtime shuts down.
        let _ = spawn_blocking(move || recording_writer.stop(RecordingEnd::Stopped, STOP_RECORDING_TIMEOUT)).await;
        self.recording()
    }
}
