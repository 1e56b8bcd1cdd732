//! Directories that a node must not use: each gives a typed error, and stays as it is.

use unisono::error::{StartError, StorageError, WaitError};

use super::*;

/// Starts a node that must refuse its directory, with a message that has the path and this text.
async fn refusal(builder: Builder, directory: &Path, text: &str) -> StorageError {
    let error = builder.start().await.unwrap_err();
    let message = error.to_string();
    assert!(message.contains(directory.to_str().unwrap()) && message.contains(text), "{message}");
    assert_eq!(error.field(), "storage.data_dir");
    let StartError::Storage(error) = error else { panic!("{error:?}") };
    error
}

#[tokio::test]
async fn a_directory_in_use_is_refused() {
    let directory = ScratchDir::new("durable-in-use");
    let path = directory.join("larry");
    write_limit(node("durable-in-use", &directory, "larry"), 7).await;
    let (before, holder) = (files(&path), Directory::lock(&path, "durable-in-use").unwrap());
    let error = refusal(node("durable-in-use", &directory, "larry"), &path, "in use by another node").await;
    assert!(matches!(error, StorageError::InUse { .. }) && files(&path) == before, "{error:?}");
    drop(holder);

    let larry = ready(node("durable-in-use", &directory, "larry")).await;
    refusal(node("durable-in-use", &directory, "gary").data_dir(&path), &path, "in use by another node").await;
    assert_eq!(settings(&larry).update("limit", |limit| limit.map(|limit| limit + 1)), Ok(Some(8)));
    larry.wait_durable(TIMEOUT).await.unwrap();
}

#[tokio::test]
async fn the_directory_of_another_cluster_is_refused() {
    let directory = ScratchDir::new("durable-other");
    let path = directory.join("larry");
    write_limit(node("durable-shop", &directory, "larry"), 7).await;
    let before = files(&path);
    let error = refusal(node("durable-lot", &directory, "larry"), &path, "the cluster \"durable-shop\"").await;
    assert!(matches!(error, StorageError::OtherCluster { .. }) && files(&path) == before, "{error:?}");

    // Without the label, the data file says it. Opening it rewrites its header, but no row.
    fs::remove_file(path.join(LABEL_FILE)).unwrap();
    refusal(node("durable-lot", &directory, "larry"), &path, "the cluster \"durable-shop\"").await;
    assert_eq!(files(&path).into_keys().collect::<Vec<_>>(), ["lock", "reserve", DATA_FILE]);
    assert_eq!(settings(&ready(node("durable-shop", &directory, "larry")).await).get("limit"), Some(7));
}

#[tokio::test]
async fn a_directory_of_a_newer_format_is_refused() {
    let directory = ScratchDir::new("durable-newer");
    let path = directory.join("larry");
    fs::create_dir(&path).unwrap();
    fs::write(path.join(DATA_FILE), "what a later release writes").unwrap();
    for label in [r#"{"format":3,"cluster":"durable-newer","checksum":"0123456789abcdef"}"#, r#"{"format":3,"new":1}"#]
    {
        fs::write(path.join(LABEL_FILE), label).unwrap();
        let before = files(&path);
        let error = refusal(node("durable-newer", &directory, "larry"), &path, "run a later release").await;
        assert!(matches!(error, StorageError::NewerFormat { format: 3, supported: 2, .. }), "{error:?}");
        assert!(files(&path) == before);
    }
}

#[tokio::test]
async fn a_path_that_is_a_file_is_refused() {
    let directory = ScratchDir::new("durable-file");
    fs::write(directory.join("larry"), "notes").unwrap();
    for path in [directory.join("larry"), directory.join("larry/data")] {
        let error = refusal(node("durable-file", &directory, "larry").data_dir(&path), &path, "ot a directory").await;
        assert!(matches!(&error, StorageError::Io { why, .. } if why.kind() == std::io::ErrorKind::NotADirectory));
    }
    assert_eq!(files(&directory), [("larry".to_owned(), b"notes".to_vec())].into());
}

#[tokio::test]
async fn a_node_without_a_directory_cannot_wait_for_its_disk() {
    let larry = ready(Cluster::builder().name("durable-none").bind("127.0.0.1").port(0)).await;
    settings(&larry);
    assert_eq!((larry.wait_durable(TIMEOUT).await, larry.storage()), (Err(WaitError::NoDataDir), None));
}
