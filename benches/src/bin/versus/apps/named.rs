//! The application whose messages are a struct of eight fields, or 32 KiB of bytes, with names and by position.

use std::marker::PhantomData;
use std::time::Duration;

use anyhow::{Context, Result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use unisono::role::{Message, RoleProtocol, RoleRef, RoleResult};
use unisono::topic::{Subscription, Topic};
use unisono::{Builder, Cluster, RoleContext, RoleSpec};

use super::calls::{Caller, call_at_once, call_in_turn};
use super::{Commands, answer, unknown};
use crate::sides::{Side, unisono as node};
use crate::{TIMEOUT, median, now};

/// Both encodings take this many turns, so that a busy moment of the machine slows both.
const TURNS: u64 = 20;

trait Payload: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// Of its role and its topic.
    const NAME: &str;

    fn new(number: u64) -> Self;
    fn number(&self) -> u64;
}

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

impl Payload for Order {
    const NAME: &str = "orders";

    fn new(number: u64) -> Self {
        Self {
            number,
            customer: "ann@example.org".to_owned(),
            article: "cheese".to_owned(),
            quantity: 3,
            price_in_cents: 1_299,
            is_gift: false,
            discount: 0.1,
            coupon: Some(4_711),
        }
    }

    fn number(&self) -> u64 {
        self.number
    }
}

#[derive(Serialize, Deserialize)]
struct Picture {
    number: u64,
    bytes: Vec<u8>,
}

impl Payload for Picture {
    const NAME: &str = "pictures";

    fn new(number: u64) -> Self {
        Self { number, bytes: Vec::from_iter(0..=u8::MAX).repeat(128) }
    }

    fn number(&self) -> u64 {
        self.number
    }
}

struct Echo<P, const NAMED: bool>(PhantomData<P>);

impl<P: Payload, const NAMED: bool> RoleProtocol for Echo<P, NAMED> {
    const NAMED: bool = NAMED;

    type Call = P;
    type Reply = P;
    type Cast = ();
}

impl<P: Payload, const NAMED: bool> Caller for RoleRef<Echo<P, NAMED>> {
    async fn echo(&self, number: u64) -> Result<u64> {
        Ok(self.call(P::new(number)).await?.number())
    }
}

/// Answers calls, and reports the end of each countdown on its topic.
async fn receive<P: Payload>(context: RoleContext) -> RoleResult {
    let mut messages = context.cluster().topic::<P>(P::NAME)?.subscribe()?;
    let ends = context.cluster().topic::<()>("ends")?;
    messages.ready(TIMEOUT).await?;
    tokio::spawn(async move {
        while let Some(Ok(message)) = messages.next().await {
            if message.number() == 0 && ends.publish(&()).is_err() {
                break;
            }
        }
    });
    let mut mailbox = context.mailbox::<Echo<P, true>>();
    while let Some(Message::Call(payload, responder)) = mailbox.next().await {
        responder.reply(payload);
    }
    Ok(())
}

fn with_receiver<P: Payload>(builder: Builder) -> Builder {
    builder.role_kind(P::NAME, receive::<P>).role(RoleSpec::new(P::NAME))
}

pub async fn serve(side: Side, mut commands: Commands) -> Result<()> {
    let ports = commands.start().await?;
    let mut builder = node::builder(side, &ports)?;
    if ports.is_empty() {
        builder = with_receiver::<Picture>(with_receiver::<Order>(builder));
    }
    let cluster = node::start(builder).await?;
    cluster.wait_converged(TIMEOUT).await?;
    answer(&[cluster.address().port().into()])?;
    loop {
        let (word, numbers) = commands.next().await?;
        answer(&match (word.as_str(), &numbers[..]) {
            ("call-orders", &[tasks, each]) => compare_calls::<Order>(&cluster, tasks, each).await?,
            ("call-pictures", &[tasks, each]) => compare_calls::<Picture>(&cluster, tasks, each).await?,
            ("publish-orders", &[count]) => compare_topics::<Order>(&cluster, count).await?,
            ("publish-pictures", &[count]) => compare_topics::<Picture>(&cluster, count).await?,
            _ => return Err(unknown(&word)),
        })?;
    }
}

/// The median times with names and by position.
fn medians(turns: Vec<(u64, u64)>) -> Result<[u64; 2]> {
    let (named, positional): (Vec<_>, Vec<_>) = turns.into_iter().unzip();
    Ok([median(named).context("no turn")?, median(positional).context("no turn")?])
}

async fn compare_calls<P: Payload>(cluster: &Cluster, tasks: u64, each: u64) -> Result<[u64; 2]> {
    let mut turns = Vec::new();
    for _ in 0..TURNS {
        let named = time_of_a_call(cluster.role::<Echo<P, true>>(P::NAME), tasks, each).await?;
        turns.push((named, time_of_a_call(cluster.role::<Echo<P, false>>(P::NAME), tasks, each).await?));
    }
    medians(turns)
}

async fn time_of_a_call(caller: impl Caller, tasks: u64, each: u64) -> Result<u64> {
    if tasks == 1 {
        return call_in_turn(caller, each, Duration::ZERO).await;
    }
    Ok(call_at_once(caller, tasks, each).await? / (tasks * each))
}

async fn compare_topics<P: Payload>(cluster: &Cluster, count: u64) -> Result<[u64; 2]> {
    // The reply shows that the role has subscribed.
    cluster.role::<Echo<P, true>>(P::NAME).echo(0).await?;
    let mut ends = cluster.topic::<()>("ends")?.subscribe()?;
    ends.ready(TIMEOUT).await?;
    let (named, positional) = (cluster.topic::<P>(P::NAME)?, cluster.topic::<P>(P::NAME)?.positional());
    let mut turns = Vec::new();
    for _ in 0..TURNS {
        let with_names = time_of_a_message(&named, &mut ends, count).await?;
        turns.push((with_names, time_of_a_message(&positional, &mut ends, count).await?));
    }
    medians(turns)
}

async fn time_of_a_message<P: Payload>(topic: &Topic<P>, ends: &mut Subscription<()>, count: u64) -> Result<u64> {
    let began = now();
    for number in (0..count).rev() {
        topic.publish_within(&P::new(number), TIMEOUT).await?;
    }
    ends.next().await.context("the node has ended")??;
    Ok((now() - began) / count)
}
