//! The application that simulates three nodes. On loopback, too few rows are in flight to cause repairs.

use std::time::Duration;

use anyhow::Result;
use cpu_time::ThreadTime;
use unisono::testkit::{Delay, NetworkRule, TestCluster};
use unisono_benches::{key, value};

use super::{Commands, answer, unknown};
use crate::sides::unisono::Rows;

const SECONDS: u64 = 60;
const WRITES_A_SECOND: u64 = 50;

pub async fn serve(mut commands: Commands) -> Result<()> {
    loop {
        let (word, numbers) = commands.next().await?;
        let ("write-beside", &[rows]) = (word.as_str(), &numbers[..]) else { return Err(unknown(&word)) };
        // The cluster has a runtime of its own.
        let simulation = std::thread::spawn(move || TestCluster::run(1, |cluster| write_beside(cluster, rows)));
        answer(&[simulation.join().expect("the simulation does not panic")?])?;
    }
}

/// Returns the processor time of one node for each simulated second.
async fn write_beside(cluster: TestCluster, resting_rows: u64) -> Result<u64> {
    let nodes = cluster.start_all(["larry", "gary", "harry"], |builder| builder).await?;
    cluster.settle().await?;
    let resting: Rows = nodes[0].table("resting")?;
    for number in 0..resting_rows {
        resting.insert(&key(number), &value(0))?;
    }
    cluster.advance(Duration::from_secs(30)).await;
    cluster.settle().await?;
    let _delay = cluster.network().add(NetworkRule::delay(Delay::Fixed(Duration::from_millis(20))));
    let tables = nodes.iter().map(|node| node.table("changing")).collect::<Result<Vec<Rows>, _>>()?;
    let began = ThreadTime::now();
    for round in 0..SECONDS * WRITES_A_SECOND {
        for (place, table) in (0..).zip(&tables) {
            table.insert(&key(100 * place + round % 100), &value(round))?;
        }
        cluster.advance(Duration::from_millis(1_000 / WRITES_A_SECOND)).await;
    }
    Ok(u64::try_from(began.elapsed().as_nanos())? / SECONDS / nodes.len() as u64)
}
