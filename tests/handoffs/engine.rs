//! The types of the engine that the hand-offs carry, reduced to what these read.

#[derive(Debug)]
pub struct AppMessage {
    pub number: u64,
    pub bytes: Vec<u8>,
}

pub struct MessageEvent;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct CastDropReason;

#[derive(Clone, Copy, Debug, Default)]
pub struct CastDrops(pub u64);

impl CastDrops {
    pub fn add(&mut self, _: CastDropReason, count: u64) {
        self.0 += count;
    }
}

pub enum Event {
    CastsDropped { to: String, why: CastDropReason, count: u64 },
}
