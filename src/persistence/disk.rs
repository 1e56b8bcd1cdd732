//! [`Disk`]: what a node and the writer of its data file share.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize, Serializer};
use tokio::sync::{Notify, watch};

use crate::crdt::CausalContext;
use crate::engine::SetAsideReason;

/// The status of a node's data directory, as returned by [`Cluster::storage`](crate::Cluster::storage).
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StorageStatus {
    /// The path of the data directory.
    #[serde(serialize_with = "path_as_text")]
    pub data_dir: PathBuf,
    /// The size of the data file, in bytes.
    pub file_bytes: u64,
    /// The number of row changes waiting for the next disk commit.
    pub backlog: u64,
    /// How long the oldest uncommitted change has been waiting; zero if every change is on disk. Time within the
    /// [commit interval](crate::storage::StorageConfig::commit_interval) does not count.
    pub lag: Duration,
    /// The number of successful disk commits since the node started.
    pub commits: u64,
    /// The number of failed disk commits since the node started.
    pub failures: u64,
    /// The error message of the latest commit; `None` if that commit succeeded.
    pub error: Option<String>,
    /// The data file that this node has quarantined since it started, if any, and the reason.
    #[serde(serialize_with = "set_aside_as_text")]
    pub set_aside: Option<(PathBuf, SetAsideReason)>,
    /// All quarantined data files in the directory, including those from earlier runs. A deleted or moved file
    /// disappears from this list within 5 s.
    #[serde(default, serialize_with = "paths_as_text")]
    pub set_aside_files: Vec<PathBuf>,
}

/// serde refuses a path that is not UTF-8.
fn path_as_text<S: Serializer>(path: &Path, serializer: S) -> Result<S::Ok, S::Error> {
    path.to_string_lossy().serialize(serializer)
}

fn paths_as_text<S: Serializer>(paths: &[PathBuf], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(paths.iter().map(|path| path.to_string_lossy()))
}

fn set_aside_as_text<S: Serializer>(file: &Option<(PathBuf, SetAsideReason)>, to: S) -> Result<S::Ok, S::Error> {
    file.as_ref().map(|(path, reason)| (path.to_string_lossy(), reason)).serialize(to)
}

/// Why the rows of a node are not known to be on its disk.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FlushError {
    /// The last commit failed for this reason.
    Failed(String),
    /// The writer has ended.
    Closed,
}

/// What the writer reports after each round.
#[derive(Clone, Debug, Default)]
pub(super) struct Progress {
    /// The last round after which the disk had everything.
    pub(super) round: u64,
    pub(super) status: StorageStatus,
    /// Since when a change has waited that is not on the disk.
    pub(super) behind_since: Option<tokio::time::Instant>,
    /// Since when a caller has waited for a round that has not begun.
    pub(super) awaited_since: Option<tokio::time::Instant>,
    pub(super) is_closed: bool,
    /// The contexts of the last successful commits: of the replicated tables, and of the local ones.
    pub(super) committed: [CausalContext; 2],
}

/// The number of a round of the writer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct DiskRound(u64);

impl DiskRound {
    /// The round that was running, or had ended last, when this one was the next.
    pub(crate) fn previous(self) -> Self {
        Self(self.0.saturating_sub(1))
    }
}

/// The requests to a writer, and its progress. It writes in rounds; each takes all changes that were made before it.
#[derive(Debug, Default)]
pub struct Disk {
    pub(super) rounds_begun: AtomicU64,
    /// The last round for which a caller waits, and the last one for which the writer was woken.
    awaited_round: AtomicU64,
    requested_round: AtomicU64,
    /// A row has changed.
    #[cfg_attr(not(feature = "storage"), allow(dead_code, reason = "only the writer reads it"))]
    pub(super) changed: Notify,
    /// A row has changed that may wait for the commit interval.
    #[cfg_attr(not(feature = "storage"), allow(dead_code, reason = "only the writer reads it"))]
    pub(super) deferred: Notify,
    /// A round or the writer has ended. Unlike `progress`, it wakes callers in order, so that a simulation repeats.
    pub(super) round_ended: Notify,
    /// A caller waits, so the next round begins at once.
    pub(super) awaited: Notify,
    pub(super) closing: Notify,
    is_closing: AtomicBool,
    pub(super) progress: watch::Sender<Progress>,
}

impl Disk {
    /// Waits until the disk has all changes that were made before. Concurrent callers share a commit. Cancel safe.
    ///
    /// # Errors
    /// [`FlushError`], at once while commits fail.
    pub async fn flush(&self) -> Result<(), FlushError> {
        let DiskRound(round) = self.await_next_round();
        self.begin_awaited_round();
        self.wait_for_outcome(|progress| match &progress.status.error {
            _ if progress.round >= round => Some(Ok(())),
            Some(why) => Some(Err(FlushError::Failed(why.clone()))),
            None => progress.is_closed.then_some(Err(FlushError::Closed)),
        })
        .await
    }

    /// Looks at the progress now, and after each round, until it shows an outcome.
    async fn wait_for_outcome<T>(&self, outcome_of: impl Fn(&Progress) -> Option<T>) -> T {
        loop {
            let round_ended = self.round_ended.notified();
            if let Some(outcome) = outcome_of(&self.progress.borrow()) {
                return outcome;
            }
            round_ended.await;
        }
    }

    /// The round that takes all changes so far. It may not begin before [`Self::begin_awaited_round`].
    pub(crate) fn await_next_round(&self) -> DiskRound {
        let round = self.rounds_begun.load(Ordering::SeqCst) + 1;
        if self.awaited_round.fetch_max(round, Ordering::SeqCst) < round {
            self.note_wait_for(round);
        }
        DiskRound(round)
    }

    fn note_wait_for(&self, round: u64) {
        self.progress.send_if_modified(|progress| {
            // A round takes this time when it begins. If it just has, the lag of an idle disk would grow without end.
            if self.rounds_begun.load(Ordering::SeqCst) < round {
                progress.awaited_since.get_or_insert_with(tokio::time::Instant::now);
            }
            false
        });
    }

    /// Wakes the writer, once for each awaited round that has not begun.
    pub(crate) fn begin_awaited_round(&self) {
        let round = self.awaited_round.load(Ordering::SeqCst);
        if self.requested_round.fetch_max(round, Ordering::SeqCst) < round
            && self.rounds_begun.load(Ordering::SeqCst) < round
        {
            self.awaited.notify_one();
        }
    }

    /// Waits until this round or a later one has succeeded. Returns `false` if the writer ends before. Cancel safe.
    pub(crate) async fn wait_for_round(&self, DiskRound(round): DiskRound) -> bool {
        self.wait_for_outcome(|progress| {
            let has_succeeded = progress.round >= round;
            (has_succeeded || progress.is_closed).then_some(has_succeeded)
        })
        .await
    }

    /// Lets the writer end after one more round.
    pub fn close(&self) {
        self.is_closing.store(true, Ordering::SeqCst);
        self.closing.notify_one();
    }

    /// Whether the writer is to end, or has ended, and has this directory.
    pub fn is_closing(&self, data_dir: &Path) -> bool {
        self.is_closing.load(Ordering::SeqCst) && self.progress.borrow().status.data_dir == data_dir
    }

    /// Waits until the writer has ended and the directory is free. Returns why its last round failed, if it did.
    pub async fn closed(&self) -> Option<String> {
        let mut progress = self.progress.subscribe();
        progress.wait_for(|now| now.is_closed).await.ok()?.status.error.clone()
    }

    /// The writes whose durable rows the disk has: of the replicated tables, and of the local ones.
    pub(crate) fn committed_writes(&self) -> [CausalContext; 2] {
        self.progress.borrow().committed.clone()
    }

    /// The present state, with this number of changes that wait in the store.
    pub fn status(&self, backlog: u64) -> StorageStatus {
        let progress = self.progress.borrow();
        let awaited_since = progress.awaited_since.filter(|_| !progress.is_closed);
        let lag = progress.behind_since.or(awaited_since).map_or(Duration::ZERO, |since| since.elapsed());
        StorageStatus { backlog, lag, ..progress.status.clone() }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn the_writer_is_woken_once_for_each_awaited_round_that_has_not_begun() {
        let disk = Disk::default();
        let wakes_writer = || {
            disk.begin_awaited_round();
            disk.awaited.notified().now_or_never().is_some()
        };
        assert!(!wakes_writer());
        assert_eq!([disk.await_next_round(), disk.await_next_round()], [DiskRound(1); 2]);
        assert_eq!([wakes_writer(), wakes_writer()], [true, false]);
        disk.rounds_begun.store(1, Ordering::SeqCst);
        assert_eq!(disk.await_next_round(), DiskRound(2));
        disk.rounds_begun.store(2, Ordering::SeqCst);
        assert!(!wakes_writer());
    }

    #[test]
    fn the_wait_for_a_round_that_has_just_begun_leaves_no_lag() {
        let disk = Disk::default();
        disk.rounds_begun.store(1, Ordering::SeqCst);
        for (round, is_noted) in [(1, false), (2, true)] {
            disk.note_wait_for(round);
            assert_eq!(disk.progress.borrow().awaited_since.is_some(), is_noted);
        }
    }
}
