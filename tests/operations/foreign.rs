//! The id and the time of a [`Shape`](super::shape::Shape). Each example would have to build a crate for them.

use std::net::SocketAddrV6;
use std::time::{Duration, SystemTime};

pub(crate) type Id = SocketAddrV6;
pub(crate) type Time = SystemTime;

pub(crate) fn id(number: u64) -> Id {
    Id::new(u128::from(number).into(), 1, 0, 0)
}

pub(crate) fn time(nanos: i64) -> Time {
    Time::UNIX_EPOCH + Duration::from_nanos(nanos.unsigned_abs())
}
