//! What one node does for its own application: reads, scrapes and a recording.

use anyhow::Result;

use super::grouped;
use crate::harness::{Fleet, Lab};
use crate::row::{Figure, Scenario, Unit};
use crate::sides::Side;

pub fn all() -> Vec<Scenario> {
    let scrape = |members: u64, roles: u64, tables: u64| {
        let command = move |lab: &Lab| format!("scrape {} {} {tables}", lab.size(members), lab.size(roles));
        let name = format!("scrape with {members} members, {} roles, {tables} tables", grouped(roles));
        Scenario::new(format!("scrape-{members}"), move |lab, _| figures(lab, &command(lab)))
            .rounds(1)
            .row(name, Unit::Nanoseconds, &[])
            .row("the page of that scrape", Unit::Bytes, &[])
    };
    vec![
        Scenario::new("read", |lab, _| figures(lab, &format!("read {}", lab.size(1_000_000))))
            .rounds(1)
            .row("first row of a table with a million rows", Unit::Nanoseconds, &[])
            .row("first row of a range of that table", Unit::Nanoseconds, &[])
            .row("each further row of the table", Unit::Nanoseconds, &[])
            .row("each further row of the range", Unit::Nanoseconds, &[])
            .row("a write while two iterators are open", Unit::Nanoseconds, &[])
            .row("a write while none is", Unit::Nanoseconds, &[]),
        scrape(3, 20, 10),
        scrape(100, 1_000, 100),
        Scenario::new("record", record)
            .rounds(1)
            .row("1,000 writes a second: processor time of 3 nodes", Unit::ProcessorShare, &[])
            .row("the same while the writer records", Unit::ProcessorShare, &[])
            .row("growth of that recording", Unit::BytesPerSecond, &[]),
    ]
}

fn figures(lab: &Lab, command: &str) -> Result<Vec<Figure>> {
    Ok(Fleet::launch(lab, Side::Unisono, "local", 1)?.nodes[0].ask(command)?.into_iter().map(Figure::from).collect())
}

fn record(lab: &Lab, _: Side) -> Result<Vec<Figure>> {
    let writes = lab.size(3_000);
    let plain = figures(lab, &format!("write-steadily {writes} 0"))?;
    let recorded = figures(lab, &format!("write-steadily {writes} 1"))?;
    Ok([plain[0], recorded[0], recorded[1]].map(|total| Figure::new(total.value * 1_000.0 / writes as f64)).into())
}
