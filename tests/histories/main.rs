//! Checks with Porcupine that the histories of the trials of saved entities are linearizable.
//!
//! `histories FILE` reads what `tests/simulations/node_trials/ledgers.rs` has written.

use std::error::Error;

use porcupine_rs::{Model, Operation, check_operations};

/// A list of deposits. Its state is their number and the last of them.
#[derive(Clone, Debug)]
struct Ledger;

/// A deposit, and the state that its answer shows before it.
#[derive(Clone, Debug)]
struct Deposit {
    id: i64,
    before: (i64, i64),
}

impl Model for Ledger {
    type State = (i64, i64);
    type Op = Deposit;
    type Metadata = ();

    fn init() -> Self::State {
        (0, 0)
    }

    fn step(state: &Self::State, deposit: &Deposit) -> (bool, Self::State) {
        (*state == deposit.before, (state.0 + 1, deposit.id))
    }
}

fn is_linearizable(lines: &str) -> Result<bool, Box<dyn Error>> {
    let mut operations = Vec::<Operation<Ledger>>::new();
    for line in lines.lines() {
        let numbers: Result<Vec<i64>, _> = line.split(' ').map(str::parse).collect();
        let [id, call_time, return_time, count, previous] = numbers?[..] else {
            return Err(format!("{line:?} is no deposit").into());
        };
        let op = Deposit { id, before: (count, previous) };
        operations.push(Operation { client_id: None, call_time, return_time, op, metadata: None });
    }
    Ok(check_operations(&operations))
}

fn main() -> Result<(), Box<dyn Error>> {
    // The checker must be able to fail: a deposit is lost, and one overtakes another that had ended.
    for planted in ["1 0 1 0 0\n2 2 3 0 0", "1 0 1 1 2\n2 2 3 0 0"] {
        if is_linearizable(planted)? {
            return Err(format!("the planted history {planted:?} passes").into());
        }
    }
    let text = std::fs::read_to_string(std::env::args().nth(1).ok_or("name the file of histories")?)?;
    let mut count = 0;
    for history in text.split("# ").skip(1) {
        let (name, lines) = history.split_once('\n').ok_or("a history has no name")?;
        if !is_linearizable(lines)? {
            return Err(format!("the history of seed and key {name} is not linearizable").into());
        }
        count += 1;
    }
    println!("{count} histories are linearizable");
    if count == 0 { Err("the file has no history".into()) } else { Ok(()) }
}
