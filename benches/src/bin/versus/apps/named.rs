//! The application whose calls and replies are a struct of eight fields, with names and by position.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use unisono::role::{Message, RoleProtocol, RoleRef, RoleResult};
use unisono::{RoleContext, RoleSpec};

use super::calls::{Caller, call_at_once, call_in_turn};
use super::{Commands, answer, unknown};
use crate::median;
use crate::sides::{Side, unisono as node};

/// Both encodings take this many turns, so that a busy moment of the machine slows both.
const TURNS: u64 = 20;

#[derive(Serialize, Deserialize)]
struct Order {
    number: u64,
    customer: String,
    article: String,
    quantity: u32,
    price_in_cents: u64,
    is_gift: bool,
    discount: f64,
    coupon: Option<u32>,
}

struct Orders<const NAMED: bool>;

impl<const NAMED: bool> RoleProtocol for Orders<NAMED> {
    const NAMED: bool = NAMED;

    type Call = Order;
    type Reply = Order;
    type Cast = ();
}

impl<const NAMED: bool> Caller for RoleRef<Orders<NAMED>> {
    async fn echo(&self, number: u64) -> Result<u64> {
        let order = Order {
            number,
            customer: "ann@example.org".to_owned(),
            article: "cheese".to_owned(),
            quantity: 3,
            price_in_cents: 1_299,
            is_gift: false,
            discount: 0.1,
            coupon: Some(4_711),
        };
        let reply = self.call(order).await?;
        ensure!(reply.coupon == Some(4_711), "the reply has lost a field");
        Ok(reply.number)
    }
}

async fn orders(context: RoleContext) -> RoleResult {
    let mut mailbox = context.mailbox::<Orders<true>>();
    while let Some(Message::Call(order, responder)) = mailbox.next().await {
        responder.reply(order);
    }
    Ok(())
}

pub async fn serve(side: Side, mut commands: Commands) -> Result<()> {
    let ports = commands.start().await?;
    let mut builder = node::builder(side, &ports)?;
    if ports.is_empty() {
        builder = builder.role_kind("orders", orders).role(RoleSpec::new("orders"));
    }
    let cluster = node::start(builder).await?;
    cluster.wait_converged(crate::TIMEOUT).await?;
    answer(&[cluster.address().port().into()])?;
    loop {
        let (word, numbers) = commands.next().await?;
        let ("compare", &[tasks, each]) = (word.as_str(), &numbers[..]) else { return Err(unknown(&word)) };
        let mut named = Vec::new();
        let mut positional = Vec::new();
        for _ in 0..TURNS {
            named.push(time_of_a_call(cluster.role::<Orders<true>>("orders"), tasks, each).await?);
            positional.push(time_of_a_call(cluster.role::<Orders<false>>("orders"), tasks, each).await?);
        }
        answer(&[median(named).context("no turn")?, median(positional).context("no turn")?])?;
    }
}

async fn time_of_a_call(caller: impl Caller, tasks: u64, each: u64) -> Result<u64> {
    if tasks == 1 {
        return call_in_turn(caller, each, Duration::ZERO).await;
    }
    Ok(call_at_once(caller, tasks, each).await? / (tasks * each))
}
