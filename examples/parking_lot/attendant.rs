//! The attendant: the role that admits cars, one after the other. See [`lot`](super::lot).
//!
//! ```text
//!   starts ─────────────────────────────────▶ open ───────────────▶ asked to end ─────────────▶ ends
//!           until it has the rows of all nodes      admits, confirms               confirms
//!           (calls wait)
//! ```
//!
//! The attendant writes cars one by one and confirms them in batches: while one batch is sent to all nodes, the next
//! one is collected. So a call takes one round trip, and a thousand calls at the same time take only a few more.

use std::time::Duration;

use unisono::Builder;
use unisono::{
    RoleContext, RoleSpec,
    error::WaitError,
    member::ReplicateTo,
    role::{Handover, Message, Responder, RoleProtocol, RoleResult},
};

use super::lot::{ATTENDANT, Car, Lot, Refusal, Rules};

/// How long all nodes may take to confirm a car. A node that does not answer must be found Down within this time.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the nodes may take to hold the same rows before the log names what is missing. The wait then continues.
const TABLE_SYNC_WARN_INTERVAL: Duration = Duration::from_secs(10);

/// The protocol between the gates and the attendant.
pub(crate) struct Attendant;

impl RoleProtocol for Attendant {
    const NAMED: bool = true;

    /// A car in front of a gate.
    type Call = (String, Car);
    type Reply = Result<(), Refusal>;
    type Cast = ();
}

/// Registers what a node needs to host the attendant.
pub(crate) fn register_role(builder: Builder, rules: Rules) -> Builder {
    let spec = RoleSpec::new(ATTENDANT).kind(ATTENDANT).partition(rules.partition);
    // When it is asked to end, it may have one batch to confirm, and another one may be collected.
    let spec = spec.handover(Handover::BreakBeforeMake).stop_grace(3 * CONFIRM_TIMEOUT);
    builder.role_kind(ATTENDANT, move |context| run_attendant(context, rules)).role(spec)
}

/// A car that was written, and the caller that waits for the answer.
struct Admission {
    plate: String,
    car: Car,
    responder: Responder<Result<(), Refusal>>,
}

async fn run_attendant(context: RoleContext, rules: Rules) -> RoleResult {
    let starting = context.starting();
    let lot = Lot::open(context.cluster().clone(), rules)?;
    loop {
        tokio::select! {
            biased;
            () = context.stopped() => return Ok(()),
            equal = lot.cluster().wait_tables(TABLE_SYNC_WARN_INTERVAL) => match equal {
                Ok(()) => break,
                Err(gone @ WaitError::Stopped { .. }) => return Err(gone.into()),
                Err(why) => tracing::warn!(%why, "the attendant does not have the rows of all nodes yet"),
            }
        }
    }
    drop(starting);
    let mut mailbox = context.mailbox::<Attendant>();
    let mut is_open = true;
    let mut written: Vec<Admission> = Vec::new();
    let mut confirming = None;
    while is_open || !written.is_empty() || confirming.is_some() {
        if confirming.is_none() && !written.is_empty() {
            confirming = Some(Box::pin(confirm_batch(&lot, std::mem::take(&mut written))));
        }
        let confirmed = async {
            match &mut confirming {
                Some(batch) => batch.await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = confirmed => confirming = None,
            message = mailbox.next(), if is_open => match message {
                Some(Message::Call((plate, car), responder)) => match lot.admit(&plate, &car) {
                    Ok(()) => written.push(Admission { plate, car, responder }),
                    Err(why) => responder.reply(Err(why)),
                },
                Some(Message::Cast(())) => {}
                None => is_open = false,
            },
        }
    }
    Ok(())
}

/// Waits until all nodes hold these cars, and tells the callers that they may come in.
async fn confirm_batch(lot: &Lot, batch: Vec<Admission>) {
    let visible = match lot.cluster().wait_replicated(ReplicateTo::All, CONFIRM_TIMEOUT).await {
        // All live nodes have them. `check_may_admit` below checks whether the nodes that are Down are the larger side.
        Ok(()) | Err(WaitError::Down { .. }) => Ok(()),
        Err(why) => Err(why.to_string()),
    };
    let in_order = lot.check_may_admit();
    for Admission { plate, car, responder } in batch {
        let refusal = match (&visible, &in_order) {
            (Err(why), _) => Some(Refusal::Unconfirmed { plate: plate.clone(), why: why.clone() }),
            (_, Err(why)) => Some(why.clone()),
            _ => None,
        };
        match refusal {
            Some(why) => {
                lot.withdraw(&plate, &car);
                responder.reply(Err(why));
            }
            // The car was let out meanwhile, or withdrawn in an earlier batch because the call came twice.
            None if !lot.cars().get(&plate).is_some_and(|inside| inside.is_same_attempt(&car)) => {
                let why = "it was taken out again".to_owned();
                responder.reply(Err(Refusal::Unconfirmed { plate, why }));
            }
            None => responder.reply(Ok(())),
        }
    }
}
