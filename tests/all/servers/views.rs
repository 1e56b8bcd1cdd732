//! A server that keeps a sum of its table from the changes.

use serde::{Deserialize, Serialize};
use unisono::table::Bag;

use super::*;

#[derive(Default)]
struct Summer {
    sum: i64,
    /// How long `init` waits before it reads.
    delay: Duration,
}

impl DistrServer for Summer {
    /// The rows to write. The reply is the sum before them.
    type Call = std::ops::Range<u32>;
    type Reply = i64;
    type Cast = ();
    type Key = u32;
    type Value = Lww<i64>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("parts").changes()
    }

    async fn init(&mut self, context: &ServerContext<Self>) -> ServerResult {
        tokio::time::sleep(self.delay).await;
        self.sum = context.load_rows().map(|(_, part)| part).sum();
        Ok(())
    }

    async fn handle_call(&mut self, keys: Self::Call, context: &ServerContext<Self>) -> ServerResult<i64> {
        context.table().insert_many(keys.map(|key| (key, 1)))?;
        Ok(self.sum)
    }

    async fn handle_change(
        &mut self,
        change: Result<Change<u32, i64>, Lagged>,
        context: &ServerContext<Self>,
    ) -> ServerResult {
        let Ok(change) = change else { return self.init(context).await };
        self.sum += change.new.unwrap_or(0) - change.old.unwrap_or(0);
        Ok(())
    }
}

#[test]
fn rows_that_are_written_during_init_count_once() {
    TestCluster::run(1, |cluster| async move {
        let server = start_single_node(&cluster).await.serve(|| Summer { sum: 0, delay: SECOND / 2 }).unwrap();
        for key in 0..300 {
            server.table().insert(&key, &1).unwrap();
            cluster.advance(SECOND / 100).await;
        }
        assert_eq!(server.call(0..0).await, Ok(300));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_batch_that_overflows_the_watch_counts_once() {
    TestCluster::run(1, |cluster| async move {
        let server = start_single_node(&cluster).await.serve(Summer::default).unwrap();
        server.call(0..16_385).await.unwrap();
        cluster.advance(SECOND).await;
        assert_eq!(server.call(0..0).await, Ok(16_385));
    });
}

#[test]
fn the_changes_of_a_call_come_before_the_next_message() {
    TestCluster::run(1, |cluster| async move {
        let server = start_single_node(&cluster).await.serve(Summer::default).unwrap();
        let sums = futures_util::future::try_join_all([0..10, 10..20, 0..0].map(|keys| server.call(keys))).await;
        assert_eq!(sums.unwrap(), [0, 10, 20]);
    });
}

thread_local! {
    static DECODED: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

#[derive(Serialize)]
struct CountsDecodes(i64);

impl<'de> Deserialize<'de> for CountsDecodes {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        DECODED.set(DECODED.get() + 1);
        i64::deserialize(deserializer).map(Self)
    }
}

struct ElementSummer(i64);

impl DistrServer for ElementSummer {
    /// An element to insert, or to remove if it is negative. The reply is the sum before that.
    type Call = i64;
    type Reply = i64;
    type Cast = ();
    type Key = u8;
    type Value = Bag<CountsDecodes>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("elements").element_changes()
    }

    async fn handle_call(&mut self, element: i64, context: &ServerContext<Self>) -> ServerResult<i64> {
        match element {
            ..0 => drop(context.table().remove(&0, &CountsDecodes(-element))?),
            _ => context.table().insert(&0, &CountsDecodes(element))?,
        }
        Ok(self.0)
    }

    async fn handle_change(
        &mut self,
        change: Result<Change<u8, Vec<CountsDecodes>>, Lagged>,
        _: &ServerContext<Self>,
    ) -> ServerResult {
        let Change { old, new, .. } = change?;
        let sum = |elements: Option<Vec<CountsDecodes>>| elements.iter().flatten().map(|it| it.0).sum::<i64>();
        self.0 += sum(new) - sum(old);
        Ok(())
    }
}

#[test]
fn following_single_elements_decodes_a_constant_number_for_each() {
    TestCluster::run(1, |cluster| async move {
        let server = start_single_node(&cluster).await.serve(|| ElementSummer(0)).unwrap();
        server.call(0).await.unwrap();
        DECODED.set(0);
        for element in (1..=200).chain([-100]) {
            server.call(element).await.unwrap();
        }
        assert_eq!(server.call(0).await, Ok(20_000));
        assert!(DECODED.get() <= 3 * 202, "{}", DECODED.get());
    });
}
