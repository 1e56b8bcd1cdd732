//! A file in memory, whose unsynced writes a power cut loses, tears and reorders.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use crate::testkit::rng::Rng;

const BLOCK_BYTES: usize = 4_096;

/// A disk writes this many bytes completely or not at all.
const SECTOR_BYTES: usize = 512;

/// The bytes of a sparse file. Copies share their blocks.
#[derive(Clone, PartialEq, Eq, Default)]
pub(super) struct Content {
    pub(super) len: usize,
    blocks: BTreeMap<usize, Arc<[u8; BLOCK_BYTES]>>,
}

#[derive(Clone)]
pub(super) enum FileChange {
    Write { offset: usize, bytes: Vec<u8> },
    SetLen(usize),
}

/// Splits a range at the multiples of `unit`. Yields the offset and the length of each piece.
fn pieces(mut offset: usize, len: usize, unit: usize) -> impl Iterator<Item = (usize, usize)> {
    let end = offset + len;
    std::iter::from_fn(move || {
        let piece = (offset, (unit - offset % unit).min(end - offset));
        offset += piece.1;
        (piece.1 > 0).then_some(piece)
    })
}

impl Content {
    pub(super) fn read(&self, offset: usize, out: &mut [u8]) -> io::Result<()> {
        if offset.saturating_add(out.len()) > self.len {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        for (at, len) in pieces(offset, out.len(), BLOCK_BYTES) {
            let block = self.blocks.get(&(at / BLOCK_BYTES)).map_or(&[0; BLOCK_BYTES], |block| &**block);
            out[at - offset..][..len].copy_from_slice(&block[at % BLOCK_BYTES..][..len]);
        }
        Ok(())
    }

    fn write(&mut self, offset: usize, bytes: &[u8]) {
        for (at, len) in pieces(offset, bytes.len(), BLOCK_BYTES) {
            let block = self.blocks.entry(at / BLOCK_BYTES).or_insert_with(|| Arc::new([0; BLOCK_BYTES]));
            Arc::make_mut(block)[at % BLOCK_BYTES..][..len].copy_from_slice(&bytes[at - offset..][..len]);
        }
        self.len = self.len.max(offset + bytes.len());
    }

    fn apply(&mut self, change: &FileChange) {
        match *change {
            FileChange::Write { offset, ref bytes } => self.write(offset, bytes),
            FileChange::SetLen(len) => {
                self.blocks.split_off(&len.div_ceil(BLOCK_BYTES));
                if let Some(last) = self.blocks.get_mut(&(len / BLOCK_BYTES)) {
                    Arc::make_mut(last)[len % BLOCK_BYTES..].fill(0);
                }
                self.len = len;
            }
        }
    }
}

#[derive(Clone, Default)]
pub(super) struct SimulatedFile {
    /// What a reader sees.
    pub(super) cached: Content,
    synced: Content,
    unsynced: Vec<FileChange>,
}

impl SimulatedFile {
    pub(super) fn with_content(content: Content) -> Self {
        Self { cached: content.clone(), synced: content, unsynced: Vec::new() }
    }

    pub(super) fn change(&mut self, change: FileChange) {
        self.cached.apply(&change);
        self.unsynced.push(change);
    }

    pub(super) fn sync(&mut self) {
        *self = Self::with_content(std::mem::take(&mut self.cached));
    }

    /// Keeps some of the unsynced changes, in any order, and of some writes only some sectors.
    pub(super) fn cut_power(&mut self, rng: &mut Rng) {
        let kept_percent = *rng.pick(&[0, 50, 90, 100]);
        while !self.unsynced.is_empty() {
            match self.unsynced.swap_remove(rng.below(self.unsynced.len())) {
                _ if !rng.percent(kept_percent) => {}
                FileChange::Write { offset, bytes } if !rng.percent(kept_percent) => {
                    for (at, len) in pieces(offset, bytes.len(), SECTOR_BYTES).filter(|_| rng.percent(50)) {
                        self.synced.write(at, &bytes[at - offset..][..len]);
                    }
                }
                change => self.synced.apply(&change),
            }
        }
        self.cached = self.synced.clone();
    }

    /// Inverts one of the bytes that are not zero: most of a file is unused space.
    pub(super) fn flip_byte(&mut self, rng: &mut Rng) {
        let blocks: Vec<_> = self.cached.blocks.iter().filter(|(_, block)| ***block != [0; BLOCK_BYTES]).collect();
        if blocks.is_empty() {
            return;
        }
        let (number, block) = *rng.pick(&blocks);
        let used: Vec<_> = (0..BLOCK_BYTES).filter(|at| block[*at] != 0).collect();
        let at = *rng.pick(&used);
        let (offset, flipped) = (number * BLOCK_BYTES + at, [!block[at]]);
        self.cached.write(offset, &flipped);
        self.synced.write(offset, &flipped);
    }
}
