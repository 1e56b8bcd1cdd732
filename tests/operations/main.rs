//! What an operator uses: metrics, the routes of the inspector, and the command.

#![allow(clippy::unwrap_used, reason = "tests")]

mod access;
mod backup;
mod changes;
mod command;
mod documented_commands;
mod edits;
mod entities;
mod entity_inspection;
mod foreign;
#[path = "../support/generated.rs"]
mod generated;
mod guide;
mod hostile_text;
mod jobs;
mod metrics;
mod reference;
mod routes;
mod rows;
#[allow(dead_code, unreachable_pub, clippy::disallowed_methods, reason = "a part of it is not used here")]
#[path = "../support/scratch.rs"]
mod scratch;
#[path = "../all/versions/shape.rs"]
mod shape;
mod storage;

use std::time::Duration;

use unisono::config::Preset;
use unisono::inspector::{Inspector, InspectorServer};
use unisono::{Builder, Cluster, Lww, RoleContext, RoleSpec, Table};

const TIMEOUT: Duration = Duration::from_secs(30);
const TOKEN: &str = "0123456789abcdef";

fn with_gate(builder: Builder) -> Builder {
    let gate = |context: RoleContext| async move {
        context.stopped().await;
        Ok(())
    };
    builder.role_kind("gate", gate).role(RoleSpec::new("gate")).handler("echo", |number: u8, _| async move { number })
}

fn cars(node: &Cluster) -> Table<String, Lww<u32>> {
    node.table("cars").unwrap()
}

/// larry, and gary with the gate, on loopback.
async fn pair() -> (Cluster, Cluster) {
    let node =
        |name| with_gate(Cluster::builder().name("test")).node(name).port(0).preset(Preset::Lan).label("zone", "north");
    let gary = node("gary").start().await.unwrap();
    gary.wait_converged(TIMEOUT).await.unwrap();
    let larry = node("larry").peer(gary.address()).start().await.unwrap();
    larry
        .wait_until(|status| status.members.iter().filter(|member| member.in_view).count() == 2, TIMEOUT)
        .await
        .unwrap();
    cars(&gary).insert("ABC 123", &1).unwrap();
    larry.wait_converged(TIMEOUT).await.unwrap();
    (larry, gary)
}

fn serve(inspector: Inspector) -> InspectorServer {
    inspector.serve(([127, 0, 0, 1], 0).into()).unwrap()
}
