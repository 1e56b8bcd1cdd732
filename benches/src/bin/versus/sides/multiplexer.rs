//! Calls of many tasks over one connection, as clients of Valkey make them. Replies come in the order of the calls.

use std::collections::VecDeque;

use anyhow::{Context, Result};
use tokio::sync::{mpsc, oneshot};

use super::Connection;

/// How a side asks for the echo of a number.
#[derive(Clone, Copy)]
pub struct Codec {
    pub put_call: fn(&mut Vec<u8>, u64),
    /// The outer `None` is an incomplete reply, and the inner one a reply that is no number.
    pub take_reply: fn(&mut &[u8]) -> Option<Option<u64>>,
}

type Call = (u64, oneshot::Sender<Option<u64>>);

#[derive(Clone)]
pub struct Multiplexer(mpsc::UnboundedSender<Call>);

impl Multiplexer {
    pub async fn connect(port: u16, codec: Codec) -> Result<Self> {
        Ok(Self::new(Connection::open(port).await?, codec))
    }

    pub fn new(connection: Connection, codec: Codec) -> Self {
        let (sender, calls) = mpsc::unbounded_channel();
        tokio::spawn(exchange(connection, codec, calls));
        Self(sender)
    }

    pub async fn call(&self, number: u64) -> Result<u64> {
        let (caller, reply) = oneshot::channel();
        self.0.send((number, caller))?;
        reply.await?.context("the reply is no number")
    }
}

/// Sends all calls that wait in one write.
async fn exchange(mut connection: Connection, codec: Codec, mut calls: mpsc::UnboundedReceiver<Call>) -> Result<()> {
    let (mut batch, mut output, mut callers) = (Vec::new(), Vec::new(), VecDeque::new());
    loop {
        tokio::select! {
            count = calls.recv_many(&mut batch, usize::MAX) => {
                if count == 0 {
                    return Ok(());
                }
                for (number, caller) in batch.drain(..) {
                    (codec.put_call)(&mut output, number);
                    callers.push_back(caller);
                }
                connection.send(&output).await?;
                output.clear();
            }
            filled = connection.inbox.fill() => {
                filled?;
                while let Some(reply) = connection.inbox.try_take(codec.take_reply) {
                    let _ = callers.pop_front().context("a reply without a call")?.send(reply);
                }
            }
        }
    }
}
