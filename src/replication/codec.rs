//! Encodes rows one after the other: of each row, only what differs from the previous one.
//!
//! ```text
//!   flags (1) [table] [author (8)] [seq, from the last] stamp, from the last [rank] [expires] key [value] [replaced]
//! ```
//!
//! Rows that travel together mostly have the same table and author, and consecutive sequence numbers. Such a row takes
//! about five bytes besides its key and value. Each row is decoded into one allocation, and all rows share the name of
//! their table. A list of rows has exactly one encoding: anything that could be shorter is malformed.

use crate::crdt::{Dot, Entry, EntryMeta, Record};
use crate::id::ReplicaId;
use crate::store::{Row, TableName};
use crate::time::Stamp;
use crate::wire::Malformed;

/// The table follows.
const FLAG_HAS_TABLE_NAME: u8 = 1;
/// The author follows.
const FLAG_HAS_AUTHOR: u8 = 2;
/// The distance of the dot's sequence number follows; otherwise it is the next one.
const FLAG_HAS_SEQ_DELTA: u8 = 4;
/// The rank follows; otherwise it is that of a put: its own stamp and author.
const FLAG_HAS_RANK: u8 = 8;
/// There is no value.
const FLAG_TOMBSTONE: u8 = 16;
/// The sequence numbers of the writes that the row replaced follow.
const FLAG_HAS_REPLACED_SEQS: u8 = 32;
/// The expiry of the value follows.
const FLAG_EXPIRES: u8 = 64;
const ALL_ROW_FLAGS: u8 = FLAG_HAS_TABLE_NAME
    | FLAG_HAS_AUTHOR
    | FLAG_HAS_SEQ_DELTA
    | FLAG_HAS_RANK
    | FLAG_TOMBSTONE
    | FLAG_HAS_REPLACED_SEQS
    | FLAG_EXPIRES;

/// The fields that the next row is compared with.
struct RowDeltaBaseline {
    table: Option<TableName>,
    dot: Dot,
    stamp: Stamp,
}

impl RowDeltaBaseline {
    const NONE: Self = Self { table: None, dot: Dot { replica: ReplicaId(0), seq: 0 }, stamp: Stamp(0) };
}

/// Encodes rows one after the other.
pub(super) struct RowEncoder(RowDeltaBaseline);

impl RowEncoder {
    pub(super) fn new() -> Self {
        Self(RowDeltaBaseline::NONE)
    }

    pub(super) fn encode_row(&mut self, row: &Row, out: &mut Vec<u8>) {
        let Row { table, key, entry, replaced_seqs: swallowed } = row;
        let Entry { dot, stamp, rank_time, rank_author, expires, value } = entry;
        let last = &mut self.0;
        let flag = |flag, is_set: bool| if is_set { flag } else { 0 };
        let flags = flag(FLAG_HAS_TABLE_NAME, !last.table.as_ref().is_some_and(|last| last.is_same(table)))
            | flag(FLAG_HAS_AUTHOR, last.dot.replica != dot.replica)
            | flag(FLAG_HAS_SEQ_DELTA, last.dot.seq.wrapping_add(1) != dot.seq)
            | flag(FLAG_HAS_RANK, (rank_time, rank_author) != (stamp, &dot.replica))
            | flag(FLAG_TOMBSTONE, value.is_none())
            | flag(FLAG_HAS_REPLACED_SEQS, !swallowed.is_empty())
            | flag(FLAG_EXPIRES, expires.is_some());
        out.push(flags);
        if flags & FLAG_HAS_TABLE_NAME != 0 {
            write_length_prefixed(out, table.as_str().as_bytes());
            last.table = Some(table.clone());
        }
        if flags & FLAG_HAS_AUTHOR != 0 {
            out.extend_from_slice(&dot.replica.0.to_be_bytes());
        }
        if flags & FLAG_HAS_SEQ_DELTA != 0 {
            write_zigzag_delta(out, last.dot.seq, dot.seq);
        }
        write_zigzag_delta(out, last.stamp.0, stamp.0);
        if flags & FLAG_HAS_RANK != 0 {
            write_zigzag_delta(out, stamp.0, rank_time.0);
            out.extend_from_slice(&rank_author.0.to_be_bytes());
        }
        if let Some(expires) = expires {
            write_zigzag_delta(out, stamp.0, expires.0);
        }
        write_length_prefixed(out, key);
        if let Some(value) = value {
            write_length_prefixed(out, value);
        }
        if flags & FLAG_HAS_REPLACED_SEQS != 0 {
            write_varint(out, swallowed.len() as u64);
            swallowed.iter().for_each(|seq| write_varint(out, *seq));
        }
        (last.dot, last.stamp) = (*dot, *stamp);
    }
}

/// Decodes rows one by one. The length of the input bounds what it allocates. Whether a row is valid is checked when it
/// is merged. After an error, no more rows follow.
pub struct RowDecoder<'a> {
    remaining: &'a [u8],
    last: RowDeltaBaseline,
}

impl<'a> RowDecoder<'a> {
    /// The rows in a body.
    pub fn new(body: &'a [u8]) -> Self {
        Self { remaining: body, last: RowDeltaBaseline::NONE }
    }

    /// The next rows, at most `max_rows`; none after the last.
    pub(crate) fn next_batch(&mut self, max_rows: usize) -> Result<Vec<Row>, Malformed> {
        /// The size of a row for which memory is reserved, in bytes.
        const USUAL_ROW_BYTES: usize = 64;
        let mut rows = Vec::with_capacity(max_rows.min(self.remaining.len().div_ceil(USUAL_ROW_BYTES)));
        while rows.len() < max_rows && !self.remaining.is_empty() {
            rows.push(self.decode_row()?);
        }
        Ok(rows)
    }

    /// Decodes one row. After an error, no bytes remain.
    #[inline]
    fn decode_row(&mut self) -> Result<Row, Malformed> {
        let (mut from, last) = (std::mem::take(&mut self.remaining), &mut self.last);
        let [flags] = *read_byte_array(&mut from)?;
        let has = |flag| flags & flag != 0;
        if flags & !ALL_ROW_FLAGS != 0 {
            return Err(Malformed);
        }
        if has(FLAG_HAS_TABLE_NAME) {
            let name = std::str::from_utf8(read_length_prefixed(&mut from)?).map_err(|_| Malformed)?;
            if last.table.as_ref().is_some_and(|table| table.as_str() == name) {
                return Err(Malformed);
            }
            last.table = Some(TableName::new(name).map_err(|_| Malformed)?);
        }
        let replica = if has(FLAG_HAS_AUTHOR) { read_replica_id(&mut from)? } else { last.dot.replica };
        let next = last.dot.seq.wrapping_add(1);
        let seq = if has(FLAG_HAS_SEQ_DELTA) { read_zigzag_delta(&mut from, last.dot.seq)? } else { next };
        let stamp = Stamp(read_zigzag_delta(&mut from, last.stamp.0)?);
        let of_put = (stamp, replica);
        let rank = if has(FLAG_HAS_RANK) {
            (Stamp(read_zigzag_delta(&mut from, stamp.0)?), read_replica_id(&mut from)?)
        } else {
            of_put
        };
        let shorter = (has(FLAG_HAS_AUTHOR) && replica == last.dot.replica)
            || (has(FLAG_HAS_SEQ_DELTA) && seq == next)
            || (has(FLAG_HAS_RANK) && rank == of_put);
        let table = last.table.clone().filter(|_| !shorter).ok_or(Malformed)?;
        let expires = if has(FLAG_EXPIRES) { Some(Stamp(read_zigzag_delta(&mut from, stamp.0)?)) } else { None };
        let key = read_length_prefixed(&mut from)?;
        let value = if has(FLAG_TOMBSTONE) { &[] } else { read_length_prefixed(&mut from)? };
        let swallowed = if has(FLAG_HAS_REPLACED_SEQS) { read_replaced_seqs(&mut from)? } else { Vec::new() };
        let dot = Dot { replica, seq };
        (last.dot, last.stamp, self.remaining) = (dot, stamp, from);
        let (rank_time, rank_author) = rank;
        let mark = EntryMeta { dot, stamp, rank_time, rank_author, expires, is_tombstone: has(FLAG_TOMBSTONE) };
        Ok(Row { replaced_seqs: swallowed, ..Row::from_owned_record(table, Record::new(key, mark, value)) })
    }
}

impl Iterator for RowDecoder<'_> {
    type Item = Result<Row, Malformed>;

    fn next(&mut self) -> Option<Self::Item> {
        (!self.remaining.is_empty()).then(|| self.decode_row())
    }
}

#[inline]
fn write_varint(out: &mut Vec<u8>, mut number: u64) {
    while number > 0x7f {
        out.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    out.push(number.to_le_bytes()[0]);
}

/// Encodes a signed distance: a small one takes few bytes in either direction.
#[inline]
fn write_zigzag_delta(out: &mut Vec<u8>, from: u64, to: u64) {
    let distance = to.wrapping_sub(from).cast_signed();
    write_varint(out, ((distance << 1) ^ (distance >> 63)).cast_unsigned());
}

#[inline]
fn write_length_prefixed(out: &mut Vec<u8>, bytes: &[u8]) {
    write_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

fn read_byte_array<'a, const N: usize>(from: &mut &'a [u8]) -> Result<&'a [u8; N], Malformed> {
    let (taken, rest) = from.split_first_chunk().ok_or(Malformed)?;
    *from = rest;
    Ok(taken)
}

#[inline]
fn read_varint(from: &mut &[u8]) -> Result<u64, Malformed> {
    if let [byte @ ..0x80, rest @ ..] = *from {
        *from = rest;
        return Ok(u64::from(*byte));
    }
    read_long_varint(from)
}

fn read_long_varint(from: &mut &[u8]) -> Result<u64, Malformed> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let [byte] = *read_byte_array(from)?;
        let part = u64::from(byte & 0x7f);
        if (part << shift) >> shift != part || (byte == 0 && shift > 0) {
            return Err(Malformed);
        }
        number |= part << shift;
        if byte & 0x80 == 0 {
            return Ok(number);
        }
    }
    Err(Malformed)
}

#[inline]
fn read_zigzag_delta(from: &mut &[u8], start: u64) -> Result<u64, Malformed> {
    let number = read_varint(from)?;
    Ok(start.wrapping_add((number >> 1) ^ (number & 1).wrapping_neg()))
}

#[inline]
fn read_length_prefixed<'a>(from: &mut &'a [u8]) -> Result<&'a [u8], Malformed> {
    let length = usize::try_from(read_varint(from)?).map_err(|_| Malformed)?;
    let (taken, rest) = from.split_at_checked(length).ok_or(Malformed)?;
    *from = rest;
    Ok(taken)
}

fn read_replica_id(from: &mut &[u8]) -> Result<ReplicaId, Malformed> {
    Ok(ReplicaId(u64::from_be_bytes(*read_byte_array(from)?)))
}

fn read_replaced_seqs(from: &mut &[u8]) -> Result<Vec<u64>, Malformed> {
    let count = usize::try_from(read_varint(from)?).map_err(|_| Malformed)?;
    if count == 0 || count > Row::MAX_REPLACED_SEQS {
        return Err(Malformed);
    }
    (0..count).map(|_| read_varint(from)).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn arbitrary_u64() -> impl Strategy<Value = u64> {
        prop_oneof![0..3_u64, Just(u64::MAX), any::<u64>()]
    }

    fn arbitrary_bytes() -> impl Strategy<Value = Vec<u8>> {
        prop::collection::vec(any::<u8>(), 0..200)
    }

    prop_compose! {
        fn row()(
            table in prop::sample::select(vec!["cars", "@claims", "_roles"]),
            (author, seq, stamp) in (arbitrary_u64(), arbitrary_u64(), arbitrary_u64()),
            rank in prop::option::of((arbitrary_u64(), arbitrary_u64())),
            (key, value) in (arbitrary_bytes(), prop::option::of(arbitrary_bytes())),
            (expires, swallowed) in (prop::option::of(arbitrary_u64()), prop::collection::vec(arbitrary_u64(), 0..3)),
        ) -> Row {
            let (rank_time, rank_author) = rank.unwrap_or((stamp, author));
            let entry = Entry {
                dot: Dot { replica: ReplicaId(author), seq },
                stamp: Stamp(stamp),
                rank_time: Stamp(rank_time),
                rank_author: ReplicaId(rank_author),
                expires: expires.map(Stamp),
                value: value.map(|value| value.as_slice().into()),
            };
            Row { table: TableName::new(table).unwrap(), key: key.as_slice().into(), entry, replaced_seqs: swallowed }
        }
    }

    fn encode_rows(rows: &[Row]) -> Vec<u8> {
        let (mut encoder, mut bytes) = (RowEncoder::new(), Vec::new());
        rows.iter().for_each(|row| encoder.encode_row(row, &mut bytes));
        bytes
    }

    fn decode_rows(bytes: &[u8]) -> Result<Vec<Row>, Malformed> {
        RowDecoder::new(bytes).collect()
    }

    proptest! {
        #[cfg(feature = "slow-tests")]
        #[test]
        fn rows_survive_and_each_list_has_one_encoding(rows in prop::collection::vec(row(), 0..8), spoil: (usize, u8)) {
            let mut bytes = encode_rows(&rows);
            prop_assert_eq!(decode_rows(&bytes), Ok(rows));
            let (place, bits) = spoil;
            if let Some(byte) = place.checked_rem(bytes.len()).and_then(|place| bytes.get_mut(place)) {
                *byte ^= bits;
            }
            if let Ok(rows) = decode_rows(&bytes) {
                prop_assert_eq!(encode_rows(&rows), bytes);
            }
        }

        #[test]
        fn any_bytes_are_rows_or_malformed(bytes in prop::collection::vec(any::<u8>(), 0..60)) {
            if let Ok(rows) = decode_rows(&bytes) {
                prop_assert_eq!(encode_rows(&rows), bytes);
            }
        }
    }

    /// Nodes of this version cannot read any other encoding.
    #[test]
    fn the_encoding_is_pinned() {
        let (author, table) = (ReplicaId(7), TableName::new("cars").unwrap());
        let put = |seq: u64, stamp: u64| Row {
            table: table.clone(),
            key: b"key"[..].into(),
            entry: Entry {
                dot: Dot { replica: author, seq },
                stamp: Stamp(stamp),
                rank_time: Stamp(stamp),
                rank_author: author,
                expires: None,
                value: Some(b"v"[..].into()),
            },
            replaced_seqs: Vec::new(),
        };
        let removal = Entry { value: None, rank_time: Stamp(65), ..put(2, 66).entry };
        let rows = [put(1, 65), Row { entry: removal, replaced_seqs: vec![300], ..put(2, 66) }];
        let first = b"\x03\x04cars\x00\x00\x00\x00\x00\x00\x00\x07\x82\x01\x03key\x01v";
        let second = b"\x38\x02\x01\x00\x00\x00\x00\x00\x00\x00\x07\x03key\x01\xac\x02";
        assert_eq!(encode_rows(&rows), [&first[..], second].concat());
    }

    #[test]
    fn an_encoding_that_could_be_shorter_is_malformed() {
        let valid = encode_rows(&[tombstone_by(1)]);
        assert!(decode_rows(&valid).is_ok());
        // The sequence number is the next one, but is encoded nevertheless.
        let mut longer = valid.clone();
        longer[0] |= FLAG_HAS_SEQ_DELTA;
        longer.splice(14..14, [2]);
        assert_eq!(decode_rows(&longer), Err(Malformed));
        let mut unknown = valid;
        unknown[0] |= 128;
        assert_eq!(decode_rows(&unknown), Err(Malformed));
        assert_eq!(read_varint(&mut &[0x80, 0][..]), Err(Malformed));
        assert_eq!(read_varint(&mut &[0xff; 10][..]), Err(Malformed));
    }

    fn tombstone_by(author: u64) -> Row {
        let (dot, stamp) = (Dot { replica: ReplicaId(author), seq: 1 }, Stamp(1));
        let entry = Entry { dot, stamp, rank_time: stamp, rank_author: dot.replica, expires: None, value: None };
        Row { table: TableName::new("cars").unwrap(), key: b"key"[..].into(), entry, replaced_seqs: Vec::new() }
    }
}
