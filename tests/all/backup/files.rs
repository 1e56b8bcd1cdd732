//! Files: which are refused, and how one replaces another.

use std::io::{self, Write};

use unisono::error::{BackupError, ExportError, ImportError};
use unisono::storage::{check_backup, save_backup};

use super::*;
use crate::support::scratch::ScratchDir;

const MAGIC_BYTES: usize = 15;

fn backup_of(rows: u32) -> Vec<u8> {
    TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        cars(&larry).insert_many((0..rows).map(|number| (number.to_string(), number))).unwrap();
        export(&larry).await
    })
}

/// The blocks of a backup, each with its length and its checksum.
fn blocks(backup: &[u8]) -> Vec<&[u8]> {
    let mut rest = &backup[MAGIC_BYTES..];
    std::iter::from_fn(|| rest.split_off(..12 + u32::from_be_bytes(*rest.first_chunk()?) as usize)).collect()
}

/// A file with these payloads, as `src/backup/DESIGN.md` describes it.
fn file_of(payloads: &[&[u8]]) -> Vec<u8> {
    let (mut file, mut checksum) = (b"unisono backup\0".to_vec(), 0);
    for payload in payloads {
        checksum = xxhash_rust::xxh3::xxh3_64_with_seed(payload, checksum);
        file.extend([&u32::try_from(payload.len()).unwrap().to_be_bytes(), *payload, &checksum.to_be_bytes()].concat());
    }
    file
}

#[test]
fn every_cut_and_every_flipped_bit_is_noticed() {
    let backup = backup_of(3);
    for length in 0..backup.len() {
        let error = check_backup(&backup[..length]).unwrap_err();
        assert!(matches!(error, BackupError::Truncated { bytes, .. } if bytes == length as u64), "{length}: {error}");
    }
    for bit in 0..backup.len() * 8 {
        let mut changed = backup.clone();
        changed[bit / 8] ^= 1 << (bit % 8);
        match check_backup(&changed[..]).unwrap_err() {
            BackupError::NotABackup => assert!(bit / 8 < MAGIC_BYTES),
            error => assert!(matches!(error, BackupError::Damaged { .. } | BackupError::Truncated { .. }), "{error}"),
        }
    }
}

#[test]
fn a_backup_that_a_shell_has_made_text_is_named_as_that() {
    let text = String::from_utf8_lossy(&backup_of(3)).into_owned();
    let utf16: Vec<_> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for converted in [utf16, format!("\u{feff}{text}").into_bytes()] {
        let why = check_backup(&converted[..]).unwrap_err().to_string();
        assert!(why.contains("PowerShell") && !why.contains("decompress"), "{why}");
    }
}

#[test]
fn a_file_that_is_damaged_near_its_end_imports_no_row() {
    let backup = backup_of(4_000);
    let mut blocks = blocks(&backup);
    assert!(blocks.len() > 4);
    blocks.remove(blocks.len() - 2);
    let (lacks_a_block, twice) = ([&backup[..MAGIC_BYTES], &blocks.concat()].concat(), backup.repeat(2));
    TestCluster::run(2, |cluster| async move {
        let [mary] = nodes(&cluster, ["mary"]).await;
        for file in [lacks_a_block, twice] {
            let error = mary.import(Cursor::new(file)).await.unwrap_err();
            assert!(matches!(error, ImportError::Backup(BackupError::Damaged { .. })), "{error}");
        }
        assert!(cars(&mary).is_empty());
    });
}

#[test]
fn a_newer_format_and_rows_of_the_system_are_refused() {
    let error = check_backup(&file_of(&[b"\0\0\0\x02anything"])[..]).unwrap_err();
    assert!(matches!(error, BackupError::NewerFormat { format: 2, supported: 1, .. }), "{error}");
    let backup = backup_of(1);
    let mut payloads: Vec<_> = blocks(&backup).iter().map(|block| block[4..block.len() - 8].to_vec()).collect();
    assert_eq!(file_of(&[&payloads[0], &payloads[1], &payloads[2]]), backup);
    let name = payloads[1].windows(4).position(|bytes| bytes == b"cars").unwrap();
    payloads[1][name] = b'_';
    let error = check_backup(&file_of(&[&payloads[0], &payloads[1], &payloads[2]])[..]).unwrap_err();
    assert!(matches!(error, BackupError::Damaged { .. }), "{error}");
}

#[test]
fn a_file_is_private_and_replaced_only_by_a_complete_backup() {
    let scratch = &ScratchDir::new("backup-file");
    TestCluster::run(1, |cluster| async move {
        let ([larry], path) = (nodes(&cluster, ["larry"]).await, scratch.join("backup"));
        cars(&larry).insert("ABC 123", &1).unwrap();
        std::fs::write(&path, "former").unwrap();
        std::fs::write(scratch.join("backup.1.partial"), "left by a crash").unwrap();
        let summary = larry.export_file(&path, &[]).await.unwrap();
        let good = std::fs::read(&path).unwrap();
        assert!(matches!(save_backup(&good[..good.len() - 1], &path), Err(BackupError::Truncated { .. })));
        assert!(matches!(larry.export_file(&**scratch, &[]).await, Err(ExportError::Io(_))));
        assert_eq!(check_backup(std::fs::File::open(&path).unwrap()).unwrap(), summary);
        assert_eq!(scratch.read_dir().unwrap().count(), 2);
        #[cfg(unix)]
        assert_eq!(std::os::unix::fs::PermissionsExt::mode(&path.metadata().unwrap().permissions()) & 0o777, 0o600);
        assert_eq!(larry.import_file(&path).await.unwrap().not_newer, 1);
        let error = larry.import_file(scratch.join("missing")).await.unwrap_err();
        assert!(matches!(error, ImportError::Backup(BackupError::Io(_))), "{error}");
    });
}

/// Clears two tables whenever it is written to.
struct ClearingWriter(Vec<u8>, [Table<String, Lww<u32>>; 2]);

impl Write for ClearingWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.1.iter().for_each(|table| _ = table.clear().unwrap());
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[tokio::test]
async fn writes_go_on_during_an_export_and_do_not_change_it() {
    let node = Cluster::builder().name("export-snapshot").port(0).start().await.unwrap();
    node.wait_ready(LONG).await.unwrap();
    let tables = [cars(&node), node.table("bikes").unwrap()];
    tables.iter().for_each(|table| table.insert("ABC 123", &1).unwrap());
    let (ClearingWriter(backup, _), _) = node.export(ClearingWriter(Vec::new(), tables), &[]).await.unwrap();
    assert_eq!((check_backup(&backup[..]).unwrap().rows, cars(&node).len()), (2, 0));
}
