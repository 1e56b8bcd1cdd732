//! A directory for the files of one test.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// A temporary directory, which is removed when this is dropped.
pub struct ScratchDir(PathBuf);

impl ScratchDir {
    pub fn new(test: &str) -> Self {
        let path = std::env::temp_dir().join(format!("unisono-{test}-{}", std::process::id()));
        std::fs::create_dir_all(&path).unwrap();
        Self(path)
    }

    /// Whether a file contains a text.
    pub fn contains_text(&self, file: &str, text: &str) -> bool {
        std::fs::read(self.join(file)).unwrap().windows(text.len()).any(|bytes| bytes == text.as_bytes())
    }

    /// The text of all dumped event logs.
    pub fn dumped_event_logs(&self) -> String {
        let paths = self.read_dir().unwrap().map(|entry| entry.unwrap().path());
        let stories = paths.filter(|path| path.to_string_lossy().contains(".story"));
        stories.filter_map(|path| std::fs::read_to_string(path).ok()).collect()
    }

    /// Polls a condition, because a file does not announce its changes.
    pub async fn poll_until(&self, what: &str, mut condition: impl FnMut() -> bool) {
        let give_up = Instant::now() + Duration::from_secs(60);
        while !condition() {
            assert!(Instant::now() < give_up, "waited in vain in {} until {what}", self.display());
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

impl std::ops::Deref for ScratchDir {
    type Target = Path;

    fn deref(&self) -> &Path {
        &self.0
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
