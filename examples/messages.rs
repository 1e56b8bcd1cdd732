//! Calls and casts: two nodes in one process, and a role that keeps a sum.
//!
//! ```text
//! cargo run --example messages
//! ```
//!
//! The role runs on larry, and gary sends it messages by its name, without knowing where it runs. A cast has no reply.
//! A call waits for one. A handler answers for one node, wherever the roles are.

#![allow(clippy::print_stdout, reason = "a program for a terminal")]

use std::error::Error;
use std::time::Duration;

use unisono::role::{Message, RoleProtocol, RoleResult};
use unisono::{Cluster, NodeId, RoleContext, RoleSpec};

const TIMEOUT: Duration = Duration::from_secs(30);

/// The messages of the role. Sender and receiver name this type, so the compiler checks both.
struct Sum;

impl RoleProtocol for Sum {
    /// Asks for the sum, divided by this number.
    type Call = u64;
    type Reply = u64;
    /// Adds this number.
    type Cast = u64;
}

/// The sum is in memory: if the role moves to another node, it begins at 0 there. A table would keep it.
async fn keep_sum(context: RoleContext) -> RoleResult {
    let (mut mailbox, mut sum) = (context.mailbox::<Sum>(), 0);
    // The mailbox ends when the role has to stop.
    while let Some(message) = mailbox.next().await {
        match message {
            Message::Cast(number) => sum += number,
            Message::Call(0, responder) => responder.refuse("the divisor is 0"),
            Message::Call(divisor, responder) => responder.reply(sum / divisor),
        }
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let builder = |node| Cluster::builder().name("messages").node(node).bind("127.0.0.1").port(0);
    // Only larry has the code of the role, so it runs there.
    let larry = builder("larry")
        .role_kind("sum", keep_sum)
        .role(RoleSpec::new("sum"))
        .handler("greet", |name: String, _| async move { format!("hello, {name}") })
        .start()
        .await?;
    larry.wait_ready(TIMEOUT).await?;
    let gary = builder("gary").peer(larry.address()).start().await?;
    gary.wait_ready(TIMEOUT).await?;
    // Now gary knows the role. A message to an unknown role fails at once.
    gary.converged().await?;

    let sum = gary.role::<Sum>("sum");
    for number in [10, 20, 60] {
        // Returns when the message is in the mailbox, so a sender cannot get far ahead of the role.
        sum.cast_within(number, TIMEOUT).await?;
    }
    let mean = sum.call(3).await?;
    println!("the mean of three casts: {mean}");
    assert_eq!(mean, 30);

    let error = sum.call(0).await.expect_err("the role refuses 0");
    println!("a call that fails: {error}");

    // Does not wait at all. The message is lost if the mailbox is full, or if the connection breaks.
    sum.cast(1)?;

    let greeting: String = gary.on_node(&NodeId::new("larry")?).call("greet", &"gary").await?;
    println!("the handler on larry: {greeting}");

    gary.leave().await?;
    larry.leave().await?;
    Ok(())
}
