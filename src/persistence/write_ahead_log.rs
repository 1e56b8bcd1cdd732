//! [`WriteAheadLog`]: small commits are appended to a log, and merged into the data file many at a time.
//!
//! ```text
//!   begin   label 2 ─▶ allocate the log ─▶ the data file names it ─▶ append, and merge beside that
//!   end     the data file takes the rest, and names no log ─▶ delete the log ─▶ label 1
//! ```
//!
//! A log serves one process, until its first failure. The next commit then ends it.

use std::io;
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use super::commit::Commit;
use super::data_file::{DataFile, DataFileError, Owner};
use super::log_file::LogAppender;
use super::volume::Volume;
use crate::util::log::log;
use crate::util::text::Escaped;

/// A commit is merged after this time, or when its half of the log is full.
const MERGE_DELAY: Duration = Duration::from_secs(5);

/// How often an idle writer looks whether a merge has ended.
const MERGE_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// For this long after a log could not be created, commits go straight to the data file.
const PAUSE_AFTER_NO_LOG: Duration = Duration::from_secs(60);

type LogMergeOutcome = (DataFile, Result<(), DataFileError>);

/// It has the data file meanwhile.
#[derive(Debug)]
enum LogMerge {
    OnThread(JoinHandle<LogMergeOutcome>),
    /// It runs when it is checked or awaited.
    Simulated(Box<(DataFile, Commit)>),
}

#[derive(Debug)]
pub(super) struct WriteAheadLog {
    appender: Option<LogAppender>,
    /// What only the log has, except the changes of a running merge.
    unmerged: Commit,
    merge_at: Option<Instant>,
    /// With the time of its next check.
    merge: Option<(LogMerge, Instant)>,
    /// `None` until this process has committed replicated rows. From then on, it can write all rows after a failure.
    begin_from: Option<Instant>,
    /// Whether the volume may have a log that this process does not append to.
    has_leftover: bool,
}

impl WriteAheadLog {
    /// `recovered` is what the log of the last process has beyond the data file.
    pub(super) fn new(recovered: Commit) -> Self {
        Self { appender: None, unmerged: recovered, merge_at: None, merge: None, begin_from: None, has_leftover: true }
    }

    pub(super) fn is_active(&self) -> bool {
        self.appender.is_some()
    }

    pub(super) fn is_merging(&self) -> bool {
        self.merge.is_some()
    }

    pub(super) fn unmerged(&self) -> &Commit {
        &self.unmerged
    }

    /// Waits until a merge is to be begun or checked.
    pub(super) async fn due(&self) {
        match self.merge.as_ref().map(|(_, check_at)| *check_at).or(self.merge_at) {
            Some(at) => sleep_until(at).await,
            None => std::future::pending().await,
        }
    }

    pub(super) fn is_merge_due(&self) -> bool {
        !self.is_merging() && self.merge_at.is_some_and(|at| at <= Instant::now())
    }

    /// Begins a log, unless there is one or it is too early. A volume without room for it is no failure.
    pub(super) fn begin(&mut self, volume: &dyn Volume, file: &mut DataFile) -> Result<(), DataFileError> {
        if self.is_active() || self.has_leftover || self.begin_from.is_none_or(|from| Instant::now() < from) {
            return Ok(());
        }
        // In case this fails, also if it fails each time that the data file has just been repaired.
        (self.has_leftover, self.begin_from) = (true, Some(Instant::now() + PAUSE_AFTER_NO_LOG));
        match volume.create_log().and_then(|log| LogAppender::allocate(log, volume.log_bytes(), file.state_hash())) {
            Ok(appender) => {
                file.log = Some(appender.position());
                // redb takes damage in its last commit for a torn write. The commit before must name the log too.
                (0..2).try_for_each(|_| file.commit_as_same_owner(Commit::default()))?;
                (self.appender, self.has_leftover, self.begin_from) = (Some(appender), false, Some(Instant::now()));
            }
            Err(why) => {
                log!(debug, why = %Escaped(&why), "the write-ahead log could not be created");
                self.has_leftover = volume.remove_log().is_err();
            }
        }
        Ok(())
    }

    /// Encodes a commit. Returns `None` if the log cannot take it, and otherwise whether it can without a merge.
    pub(super) fn prepare(&mut self, commit: &Commit) -> io::Result<Option<bool>> {
        let Some(appender) = &mut self.appender else { return Ok(None) };
        Ok(appender.prepare(commit)?.then(|| appender.has_room()))
    }

    /// Appends the prepared commit, and returns when the disk has it.
    pub(super) fn append(&mut self, commit: Commit) -> io::Result<()> {
        self.appender.as_mut().ok_or(io::ErrorKind::NotFound)?.append()?;
        self.unmerged.append(commit);
        self.merge_at.get_or_insert_with(|| Instant::now() + MERGE_DELAY);
        Ok(())
    }

    /// Lets `write` put a commit into the data file, together with the log's. This ends a log that is not active.
    pub(super) fn bypass(
        &mut self,
        volume: &dyn Volume,
        file: &mut DataFile,
        (owner, commit): (&Owner, Commit),
        write: impl FnOnce(&mut DataFile, &Owner, Commit) -> Result<(), DataFileError>,
    ) -> Result<(), DataFileError> {
        let has_replicated_rows = commit.0[0].is_some();
        // Local tables are written before the node has joined, and it may still be refused.
        let former = file.owner().filter(|_| !has_replicated_rows && file.checkpoints()[0].is_some());
        let owner = former.unwrap_or(owner).clone();
        // After a failure, a node that has not joined could not write the recovered changes again.
        let mut all = self.unmerged.clone();
        all.append(commit);
        file.log = self.appender.as_mut().map(LogAppender::skip_number);
        write(file, &owner, all)?;
        (self.unmerged, self.merge_at) = Default::default();
        if has_replicated_rows {
            self.begin_from.get_or_insert_with(Instant::now);
        }
        self.has_leftover = self.has_leftover && volume.remove_log().is_err();
        Ok(())
    }

    /// Merges the rest, and deletes the log. No merge may be running.
    pub(super) fn end(&mut self, volume: &dyn Volume, file: &mut DataFile) -> Result<(), DataFileError> {
        self.stop_appending();
        if file.log.take().is_some() || !self.unmerged.is_empty() {
            file.commit_as_same_owner(self.unmerged.clone())?;
            self.forget_unmerged();
        }
        volume.remove_log().map_err(DataFileError::Io)
    }

    /// After a failure, nothing is known of the bytes since the last sync.
    pub(super) fn stop_appending(&mut self) {
        self.has_leftover |= self.appender.take().is_some();
        self.merge_at = None;
    }

    /// The data file that these changes follow is gone.
    pub(super) fn forget_unmerged(&mut self) {
        self.unmerged = Commit::default();
    }

    /// Begins to merge the half that has been appended to, and turns to the other one. No merge may be running.
    #[allow(clippy::disallowed_methods, reason = "the thread gives the node no input")]
    pub(super) fn begin_merge(&mut self, volume: &dyn Volume, mut file: DataFile) -> io::Result<()> {
        let appender = self.appender.as_mut().ok_or(io::ErrorKind::NotFound)?;
        file.log = Some(appender.position());
        appender.switch_halves();
        let commit = std::mem::take(&mut self.unmerged);
        let merge = if volume.is_simulated() {
            LogMerge::Simulated(Box::new((file, commit)))
        } else {
            let thread = std::thread::Builder::new().name("unisono-disk".to_owned());
            LogMerge::OnThread(thread.spawn(move || merge(file, commit))?)
        };
        (self.merge, self.merge_at) = (Some((merge, Instant::now() + MERGE_CHECK_INTERVAL)), None);
        Ok(())
    }

    /// Whether a merge has to be finished now, and does not block that.
    pub(super) fn has_merge_ended(&mut self) -> bool {
        let Some((merge, check_at)) = &mut self.merge else { return false };
        let is_check_due = *check_at <= Instant::now();
        if is_check_due {
            *check_at = Instant::now() + MERGE_CHECK_INTERVAL;
        }
        match merge {
            LogMerge::OnThread(thread) => thread.is_finished(),
            LogMerge::Simulated(_) => is_check_due,
        }
    }

    /// Waits for a running merge, and gives the data file back.
    pub(super) fn finish_merge(&mut self, place: &mut Option<DataFile>) -> Result<(), DataFileError> {
        let (file, result) = match self.merge.take() {
            None => return Ok(()),
            Some((LogMerge::Simulated(work), _)) => merge(work.0, work.1),
            Some((LogMerge::OnThread(thread), _)) => {
                thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            }
        };
        *place = Some(file);
        result
    }
}

fn merge(mut file: DataFile, commit: Commit) -> LogMergeOutcome {
    let result = file.commit_as_same_owner(commit);
    (file, result)
}
