//! [`EncodedBytes`]: a buffer that needs no allocation for a short key or value.

use std::ops::Deref;

use serde::Serialize;

/// The bytes of a key or a value. Short ones are on the stack.
#[derive(Clone, Debug)]
pub struct EncodedBytes {
    inline: [u8; Self::INLINE_BYTES],
    /// `None` if the bytes are on the heap.
    inline_len: Option<usize>,
    heap: Vec<u8>,
}

// These methods write in place: moving the whole value costs as much as encoding a short one.
impl EncodedBytes {
    const INLINE_BYTES: usize = 128;

    /// No bytes.
    #[inline]
    pub(crate) fn new() -> Self {
        Self { inline: [0; Self::INLINE_BYTES], inline_len: None, heap: Vec::new() }
    }

    pub(crate) fn into_vec(self) -> Vec<u8> {
        if self.inline_len.is_some() { self.to_vec() } else { self.heap }
    }

    pub(crate) fn set_heap(&mut self, bytes: Vec<u8>) {
        (self.inline_len, self.heap) = (None, bytes);
    }

    pub(in crate::values) fn prepend(&mut self, prefix: &[u8]) {
        if self.inline_len.is_some() {
            self.set_heap(self.to_vec());
        }
        let len = self.heap.len();
        self.heap.extend_from_slice(prefix);
        self.heap.copy_within(..len, prefix.len());
        self.heap[..prefix.len()].copy_from_slice(prefix);
    }

    /// Returns false if the item is too long or postcard cannot encode it. The attempt on the heap then tells which.
    #[inline]
    pub(in crate::values) fn try_set_inline(&mut self, item: &impl Serialize) -> bool {
        self.inline_len = postcard::to_slice(item, &mut self.inline).ok().map(|bytes| bytes.len());
        self.inline_len.is_some()
    }
}

impl Deref for EncodedBytes {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        self.inline_len.map_or(&self.heap, |length| &self.inline[..length])
    }
}
