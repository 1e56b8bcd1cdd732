//! Accounts, and the job that moves money between two of them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use unisono::entity::{SavedContext, SavedEntity};
use unisono::job::JobContext;
use unisono::role::{RoleError, RoleResult};

/// A payee refuses what would take it beyond this.
pub(crate) const MAX_BALANCE: u64 = 1_000_000;
/// An attempt that is aborted can leave a ticket. Beyond this number the oldest ends, and its job gets a new one.
const MAX_TICKETS: usize = 500;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Account {
    pub(crate) balance: u64,
    /// These three have the id of the transfer's job as their key.
    pub(crate) pending_debits: BTreeMap<String, u64>,
    tickets: BTreeMap<String, u64>,
    pub(crate) answered_credits: BTreeMap<String, bool>,
    /// Makes each call a change, which a host with an old state cannot answer.
    calls: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Call {
    Deposit { amount: u64 },
    Pay { payee: String, amount: u64 },
    // The steps of the job.
    GetTicket { id: String },
    IsPending { id: String },
    Credit { id: String, amount: u64, ticket: u64 },
    Settle { id: String, is_accepted: bool },
    Forget { id: String },
}

#[derive(PartialEq, Debug, Serialize, Deserialize)]
pub(crate) enum Reply {
    Yes,
    No,
    Ticket(u64),
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Transfer {
    payer: String,
    payee: String,
    amount: u64,
}

impl SavedEntity for Account {
    type Key = String;
    type Call = Call;
    type Reply = Reply;

    async fn call(&mut self, call: Call, context: &mut SavedContext<Self>) -> Result<Reply, RoleError> {
        self.calls += 1;
        let mut is_yes = true;
        match call {
            Call::Deposit { amount } => is_yes = self.accept(amount),
            Call::Pay { amount, .. } if amount > self.balance => is_yes = false,
            Call::Pay { payee, amount } => {
                // No job could reach a payee whose key is too long.
                context.cluster().saved_entity::<Self>("account", &payee)?;
                let id = context.enqueue("transfers", &Transfer { payer: context.key().clone(), payee, amount })?;
                self.balance -= amount;
                self.pending_debits.insert(id, amount);
            }
            Call::GetTicket { id } => return Ok(Reply::Ticket(self.ticket(id))),
            Call::IsPending { id } => is_yes = self.pending_debits.contains_key(&id),
            Call::Credit { id, amount, ticket } => {
                is_yes = match self.answered_credits.get(&id) {
                    Some(answer) => *answer,
                    None if self.tickets.remove(&id) == Some(ticket) => self.accept(amount),
                    None => return Err("the ticket has expired".into()),
                };
                self.answered_credits.insert(id, is_yes);
            }
            Call::Settle { id, is_accepted } => {
                let amount = self.pending_debits.remove(&id).unwrap_or(0);
                if !is_accepted {
                    self.balance += amount;
                }
            }
            Call::Forget { id } => {
                self.tickets.remove(&id);
                self.answered_credits.remove(&id);
            }
        }
        Ok(if is_yes { Reply::Yes } else { Reply::No })
    }
}

impl Account {
    fn ticket(&mut self, id: String) -> u64 {
        if self.tickets.len() >= MAX_TICKETS {
            let oldest = self.tickets.values().min().copied();
            self.tickets.retain(|_, ticket| Some(*ticket) != oldest);
        }
        *self.tickets.entry(id).or_insert(self.calls)
    }

    fn accept(&mut self, amount: u64) -> bool {
        let fits = self.balance.saturating_add(amount) <= MAX_BALANCE;
        if fits {
            self.balance += amount;
        }
        fits
    }
}

/// The handler of the queue `transfers`.
pub(crate) async fn transfer(Transfer { payer, payee, amount }: Transfer, job: JobContext) -> RoleResult {
    let payer = job.cluster().saved_entity::<Account>("account", &payer)?;
    let payee = job.cluster().saved_entity::<Account>("account", &payee)?;
    let id = || job.id().to_owned();
    let Reply::Ticket(ticket) = payee.call(Call::GetTicket { id: id() }).await? else { return Err("no ticket".into()) };
    if payer.call(Call::IsPending { id: id() }).await? == Reply::Yes {
        let is_accepted = payee.call(Call::Credit { id: id(), amount, ticket }).await? == Reply::Yes;
        payer.call(Call::Settle { id: id(), is_accepted }).await?;
    }
    payee.call(Call::Forget { id: id() }).await?;
    Ok(())
}
