//! Says so when virtual time stands still, since the test would otherwise hang in silence.

use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

/// In real time. The report comes within twice that.
pub(super) const MAX_STANDSTILL: Duration = Duration::from_secs(5);

/// Its thread ends when this is dropped, or after one report.
#[derive(Debug)]
pub(super) struct StandstillWatchdog {
    virtual_time: Duration,
    has_advanced: Arc<AtomicBool>,
    _keep_alive: Sender<()>,
}

impl StandstillWatchdog {
    /// The test runner captures only what the macros for printing write.
    #[expect(clippy::disallowed_methods, reason = "the thread of the test is the one that hangs")]
    pub(super) fn start(limit: Duration, mut output: impl Write + Send + 'static) -> Self {
        let (keep_alive, dropped) = channel();
        let has_advanced = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&has_advanced);
        let report = format!(
            "unisono: virtual time has stood still for {limit:?} in the test {}.\n\
             It passes only while all tasks wait. Probably a `spawn_blocking` does not end, or a task blocks or never \
             sleeps.\nLoop in async code with `tokio::time::sleep`, and give only single steps to `spawn_blocking`. Or \
             use `LoopbackCluster`.\n",
            std::thread::current().name().unwrap_or("without a name")
        );
        // The test works without the thread, and without the report.
        let _ = std::thread::Builder::new().name("test-watchdog".to_owned()).spawn(move || {
            while dropped.recv_timeout(limit) == Err(RecvTimeoutError::Timeout) {
                if !flag.swap(false, Ordering::Relaxed) {
                    return drop(output.write_all(report.as_bytes()));
                }
            }
        });
        Self { virtual_time: Duration::ZERO, has_advanced, _keep_alive: keep_alive }
    }

    pub(super) fn note(&mut self, virtual_time: Duration) {
        if std::mem::replace(&mut self.virtual_time, virtual_time) != virtual_time {
            self.has_advanced.store(true, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_standstill_is_reported_once_and_the_end_of_a_test_is_not() {
        for (limit, reports) in [(Duration::from_millis(1), 1), (Duration::from_secs(3_600), 0)] {
            let (reader, writer) = std::io::pipe().unwrap();
            let _watchdog = Some(StandstillWatchdog::start(limit, writer)).filter(|_| reports > 0);
            let text = std::io::read_to_string(reader).unwrap();
            assert_eq!(text.matches("a `spawn_blocking` does not end").count(), reports);
        }
    }
}
