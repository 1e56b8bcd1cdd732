use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::presence::{Presence, PresenceError};
use unisono::role::{HandlerConfig, HandlerContext, RoleError, RoleResult};
use unisono::{Builder, Cluster, RoleContext, RoleSpec};

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// A device is offline after this many checks in a row without a connection. It must reconnect sooner.
const CHECKS_UNTIL_OFFLINE: u32 = 12;
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// A command, and the way back for the device's answer.
type Command = (String, oneshot::Sender<String>);

/// By device: the number that its connection has on its node.
fn connections(cluster: &Cluster) -> Result<Presence<String, u64>, PresenceError> {
    cluster.presence("connections")
}

/// The connections of one node.
#[derive(Clone, Default)]
pub struct Gateway {
    sockets: Arc<Mutex<BTreeMap<u64, mpsc::Sender<Command>>>>,
    next_number: Arc<AtomicU64>,
}

impl Gateway {
    pub fn set_up(&self, builder: Builder) -> Builder {
        let gateway = self.clone();
        let deliver = move |(device, text), context| gateway.clone().deliver(device, text, context);
        builder
            .handler(HandlerConfig::new("command").concurrency(10_000), deliver) // devices are slow to answer
            .saved_entity::<Shadow>(EntitySpec::new("shadow"))
            .role_kind("monitor", monitor)
            .role(RoleSpec::new("monitor"))
    }

    /// Serves a connection until `socket` returns, or the device connects again on any node.
    pub async fn serve<F: Future<Output = ()>>(
        &self,
        cluster: &Cluster,
        device: &str,
        socket: impl FnOnce(mpsc::Receiver<Command>) -> F,
    ) -> RoleResult {
        let (sender, commands) = mpsc::channel(16);
        let number = self.next_number.fetch_add(1, Ordering::Relaxed);
        self.sockets.lock().unwrap().insert(number, sender);
        let _listed = Listed(self, number);
        let registration = connections(cluster)?.register(device, &number)?;
        cluster.saved_entity::<Shadow>("shadow", device)?.call(Report::Connected).await?;
        tokio::select! {
            () = registration.lost() => {} // this drops the old socket
            () = socket(commands) => {}
        }
        Ok(())
    }

    async fn deliver(self, device: String, text: String, context: HandlerContext) -> Option<String> {
        let here = context.cluster();
        let connection = connections(here).ok()?.lookup(&device).filter(|found| found.node == *here.node())?;
        let socket = self.sockets.lock().unwrap().get(&connection.value)?.clone();
        let (reply, answer) = oneshot::channel();
        socket.try_send((text, reply)).ok()?;
        tokio::time::timeout(COMMAND_TIMEOUT, answer).await.ok()?.ok()
    }
}

/// Unlists a socket, even if its task is cancelled.
struct Listed<'a>(&'a Gateway, u64);

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        self.0.sockets.lock().unwrap().remove(&self.1);
    }
}

/// Sends a command from any node, and returns the device's answer.
pub async fn send(cluster: &Cluster, device: &str, text: &str) -> Result<String, RoleError> {
    let node = connections(cluster)?.lookup(device).ok_or("the device is not connected")?.node;
    let answer: Option<String> =
        cluster.on_node(&node).call_within("command", &(device, text), COMMAND_TIMEOUT).await?;
    Ok(answer.ok_or("the device did not answer")?)
}

/// What is saved of a device. Dashboards and alerts follow it with `watch_saved_states`.
#[derive(Default, Serialize, Deserialize)]
pub struct Shadow {
    pub is_online: bool,
}

#[derive(Serialize, Deserialize)]
pub enum Report {
    Connected,
    Missing,
}

impl SavedEntity for Shadow {
    type Key = String;
    type Call = Report;
    type Reply = ();

    async fn call(&mut self, report: Report, context: &mut SavedContext<Self>) -> RoleResult {
        self.is_online = match report {
            Report::Connected => true,
            Report::Missing => connections(context.cluster())?.lookup(context.key()).is_some(), // it may be back
        };
        Ok(())
    }

    fn resolve(versions: Vec<Self>) -> Option<Self> {
        Some(Self { is_online: versions.iter().any(|version| version.is_online) }) // the monitor corrects it
    }
}

/// Brings the shadows in line with the connections. It counts in memory, so each start grants the full time again.
async fn monitor(context: RoleContext) -> RoleResult {
    let (cluster, connections) = (context.cluster(), connections(context.cluster())?);
    let mut misses = BTreeMap::<String, u32>::new();
    while tokio::time::timeout(CHECK_INTERVAL, context.stopped()).await.is_err() {
        let earlier = std::mem::take(&mut misses);
        for (device, shadow) in cluster.saved_states::<Shadow>("shadow")? {
            let report = match (shadow.is_ok_and(|it| it.is_online), connections.count(&device) > 0) {
                (false, true) => Report::Connected, // as after a partition
                (true, false) => {
                    let count = earlier.get(&device).unwrap_or(&0) + 1;
                    misses.insert(device.clone(), count);
                    if count <= CHECKS_UNTIL_OFFLINE {
                        continue;
                    }
                    Report::Missing
                }
                _ => continue,
            };
            if cluster.saved_entity::<Shadow>("shadow", &device)?.call(report).await.is_err() {
                break; // the next check tries again
            }
        }
    }
    Ok(())
}
