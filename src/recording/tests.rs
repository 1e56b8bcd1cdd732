//! Disks that hang or are full, files of other versions, a panic within a transaction, and the bounds of the event log.

use std::io::{self, Write};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::replay::replay_from_reader;
use super::*;
use crate::engine::{Engine, EngineConfig, Event, Features, Input, StopReason, Timing};
use crate::id::{NodeId, ReplicaId};
use crate::membership::Identity;
use crate::store::{Compactor, Store, StoreConfig, StoreTransaction, StoreWriteError, StoredTable, TableName};
use crate::time::{Instant, Now};

const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// Blocks while its bytes are locked, and has a limited capacity.
#[derive(Clone)]
struct FakeDisk(Arc<Mutex<Vec<u8>>>, usize);

impl Write for FakeDisk {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let mut held = self.0.lock().unwrap();
        let fit = bytes.len().min(self.1 - held.len());
        held.extend(&bytes[..fit]);
        if fit == 0 { Err(io::ErrorKind::StorageFull.into()) } else { Ok(fit) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A node that has founded a cluster.
struct RecordingFixture {
    node: EngineWithRecorder,
    writer: Arc<RecordingWriter>,
    disk: FakeDisk,
}

fn at_ms(ms: u64) -> Now {
    Now { instant: Instant::from_nanos(ms * 1_000_000), wall_ms: 1_000_000 + ms }
}

fn cars_table() -> TableName {
    TableName::new("cars").unwrap()
}

impl RecordingFixture {
    fn new(room: usize, max_bytes: u64) -> Self {
        let (node, replica) = (NodeId::new("larry").unwrap(), ReplicaId(1));
        let identity = Identity { address: ([10, 0, 0, 1], 1).into(), node, replica, boot: 1, renewal: 0 };
        let store = Arc::new(Store::new(StoreConfig::new(replica, 3)));
        let mut engine = Engine::new(at_ms(0), EngineConfig::new("lot", identity, Timing::lan(), 2), store);
        let disk = FakeDisk(Arc::default(), room);
        let recording_writer =
            RecordingWriter::start(disk.clone(), "".into(), &RecorderConfig { max_bytes, ..Default::default() })
                .unwrap();
        let recorder = Recorder::start(Some(Arc::clone(&recording_writer)), &engine);
        (1..=10).for_each(|tenth| recorder.run_and_record_input(&mut engine, at_ms(100 * tenth), Input::Deadline));
        Self { node: EngineWithRecorder { engine, recorder }, writer: recording_writer, disk }
    }

    fn write_rows(&mut self, rows: usize, bytes: usize) {
        for _ in 0..rows {
            self.node.engine.store().put(at_ms(1_000), &cars_table(), b"key", &vec![7; bytes]).unwrap();
            self.node.recorder.run_and_record_input(&mut self.node.engine, at_ms(1_000), Input::StoreChanged);
        }
    }

    fn stop_and_replay(&self) -> (Recording, Replayed) {
        self.writer.stop(RecordingEnd::Stopped, STOP_TIMEOUT);
        (self.writer.status(), replay_from_reader(&mut &self.disk.0.lock().unwrap()[..], &mut |_| {}).unwrap())
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_disk_that_hangs_ends_the_recording_and_stalls_no_write() {
    let mut larry = RecordingFixture::new(usize::MAX, u64::MAX);
    let disk = larry.disk.clone();
    let hangs = disk.0.lock().unwrap();
    larry.write_rows(700, 50_000);
    assert_eq!(larry.writer.status().end, Some(RecordingEnd::Backlog));
    drop(hangs);
    let (recording, replayed) = larry.stop_and_replay();
    assert_eq!((replayed.trace_hash, replayed.end), (recording.trace_hash, recording.end));
}

#[test]
fn a_full_disk_ends_the_recording_and_the_file_replays() {
    let mut larry = RecordingFixture::new(6_000, u64::MAX);
    larry.write_rows(100, 100);
    let (recording, replayed) = larry.stop_and_replay();
    assert!(matches!(recording.end, Some(RecordingEnd::Failed(_))), "{recording:?}");
    assert!(replayed.end.is_none() && (20..200).contains(&replayed.steps), "{replayed}");
    larry.write_rows(1, 100);
    assert_eq!(larry.writer.status(), recording);
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_file_stays_within_its_limit_and_replays_wherever_it_is_cut() {
    let mut larry = RecordingFixture::new(usize::MAX, 2_048);
    larry.write_rows(100, 10);
    let (recording, replayed) = larry.stop_and_replay();
    let bytes = larry.disk.0.lock().unwrap().clone();
    assert!((1_900..=2_048).contains(&bytes.len()) && recording.bytes == bytes.len() as u64, "{recording:?}");
    assert_eq!(replayed.end, Some(RecordingEnd::SizeLimit));
    let steps_until = |cut| replay_from_reader(&mut &bytes[..cut], &mut |_| {}).unwrap().steps;
    let mut steps: Vec<u64> = (header::RECORDING_HEADER_LINE.len()..bytes.len()).map(steps_until).collect();
    steps.dedup();
    assert_eq!(steps, (0..=recording.steps).collect::<Vec<_>>());
    let mut longer = bytes.clone();
    longer[header::RECORDING_HEADER_LINE.len() + 1] = 1;
    assert!(matches!(replay_from_reader(&mut &longer[..], &mut |_| {}), Err(ReplayError::Damaged { steps: 0 })));
    assert!(matches!(replay_from_reader(&mut &bytes[1..], &mut |_| {}), Err(ReplayError::NotARecording { .. })));
}

#[test]
fn a_file_of_any_version_replays_and_one_of_a_later_format_is_refused() {
    let larry = RecordingFixture::new(usize::MAX, u64::MAX);
    let (_, replayed) = larry.stop_and_replay();
    let records = larry.disk.0.lock().unwrap().split_off(header::RECORDING_HEADER_LINE.len());
    let replay_after = |line: &str| replay_from_reader(&mut &[line.as_bytes(), &records].concat()[..], &mut |_| {});
    assert_eq!(replay_after("unisono recording 2 of version 7.3.1-rc.1\n").unwrap(), replayed);
    let error = replay_after("unisono recording 3 of version 7.3.1\n").unwrap_err();
    assert!(matches!(error, ReplayError::NotARecording { .. }) && error.to_string().contains("7.3.1"), "{error}");
}

#[test]
fn settings_are_read_with_fewer_and_with_more_fields() {
    let larry = RecordingFixture::new(usize::MAX, u64::MAX);
    larry.stop_and_replay();
    let mut bytes = larry.disk.0.lock().unwrap().split_off(header::RECORDING_HEADER_LINE.len());
    let features_of = |mut bytes: &[u8]| match file::read_recording_entry(&mut bytes) {
        Ok(Some(step::RecordedEntry { step: step::RecordedStep::Boot { config, .. }, .. })) => config.features,
        _ => panic!("the first record cannot be read"),
    };
    assert_eq!(features_of(&bytes), Features::OURS);
    // Under another name, one field is missing and another one is unknown.
    let at = bytes.windows(8).position(|bytes| bytes == b"features").unwrap();
    bytes[at] = b'X';
    assert_eq!(features_of(&bytes), Features::NONE);
}

#[test]
fn a_transaction_that_panics_halfway_replays() {
    let mut larry = RecordingFixture::new(usize::MAX, u64::MAX);
    let store = larry.node.engine.store();
    let half = || {
        store.transact::<(), StoreWriteError>(at_ms(1_000), |writer| {
            writer.put(&store.table(&cars_table()), b"half", b"", Some(Duration::from_millis(1)))?;
            panic!("halfway")
        })
    };
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(half)).unwrap_err();
    store.tick(at_ms(1_000));
    larry.write_rows(1, 1);
    let (recording, replayed) = larry.stop_and_replay();
    assert_eq!((replayed.steps, replayed.trace_hash), (15, recording.trace_hash));
}

/// Removes the row that [`RecordingFixture::write_rows`] puts, and panics if there is none.
struct PanickingCompactor;

impl Compactor for PanickingCompactor {
    fn has_work(&self) -> bool {
        true
    }

    fn compact(&self, table: &StoredTable, writer: &mut StoreTransaction<'_>) -> Result<(), StoreWriteError> {
        writer.remove(table, b"key").map(|removed| assert!(removed.is_some()))
    }
}

#[test]
fn compaction_replays_and_an_input_that_panics_is_in_the_file() {
    let mut larry = RecordingFixture::new(usize::MAX, u64::MAX);
    larry.write_rows(1, 1);
    let EngineWithRecorder { engine, recorder } = &mut larry.node;
    engine.store().register_compactor(engine.store().table(&cars_table()), Arc::new(PanickingCompactor));
    let run =
        || (2..60).for_each(|second| recorder.run_and_record_input(engine, at_ms(1_000 * second), Input::Deadline));
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(run)).unwrap_err();
    larry.writer.stop(RecordingEnd::Stopped, STOP_TIMEOUT);
    let recording = larry.writer.status();
    assert_eq!(recording.end, Some(RecordingEnd::Panicked));
    // A replay has no compactor that could panic, so the last step differs, and only that one.
    let result = replay_from_reader(&mut &larry.disk.0.lock().unwrap()[..], &mut |_| {});
    assert!(matches!(&result, Err(ReplayError::Diverged(at)) if at.step as u64 == recording.steps - 1), "{result:?}");
}

#[test]
fn the_cause_of_a_failure_in_the_event_log_excludes_the_remedy() {
    let ring = EventLogBuffer::new(NodeId::new("larry").unwrap(), Box::new(|| 1_500));
    let why = StopReason::Failed { message: "no paper; call Bob".to_owned() };
    let event = Event::RoleStopped { role: "gate".to_owned(), why };
    assert_eq!(ring.log_event(&event), Some(event.to_string()));
    let entry = ring.snapshot().entries.remove(0);
    assert_eq!(entry.what, "role gate stopped on this node");
    assert_eq!(entry.cause.as_deref(), Some("no paper; call Bob"));
}

#[test]
fn the_event_log_keeps_the_last_entries_and_truncates_long_texts() {
    let ring = EventLogBuffer::new(NodeId::new("larry").unwrap(), Box::new(|| 1_500));
    (0..3_000).for_each(|number| ring.push_entry(&number.to_string(), Some("two\nlines")));
    ring.push_entry(&"€".repeat(1_000), Some(&"x".repeat(1_000)));
    let story = ring.snapshot();
    let last = story.entries.last().unwrap();
    assert_eq!((story.entries.len(), last.what.len(), last.cause.as_ref().unwrap().len()), (2_048, 255, 256));
    let start = "the story of larry, without its first 953 entries\n1970-01-01T00:00:01.500Z  953 (two\\nlines)\n";
    assert!(story.to_string().starts_with(start));
}
