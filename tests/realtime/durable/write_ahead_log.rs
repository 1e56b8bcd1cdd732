//! The log on a real directory: the label, merges on their thread, torn ends, and tools that touch the file.

use unisono::internal::merge_log;

use super::*;

fn format_of(path: &Path) -> u64 {
    let label: serde_json::Value = serde_json::from_slice(&fs::read(path.join(LABEL_FILE)).unwrap()).unwrap();
    label["format"].as_u64().unwrap()
}

/// Commits one value of `limit` after the other, until the last one is in the log.
async fn commit_limits(larry: &Cluster, path: &Path, last: u32) {
    while !path.join(LOG_FILE).exists() {
        settings(larry).update("limit", |limit| Some(limit.map_or(0, |limit| limit ^ 1))).unwrap();
        larry.wait_durable(TIMEOUT).await.unwrap();
    }
    for limit in 0..=last {
        settings(larry).insert("limit", &limit).unwrap();
        larry.wait_durable(TIMEOUT).await.unwrap();
    }
}

/// What a kill would leave. The node is idle, and a copy that a commit has torn is made again.
fn copy_as_crashed(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    while files(to) != files(from) {
        files(to).keys().for_each(|name| fs::remove_file(to.join(name)).unwrap());
        files(from).iter().for_each(|(name, bytes)| fs::write(to.join(name), bytes).unwrap());
    }
}

async fn limit_in(directory: &Path, name: &str) -> Option<u32> {
    let larry = ready(node("durable-log", directory, "larry").data_dir(directory.join(name))).await;
    assert_eq!(larry.storage().unwrap().set_aside, None);
    let limit = settings(&larry).get("limit");
    larry.leave().await.unwrap();
    limit
}

#[tokio::test]
async fn the_label_has_format_2_until_a_leave_or_the_command_has_merged_the_log() {
    let directory = ScratchDir::new("durable-log-label");
    let (path, crashed) = (directory.join("larry"), directory.join("crashed"));
    let larry = ready(node("durable-log", &directory, "larry")).await;
    commit_limits(&larry, &path, 7).await;
    copy_as_crashed(&path, &crashed);
    assert!(matches!(merge_log(&path), Err(unisono::error::StorageError::InUse { .. })));
    larry.leave().await.unwrap();
    assert_eq!([format_of(&path), format_of(&crashed)], [1, 2]);
    for _ in 0..2 {
        merge_log(&crashed).unwrap();
    }
    assert!(format_of(&crashed) == 1 && !crashed.join(LOG_FILE).exists() && !path.join(LOG_FILE).exists());
    assert_eq!([limit_in(&directory, "larry").await, limit_in(&directory, "crashed").await], [Some(7); 2]);
    assert!(merge_log(&directory.join("missing")).is_err() && !directory.join("missing").exists());
}

#[tokio::test]
async fn a_torn_last_record_is_dropped() {
    let directory = ScratchDir::new("durable-log-torn");
    let (path, crashed) = (directory.join("larry"), directory.join("crashed"));
    let larry = ready(node("durable-log", &directory, "larry")).await;
    commit_limits(&larry, &path, 7).await;
    settings(&larry).insert("the last row", &0).unwrap();
    larry.wait_durable(TIMEOUT).await.unwrap();
    copy_as_crashed(&path, &crashed);
    larry.leave().await.unwrap();
    let mut log = fs::read(crashed.join(LOG_FILE)).unwrap();
    let torn = log.windows(12).position(|bytes| bytes == b"the last row").unwrap();
    log[torn..].fill(0);
    fs::write(crashed.join(LOG_FILE), log).unwrap();
    assert_eq!(limit_in(&directory, "crashed").await, Some(7));
}

#[tokio::test]
async fn commits_go_on_while_many_logs_of_them_are_merged() {
    let directory = ScratchDir::new("durable-log-merges");
    let (path, crashed) = (directory.join("larry"), directory.join("crashed"));
    let larry = ready(node("durable-log", &directory, "larry")).await;
    let texts = |node: &Cluster| node.table::<u32, Lww<String>>(TableConfig::new("texts").durable()).unwrap();
    for round in 0..500 {
        texts(&larry).insert(&(round % 300), &format!("{round:50000}")).unwrap();
        larry.wait_durable(TIMEOUT).await.unwrap();
    }
    copy_as_crashed(&path, &crashed);
    larry.leave().await.unwrap();
    let again = ready(node("durable-log", &directory, "larry").data_dir(&crashed)).await;
    assert!((200..500).all(|round| texts(&again).get(&(round % 300)) == Some(format!("{round:50000}"))));
}

#[cfg(unix)]
#[tokio::test]
async fn a_deleted_log_fails_the_next_commit_and_loses_no_row() {
    let directory = ScratchDir::new("durable-log-deleted");
    let (path, crashed) = (directory.join("larry"), directory.join("crashed"));
    let larry = ready(node("durable-log", &directory, "larry")).await;
    commit_limits(&larry, &path, 7).await;
    fs::remove_file(path.join(LOG_FILE)).unwrap();
    settings(&larry).insert("limit", &8).unwrap();
    let error = larry.wait_durable(TIMEOUT).await.unwrap_err();
    assert!(error.to_string().contains("the log was deleted"), "{error}");
    directory.poll_until("the disk works again", || larry.storage().unwrap().error.is_none()).await;
    copy_as_crashed(&path, &crashed);
    larry.leave().await.unwrap();
    assert_eq!(limit_in(&directory, "crashed").await, Some(8));
}

#[tokio::test]
async fn dropping_the_last_handle_merges_the_log() {
    let directory = ScratchDir::new("durable-log-dropped");
    let path = directory.join("larry");
    let larry = ready(node("durable-log", &directory, "larry")).await;
    commit_limits(&larry, &path, 7).await;
    let began = std::time::Instant::now();
    drop(larry);
    // A drop waits no longer than a second for a slow disk.
    assert!(format_of(&path) == 1 || began.elapsed() >= Duration::from_secs(1));
    assert_eq!(limit_in(&directory, "larry").await, Some(7));
}
