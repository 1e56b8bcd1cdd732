//! Inputs 26, 28 to 34, 42 and 48: messages with a valid checksum and a valid seal, whose content is malformed.

use bytes::Bytes;
use serde::Serialize;
use unisono::internal::crdt::{NodeNamePrecedence, RosterEntry};
use unisono::internal::encryption::{SealHeader, kind};
use unisono::internal::wire::{self, Envelope};
use unisono::{NodeId, ReplicaId};

use super::fixture::{Fixture, MALFORMED, ROWS_REFUSED};
use super::forge::{
    self, EMPTY_FIELD, GOSSIP, MESSAGE, NEWS, NON_MEMBER, OFFER, PING, PULL, PUSH, REPAIR, ROSTER, ROWS, digest_prefix,
};
use super::nodes::{GARY, HARRY, LARRY};
use super::raw_stream::RawStream;

/// The fields of a pull before its context: no roster, no member list, a fingerprint, and the variant.
const PULL_PREFIX: [u8; 5] = [PULL, EMPTY_FIELD, EMPTY_FIELD, 0, 0];

/// A row up to its key: flags, the table `t`, and a stamp.
const ROW_PREFIX: [u8; 4] = [1, 1, b't', 0];

async fn malformed_pull(scene: &mut Fixture, pull: &impl Serialize) {
    scene.send_frame_and_count(MALFORMED, REPAIR, &forge::frame(MESSAGE, &wire::encode(pull))).await;
}

/// A well-formed datagram of each kind.
async fn samples(scene: &mut Fixture) -> [Bytes; 4] {
    let [gossip, news] = scene.gossip_datagrams(&forge::alive_record(scene.query_identity(GARY).await)).await;
    [gossip, news, scene.forger(HARRY).digest(1), scene.forger(HARRY).rows(&[scene.row("t", b"k", b"v")]).remove(0)]
}

/// Announces a length wherever messages have a list.
async fn send_oversized_lengths(scene: &mut Fixture, length: u64, items: &impl Serialize) {
    let (harry, list) = (scene.forger(HARRY), (length, items));
    scene.send_and_count(MALFORMED, &[OFFER, ROSTER, NEWS].map(|message| harry.message(&(message, list)))).await;
    let others = [
        harry.message(&(digest_prefix(1), list)),
        harry.message(&(digest_prefix(1), EMPTY_FIELD, list)),
        harry.datagram(ROWS, &wire::encode(&(ROW_PREFIX, list))),
        harry.datagram(ROWS, &wire::encode(&(ROW_PREFIX, "key", list))),
    ];
    scene.send_and_count(MALFORMED, &others).await;
    malformed_pull(scene, &(PULL, Some(list))).await;
    malformed_pull(scene, &(PULL, EMPTY_FIELD, Some(list))).await;
    malformed_pull(scene, &(PULL_PREFIX, list)).await;
    malformed_pull(scene, &(PULL_PREFIX, EMPTY_FIELD, list)).await;
}

pub(super) async fn more_updates_than_bytes(scene: &mut Fixture) {
    let (harry, larry) = (scene.query_identity(HARRY).await, scene.query_identity(LARRY).await);
    let gossip = (GOSSIP, u16::MAX.to_be_bytes(), forge::alive_record(harry.clone()));
    scene.send_and_count(MALFORMED, &[scene.forger(HARRY).swim(&harry, &larry, &gossip)]).await;
}

pub(super) async fn list_without_items(scene: &mut Fixture) {
    send_oversized_lengths(scene, 1 << 32, &()).await;
}

/// No address space has room for these lists. A node that preallocated one would panic, or abort the process.
pub(super) async fn huge_list_of_numbers(scene: &mut Fixture) {
    for length in [1 << 56, u64::MAX] {
        send_oversized_lengths(scene, length, &[u64::MAX; 8]).await;
    }
}

/// A million fit no frame. So they are announced, and a context with 200,000 is sent whole.
pub(super) async fn a_million_replica_ids(scene: &mut Fixture) {
    send_oversized_lengths(scene, 1_000_000, &[1_u8; 32]).await;
    let context: Vec<_> = (1..=200_000).map(|id| (ReplicaId(id), 1_u8, EMPTY_FIELD)).collect();
    malformed_pull(scene, &(PULL_PREFIX, context, EMPTY_FIELD)).await;
}

/// As the first bytes, after the handshake, and where long frames are allowed.
pub(super) async fn longest_length_prefix(scene: &mut Fixture) {
    let (larry, keys) = (scene.nodes.all[LARRY].address(), scene.nodes.keys());
    let mebibyte = vec![0; 1 << 20];
    for mut line in [
        RawStream::plain(larry).await,
        RawStream::connect(larry, &keys).await.unwrap(),
        scene.stream_as_harry(PUSH).await,
    ] {
        line.write(&u32::MAX.to_be_bytes()).await;
        let mut taken = 0;
        while line.write(&mebibyte).await {
            taken += 1;
            assert!(taken < 64, "{}: more was taken than the buffers of sockets hold", scene.nodes);
        }
        line.assert_closed().await;
    }
}

pub(super) async fn truncated_plaintext(scene: &mut Fixture) {
    for whole in samples(scene).await {
        let cut =
            |length| if length < 10 { whole.slice(..length) } else { wire::finish_datagram(whole[..length].to_vec()) };
        // An empty list of rows is well formed.
        let lengths = (0..whole.len()).filter(|length| (whole[5], *length) != (ROWS, Envelope::BYTES));
        scene.send_and_count(MALFORMED, &lengths.map(cut).collect::<Vec<_>>()).await;
    }
    let Some(key) = scene.nodes.key.clone() else { return };
    // No list of keys, lists that lack their ids, and an introduction that lacks its numbers.
    let texts = [(kind::DATA, &[][..]), (kind::DATA, &[1, 0]), (kind::DATA, &[255]), (kind::INTRODUCTION, &[0, 1])];
    let keys = [key];
    let sealed =
        texts.map(|(kind, text)| SealHeader { kind, ..scene.sender.header() }.seal(&keys, &scene.nodes.name, &[text]));
    scene.send_raw(|stats| stats.seal.malformed, &sealed).await;
}

pub(super) async fn trailing_bytes(scene: &mut Fixture) {
    let [gossip, others @ ..] = samples(scene).await.map(|whole| wire::finish_datagram([&whole[..], &[0]].concat()));
    scene.send_and_count(MALFORMED, &others).await;
    // SWIM allows padding.
    scene.send_well_formed(&[gossip]).await;
    malformed_pull(scene, &(PULL_PREFIX, EMPTY_FIELD, EMPTY_FIELD, 0_u8)).await;
}

pub(super) async fn long_varint(scene: &mut Fixture) {
    let harry = scene.forger(HARRY);
    let with = |one: &[u8]| {
        [harry.datagram(MESSAGE, &[&[PING], one].concat()), harry.datagram(ROWS, &[&ROW_PREFIX, one, b"k\0"].concat())]
    };
    scene.send_well_formed(&with(&[1])).await;
    scene.send_and_count(MALFORMED, &with(&[0x81, 0])).await;
    scene.send_and_count(MALFORMED, &with(&[0xff; 11])).await;
}

pub(super) async fn duplicate_keys(scene: &mut Fixture) {
    let name_right = NodeNamePrecedence::for_first_holder(NON_MEMBER, forge::now());
    let entry = |name| (NON_MEMBER, RosterEntry { length: 1, node: NodeId::new(name).unwrap(), name_right });
    scene
        .send_and_count(MALFORMED, &[scene.forger(HARRY).message(&(ROSTER, vec![entry("moe"), entry("shemp")]))])
        .await;
    malformed_pull(scene, &(PULL_PREFIX, vec![(NON_MEMBER, 1_u8, EMPTY_FIELD); 2], EMPTY_FIELD)).await;
}

/// Each byte opens a list with one item: in postcard, and in MessagePack.
pub(super) async fn deep_nesting(scene: &mut Fixture) {
    for opener in [1, 0x91] {
        let nested = vec![opener; 200_000];
        scene.send_frame_and_count(MALFORMED, REPAIR, &forge::frame(MESSAGE, &[&[PULL], &nested[..]].concat())).await;
        let row = scene.row("cars", &[0], &nested);
        scene.send_frame_and_count(ROWS_REFUSED, PUSH, &forge::row_frame(&row)).await;
    }
}

pub(super) async fn bad_names_and_keys(scene: &mut Fixture) {
    let (harry, address) = (scene.forger(HARRY), scene.sender.address());
    let named = |name: &[u8]| {
        let node = harry.message(&(NEWS, 1_u8, address, name, NON_MEMBER, [EMPTY_FIELD; 4]));
        [node, harry.datagram(ROWS, &wire::encode(&(1_u8, name, EMPTY_FIELD, "key", "value")))]
    };
    scene.send_well_formed(&named(b"moe")).await;
    for name in [&b"m\xff\xfe"[..], b""] {
        scene.send_and_count(MALFORMED, &named(name)).await;
    }
    // A table of the store may have any name. This row is refused for its author.
    let [node, table] = named(b"m\0e");
    scene.send_and_count(MALFORMED, &[node]).await;
    scene.send_and_count(|stats| stats.rows_of_unknown, &[table]).await;
    let [fits, too_long] = [(1 << 20) - 100, 1 << 20].map(|bytes| scene.row("cars", &vec![b'k'; bytes], b"v"));
    scene.send_frame_and_count(ROWS_REFUSED, PUSH, &forge::row_frame(&fits)).await;
    let mut line = scene.stream_as_harry(PUSH).await;
    line.send(&forge::row_frame(&too_long)).await;
    line.assert_closed().await;
}
