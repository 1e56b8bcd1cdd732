//! Inputs 1 to 15: damaged, foreign and repeated datagrams. A cluster without a key gets the sealed ones, too.

use std::ops::Range;

use bytes::Bytes;
use unisono::internal::encryption::SealHeader;
use unisono::internal::testkit::Rng;
use unisono::internal::wire::{self, Versions};
use unisono::security::Key;

use super::fixture::{Counter, Fixture, MALFORMED, SEAL_HEADER_BYTES};
use super::forge::{DatagramForger, EMPTY_FIELD, LEAVE, NEWS, NON_MEMBER, alive_record};
use super::nodes::{GARY, LARRY};
use super::sender::RawSender;

const DAMAGED: Counter = |stats| stats.malformed + stats.seal.malformed;
const UNKNOWN_KEY: Counter = |stats| stats.seal.unknown_key;
const REPLAYED: Counter = |stats| stats.seal.replayed;
const DELIVERED: Counter = |stats| stats.outside_roster;

/// A datagram that the engine counts as [`DELIVERED`].
fn marker_datagram(scene: &Fixture) -> Bytes {
    DatagramForger::new(&scene.nodes.name, NON_MEMBER).message(&(NEWS, EMPTY_FIELD))
}

/// The marker under the key of the cluster, or under any key if it has none.
fn sealed_marker(scene: &Fixture, header: SealHeader) -> Bytes {
    let key = scene.nodes.key.clone().unwrap_or_else(|| Key::generate().unwrap());
    header.seal(&[key], &scene.nodes.name, &[&[0], &marker_datagram(scene)])
}

/// One copy for each bit of these bytes.
fn with_each_bit_flipped(datagram: &[u8], bytes: Range<usize>) -> Vec<Bytes> {
    let flip = |bit: usize| {
        let mut copy = datagram.to_vec();
        copy[bit / 8] ^= 1 << (bit % 8);
        copy.into()
    };
    (8 * bytes.start..8 * bytes.end).map(flip).collect()
}

/// The checksum needs no key, so a forger can correct it.
fn with_valid_checksums(datagrams: &[Bytes]) -> Vec<Bytes> {
    let sum = |bytes: &Bytes| {
        wire::finish_datagram_in_version(bytes[4], Versions { low: bytes[2], high: bytes[3] }, bytes.to_vec())
    };
    datagrams.iter().map(sum).collect()
}

pub(super) async fn empty(scene: &mut Fixture) {
    scene.send_and_count(MALFORMED, &[Bytes::new()]).await;
}

pub(super) async fn truncated(scene: &mut Fixture) {
    let whole = scene.sender.seal_if_keyed(&marker_datagram(scene));
    let parts: Vec<_> = (0..whole.len()).map(|length| whole.slice(..length)).collect();
    scene.send_raw(DAMAGED, &parts).await;
    scene.send_raw(|stats| DAMAGED(stats) + stats.seal.bad_tag, &with_valid_checksums(&parts[10..])).await;
    scene.send_raw(DELIVERED, &[whole]).await;
}

pub(super) async fn longest_noise(scene: &mut Fixture) {
    let mut rng = Rng::new(3);
    let noise: Bytes = (0..65_507).map(|_| rng.next().to_be_bytes()[0]).collect();
    scene.send_raw(DAMAGED, &[noise.slice(..wire::MAX_DATAGRAM_BYTES)]).await;
    let before = DAMAGED(&scene.nodes.stats().await);
    scene.sender.send_raw(&[noise]).await;
    assert_eq!(DAMAGED(&scene.nodes.stats().await), before, "the driver drops it before it is read");
}

pub(super) async fn unknown_version(scene: &mut Fixture) {
    let marker = marker_datagram(scene);
    let version =
        |version| wire::finish_datagram_in_version(version, Versions { low: version, high: version }, marker.to_vec());
    scene.send_and_count(|stats| stats.other_protocol, &[Versions::OURS.high + 1, u8::MAX].map(version)).await;
}

pub(super) async fn clear_bits_flipped(scene: &mut Fixture) {
    let whole = scene.sender.seal_if_keyed(&marker_datagram(scene));
    scene.send_raw(DAMAGED, &with_each_bit_flipped(&whole, 0..SEAL_HEADER_BYTES.min(whole.len()))).await;
    if scene.nodes.key.is_some() {
        let refused: Counter = |stats| {
            let seal = stats.seal;
            seal.malformed + seal.bad_tag + seal.unknown_key + seal.replayed + seal.plain_refused + seal.hints
        };
        scene
            .send_raw(
                refused,
                &with_valid_checksums(
                    &[with_each_bit_flipped(&whole, 0..6), with_each_bit_flipped(&whole, 10..SEAL_HEADER_BYTES)]
                        .concat(),
                ),
            )
            .await;
    }
    scene.send_raw(DELIVERED, &[whole]).await;
}

pub(super) async fn tag_bits_flipped(scene: &mut Fixture) {
    let header = scene.sender.header();
    let whole = sealed_marker(scene, header);
    let forged = with_valid_checksums(&with_each_bit_flipped(&whole, whole.len() - 16..whole.len()));
    scene.send_raw(scene.plain_or_keyed(UNKNOWN_KEY, |stats| stats.seal.bad_tag), &forged).await;
    scene.send_raw(scene.plain_or_keyed(UNKNOWN_KEY, DELIVERED), &[whole]).await;
}

pub(super) async fn unknown_and_retired_key(scene: &mut Fixture) {
    let (key, marker) = (Key::generate().unwrap(), marker_datagram(scene));
    let mut holder = RawSender::new(&scene.nodes, LARRY).await;
    scene.send_raw(UNKNOWN_KEY, &[holder.seal_with(&key, &marker)]).await;
    if scene.nodes.key.is_some() {
        let keyring = scene.nodes.all[LARRY].keyring();
        keyring.add(key.clone()).await.unwrap();
        scene.send_raw(DELIVERED, &[holder.seal_with(&key, &marker)]).await;
        keyring.remove(key.id()).await.unwrap();
        scene.send_raw(UNKNOWN_KEY, &[holder.seal_with(&key, &marker)]).await;
    }
}

pub(super) async fn other_cluster(scene: &mut Fixture) {
    let goodbye = DatagramForger::new("other", scene.nodes.all[GARY].replica()).message(&LEAVE);
    if let Some(key) = scene.nodes.key.clone() {
        let sealed = scene.sender.header().seal(&[key], "other", &[&[0], &goodbye]);
        scene.send_raw(|stats| stats.seal.bad_tag, &[sealed]).await;
    }
    scene.send_and_count(|stats| stats.foreign_cluster, &[goodbye]).await;
}

/// Plain to a node with a key, and the reverse.
pub(super) async fn wrong_protection(scene: &mut Fixture) {
    let goodbye = scene.forger(GARY).message(&LEAVE);
    if scene.nodes.key.is_some() {
        scene.send_raw(|stats| stats.seal.plain_refused, &[goodbye]).await;
    } else {
        let sealed = scene.sender.seal_with(&Key::generate().unwrap(), &goodbye);
        scene.send_raw(UNKNOWN_KEY, &[sealed]).await;
    }
}

pub(super) async fn replayed(scene: &mut Fixture) {
    let once = [scene.sender.seal_if_keyed(&marker_datagram(scene))];
    scene.send_raw(DELIVERED, &once).await;
    scene.send_raw(scene.plain_or_keyed(DELIVERED, REPLAYED), &once).await;
}

/// What the former process of gary said arrives again, while the next one runs.
pub(super) async fn replay_of_an_old_boot(scene: &mut Fixture) {
    let (voice, record) = (scene.forger(GARY), alive_record(scene.query_identity(GARY).await));
    let mut former = RawSender::new(&scene.nodes, LARRY).await;
    let recorded = [former.seal_if_keyed(&voice.message(&(NEWS, vec![&record])))];
    former.send_raw(&recorded).await;
    scene.nodes.restart(GARY).await;
    scene.send_raw(scene.plain_or_keyed(|stats| stats.outside_roster, REPLAYED), &recorded).await;
    scene.send_well_formed(&scene.gossip_datagrams(&record).await).await;
    scene.send_well_formed(&[voice.message(&LEAVE)]).await;
}

pub(super) async fn replay_after_a_restart(scene: &mut Fixture) {
    let recorded = [scene.sender.seal_if_keyed(&marker_datagram(scene))];
    scene.send_raw(DELIVERED, &recorded).await;
    scene.nodes.restart(LARRY).await;
    scene.sender = RawSender::new(&scene.nodes, LARRY).await;
    scene.send_raw(scene.plain_or_keyed(DELIVERED, |stats| stats.seal.misdirected), &recorded).await;
}

/// Sends datagrams of a new process with these counters.
async fn send_with_counters(scene: &mut Fixture, counters: &[(u64, Counter)]) {
    let mut other = RawSender::new(&scene.nodes, LARRY).await;
    for &(counter, keyed) in counters {
        let datagram = sealed_marker(scene, SealHeader { counter, ..other.header() });
        scene.send_raw(scene.plain_or_keyed(UNKNOWN_KEY, keyed), &[datagram]).await;
    }
}

pub(super) async fn counter_wraps(scene: &mut Fixture) {
    send_with_counters(scene, &[(u64::MAX, DELIVERED), (u64::MAX, REPLAYED), (0, REPLAYED), (1_000, REPLAYED)]).await;
}

pub(super) async fn outside_the_window(scene: &mut Fixture) {
    send_with_counters(scene, &[(10_000, DELIVERED), (10_000 - 2_048, REPLAYED), (10_000 - 2_047, DELIVERED)]).await;
}

pub(super) async fn reflected(scene: &mut Fixture) {
    let own = scene.sender.ping().await;
    scene.send_raw(scene.plain_or_keyed(|stats| stats.misdirected, |stats| stats.seal.misdirected), &[own]).await;
    scene.send_and_count(|stats| stats.misdirected, &[scene.forger(LARRY).message(&LEAVE)]).await;
}
