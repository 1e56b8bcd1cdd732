//! Files of the recorder: how they are created, and length-prefixed records.

use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::id::NodeId;
use crate::wire;

/// Maximum number of bytes that wait for the disk, and so the maximum length of a record.
pub(super) const MAX_RECORDING_BACKLOG_BYTES: usize = 16 << 20;

/// Why a record cannot be read.
pub(crate) enum RecordingReadError {
    Io(io::Error),
    /// The file ends within the record.
    Truncated,
    Damaged,
}

/// Appends a record.
pub(crate) fn append_recording_entry(bytes: &mut Vec<u8>, record: &impl Serialize) {
    let start = bytes.len();
    bytes.extend([0; 4]);
    *bytes = wire::encode_append(std::mem::take(bytes), record);
    let length = u32::try_from(bytes.len() - start - 4).unwrap_or(u32::MAX);
    bytes[start..start + 4].copy_from_slice(&length.to_be_bytes());
}

/// Reads the next record; `None` at the end of the file.
pub(crate) fn read_recording_entry<T: DeserializeOwned>(from: &mut impl Read) -> Result<Option<T>, RecordingReadError> {
    let mut read = |length: u32| {
        let mut bytes = Vec::new();
        from.by_ref().take(length.into()).read_to_end(&mut bytes).map(|_| bytes).map_err(RecordingReadError::Io)
    };
    let length = read(4)?;
    if length.is_empty() {
        return Ok(None);
    }
    let length = u32::from_be_bytes(length.try_into().map_err(|_| RecordingReadError::Truncated)?);
    if length as usize > MAX_RECORDING_BACKLOG_BYTES {
        return Err(RecordingReadError::Damaged);
    }
    let bytes = read(length)?;
    // Not `wire::decode`: it requires that the value encodes to the same length again, but a type may have grown.
    match (postcard::take_from_bytes(&bytes), bytes.len() == length as usize) {
        (Ok((record, [])), true) => Ok(Some(record)),
        // A part of a record never decodes. If it does, the length is wrong.
        (Err(_), false) => Err(RecordingReadError::Truncated),
        _ => Err(RecordingReadError::Damaged),
    }
}

/// Creates a file that only its owner can read, and keeps the former one with `.1` appended. Follows no link.
pub(super) fn create_private_file(path: &Path) -> io::Result<File> {
    if let Ok(former) = path.symlink_metadata() {
        if !former.is_file() {
            return Err(io::Error::new(ErrorKind::AlreadyExists, "the path exists and is not a regular file"));
        }
        let mut kept = path.as_os_str().to_owned();
        kept.push(".1");
        std::fs::rename(path, kept)?;
    }
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.write(true).create_new(true).open(path)
}

/// Replaces `{node}` by the name of the node, without the characters that mean something in a path.
pub(crate) fn expand_node_placeholder(path: &Path, node: &NodeId) -> PathBuf {
    let name = node.as_str().replace(|letter: char| !letter.is_alphanumeric() && letter != '-', "_");
    path.to_str().map_or_else(|| path.to_owned(), |path| path.replace("{node}", &name).into())
}
