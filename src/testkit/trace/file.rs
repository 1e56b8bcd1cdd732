//! The file format of a trace: a line that names the format, the seed, and the records, each with its length in front.
//!
//! Records are [`MessagePackEncoded`], so that settings and inputs can grow.

use std::io::{self, Read, Write};

use super::Trace;
use crate::recording::file::{RecordingReadError, append_recording_entry, read_recording_entry};
use crate::recording::named::MessagePackEncoded;

const TRACE_FILE_HEADER: &[u8] = b"unisono trace 5\n";

/// An error from reading or writing a [`Trace`] file.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TraceError {
    /// An I/O error occurred while reading or writing the file.
    #[error("the trace cannot be read or written; check the file and the room on its disk")]
    Io(#[from] io::Error),
    /// The file is not a trace, or it has the format of a later version.
    #[error("this is no trace that this version can read; record it again from its seed")]
    NotATrace,
    /// The file is truncated or corrupted.
    #[error("the trace is damaged after {records} records; record it again from its seed")]
    Damaged {
        /// The number of records that were read successfully.
        records: usize,
    },
}

impl Trace {
    /// Writes the trace in its file format. A buffered writer is faster.
    ///
    /// # Errors
    ///
    /// Returns [`TraceError::Io`] if writing fails.
    pub fn write(&self, mut to: impl Write) -> Result<(), TraceError> {
        to.write_all(TRACE_FILE_HEADER)?;
        to.write_all(&self.seed.to_be_bytes())?;
        for record in &self.records {
            let mut bytes = Vec::new();
            append_recording_entry(&mut bytes, &MessagePackEncoded(record));
            to.write_all(&bytes)?;
        }
        Ok(to.flush()?)
    }

    /// Reads a trace that [`write`](Self::write) wrote. A buffered reader is faster.
    ///
    /// # Errors
    ///
    /// Returns a [`TraceError`] if reading fails, or if the data is not a supported trace or is corrupted.
    pub fn read(mut from: impl Read) -> Result<Self, TraceError> {
        let mut first_line = [0; TRACE_FILE_HEADER.len()];
        let mut seed = [0; 8];
        from.read_exact(&mut first_line).map_err(|_| TraceError::NotATrace)?;
        if first_line != *TRACE_FILE_HEADER {
            return Err(TraceError::NotATrace);
        }
        from.read_exact(&mut seed).map_err(|_| TraceError::NotATrace)?;
        let mut records = Vec::new();
        let error = |unread, records| match unread {
            RecordingReadError::Io(error) => TraceError::Io(error),
            RecordingReadError::Truncated | RecordingReadError::Damaged => TraceError::Damaged { records },
        };
        while let Some(MessagePackEncoded(record)) =
            read_recording_entry(&mut from).map_err(|unread| error(unread, records.len()))?
        {
            records.push(record);
        }
        Ok(Self { seed: u64::from_be_bytes(seed), records })
    }
}
