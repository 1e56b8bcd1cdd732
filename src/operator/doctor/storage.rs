//! Findings about the data directory of this node.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::finding::{Check, Finding, Severity};
use crate::engine::SetAsideReason;
use crate::persistence::StorageStatus;

/// A healthy disk lags by some milliseconds.
const MAX_DISK_LAG: Duration = Duration::from_secs(1);

const MAX_NAMED_TABLES: usize = 3;

pub(crate) fn diagnose_disk(storage: &StorageStatus) -> Vec<Finding> {
    let StorageStatus { data_dir, lag, error, set_aside, set_aside_files, .. } = storage;
    let commits = match error {
        Some(why) => {
            let problem = format!("this node cannot write to {data_dir:?}: {why}");
            let remedy = "free enough space for one more copy of all durable rows, or repair the disk, and keep the \
                          node running: it retries automatically";
            Some(Check::DiskFails.finding(Severity::Error, problem, remedy))
        }
        None => (*lag > MAX_DISK_LAG).then(|| {
            let problem = format!("a change has been waiting for {lag:.1?} to be written to {data_dir:?}");
            let remedy = "check for other I/O load on that disk, use a faster disk, or write less to durable tables";
            Check::DiskLags.finding(Severity::Warning, problem, remedy)
        }),
    };
    let files = set_aside_files.iter().map(|path| set_aside_finding(path, set_aside.as_ref()));
    commits.into_iter().chain(files).collect()
}

/// Only the last file that this process has set aside has a detailed reason. The others have it in their names.
fn set_aside_finding(path: &Path, last: Option<&(PathBuf, SetAsideReason)>) -> Finding {
    let is_stale = path.file_name().unwrap_or_default().to_string_lossy().starts_with("stale");
    let reason = match last {
        Some((last, reason)) if last.file_name() == path.file_name() => reason.to_string(),
        _ if is_stale => "it was stale".to_owned(),
        _ => "it is damaged".to_owned(),
    };
    let remedy = if is_stale {
        "delete that file if no rows are missing; to recover its rows, stop this node, rename the file to rows.redb, \
         and start with `storage.adopt_stale`"
    } else {
        "check the disk, and delete that file if no rows are missing"
    };
    let problem = format!("the data file was quarantined as {path:?}, because {reason}");
    Check::DataSetAside.finding(Severity::Warning, problem, remedy)
}

/// For a node without a data directory that holds these durable tables.
pub(crate) fn no_data_dir_finding(tables: &BTreeSet<String>) -> Option<Finding> {
    let mut names: Vec<_> = tables.iter().take(MAX_NAMED_TABLES).map(|name| format!("{name:?}")).collect();
    names.extend((tables.len() > MAX_NAMED_TABLES).then(|| format!("and {} more", tables.len() - MAX_NAMED_TABLES)));
    let problem =
        format!("this node has no data directory, so it does not persist these durable tables: {}", names.join(", "));
    let remedy =
        "set `storage.data_dir`, or, if only other nodes should store rows, set `founding.non_voting` on this node";
    (!tables.is_empty()).then(|| Check::NoDataDir.finding(Severity::Warning, problem, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_fails_is_not_also_reported_as_slow() {
        let checks = |millis, error: Option<&str>| {
            let (lag, error) = (Duration::from_millis(millis), error.map(str::to_owned));
            let findings = diagnose_disk(&StorageStatus { lag, error, failures: 1, ..StorageStatus::default() });
            findings.iter().map(|finding| (finding.check, finding.severity)).collect::<Vec<_>>()
        };
        assert!(checks(1_000, None).is_empty());
        assert_eq!(checks(1_001, None), [(Check::DiskLags, Severity::Warning)]);
        assert_eq!(checks(1_001, Some("no space")), [(Check::DiskFails, Severity::Error)]);
    }

    #[test]
    fn the_remedy_for_a_stale_file_says_how_to_adopt_it() {
        let set_aside = Some(("stale-1.redb".into(), SetAsideReason::Stale { age: Duration::from_secs(11 * 86_400) }));
        let set_aside_files = vec!["stale-1.redb".into()];
        let findings = diagnose_disk(&StorageStatus { set_aside, set_aside_files, ..StorageStatus::default() });
        assert!(findings[0].problem.contains("11 days") && findings[0].remedy.contains("adopt_stale"), "{findings:?}");
    }
}
