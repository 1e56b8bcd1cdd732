//! When a data file that is mostly free is replaced by a [copy](FileCopy) without the free room.
//!
//! The compaction of redb works in place, but no commit is possible until it has ended.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::commit::Commit;
use super::data_file::{DataFile, DataFileError, FileCopy};
use super::volume::Volume;
use crate::time::ExponentialBackoff;
use crate::util::log::log;
use crate::util::text::Escaped;

/// A file with less free room than this is left alone.
const SLACK_BYTES: u64 = 1 << 20;

/// A large commit ends the compaction: such commits need the free room, and would make its steps long. For this long
/// after one, no compaction begins.
const PAUSE_AFTER_LARGE_COMMIT: Duration = Duration::from_secs(1);

/// The time between two compactions. It grows to the second limit while they fail, as they do on a disk without room.
const MIN_PAUSE: Duration = Duration::from_secs(60);
const MAX_PAUSE: Duration = Duration::from_secs(3_600);

/// The time between two steps of an idle writer.
const STEP_PAUSE: Duration = Duration::from_millis(1);

#[derive(Debug)]
pub(super) struct Compaction {
    copy: Option<FileCopy>,
    /// Whether the file was too long after the last commit.
    is_wanted: bool,
    /// Whether a large commit has come since the last call of [`advance`](Self::advance).
    is_interrupted: bool,
    /// By how much the last copy was longer than its rows. Large rows leave up to half of their pages empty.
    overhead_bytes: u64,
    /// No step is taken before this. `None` until the first commit, since the file may still be set aside.
    not_before: Option<Instant>,
    pauses: ExponentialBackoff,
}

impl Compaction {
    pub(super) fn new() -> Self {
        Self {
            copy: None,
            is_wanted: false,
            is_interrupted: false,
            overhead_bytes: 0,
            not_before: None,
            pauses: ExponentialBackoff::new(MIN_PAUSE, MAX_PAUSE),
        }
    }

    /// Waits until the next step is due.
    pub(super) async fn due(&self) {
        match self.not_before.filter(|_| self.is_wanted) {
            Some(at) => sleep_until(at.max(Instant::now() + STEP_PAUSE)).await,
            None => std::future::pending().await,
        }
    }

    /// Call this before each commit to the data file.
    pub(super) fn note_commit(&mut self, volume: &dyn Volume, commit: &Commit) {
        if commit.is_large() {
            self.cancel(volume);
            self.is_interrupted = true;
        }
        self.note_changes(commit);
        if commit.0[0].is_some() {
            self.not_before.get_or_insert_with(Instant::now);
        }
    }

    /// Call this before changes from the log reach the data file.
    pub(super) fn note_changes(&mut self, commit: &Commit) {
        if let Some(copy) = &mut self.copy {
            copy.note_changes(&commit.0);
        }
    }

    pub(super) fn has_copy(&self) -> bool {
        self.copy.is_some()
    }

    /// Deletes the copy, if there is one.
    pub(super) fn cancel(&mut self, volume: &dyn Volume) {
        if self.copy.take().is_some() {
            volume.discard_new_file();
        }
        self.is_wanted = false;
    }

    /// Takes a step if one is due. Call this after each round that has succeeded. Returns whether a closed copy is
    /// ready to replace the file.
    pub(super) fn advance(
        &mut self,
        volume: &dyn Volume,
        file: &DataFile,
        file_bytes: u64,
    ) -> Result<bool, DataFileError> {
        let Some(not_before) = &mut self.not_before else { return Ok(false) };
        if std::mem::take(&mut self.is_interrupted) {
            *not_before = (*not_before).max(Instant::now() + PAUSE_AFTER_LARGE_COMMIT);
        }
        self.is_wanted = self.copy.is_some() || file_bytes > max_file_bytes(file.row_bytes(), self.overhead_bytes);
        if !self.is_wanted || Instant::now() < *not_before {
            return Ok(false);
        }
        let mut copy = match self.copy.take() {
            Some(copy) => copy,
            None => FileCopy::create(volume)?,
        };
        if !copy.step(file)? {
            self.copy = Some(copy);
            return Ok(false);
        }
        copy.close()?;
        Ok(true)
    }

    /// The copy has become this data file.
    pub(super) fn on_replaced(&mut self, file: &DataFile, file_bytes: u64) {
        self.overhead_bytes = file_bytes.saturating_sub(file.row_bytes());
        self.pauses.reset();
        self.not_before = Some(Instant::now() + self.pauses.next_pause());
    }

    /// A step or the replacement has failed, or a commit beside the copy.
    pub(super) fn on_failure(&mut self, volume: &dyn Volume, why: &DataFileError) {
        log!(warn, why = %Escaped(why), "compaction of the data file failed");
        self.copy = None;
        volume.discard_new_file();
        self.not_before = Some(Instant::now() + self.pauses.next_pause());
    }
}

/// redb doubles a file that needs one more page, so twice the length of a copy is no sign of waste.
fn max_file_bytes(row_bytes: u64, overhead_bytes: u64) -> u64 {
    let copy_bytes = row_bytes + overhead_bytes.min(row_bytes);
    copy_bytes.saturating_mul(5) / 2 + SLACK_BYTES
}
