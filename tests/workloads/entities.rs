//! Counters as entities that keep their state in a table, and callers that check each answer.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::sleep;
use unisono::entity::{EntityContext, EntityRef, EntitySpec};
use unisono::role::{Message, RoleProtocol, RoleResult};
use unisono::testkit::{NetworkRule, TestCluster};
use unisono::{Builder, Cluster, Lww};

pub struct Count;

#[derive(Serialize, Deserialize)]
pub enum Step {
    Add,
    Get,
    /// Adds after this time.
    AddAfter(Duration),
    Panic,
    Fail,
}

impl RoleProtocol for Count {
    type Call = Step;
    type Reply = u64;
    type Cast = ();
}

/// The entity with this key fails before it takes a call.
pub const BROKEN_KEY: u32 = u32::MAX;

const MAX_DATAGRAM_DELAY: Duration = Duration::from_millis(100);

/// How the counters behave, and what they did on all nodes.
#[derive(Clone, Default)]
pub struct Counters {
    /// How long an entity takes to load its state.
    pub load: Duration,
    /// If set, an entity saves only this long after its mailbox has ended, and not with each call.
    pub late_save: Option<Duration>,
    pub seen: Arc<Mutex<Seen>>,
}

#[derive(Default)]
pub struct Seen {
    /// The nodes on which the entity of each key runs.
    pub hosts: BTreeMap<u32, Vec<String>>,
    /// The key and the token of each start.
    pub starts: Vec<(u32, u128)>,
    /// The starts of entities whose key had one already.
    pub overlaps: usize,
    pub additions: u64,
    loading: usize,
    pub most_loading: usize,
}

/// Lists an entity for as long as it runs.
struct Listed(Counters, u32, String);

impl Drop for Listed {
    fn drop(&mut self) {
        self.0.seen().hosts.entry(self.1).or_default().retain(|node| *node != self.2);
    }
}

impl Counters {
    pub fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap()
    }

    pub fn hosts(&self, key: u32) -> Vec<String> {
        self.seen().hosts.get(&key).cloned().unwrap_or_default()
    }

    pub fn setup(&self, spec: EntitySpec) -> impl Fn(Builder) -> Builder + Clone + use<> {
        let counters = self.clone();
        move |builder| {
            let counters = counters.clone();
            builder.entity_kind(spec.clone(), move |context| counters.clone().run(context))
        }
    }

    fn list(&self, context: &EntityContext<u32>) -> Listed {
        let (key, node, mut seen) = (*context.key(), context.cluster().node().to_string(), self.seen());
        seen.starts.push((key, context.token().as_u128()));
        seen.hosts.entry(key).or_default().push(node.clone());
        seen.overlaps += seen.hosts[&key].len() - 1;
        seen.loading += 1;
        seen.most_loading = seen.most_loading.max(seen.loading);
        Listed(self.clone(), key, node)
    }

    async fn run(self, context: EntityContext<u32>) -> RoleResult {
        let (key, _listed) = (context.key(), self.list(&context));
        let table = context.cluster().table::<u32, Lww<u64>>("counts")?;
        let mut count = table.get(key).unwrap_or(0);
        sleep(self.load).await;
        self.seen().loading -= 1;
        if *key == BROKEN_KEY {
            return Err("no such row".into());
        }
        let mut mailbox = context.mailbox::<Count>();
        while let Some(Message::Call(step, responder)) = mailbox.next().await {
            match step {
                Step::Add => {}
                Step::AddAfter(pause) => sleep(pause).await,
                Step::Get => {
                    responder.reply(count);
                    continue;
                }
                Step::Panic => panic!("the counter broke"),
                Step::Fail => return Err("the counter gave up".into()),
            }
            count += 1;
            self.seen().additions += 1;
            if self.late_save.is_none() {
                table.insert(key, &count)?;
            }
            responder.reply(count);
        }
        if let Some(pause) = self.late_save {
            sleep(pause).await;
            table.insert(key, &count)?;
        }
        Ok(())
    }
}

pub fn spec() -> EntitySpec {
    EntitySpec::new("count").shards(12)
}

pub fn counter(node: &Cluster, key: u32) -> EntityRef<Count> {
    node.entity("count", &key).unwrap()
}

/// One caller for each key, which takes the nodes in turn. Each answer must be one above the last, so a call that
/// fails, runs twice or meets stale state is found.
pub struct Callers {
    nodes: Arc<Mutex<Vec<Arc<Cluster>>>>,
    is_over: Arc<AtomicBool>,
    tasks: JoinSet<Result<u64, String>>,
}

impl Callers {
    /// The caller of a key pauses for `pause` times one more than the key.
    pub fn start(nodes: &[Cluster], keys: u32, pause: Duration) -> Self {
        let nodes = Arc::new(Mutex::new(nodes.iter().cloned().map(Arc::new).collect::<Vec<_>>()));
        let (is_over, mut tasks) = (Arc::new(AtomicBool::new(false)), JoinSet::new());
        for key in 0..keys {
            let (nodes, is_over) = (Arc::clone(&nodes), Arc::clone(&is_over));
            tasks.spawn(async move {
                let (mut count, mut turn) = (0, key as usize);
                while !is_over.load(Ordering::Relaxed) {
                    (count, turn) = (count + 1, turn + 1);
                    let node = nodes.lock().map(|nodes| Arc::clone(&nodes[turn % nodes.len()])).unwrap();
                    let answer = counter(&node, key).call(Step::AddAfter(Duration::from_millis(2))).await;
                    if answer != Ok(count) {
                        return Err(format!("call {count} to key {key} from {}: {answer:?}", node.node()));
                    }
                    drop(node);
                    sleep(pause * (key + 1)).await;
                }
                Ok(count)
            });
        }
        Self { nodes, is_over, tasks }
    }

    pub fn add(&self, node: Cluster) {
        self.nodes.lock().unwrap().push(Arc::new(node));
    }

    /// Takes the oldest node out of service, when its calls have their answers.
    async fn drain_oldest(&self) -> Arc<Cluster> {
        let node = self.nodes.lock().unwrap().remove(0);
        while Arc::strong_count(&node) > 1 {
            sleep(Duration::from_millis(1)).await;
        }
        node
    }

    /// Ends the calls, and checks all of them.
    pub async fn finish(self, counters: &Counters) -> Result<(), String> {
        self.is_over.store(true, Ordering::Relaxed);
        let answered = self.tasks.join_all().await.into_iter().sum::<Result<u64, String>>()?;
        let Seen { additions, overlaps, .. } = *counters.seen();
        assert!(answered > 100, "only {answered} calls");
        if (additions, overlaps) == (answered, 0) {
            Ok(())
        } else {
            Err(format!("{answered} answers, {additions} additions, {overlaps} overlaps"))
        }
    }
}

/// Entities save with each call if the seed is even, and otherwise at their end. Those of the higher keys are idle
/// between their calls.
async fn start_counters<const N: usize>(
    cluster: &TestCluster,
    names: [&str; N],
    shards: u32,
) -> (Counters, impl Fn(Builder) -> Builder + Clone + use<N>, Callers) {
    let late_save = (cluster.seed() % 2 == 1).then_some(Duration::from_millis(20));
    let counters = Counters { late_save, ..Counters::default() };
    let setup = counters.setup(spec().shards(shards).idle(Duration::from_millis(150)));
    let nodes = cluster.start_all(names, setup.clone()).await.unwrap();
    cluster.settle().await.unwrap();
    (counters, setup, Callers::start(&nodes, 20, Duration::from_millis(10)))
}

/// Replaces three nodes in turn under calls, while this share of the datagrams is late, so that claims overtake rows.
pub async fn replace_all_nodes(cluster: TestCluster, shards: u32, late: f64) -> Result<(), String> {
    let (counters, setup, callers) = start_counters(&cluster, ["old-1", "old-2", "old-3"], shards).await;
    let _late = cluster.network().add(NetworkRule::reordering(late, MAX_DATAGRAM_DELAY));
    for name in ["new-1", "new-2", "new-3"] {
        let node = cluster.start(name, setup.clone()).await.unwrap();
        node.wait_ready(Duration::from_secs(30)).await.unwrap();
        callers.add(node);
        cluster.advance(Duration::from_millis(cluster.seed() * 37 % 400)).await;
        callers.drain_oldest().await.leave().await.unwrap();
    }
    cluster.advance(Duration::from_secs(1)).await;
    callers.finish(&counters).await
}

/// Two nodes join one that hosts all shards, under calls, until each has a third of them.
pub async fn move_shards_for_balance(cluster: TestCluster, late: f64) -> Result<(), String> {
    let (counters, setup, callers) = start_counters(&cluster, ["larry"], 12).await;
    let _late = cluster.network().add(NetworkRule::reordering(late, MAX_DATAGRAM_DELAY));
    let [gary, mary] = cluster.start_all(["gary", "mary"], setup).await.unwrap();
    let is_even = |status: &unisono::Status| {
        let hosts = || status.roles.iter().flat_map(|role| role.running());
        ["larry", "gary", "mary"].iter().all(|node| hosts().filter(|host| host.node.as_str() == *node).count() == 4)
    };
    callers.add(gary.clone());
    callers.add(mary);
    gary.wait_until(is_even, Duration::from_secs(120)).await.unwrap();
    cluster.advance(Duration::from_millis(500)).await;
    callers.finish(&counters).await
}

/// Splits three nodes, adds to the same keys on both sides, and heals while all nodes write to another table. Then each
/// key must have one entity, with the state in the table.
pub async fn split_and_heal(cluster: TestCluster) {
    const KEYS: u32 = 24;
    let counters = Counters::default();
    let nodes = cluster.start_all(["larry", "gary", "mary"], counters.setup(spec())).await.unwrap();
    cluster.settle().await.unwrap();
    let add = async |node: &Cluster, expected: u64| {
        for key in 0..KEYS {
            assert_eq!(counter(node, key).call(Step::Add).await, Ok(expected), "key {key} from {}", node.node());
        }
    };
    add(&nodes[0], 1).await;
    cluster.settle().await.unwrap();
    let split = cluster.partition(&[&["larry"], &["gary", "mary"]]);
    cluster.advance(Duration::from_secs(10)).await;
    cluster.settle().await.unwrap();
    let (first, last) = if cluster.seed().is_multiple_of(2) { (0, 1) } else { (1, 0) };
    add(&nodes[first], 2).await;
    add(&nodes[last], 2).await;
    add(&nodes[last], 3).await;
    for key in 0..KEYS {
        let hosts = counters.hosts(key);
        assert!(hosts.len() == 2 && hosts.iter().filter(|node| *node == "larry").count() == 1, "{hosts:?}");
    }
    let mut writers = JoinSet::new();
    for node in &nodes {
        writers.spawn(write_steadily(node.clone()));
    }
    split.heal();
    // Reads start entities during the heal. None of them may keep what it has loaded too early.
    let is_healed = |node: &Cluster| {
        node.active_nodes().len() == 3 && node.roles().iter().all(|role| role.hosts.len() == 1 && role.is_settled())
    };
    while !nodes.iter().all(is_healed) {
        for key in 0..KEYS {
            counter(&nodes[key as usize % 3], key).call(Step::Get).await.unwrap();
        }
        sleep(Duration::from_millis(20)).await;
    }
    add(&nodes[2], 4).await;
    assert!((0..KEYS).all(|key| counters.hosts(key).len() == 1));
}

async fn write_steadily(node: Cluster) {
    let table = node.table::<String, Lww<u64>>("noise").unwrap();
    for number in 0.. {
        table.insert(node.node().as_str(), &number).unwrap();
        sleep(Duration::from_millis(5)).await;
    }
}
