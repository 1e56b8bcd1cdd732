//! Takes the place of `crypto.rs` without the feature `encryption`. Its types have no values, so no key can exist.
//!
//! The rest of the module stays: such a node refuses a configuration with a key, and tells keyed nodes that it has
//! none.

use std::convert::Infallible;

pub(super) struct HkdfRootKey(Infallible);

impl HkdfRootKey {
    pub(super) fn new(_key: &[u8; 32]) -> Option<Self> {
        None
    }

    pub(super) fn expand(&self, _info: &[&[u8]]) -> DerivedKey {
        match self.0 {}
    }
}

#[derive(Clone)]
pub(super) struct DerivedKey(Infallible);

impl DerivedKey {
    pub(super) fn bytes(&self) -> &[u8; 32] {
        match self.0 {}
    }

    pub(super) fn encrypt(&self, _counter: u64, _associated: &[u8], _text: &mut [u8]) -> [u8; 16] {
        match self.0 {}
    }

    pub(super) fn decrypt(&self, _counter: u64, _associated: &[u8], _sealed: &mut [u8]) -> bool {
        match self.0 {}
    }
}

pub(super) struct NoiseHandshake(Infallible);

impl NoiseHandshake {
    pub(super) fn new(psk: &DerivedKey, _prologue: &[u8], _writes_first: bool) -> Option<Self> {
        match psk.0 {}
    }

    pub(super) fn write_message(&mut self) -> Option<Vec<u8>> {
        match self.0 {}
    }

    pub(super) fn read_message(&mut self, _message: &[u8]) -> Option<()> {
        match self.0 {}
    }

    pub(super) fn finish(self) -> Option<(RecordCipher, Vec<u8>)> {
        match self.0 {}
    }
}

pub(super) struct RecordCipher(Infallible);

impl RecordCipher {
    pub(super) fn encrypt(&self, _counter: u64, _text: &[u8], _sealed: &mut [u8]) -> Option<()> {
        match self.0 {}
    }

    pub(super) fn decrypt(&self, _counter: u64, _sealed: &[u8], _text: &mut [u8]) -> Option<usize> {
        match self.0 {}
    }
}
