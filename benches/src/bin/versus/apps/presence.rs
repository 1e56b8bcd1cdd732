//! The application with presence entries, and a table to compare them with.

use anyhow::{Context, Result, ensure};
use unisono::member::ReplicateTo;
use unisono::presence::{Presence, Tracked};
use unisono_benches::{Key, Value, value};

use super::{Commands, answer, stream, unknown};
use crate::sides::Writer;
use crate::sides::unisono::{self as node, Rows};
use crate::{TIMEOUT, now};

/// The entries of `fill` are spread over this many groups. Single entries go to the one after these.
const GROUPS: u64 = 1_000;

struct Entries {
    presence: Presence<u64, Value>,
    tracked: Vec<Tracked<Value>>,
}

impl Writer for Entries {
    async fn write(&mut self, _: Key, value: Value) -> Result<()> {
        self.track(GROUPS, value)
    }
}

impl Entries {
    fn track(&mut self, group: u64, value: Value) -> Result<()> {
        self.tracked.push(self.presence.track(&group, &value)?);
        Ok(())
    }

    /// Says that it is ready, and returns when a watcher has seen a third of a group go.
    async fn await_departure(&self) -> Result<u64> {
        let (present, mut watch) = self.presence.watch(&0);
        answer(&[])?;
        for _ in 0..present.len() / 3 {
            ensure!(watch.next().await.context("the node has ended")??.new.is_none(), "an entry has appeared");
        }
        let at = now();
        let left: usize = (0..GROUPS).map(|group| self.presence.count(&group)).sum();
        ensure!(left == 2 * self.tracked.len(), "{left} entries are left");
        Ok(at)
    }
}

pub async fn serve(mut commands: Commands) -> Result<()> {
    let cluster = commands.start_node(|builder, _| builder).await?;
    let mut table: Rows = cluster.table("rows")?;
    let mut entries = Entries { presence: cluster.presence("online")?, tracked: Vec::new() };
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("converge", &[count]) => node::converge(&cluster, count).await.map(|()| vec![])?,
            ("send", &[count, pause_micros]) => stream::send_paced(&mut table, count, pause_micros).await?,
            ("receive", &[count]) => stream::receive(table.watch(), count).await?,
            ("track", &[count, pause_micros]) => stream::send_paced(&mut entries, count, pause_micros).await?,
            ("see", &[count]) => stream::receive(entries.presence.watch(&GROUPS).1, count).await?,
            ("fill", &[count]) => {
                (0..count).try_for_each(|number| entries.track(number % GROUPS, value(0)))?;
                cluster.wait_replicated(ReplicateTo::All, TIMEOUT).await.map(|()| vec![])?
            }
            ("await-departure", []) => vec![entries.await_departure().await?],
            ("sent-bytes", []) => vec![node::sent_bytes(&cluster).await?],
            _ => return Err(unknown(&word)),
        })?;
    }
}
