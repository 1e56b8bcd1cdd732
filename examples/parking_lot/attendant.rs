//! The attendant: the role that admits cars, one after the other. See [`lot`](super::lot).
//!
//! ```text
//!   starts ─────────────────────────────────▶ open ───────────────▶ asked to end ─────────────▶ ends
//!           until it has the rows of all nodes      admits, confirms               confirms
//!           (calls wait)
//! ```
//!
//! The attendant reserves spaces one by one and confirms them in batches: while one batch is sent to all nodes, the
//! next one is collected. So a call takes two round trips, and a thousand calls at the same time take only a few more.

use std::convert::Infallible;
use std::time::Duration;

use tokio::time::Instant;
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

/// How often the attendant looks for reservations of former attendants.
const RELEASE_INTERVAL: Duration = Duration::from_secs(1);

/// The protocol between the gates and the attendant.
pub(crate) struct Attendant;

impl RoleProtocol for Attendant {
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

/// A car with a reservation, and the caller that waits for the answer.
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
    let mut reserved: Vec<Admission> = Vec::new();
    let mut confirming = None;
    let mut releasing = std::pin::pin!(release_abandoned_spaces(&lot));
    while is_open || !reserved.is_empty() || confirming.is_some() {
        if confirming.is_none() && !reserved.is_empty() {
            confirming = Some(Box::pin(confirm_batch(&lot, std::mem::take(&mut reserved))));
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
            never = &mut releasing => match never {},
            message = mailbox.next(), if is_open => match message {
                Some(Message::Call((plate, car), responder)) => match lot.reserve(&plate, &car) {
                    Ok(()) => reserved.push(Admission { plate, car, responder }),
                    Err(why) => responder.reply(Err(why)),
                },
                Some(Message::Cast(())) => {}
                None => is_open = false,
            },
        }
    }
    Ok(())
}

async fn release_abandoned_spaces(lot: &Lot) -> Infallible {
    loop {
        // A timeout means that a node is still away.
        let _ = lot.release_abandoned(CONFIRM_TIMEOUT).await;
        tokio::time::sleep(RELEASE_INTERVAL).await;
    }
}

/// Writes these cars, and tells the callers whether they may come in.
async fn confirm_batch(lot: &Lot, batch: Vec<Admission>) {
    let written = write_cars(lot, &batch).await;
    for Admission { plate, car, responder } in batch {
        let is_inside = lot.cars().get(&plate).is_some_and(|inside| inside.is_same_attempt(&car));
        let unconfirmed = |why: &str| Refusal::Unconfirmed { plate: plate.clone(), why: why.to_owned() };
        let answer = match &written {
            Ok(()) if is_inside => Ok(()),
            // The car was let out meanwhile, or withdrawn in an earlier batch because the call came twice.
            Ok(()) => Err(unconfirmed("its entry was removed again")),
            Err(BatchError::Unconfirmed(why)) => Err(unconfirmed(&why.to_string())),
            Err(BatchError::Refused(why)) => Err(why.clone()),
        };
        if answer.is_err() {
            lot.withdraw(&plate, &car);
        }
        lot.release(&plate, &car);
        responder.reply(answer);
    }
}

/// Why no car of a batch comes in.
enum BatchError {
    Unconfirmed(WaitError),
    Refused(Refusal),
}

/// Waits until all nodes hold the reservations, writes the cars, and waits for those too.
async fn write_cars(lot: &Lot, batch: &[Admission]) -> Result<(), BatchError> {
    let deadline = Instant::now() + CONFIRM_TIMEOUT;
    wait_for_all_nodes(lot, deadline).await?;
    for admission in batch {
        lot.admit(&admission.plate, &admission.car).map_err(BatchError::Refused)?;
    }
    wait_for_all_nodes(lot, deadline).await
}

async fn wait_for_all_nodes(lot: &Lot, deadline: Instant) -> Result<(), BatchError> {
    match lot.cluster().wait_replicated(ReplicateTo::All, deadline - Instant::now()).await {
        // All live nodes have the rows. But the nodes that are Down may be the larger side.
        Ok(()) | Err(WaitError::Down { .. }) => lot.check_may_admit().map_err(BatchError::Refused),
        Err(why) => Err(BatchError::Unconfirmed(why)),
    }
}
