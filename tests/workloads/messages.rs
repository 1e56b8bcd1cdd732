//! A role that answers calls and logs them, and cuts of the links to it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use serde::{Deserialize, Serialize};
use unisono::Builder;
use unisono::testkit::{RuleGuard, TestCluster};
use unisono::{
    Cluster, RoleContext, RoleSpec,
    role::{Message, RoleProtocol, RoleRef},
};

use super::SECOND;

/// The messages to a gate. Each has its own number, so that the test detects a repeated one.
pub struct Gate;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Ask {
    /// Asks where the gate runs.
    Where,
    /// The same, and the gate takes this number of seconds.
    Slowly(u64),
    /// The gate does not answer.
    Drop,
    /// The gate answers with a refusal.
    Refuse,
    Panic,
}

impl RoleProtocol for Gate {
    type Call = (u64, Ask);
    type Reply = String;
    type Cast = u64;
}

/// Which messages were started, and on which nodes.
#[derive(Clone, Default)]
pub struct Log(Arc<Mutex<BTreeMap<u64, Vec<String>>>>);

impl Log {
    pub fn record(&self, number: u64, node: &str) {
        self.0.lock().unwrap().entry(number).or_default().push(node.to_owned());
    }

    /// The nodes that started this message.
    pub fn started_on(&self, number: u64) -> Vec<String> {
        self.0.lock().unwrap().get(&number).cloned().unwrap_or_default()
    }
}

pub async fn gate(context: RoleContext, log: Log, room: usize) -> unisono::role::RoleResult {
    let mut mailbox = context.mailbox::<Gate>().with_capacity(room);
    let node = context.cluster().node().to_string();
    while let Some(message) = mailbox.next().await {
        match message {
            Message::Cast(number) => log.record(number, &node),
            Message::Call((number, ask), responder) => {
                log.record(number, &node);
                match ask {
                    Ask::Where => responder.reply(node.clone()),
                    Ask::Slowly(seconds) => {
                        tokio::time::sleep(SECOND * u32::try_from(seconds).unwrap()).await;
                        responder.reply(node.clone());
                    }
                    Ask::Drop => drop(responder),
                    Ask::Refuse => responder.refuse("no cars today"),
                    Ask::Panic => panic!("no power"),
                }
            }
        }
    }
    Ok(())
}

/// Nodes that can run the gate. Its mailbox holds `room` messages.
pub fn with_gate(log: &Log, room: usize, count: u32) -> impl Fn(Builder) -> Builder + 'static {
    let log = log.clone();
    move |builder| {
        let log = log.clone();
        let kind = move |context: RoleContext| gate(context, log.clone(), room);
        builder.role_kind("gate", kind).role(RoleSpec::new("gate-1").kind("gate").count(count))
    }
}

pub fn gate_of(cluster: &Cluster) -> RoleRef<Gate> {
    cluster.role("gate-1")
}

/// Which direction of a link is cut.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum CutDirection {
    Both,
    There,
    Back,
}

pub const CUT_DIRECTIONS: [CutDirection; 3] = [CutDirection::Both, CutDirection::There, CutDirection::Back];

pub fn cut(cluster: &TestCluster, way: CutDirection, here: &str, there: &str) -> RuleGuard {
    let (here, there) = ([cluster.index(here)], [cluster.index(there)]);
    match way {
        CutDirection::Both => cluster.network().cut(&here, &there),
        CutDirection::There => cluster.network().cut_one_way(&here, &there),
        CutDirection::Back => cluster.network().cut_one_way(&there, &here),
    }
}
