//! Tells a file of a later version of redb from a damaged one. redb reports both as corrupted.
//!
//! ```text
//!   header   magic number, settings (64) │ commit slot (128) │ commit slot (128)
//!   slot     version (1) │ ... │ XXH3-128 of the bytes before (16)
//! ```

use std::fs::File;
use std::io::Read;
use std::path::Path;

use xxhash_rust::xxh3::xxh3_128;

/// The newest file format of redb that this release reads.
pub(super) const REDB_FORMAT: u8 = 3;

const MAGIC_NUMBER: &[u8] = b"redb\x1a\x0a\xa9\x0d\x0a";
const SLOTS_OFFSET: usize = 64;
const SLOT_BYTES: usize = 128;
const CHECKSUM_BYTES: usize = 16;

/// The file format of a database, if it is a later one. Errors are left to the caller that opens the database.
pub(super) fn newer_redb_format(path: &Path) -> Option<u8> {
    let mut header = [0; SLOTS_OFFSET + 2 * SLOT_BYTES];
    File::open(path).ok()?.read_exact(&mut header).ok()?;
    if !header.starts_with(MAGIC_NUMBER) {
        return None;
    }
    let (first, second) = header[SLOTS_OFFSET..].split_at(SLOT_BYTES);
    // A later format may have other checksums. Damage gives both slots one version only if it fills them.
    let slots_agree = first[0] == second[0] && first.iter().any(|byte| *byte != first[0]);
    for slot in [first, second] {
        let (content, checksum) = slot.split_at(SLOT_BYTES - CHECKSUM_BYTES);
        if slot[0] > REDB_FORMAT && (slots_agree || checksum == xxh3_128(content).to_le_bytes()) {
            return Some(slot[0]);
        }
    }
    None
}
