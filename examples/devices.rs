//! Devices send readings. One that falls silent raises an alarm, and a webhook is tried until it is delivered.
//!
//! ```text
//! cargo run --example devices
//! ```
//!
//! Each device is a saved entity, whose alarm moves with each reading. The webhook is a job, which is saved together
//! with the device's state. With more nodes, neither is lost when one of them dies.

#![allow(clippy::print_stdout, reason = "a program for a terminal")]

use std::error::Error;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use unisono::Cluster;
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::job::{JobContext, QueueSpec};
use unisono::role::{RoleError, RoleResult};

/// A device that sends nothing for this long is silent.
const SILENCE: Duration = Duration::from_secs(1);

#[derive(Default, Serialize, Deserialize)]
struct Device {
    last_reading: f64,
    is_silent: bool,
}

#[derive(Serialize, Deserialize)]
struct Webhook {
    text: String,
}

impl SavedEntity for Device {
    type Key = String;
    type Call = f64;
    type Reply = ();

    async fn call(&mut self, reading: f64, context: &mut SavedContext<Self>) -> Result<(), RoleError> {
        if self.is_silent {
            context.enqueue("webhooks", &Webhook { text: format!("{} is back", context.key()) })?;
        }
        *self = Self { last_reading: reading, is_silent: false };
        context.set_alarm(SILENCE);
        Ok(())
    }

    async fn alarm(&mut self, context: &mut SavedContext<Self>) -> RoleResult {
        self.is_silent = true;
        let text = format!("{} is silent; its last reading was {}", context.key(), self.last_reading);
        context.enqueue("webhooks", &Webhook { text })?;
        Ok(())
    }
}

/// Stands for an HTTP request to a server that is often down. A real one would send the id as its idempotency key.
async fn deliver(hook: Webhook, job: JobContext, server: mpsc::Sender<String>) -> RoleResult {
    if job.attempt() < 3 {
        println!("attempt {} of webhook {} fails", job.attempt(), job.id());
        return Err("503 Service Unavailable".into());
    }
    Ok(server.send(hook.text).await?)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let (server, mut delivered) = mpsc::channel(16);
    let webhooks = QueueSpec::new("webhooks").backoff(Duration::from_millis(100), Duration::from_secs(60));
    let cluster = Cluster::builder()
        .name("devices")
        .port(0) // any free port
        .saved_entity::<Device>(EntitySpec::new("device"))
        .job_queue(webhooks, move |hook, job| deliver(hook, job, server.clone()))
        .start()
        .await?;

    let boiler = cluster.saved_entity::<Device>("device", "boiler")?;
    for reading in [61.5, 62.0, 64.5] {
        println!("the boiler reads {reading}");
        boiler.call(reading).await?;
        tokio::time::sleep(SILENCE / 4).await;
    }
    println!("delivered: {}", delivered.recv().await.ok_or("the node has stopped")?);
    boiler.call(20.0).await?;
    println!("delivered: {}", delivered.recv().await.ok_or("the node has stopped")?);
    cluster.leave().await?;
    Ok(())
}
