//! The nodes and the attacker together: sends inputs, and checks that they arrive.

use bytes::Bytes;
use unisono::internal::crdt::{Dot, Roster};
use unisono::internal::engine::EngineStats;
use unisono::internal::membership::{Identity, MemberRecord};
use unisono::internal::store::Row;
use unisono::internal::wire::{self, Versions};
use unisono::security::Key;

use super::forge::{self, GOSSIP, HELLO, KNOCK, NEWS, NOTHING, Voice, WELCOME};
use super::line::Line;
use super::nodes::{GARY, HARRY, LARRY, Nodes};
use super::sender::Sender;

/// Reads one counter, or the sum of some.
pub(super) type Counter = fn(&EngineStats) -> u64;

pub(super) const MALFORMED: Counter = |stats| stats.malformed;
pub(super) const ROWS_REFUSED: Counter = |stats| stats.rows_refused;

/// The bytes of a sealed datagram before its ciphertext. The last four are the id of the key.
pub(super) const CLEAR: usize = 39;

pub(super) struct Scene {
    pub(super) nodes: Nodes,
    /// Sends to larry.
    pub(super) sender: Sender,
    /// The last forged dot. Its author is gary, with the replica id that it had at first.
    pub(super) dot: Dot,
}

impl Scene {
    pub(super) async fn new(nodes: Nodes) -> Self {
        let dot = Dot { replica: nodes.all[GARY].replica(), seq: 1_000_000 };
        Self { sender: Sender::new(&nodes, LARRY).await, nodes, dot }
    }

    pub(super) fn voice(&self, node: usize) -> Voice {
        Voice::new(&self.nodes.name, self.nodes.all[node].replica())
    }

    /// The counter that applies to this cluster.
    pub(super) fn plain_or_keyed(&self, plain: Counter, keyed: Counter) -> Counter {
        if self.nodes.key.is_some() { keyed } else { plain }
    }

    /// Requires that a counter of larry rises by at least `count`.
    pub(super) async fn counts(&mut self, counter: Counter, count: usize, act: impl AsyncFnOnce(&mut Self)) {
        let before = self.nodes.stats().await;
        act(self).await;
        let what = format!("a counter rises by {count} from {before:?}");
        self.nodes.until(&what, async || counter(&self.nodes.stats().await) >= counter(&before) + count as u64).await;
    }

    /// Sends datagrams as they are. larry must count each.
    pub(super) async fn raw(&mut self, counter: Counter, datagrams: &[Bytes]) {
        self.counts(counter, datagrams.len(), async |scene| scene.sender.raw(datagrams).await).await;
    }

    /// Sends datagrams to the engine of larry. If there is a key, an outsider tries first: plain, and with a guessed
    /// key under the right id. Of a flood, it sends the first 512.
    pub(super) async fn send(&mut self, datagrams: &[Bytes]) {
        let Some(key) = self.nodes.key.clone() else { return self.sender.send(datagrams).await };
        let (guess, genuine) = (Key::generate().unwrap(), self.sender.seal_with(&key, b""));
        let some = &datagrams[..datagrams.len().min(512)];
        self.raw(|stats| stats.seal.plain_refused + stats.seal.malformed, some).await;
        let guessed = some.iter().map(|plain| {
            let sealed = self.sender.seal_with(&guess, plain);
            wire::finish([&sealed[..CLEAR - 4], &genuine[CLEAR - 4..CLEAR], &sealed[CLEAR..]].concat())
        });
        let guessed: Vec<_> = guessed.collect();
        self.raw(|stats| stats.seal.bad_tag, &guessed).await;
        self.counts(|stats| stats.seal.opened, datagrams.len(), async |scene| scene.sender.send(datagrams).await).await;
    }

    /// As [`Self::send`]. The engine must count each.
    pub(super) async fn counted(&mut self, counter: Counter, datagrams: &[Bytes]) {
        self.counts(counter, datagrams.len(), async |scene| scene.send(datagrams).await).await;
    }

    /// As [`Self::send`]. The engine must decode each.
    pub(super) async fn understood(&mut self, datagrams: &[Bytes]) {
        let dropped = |stats: EngineStats| (stats.malformed, stats.over_rate);
        let before = dropped(self.nodes.stats().await);
        self.send(datagrams).await;
        assert_eq!(dropped(self.nodes.stats().await), before, "{}", self.nodes);
    }

    /// A record in both forms in which harry can tell it to larry.
    pub(super) async fn rumours(&self, record: &MemberRecord) -> [Bytes; 2] {
        let (harry, from, to) = (self.voice(HARRY), self.identity(HARRY).await, self.identity(LARRY).await);
        [harry.swim(&from, &to, &(GOSSIP, 1_u16.to_be_bytes(), record)), harry.message(&(NEWS, vec![record]))]
    }

    /// A put that gary has not made.
    pub(super) fn row(&mut self, table: &str, key: &[u8], value: &[u8]) -> Row {
        self.dot.seq += 1;
        forge::row(self.dot, table, key, value)
    }

    pub(super) async fn push(&mut self, rows: &[Row]) {
        self.understood(&self.voice(HARRY).rows(rows)).await;
    }

    /// gary takes a new replica id when it learns that its dots were forged. This shows that they were taken in.
    pub(super) async fn gary_notices(&self) {
        self.nodes.until("gary takes a new id", async || self.nodes.all[GARY].replica() != self.dot.replica).await;
    }

    /// Opens a stream, and returns it with the identity of the node and, for a repair, its member list.
    /// If there is a key, an outsider tries first.
    pub(super) async fn open(&self, node: usize, from: &Identity, purpose: u8) -> (Line, Identity, Vec<MemberRecord>) {
        let (to, keys) = (self.nodes.all[node].address(), self.nodes.keys());
        let hello = forge::first_frame(&(HELLO, Versions::OURS, &self.nodes.name, from, purpose, NOTHING, NOTHING));
        if !keys.is_empty() {
            let mut outsider = Line::plain(to).await;
            outsider.send(&hello).await;
            outsider.is_closed().await;
            assert!(Line::connect(to, &keys.with_keys(vec![Key::generate().unwrap()]).unwrap()).await.is_none());
        }
        let mut line = Line::connect(to, &keys).await.expect("a handshake");
        line.send(&hello).await;
        let welcome = line.receive().await.expect("a welcome");
        let (variant, identity, _, listed, _): (u8, Identity, Option<Roster>, Option<Vec<MemberRecord>>, Versions) =
            wire::decode(wire::verify_first(&welcome).unwrap().1).expect("a welcome");
        assert_eq!(variant, WELCOME);
        (line, identity, listed.unwrap_or_default())
    }

    /// Asks a node for its present identity.
    pub(super) async fn identity(&self, node: usize) -> Identity {
        self.open(node, &forge::stranger(self.sender.address()), KNOCK).await.1
    }

    /// A stream to larry in the name of harry.
    pub(super) async fn line(&self, purpose: u8) -> Line {
        self.open(LARRY, &self.identity(HARRY).await, purpose).await.0
    }

    /// Sends a frame on a new stream. The engine must count it.
    pub(super) async fn counted_frame(&mut self, counter: Counter, purpose: u8, frame: &[u8]) {
        let mut line = self.line(purpose).await;
        self.counts(counter, 1, async |_| line.send(frame).await).await;
    }
}
