//! Deltas: whole rows, each with its own dot, as many to a datagram as fit.

use bytes::Bytes;
use rand::RngExt;

use super::codec::{RowDecoder, RowEncoder};
use crate::crdt::Dot;
use crate::id::ReplicaId;
use crate::store::{Row, RowGroups, TableName};
use crate::wire::{self, Malformed};

/// Up to this many peers, the author sends each row to all of them, and no member forwards it. Each hop would
/// delay the row. The scenario `visible-100` of `versus` measures a direct send.
pub const MAX_PEERS_FOR_DIRECT_BROADCAST: usize = 256;

/// The most authors that a repair request can list as pushing their rows to the requester over streams.
pub const MAX_PUSHERS_IN_REPAIR_REQUEST: usize = 16;

/// How many peers the author and each forwarder send to if there are more than [`MAX_PEERS_FOR_DIRECT_BROADCAST`]:
/// their successor on the ring of replica ids, and others at random.
///
/// Random peers alone reach about 98 % (1 - e^-4 of those not yet reached, in the fixpoint of Demers et al., "Epidemic
/// algorithms for replicated database maintenance", 1987, section 1.4). Every change in a large cluster is followed by
/// a report of each member, so nearly every member would miss one of these reports and open sessions for it. With one
/// edge each along a ring, the graph is connected, and flooding it reaches all members unless a datagram is lost (Lin,
/// Marzullo and Masini, "Gossip versus deterministic flooding", 1999). Repair reaches the rest.
pub const GOSSIP_FANOUT: usize = 4;

/// Rows that are encoded for sending.
#[derive(Debug, Default)]
pub struct PackedRows {
    /// The bodies, each of at most the given length.
    pub bodies: Vec<Vec<u8>>,
    /// The writes whose rows are longer than that. They are offered, and fetched by stream.
    pub too_large: Vec<Dot>,
}

/// Encodes rows into bodies of at most `limit` bytes. `open` makes an empty body; the bytes that it puts in front do
/// not count against the limit.
#[cfg(any(test, feature = "internals"))]
pub fn pack_rows<'a>(rows: impl IntoIterator<Item = &'a Row>, limit: usize, open: impl Fn() -> Vec<u8>) -> PackedRows {
    pack_row_runs(rows.into_iter().map(std::slice::from_ref), limit, open)
}

/// Divides rows into the runs that no datagram and no frame may split: each group that fits a body of `limit` bytes,
/// and each other row alone.
pub(crate) fn indivisible_runs<'a>(
    rows: &'a [Row],
    groups: &RowGroups,
    limit: usize,
) -> impl Iterator<Item = &'a [Row]> {
    let fits = move |group: &[Row]| {
        let (mut body, mut encoder) = (Vec::new(), RowEncoder::new());
        group.iter().all(|row| {
            encoder.encode_row(row, &mut body);
            body.len() <= limit
        })
    };
    groups.split(rows).flat_map(move |group| group.chunks(if group.len() > 1 && fits(group) { group.len() } else { 1 }))
}

/// As [`pack_rows`], but puts each of the [`indivisible_runs`] into one body.
pub(crate) fn pack_row_runs<'a>(
    runs: impl Iterator<Item = &'a [Row]>,
    limit: usize,
    open: impl Fn() -> Vec<u8>,
) -> PackedRows {
    let mut packed = PackedRows::default();
    let (mut body, mut encoder) = (open(), RowEncoder::new());
    let front = body.len();
    for run in runs {
        let before = body.len();
        run.iter().for_each(|row| encoder.encode_row(row, &mut body));
        if body.len() - front <= limit {
            continue;
        }
        body.truncate(before);
        if before > front {
            packed.bodies.push(std::mem::replace(&mut body, open()));
        }
        encoder = RowEncoder::new();
        run.iter().for_each(|row| encoder.encode_row(row, &mut body));
        if body.len() - front > limit {
            body.truncate(front);
            encoder = RowEncoder::new();
            packed.too_large.extend(run.iter().map(|row| row.entry.dot));
        }
    }
    if body.len() > front {
        packed.bodies.push(body);
    }
    packed
}

/// Encodes all rows and appends them to `body`, whatever their size.
pub fn pack_rows_unbounded<'a>(rows: impl IntoIterator<Item = &'a Row>, mut body: Vec<u8>) -> Vec<u8> {
    let mut encoder = RowEncoder::new();
    rows.into_iter().for_each(|row| encoder.encode_row(row, &mut body));
    body
}

/// Encodes all rows into a frame of this kind.
pub(crate) fn pack_rows_in_frame(kind: u8, rows: &[Row]) -> Bytes {
    /// What a row usually takes besides key and value. Growing the frame would copy it.
    const USUAL_ROW_OVERHEAD_BYTES: usize = 12;
    let bytes =
        |row: &Row| USUAL_ROW_OVERHEAD_BYTES + row.key.len() + row.entry.value.as_deref().map_or(0, <[u8]>::len);
    let mut frame = wire::begin_frame(kind);
    frame.reserve(TableName::MAX_BYTES + rows.iter().map(bytes).sum::<usize>());
    wire::finish_frame(pack_rows_unbounded(rows, frame))
}

/// Decodes the rows that [`pack_rows`] put into one body.
pub fn unpack_rows(body: &[u8]) -> Result<Vec<Row>, Malformed> {
    RowDecoder::new(body).collect()
}

/// The peers to send forwarded rows to: `next` and a few at random. Moves the random ones to the front of `peers`.
pub fn gossip_targets(
    peers: &mut [ReplicaId],
    next: Option<ReplicaId>,
    except: Option<ReplicaId>,
    random: &mut impl RngExt,
) -> Vec<ReplicaId> {
    // Two more than are wanted at random, because `except` and `next` may be among them.
    for at in 0..peers.len().min(GOSSIP_FANOUT + 1) {
        let pick = random.random_range(at..peers.len());
        peers.swap(at, pick);
    }
    let drawn = peers.iter().copied().filter(|peer| Some(*peer) != next);
    next.into_iter().chain(drawn).filter(|peer| Some(*peer) != except).take(GOSSIP_FANOUT).collect()
}
