//! Damaged files: each is set aside as it is, or opens with a state that was committed.

use unisono::internal::persistence::{OpenedVolume, StorageConfig};
use unisono::internal::store::Row;
use unisono::member::ReplicateTo;
use unisono::storage::SetAsideReason;

use super::*;

/// The length of the header of a file of redb.
const HEADER_BYTES: usize = 320;

const SET_ASIDE_FILE: &str = "damaged-1.redb";
const SET_ASIDE_LOG: &str = "damaged-1.log";

/// The data file and the log, if there is one.
type StoredFiles = BTreeMap<String, Vec<u8>>;

/// Opens a directory with these files as a node does. Returns its rows, or `None` if the data file is set aside.
fn open_files(path: &Path, stored: &StoredFiles, damaged: &str) -> Option<[Vec<Row>; 2]> {
    let lock = || Directory::lock(path, "durable-flips").unwrap();
    // There is none after a leave.
    let _ = fs::remove_file(path.join(LOG_FILE));
    stored.iter().for_each(|(name, bytes)| fs::write(path.join(name), bytes).unwrap());
    drop(OpenedVolume::open(Box::new(lock()), "durable-flips", &StorageConfig::default()).unwrap());
    let rows: [Vec<Row>; 2] =
        DataFile::open(&lock()).unwrap().read_rows().unwrap().map(|rows| rows.into_rows().collect());
    let Ok(kept) = fs::read(path.join(SET_ASIDE_FILE)) else { return Some(rows) };
    assert!(rows.iter().all(Vec::is_empty));
    // redb recovers an intact data file from the crash before the log is read.
    assert!(damaged != DATA_FILE || kept.get(HEADER_BYTES..) == stored[DATA_FILE].get(HEADER_BYTES..));
    assert!(fs::read(path.join(SET_ASIDE_LOG)).ok().as_ref() == stored.get(LOG_FILE));
    fs::remove_file(path.join(SET_ASIDE_FILE)).unwrap();
    let _ = fs::remove_file(path.join(SET_ASIDE_LOG));
    None
}

/// The files after each of three commits, as a crash leaves them, and then after `leave`.
async fn stored_versions(directory: &Path) -> Vec<StoredFiles> {
    let larry = ready(node("durable-flips", directory, "larry")).await;
    let read = || {
        let mut stored = files(&directory.join("larry"));
        stored.retain(|name, _| [DATA_FILE, LOG_FILE].contains(&name.as_str()));
        stored
    };
    let (table, mut versions) = (settings(&larry), Vec::new());
    while versions.len() < 3 {
        let value = table.get("0").map_or(0, |value| value + 1);
        table.insert_many((0..200).map(|key| (key.to_string(), value))).unwrap();
        larry.wait_durable(TIMEOUT).await.unwrap();
        // The node also writes a checkpoint now and then.
        let stored = std::iter::repeat_with(read).find(|stored| *stored == read()).unwrap();
        // The first commits go to the data file.
        versions.extend(Some(stored).filter(|stored| value > 1 && stored.contains_key(LOG_FILE)));
    }
    larry.leave().await.unwrap();
    versions.push(read());
    versions
}

#[tokio::test]
async fn a_file_with_a_flipped_bit_is_set_aside_or_has_a_committed_state() {
    let directory = ScratchDir::new("durable-flips");
    let (versions, path) = (stored_versions(&directory).await, directory.join("larry"));
    let states: Vec<_> = versions.iter().map(|stored| open_files(&path, stored, DATA_FILE).unwrap()).collect();
    assert!(states[1] != states[2], "the log has the last commit");
    // After a crash, damage in the last record looks like a torn write, so the commit before it counts.
    for (stored, file, allowed) in [
        (&versions[2], LOG_FILE, &states[1..]),
        (&versions[2], DATA_FILE, &states[2..]),
        (&versions[3], DATA_FILE, &states[3..]),
    ] {
        let bytes = &stored[file];
        let used = (HEADER_BYTES..bytes.len()).filter(|offset| ![0, 0xff].contains(&bytes[*offset]));
        let mut set_aside = 0;
        for offset in (0..HEADER_BYTES).chain(used.step_by(199)) {
            let mut damaged = stored.clone();
            damaged.get_mut(file).unwrap()[offset] ^= 1 << (offset % 8);
            match open_files(&path, &damaged, file) {
                Some(rows) => assert!(allowed.contains(&rows), "{file}, offset {offset}"),
                None => set_aside += 1,
            }
        }
        assert!(set_aside > 10, "{file}: {set_aside}");
    }
}

#[tokio::test]
async fn a_node_with_a_damaged_file_keeps_it_and_takes_the_rows_of_a_member() {
    let directory = ScratchDir::new("durable-damaged");
    let larry = ready(node("durable-damaged", &directory, "larry")).await;
    settings(&larry).insert_many((0..500).map(|key| (format!("key {key}"), key))).unwrap();
    let start_gary = || ready(node("durable-damaged", &directory, "gary").peer(larry.address()));
    let gary = start_gary().await;
    larry.wait_replicated(ReplicateTo::All, TIMEOUT).await.unwrap();
    gary.leave().await.unwrap();

    let file = directory.join("gary").join(DATA_FILE);
    let damages: [fn(&mut Vec<u8>); 6] = [
        |bytes| bytes.truncate(8_192),
        |bytes| bytes.truncate(100),
        Vec::clear,
        |bytes| bytes.fill(0),
        |bytes| *bytes = b"not a database".repeat(999),
        |bytes| bytes[4_096..].iter_mut().filter(|byte| **byte == b'k').for_each(|byte| *byte = b'K'),
    ];
    for (number, damage) in (1..).zip(damages) {
        let mut bytes = fs::read(&file).unwrap();
        damage(&mut bytes);
        fs::write(&file, &bytes).unwrap();
        let gary = start_gary().await;
        let (kept, reason) = gary.storage().unwrap().set_aside.unwrap_or_else(|| panic!("damage {number} is unseen"));
        assert_eq!(kept, directory.join(format!("gary/damaged-{number}.redb")));
        assert!(matches!(reason, SetAsideReason::Damaged { .. }) && fs::read(&kept).unwrap() == bytes, "{number}");
        assert!(gary.story().to_string().contains("the data file was quarantined"), "{}", gary.story());
        assert_eq!((settings(&gary).len(), settings(&larry).len()), (500, 500));
        gary.leave().await.unwrap();
    }
    assert_eq!(files(&directory.join("gary")).len(), 4 + damages.len());

    // The new file has the rows: no other directory does any more.
    larry.leave().await.unwrap();
    let [rows, _] = DataFile::open(&Directory::lock(&directory.join("gary"), "durable-damaged").unwrap())
        .and_then(|mut file| file.read_rows())
        .unwrap();
    assert_eq!(rows.into_rows().filter(|row| row.table.as_str() == "settings").count(), 500);
}

#[tokio::test]
async fn a_label_that_is_damaged_or_missing_is_written_again() {
    let directory = ScratchDir::new("durable-label");
    write_limit(node("durable-label", &directory, "larry"), 7).await;
    let file = directory.join("larry").join(LABEL_FILE);
    let label = fs::read(&file).unwrap();
    let flipped = (0..label.len()).map(|offset| {
        let mut bytes = label.clone();
        bytes[offset] ^= 2;
        Some(bytes)
    });
    for damaged in flipped.chain([None, Some(Vec::new()), Some(label[..20].to_vec()), Some(vec![0xff; 4_096])]) {
        damaged.as_ref().map_or_else(|| fs::remove_file(&file), |bytes| fs::write(&file, bytes)).unwrap();
        let larry = ready(node("durable-label", &directory, "larry")).await;
        assert_eq!((settings(&larry).get("limit"), larry.storage().unwrap().set_aside), (Some(7), None));
        assert_eq!(fs::read(&file).unwrap(), label, "{damaged:?}");
    }
}
