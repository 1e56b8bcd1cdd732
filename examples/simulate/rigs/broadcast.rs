//! A steady stream of writes over slow links, as in the broadcast workload of Maelstrom. Measures when each write is on
//! all nodes, and how many messages that takes.

use std::time::Duration;

use unisono::internal::engine::Timing;
use unisono::internal::store::{StoredTable, TableName};
use unisono::testkit::{Delay, NodeIndex, NodeOptions, Simulation};

use crate::percentiles::Percentiles;

/// The links of Maelstrom's `--latency 100`.
const LINK_DELAY: Duration = Duration::from_millis(100);
/// Resolution of the measured times.
const TICK: Duration = Duration::from_millis(5);
/// How long the cut through the middle lasts, and how long nodes write.
const PARTITION_DURATION: Duration = Duration::from_secs(10);
const WRITE_DURATION: Duration = Duration::from_secs(30);

/// A write that is not yet on all nodes.
struct PendingWrite {
    key: [u8; 8],
    at: Duration,
    missing: Vec<NodeIndex>,
}

/// Writes `writes` rows a second, each on the next node.
pub(crate) fn run(nodes: usize, seed: u64, writes: u64, cuts: bool) -> Result<(), String> {
    let mut simulation = Simulation::new(seed);
    simulation.network().set_base_delay(Delay::Fixed(LINK_DELAY));
    let all: Vec<NodeIndex> = (0..nodes)
        .map(|number| simulation.add(NodeOptions::named(&format!("n{number:03}")).timing(Timing::wan())))
        .collect();
    let converged = simulation.run_until(Duration::from_secs(300), Simulation::all_converged);
    converged.map_err(|timeout| timeout.to_string())?;
    simulation.run_for(Duration::from_secs(20));

    let name = TableName::new("values").map_err(|error| error.to_string())?;
    let tables: Vec<_> = all.iter().map(|node| simulation.store(*node).table(&name)).collect();
    let start = simulation.elapsed();
    simulation.account();
    let (mut took, mut after_heal) = (Percentiles::default(), Percentiles::default());
    let (mut pending, mut written, mut healed): (Vec<PendingWrite>, u64, Option<Duration>) = (Vec::new(), 0, None);
    let (one, other) = all.split_at(nodes / 2);
    let mut cut = None;
    while simulation.elapsed() < start + WRITE_DURATION || !pending.is_empty() {
        let now = simulation.elapsed() - start;
        if cuts && cut.is_none() && healed.is_none() && now >= WRITE_DURATION / 3 {
            cut = Some(simulation.network().cut(one, other));
        }
        if now >= WRITE_DURATION / 3 + PARTITION_DURATION
            && let Some(cut) = cut.take()
        {
            cut.heal();
            healed = Some(simulation.elapsed());
        }
        while now < WRITE_DURATION && written < writes * u64::try_from(now.as_millis()).unwrap_or_default() / 1_000 {
            let (key, node) = (written.to_be_bytes(), all[usize::try_from(written).unwrap_or_default() % nodes]);
            simulation.put(node, &name, &key, b"").map_err(|error| error.to_string())?;
            pending.push(PendingWrite { key, at: simulation.elapsed(), missing: all.clone() });
            written += 1;
        }
        simulation.run_for(TICK);
        pending.retain_mut(|write| {
            write.missing.retain(|node| !has_key(&tables, &all, *node, &write.key));
            if write.missing.is_empty() {
                let now = simulation.elapsed();
                match healed.filter(|healed| *healed > write.at) {
                    Some(healed) => after_heal.0.push(now.saturating_sub(healed)),
                    None => took.0.push(now - write.at),
                }
            }
            !write.missing.is_empty()
        });
    }
    let sent = simulation.take_account();
    let each = |count: u64| count as f64 / written.max(1) as f64;
    println!("{nodes} nodes, links of {LINK_DELAY:?}, {written} writes, {writes} a second");
    println!("on all nodes after  {took}");
    if cuts {
        println!("written before a {PARTITION_DURATION:?} partition healed, on all nodes after the heal  {after_heal}");
    }
    println!("{:.1} datagrams per write:", each(sent.values().map(|(count, _)| *count).sum()));
    for (name, (count, _)) in sent {
        println!("  {name:<28} {:>6.2}", each(count));
    }
    Ok(())
}

fn has_key(tables: &[std::sync::Arc<StoredTable>], all: &[NodeIndex], node: NodeIndex, key: &[u8]) -> bool {
    all.iter().position(|other| *other == node).is_some_and(|at| tables[at].contains(key))
}
