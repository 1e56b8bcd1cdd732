//! A car park that several nodes run together.
//!
//! ```text
//! cargo run --example parking_lot                 # three processes: two kills, a split, and a restart of all
//! cargo run --example parking_lot -- --web        # a page on which you kill them, and cut them off
//! cargo run --example parking_lot -- node larry   # one node that reads commands; start gary in another terminal
//! cargo run --example parking_lot -- help         # also a load test, and an upgrade from another version
//! ```
//!
//! ```text
//!        larry                gary               harry          nodes: they find each other on the subnet
//!   ┌───────────────┐     ┌─────────┐         ┌─────────┐
//!   │ gate-1 gate-2 │     │         │         │         │       roles: they run on the first node until it dies, and
//!   │ attendant     │     │         │         │         │       then on another one; any node can call them
//!   └───────┬───────┘     └────┬────┘         └────┬────┘
//!   ┌───────┴──────────────────┴───────────────────┴────┐
//!   │  "ABC 123" → gate 1, entered at larry             │       table `cars`: a full copy on every node, so reads are
//!   │  "XYZ 789" → gate 2, entered at harry             │       local, and no car is lost when a node dies
//!   └───────────────────────────────────────────────────┘
//! ```
//!
//! The application is [`open_car_park`] and four files. You need nothing from the folder `demo`.
//!
//! | File | Shows |
//! |---|---|
//! | [`cash_desk`] | a `DistrServer`, and a counter that adds up after a split |
//! | [`gate`] | roles that any node calls, and a load signal |
//! | [`attendant`] | one role that decides, and waits until all nodes know |
//! | [`lot`] | the table of cars, and what the car park promises |

#![allow(clippy::disallowed_methods, reason = "the ban on reading clocks is for the library's core, not its users")]

mod attendant;
mod cash_desk;
mod demo;
mod gate;
mod lot;

use std::error::Error;
use std::process::ExitCode;

use unisono::Builder;
use unisono::server::LocalServer;

use cash_desk::CashDesk;
use gate::SharedLot;
use lot::{Lot, Rules};

/// The car park on one node.
struct CarPark {
    lot: Lot,
    cash_desk: LocalServer<CashDesk>,
}

/// Joins the cluster that `builder` names, or founds it.
async fn open_car_park(builder: Builder, rules: Rules) -> Result<CarPark, Box<dyn Error>> {
    let shared_lot = SharedLot::default();
    let cluster = gate::register_car_park(builder, rules, shared_lot.clone()).start().await?;
    let is_durable = cluster.storage().is_some();
    let cash_desk = cluster.serve(move || CashDesk { is_durable })?;
    let lot = Lot::open(cluster, rules)?;
    shared_lot.get_or_init(|| lot.clone());
    Ok(CarPark { lot, cash_desk })
}

#[tokio::main]
async fn main() -> ExitCode {
    demo::run().await
}
