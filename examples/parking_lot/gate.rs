//! The gates: roles that any node can call. Also the functions that call them.

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::Instant;
use unisono::Builder;
use unisono::{
    RoleContext, RoleSpec,
    error::MessageError,
    role::{Handover, Message, RoleProtocol, RoleResult},
};

use super::attendant::{self, Attendant};
use super::lot::{ATTENDANT, Car, Lot, Refusal, Rules, gate_role_name};

/// How long a caller waits for a gate, all attempts together.
const GATE_CALL_TIMEOUT: Duration = Duration::from_secs(12);

/// How long a gate waits for the attendant. After that, the caller tries again.
const ATTENDANT_CALL_TIMEOUT: Duration = Duration::from_secs(8);

/// How many calls a gate serves at the same time. Other calls wait in its mailbox.
const MAX_CONCURRENT_CALLS: usize = 256;

unisono::signals! {
    /// What makes a node busy. A gate that needs a node goes to the least busy one.
    struct Load {
        /// The cars at its gates. A hundred weigh as much as one role.
        count waiting_cars: 0.001,
    }
}

/// The protocol of a gate.
pub(crate) struct Gate;

/// The calls.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Call {
    /// A car wants to come in.
    Enter { plate: String, car: Car },
    /// A car wants to go out. `again`: this call was sent before.
    Exit { plate: String, again: bool },
    /// The roll call: the gate only answers.
    Roll,
}

/// The answers.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Answer {
    /// The gate opened.
    Opened,
    /// The gate did not open.
    Refused(Refusal),
    /// The answer to a roll call.
    Here,
}

impl RoleProtocol for Gate {
    type Call = Call;
    type Reply = Answer;
    type Cast = ();
}

/// The name of the handler that returns how many cars a node has in its table. `None` while the node starts.
pub(crate) const CAR_COUNT_HANDLER: &str = "cars";

/// The lot, for the handlers of a node. It is set when the node has started.
pub(crate) type SharedLot = Arc<OnceLock<Lot>>;

/// Registers everything that makes a node part of the car park.
pub(crate) fn register_car_park(builder: Builder, rules: Rules, here: SharedLot) -> Builder {
    let count_cars = move |(): (), _| std::future::ready(here.get().map(|lot| lot.cars().len()));
    let mut builder = attendant::register_role(builder, rules)
        .role_kind("gate", move |context| run_gate(context, rules))
        .handler(CAR_COUNT_HANDLER, count_cars);
    for gate in 1..=rules.gates {
        let spec = RoleSpec::new(gate_role_name(gate)).kind("gate").partition(rules.partition);
        // Two instances of a gate for a moment do no harm, because gates do not admit cars. A missing gate does harm.
        builder = builder.role(spec.handover(Handover::MakeBeforeBreak).stop_grace(ATTENDANT_CALL_TIMEOUT));
    }
    builder
}

/// The task of a gate. It serves calls until the cluster wants it elsewhere, and then finishes the calls that it began.
/// A real gate would open its barrier here.
async fn run_gate(context: RoleContext, rules: Rules) -> RoleResult {
    let lot = Lot::open(context.cluster().clone(), rules)?;
    let load: Load = context.cluster().signals()?;
    let mut mailbox = context.mailbox::<Gate>();
    let mut serving = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            Some(_) = serving.join_next() => {}
            message = mailbox.next(), if serving.len() < MAX_CONCURRENT_CALLS => match message {
                Some(Message::Call(call, responder)) => {
                    let lot = lot.clone();
                    let waiting = load.hold_waiting_cars();
                    serving.spawn(async move {
                        responder.reply(on_call(&lot, call).await);
                        drop(waiting);
                    });
                }
                Some(Message::Cast(())) => {}
                None => break,
            },
        }
    }
    while serving.join_next().await.is_some() {}
    Ok(())
}

async fn on_call(lot: &Lot, call: Call) -> Answer {
    let outcome = match call {
        Call::Enter { plate, car } => {
            let attendant = lot.cluster().role::<Attendant>(ATTENDANT);
            let admitted = attendant.call_within((plate, car), ATTENDANT_CALL_TIMEOUT).await;
            admitted.unwrap_or_else(|why| Err(refusal_from_error(&why)))
        }
        Call::Exit { plate, again } => lot.exit(&plate, again),
        Call::Roll => return Answer::Here,
    };
    outcome.map_or_else(Answer::Refused, |()| Answer::Opened)
}

fn refusal_from_error(why: &MessageError) -> Refusal {
    let text = why.to_string();
    if why.is_safe_to_retry() { Refusal::Closed { why: text } } else { Refusal::Unsure { why: text } }
}

/// Asks a gate to let a car in. If the gate or the attendant dies during the call, the outcome is unknown, and the gate
/// is asked again for the same car.
pub(crate) async fn enter(lot: &Lot, plate: &str, car: Car) -> Result<(), Refusal> {
    lot.rules().check_gate_exists(car.gate)?;
    let gate = car.gate;
    let outcome =
        call_gate_with_retries(lot, gate, |_| Call::Enter { plate: plate.to_owned(), car: car.clone() }).await;
    let passages = lot.gate_counters(gate);
    let counter = if outcome.is_ok() { &passages.entries } else { &passages.refusals };
    counter.fetch_add(1, Ordering::Relaxed);
    outcome
}

/// Asks a gate to let a car out.
pub(crate) async fn exit(lot: &Lot, gate: u32, plate: &str) -> Result<(), Refusal> {
    lot.rules().check_gate_exists(gate)?;
    call_gate_with_retries(lot, gate, |again| Call::Exit { plate: plate.to_owned(), again }).await?;
    lot.gate_counters(gate).exits.fetch_add(1, Ordering::Relaxed);
    Ok(())
}

async fn call_gate_with_retries(lot: &Lot, gate: u32, call: impl Fn(bool) -> Call) -> Result<(), Refusal> {
    let gate = lot.cluster().role::<Gate>(&gate_role_name(gate));
    let until = Instant::now() + GATE_CALL_TIMEOUT;
    let mut again = false;
    loop {
        // In whole seconds, since an error shows this time.
        let left = Duration::from_secs_f64((until - Instant::now()).as_secs_f64().ceil());
        let refusal = match gate.call_within(call(again), left).await {
            Ok(Answer::Opened | Answer::Here) => return Ok(()),
            Ok(Answer::Refused(why)) => why,
            Err(why) => refusal_from_error(&why),
        };
        let is_over = until <= Instant::now() || lot.cluster().status().phase == unisono::member::Phase::Left;
        if is_over || !matches!(refusal, Refusal::Unsure { .. }) {
            // The last attempt was not begun, but an earlier one may have been.
            return Err(match refusal {
                Refusal::Closed { why } if again => Refusal::Unsure { why },
                other => other,
            });
        }
        again = true;
        // The gate may still be there, while its attendant is gone.
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
