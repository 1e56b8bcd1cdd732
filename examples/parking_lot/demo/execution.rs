//! Carries out the commands that are typed at a node.

use std::time::Duration;

use unisono::role::WhatIf;
use unisono::security::{Key, Mode};
use unisono::server::LocalServer;
use unisono::{Cluster, NodeId};

use crate::cash_desk::{CashDesk, DeskCall};
use crate::demo::clock::{arriving_car, as_micros};
use crate::demo::command::{Command, HELP};
use crate::demo::line::{GateHosts, Line, ParkedCar};
use crate::demo::netsplit;
use crate::demo::roll_call::{RollCallResult, roll_call};
use crate::demo::rush::{RushResult, send_rush};
use crate::gate;
use crate::lot::{ATTENDANT, Car, Lot, Refusal, gate_role_name};

/// Waits until all nodes see the same.
async fn wait_converged(cluster: &Cluster) -> Line {
    match cluster.converged().await {
        Ok(()) => Line::Done { what: "the cluster has converged".to_owned() },
        Err(why) => Line::Refused { why: why.to_string() },
    }
}

pub(crate) async fn execute_command(command: Command, lot: &Lot, cash_desk: &LocalServer<CashDesk>) -> Line {
    let cluster = lot.cluster();
    if let Some(why) = cluster.ended().filter(|_| matches!(command, Command::Lot | Command::Gates)) {
        return Line::Refused { why: format!("this node is not part of the car park, because {why}; type `quit`") };
    }
    let done = |what: String, result: Result<(), Refusal>| match result {
        Ok(()) => Line::Done { what },
        Err(why) => Line::Refused { why: why.to_string() },
    };
    match command {
        Command::Enter { gate, plate } => {
            done(format!("gate {gate} opens for {plate}"), gate::enter(lot, &plate, arriving_car(lot, gate)).await)
        }
        Command::Exit { gate, plate } => {
            done(format!("gate {gate} lets {plate} out"), gate::exit(lot, gate, &plate).await)
        }
        Command::Pay { cents } => call_cash_desk(cash_desk, DeskCall::Pay { cents }).await,
        Command::Takings => call_cash_desk(cash_desk, DeskCall::Count).await,
        Command::Busy => Line::Done { what: cluster.allocation_list().to_string().trim_end().to_owned() },
        Command::CutOff(is_cut_off) => match netsplit::set_cut_off(cluster, is_cut_off).await {
            Ok(()) if is_cut_off => Line::Done { what: "this node is isolated: it has its own key".to_owned() },
            Ok(()) => Line::Done { what: "this node has the shared key again".to_owned() },
            Err(why) => Line::Refused { why: why.to_string() },
        },
        Command::Lot => {
            let parked = |(plate, car): (String, Car)| ParkedCar { plate, gate: car.gate, by: car.entered_by };
            let mut cars: Vec<_> = lot.cars().iter().map(parked).collect();
            cars.sort();
            Line::Lot { cars, spaces: lot.rules().spaces }
        }
        Command::Gates => {
            let gates = 1..=lot.rules().gates;
            let gates = gates.map(|gate| GateHosts { gate, nodes: lot.hosts_of(&gate_role_name(gate)) }).collect();
            Line::Gates { gates, attendant: lot.hosts_of(ATTENDANT) }
        }
        Command::Roll => {
            let RollCallResult { answered, missing, slowest } = roll_call(cluster, lot.rules().gates).await;
            Line::Roll { answered, missing, slowest_us: as_micros(slowest) }
        }
        Command::CarsAt { node } => query_car_count(lot, node).await,
        Command::Rush { cars, every_ms } => {
            let every = Duration::from_millis(every_ms.into());
            let RushResult { admitted, refused, unsure, waits } = send_rush(lot.clone(), cars, every).await;
            let median = waits.get(waits.len() / 2).copied().unwrap_or_default();
            let slowest = waits.last().copied().unwrap_or_default();
            Line::Rush { admitted, refused, unsure, median_us: as_micros(median), slowest_us: as_micros(slowest) }
        }
        Command::Load { cars, seconds } => crate::demo::rigs::load::send_cars(lot, cars, seconds).await,
        Command::Explain { role } => match cluster.explain(&role).await {
            Ok(explanation) => Line::Explained { explanation: Box::new(explanation) },
            Err(why) => Line::Refused { why: why.to_string() },
        },
        Command::WhatIf { without } => match NodeId::new(without) {
            Ok(node) => match cluster.what_if(WhatIf::new().without_node(node)).await {
                Ok(moves) => Line::Moves { moves },
                Err(why) => Line::Refused { why: why.to_string() },
            },
            Err(why) => Line::Refused { why: why.to_string() },
        },
        Command::Members => Line::Members { members: cluster.members() },
        Command::Keys => set_and_list_keys(cluster, None).await,
        Command::SetKeys { mode, keys: new } => set_and_list_keys(cluster, Some((mode, new))).await,
        Command::Doctor => crate::demo::doctor::check_running_node(cluster).await,
        Command::Snapshot => Line::Snapshot { snapshot: Box::new(cluster.snapshot()) },
        Command::Story => Line::Story { story: cluster.story() },
        Command::Converged => wait_converged(cluster).await,
        Command::Help | Command::Leave => Line::Help { text: HELP.to_owned() },
    }
}

async fn call_cash_desk(cash_desk: &LocalServer<CashDesk>, call: DeskCall) -> Line {
    match cash_desk.call(call).await {
        Ok(cents) => Line::Done { what: format!("the cash desks have taken {cents} cents") },
        Err(why) => Line::Refused { why: why.to_string() },
    }
}

/// Says which node holds which key, after a change of those of this node.
async fn set_and_list_keys(cluster: &Cluster, change: Option<(Mode, Vec<Key>)>) -> Line {
    let ring = cluster.keyring();
    let members = async {
        if let Some((mode, keys)) = change {
            if mode == Mode::Prefer {
                ring.set_mode(mode).await?;
            }
            ring.set(keys).await?;
            ring.set_mode(mode).await?;
        }
        ring.members().await
    };
    match members.await {
        Ok(members) => Line::Keys { own: ring.ids(), members },
        Err(why) => Line::Refused { why: why.to_string() },
    }
}

/// Asks another node how many cars it has in its table.
async fn query_car_count(lot: &Lot, node: String) -> Line {
    let name = match NodeId::new(node.as_str()) {
        Ok(name) => name,
        Err(why) => return Line::Refused { why: why.to_string() },
    };
    match lot.cluster().on_node(&name).call::<_, Option<usize>>(gate::CAR_COUNT_HANDLER, &()).await {
        Ok(Some(cars)) => Line::CarsAt { node, cars },
        Ok(None) => Line::Refused { why: format!("{node} is still starting; try again") },
        Err(why) => Line::Refused { why: why.to_string() },
    }
}
