//! The id and the times of a [`Shape`](super::shape::Shape), from the usual crates.

pub(crate) type Id = uuid::Uuid;
pub(crate) type Time = (chrono::DateTime<chrono::Utc>, time::OffsetDateTime);

pub(crate) fn id(number: u64) -> Id {
    Id::from_u64_pair(number, !number)
}

pub(crate) fn time(nanos: i64) -> Time {
    let offset = time::OffsetDateTime::from_unix_timestamp_nanos(nanos.into()).unwrap();
    (chrono::DateTime::from_timestamp_nanos(nanos), offset)
}
