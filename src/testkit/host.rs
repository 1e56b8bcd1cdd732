//! One simulated host: an engine, and the state that a driver keeps for it in production.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use rand::SeedableRng;
use rand::rngs::SmallRng;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::fake_tasks::{FakeRoleTask, Habits};
use super::hosted_app::SimulatedHostApp;
use super::lookup::{SeedLookupState, SimulatedSeedLookup};
use crate::discovery::BeaconTimer;
use crate::encryption::{BeaconCipher, Key, KeySet, Mode};
use crate::engine::{
    Engine, EngineConfig, EngineEncryptionLayer, EngineSettings, Event, Features, Input, Status, Timing,
};
use crate::id::{NodeId, ReplicaId};
use crate::membership::Identity;
use crate::recording::Recorder;
use crate::roles::{Balance, RoleSpec};
use crate::sabotage::{Rule, is_broken};
use crate::signals::Gauge;
use crate::store::{Store, StoreConfig};
use crate::testkit::skew::Skew;
use crate::time::{Instant, Now};
use crate::wire::Versions;

/// Number of datagrams that the buffers of a host hold while its process is paused.
pub(super) const MAX_DATAGRAMS_WHILE_PAUSED: usize = 256;

/// Identifies a simulated host. Hosts are numbered in the order of their [`Simulation::add`](super::Simulation::add)
/// calls.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct NodeIndex(pub(super) usize);

/// The configuration of a simulated node.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    pub(super) engine: EngineSettings,
    pub(super) node: NodeId,
    pub(super) skew_ms: i64,
    pub(super) tombstone_quota: u64,
    pub(super) departed_authors: usize,
    pub(super) eager_to_all: usize,
    pub(super) protocol: Versions,
    pub(super) features: Features,
    /// Maximum size of a datagram of rows, and approximate maximum size of a frame, in bytes.
    pub(super) packing: (usize, usize),
    pub(super) habits: Habits,
    pub(super) keys: KeySet,
    pub(super) lookup: Option<SimulatedSeedLookup>,
    /// The replica id of the next process, instead of a random one.
    pub(super) next_replica: Option<ReplicaId>,
}

impl NodeOptions {
    /// Creates the options of a node with the given name and LAN timing.
    ///
    /// # Panics
    ///
    /// Panics if the name is not a valid [`NodeId`].
    pub fn named(name: &str) -> Self {
        let node = NodeId::new(name).expect("the name of a simulated node is well formed");
        Self {
            engine: EngineSettings::new("simulated".to_owned(), Timing::lan()),
            node,
            skew_ms: 0,
            tombstone_quota: EngineConfig::TOMBSTONE_QUOTA,
            departed_authors: EngineConfig::DEPARTED_AUTHORS,
            eager_to_all: EngineConfig::EAGER_TO_ALL,
            protocol: Versions::OURS,
            features: Features::OURS,
            packing: (usize::MAX, usize::MAX),
            habits: Habits::default(),
            keys: KeySet::empty("simulated"),
            lookup: None,
            next_replica: None,
        }
    }

    /// Sets the node's cluster name, to simulate several clusters on one network. By default, all nodes are in the same
    /// cluster.
    #[must_use]
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn cluster(mut self, name: &str) -> Self {
        name.clone_into(&mut self.engine.cluster);
        self.keys = self.keys.with_cluster(name);
        self
    }

    /// Sets the node's cluster keys; earlier keys take precedence.
    ///
    /// UDP datagrams and discovery beacons are encrypted as in production. For TCP connections, the simulation only
    /// checks that both ends share a key.
    ///
    /// # Panics
    ///
    /// Panics if there are more than four keys, or if two keys have the same id.
    #[must_use]
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn keys(mut self, keys: &[Key], mode: Mode) -> Self {
        self.keys = KeySet::empty(&self.engine.cluster).with_mode(mode);
        if !keys.is_empty() {
            self.keys = self.keys.with_keys(keys.to_vec()).expect("the keys of a simulated node are valid");
        }
        self
    }

    /// Sets the intervals and timeouts of this node.
    #[must_use]
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn timing(mut self, timing: Timing) -> Self {
        self.engine.timing = timing;
        self
    }

    /// Declares a role, and lets this node host all roles of the same [role kind](crate::Builder::role_kind). Replaces
    /// an earlier spec with the same role name.
    #[must_use]
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn role(mut self, spec: RoleSpec) -> Self {
        self.engine.kinds.insert(spec.kind.clone());
        self.engine.roles.retain(|role| role.name != spec.name);
        self.engine.roles.push(spec);
        self
    }

    /// Declares several roles, and lets this node host all roles of the same [role kinds](crate::Builder::role_kind).
    /// The role names must not have been declared before.
    #[must_use]
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn roles(mut self, specs: impl IntoIterator<Item = RoleSpec>) -> Self {
        for spec in specs {
            self.engine.kinds.insert(spec.kind.clone());
            self.engine.roles.push(spec);
        }
        self
    }

    /// Sets the rebalancing policy, which decides whether running roles move between nodes.
    #[must_use]
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn balance(mut self, balance: Balance) -> Self {
        self.engine.balance = balance;
        self
    }

    /// Gives this node a label.
    #[must_use]
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn label(mut self, label: &str, value: &str) -> Self {
        self.engine.labels.insert(label.to_owned(), value.to_owned());
        self
    }

    /// Sets how fast the node's mock role tasks start and stop, and how often they fail. Has no effect if a real
    /// application runs the tasks.
    #[must_use]
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn habits(mut self, habits: Habits) -> Self {
        self.habits = habits;
        self
    }

    /// Sets the maximum number of tombstones that are retained for Down members. Above it, the member that has been
    /// Down longest is evicted, so that the tombstones can be garbage-collected.
    #[must_use]
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn tombstone_quota(mut self, quota: u64) -> Self {
        self.tombstone_quota = quota;
        self
    }

    /// Sets for how many processes that have left the cluster a node still remembers which writes they made. The limit
    /// keeps this replication metadata from growing with every restart.
    #[must_use]
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn departed_authors(mut self, authors: usize) -> Self {
        self.departed_authors = authors;
        self
    }

    /// Sets the maximum number of other members to which a node pushes deltas (new writes) directly. In a larger
    /// cluster, members forward the deltas.
    #[must_use]
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn eager_to_all(mut self, members: usize) -> Self {
        self.eager_to_all = members;
        self
    }

    /// Sets the range of protocol versions that this node advertises. Every version behaves like the current protocol;
    /// only the number differs.
    #[must_use]
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn protocol(mut self, low: u8, high: u8) -> Self {
        self.protocol = Versions { low, high };
        self
    }

    /// Announces what a node of the last release announces.
    #[cfg(feature = "internals")]
    #[doc(hidden)]
    #[must_use]
    pub fn last_release(self) -> Self {
        self.features(Features::BASELINE).protocol(1, 2)
    }

    /// Sets the protocol features that this node announces.
    #[must_use]
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn features(mut self, features: Features) -> Self {
        self.features = features;
        self
    }

    /// Sets the maximum size of UDP datagrams that carry rows, and the approximate size of TCP frames in anti-entropy
    /// repair, in bytes.
    ///
    /// Small values split all data across many packets. See [`Engine::set_packing`].
    #[must_use]
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn packing(mut self, datagram_bytes: usize, frame_bytes: usize) -> Self {
        self.packing = (datagram_bytes, frame_bytes);
        self
    }

    /// Sets the skew of this node's wall clock.
    #[must_use]
    #[cfg_attr(feature = "internals", visibility::make(pub), doc(hidden))]
    pub(crate) fn skew(mut self, skew: Skew) -> Self {
        self.skew_ms = skew.0;
        self
    }
}

/// One simulated host.
#[derive(Debug)]
pub(super) struct SimulatedHost {
    pub(super) options: NodeOptions,
    pub(super) address: SocketAddr,
    /// Counts the processes that ran here. An input for an earlier process is lost.
    pub(super) generation: u64,
    /// When the process started. Its monotonic clock counts from then.
    pub(super) booted: Instant,
    pub(super) engine: Option<Engine>,
    /// Records into a file, if the application asks for that.
    pub(super) recorder: Recorder,
    pub(super) encryption: EngineEncryptionLayer,
    /// The keys that the process was given last.
    pub(super) keys: KeySet,
    /// The beacons that the process has received, and the number of beacons that it has sent.
    pub(super) beacons: (BeaconCipher, u64),
    pub(super) store: Arc<Store>,
    pub(super) status: Option<Arc<Status>>,
    pub(super) events: Vec<Event>,
    /// The roles whose tasks run here now.
    pub(super) tasks: BTreeSet<String>,
    /// The simulated ones among `tasks`. Without a [`SimulatedHostApp`], all tasks are simulated.
    pub(super) fake_tasks: BTreeMap<String, FakeRoleTask>,
    /// Number of simulated tasks that were started here, and number of those that failed.
    pub(super) starts: u64,
    pub(super) failures: u64,
    /// The first role that got a second task while one was running.
    pub(super) role_started_twice: Option<String>,
    /// A role whose task still ran when the node reported that it had left without aborting any task.
    pub(super) role_running_at_leave: Option<String>,
    /// The application's signal, after its first sample.
    pub(super) gauge: Option<Arc<Gauge>>,
    pub(super) accepted_streams: u64,
    /// Size of the first datagram or frame above its limit, and the limit.
    pub(super) oversized: Option<(usize, usize)>,
    /// When the scheduler wakes the engine next.
    pub(super) wake_at: Option<Instant>,
    /// When discovery sends its beacons, and the random numbers for that.
    pub(super) beacon_timer: BeaconTimer,
    pub(super) beacon_rng: SmallRng,
    /// When the scheduler sends the next beacon.
    pub(super) next_beacon_at: Option<Instant>,
    pub(super) lookup: SeedLookupState,
    /// The process is paused.
    pub(super) paused: bool,
    /// Inputs that reached the host during the pause.
    pub(super) backlog: VecDeque<Input>,
    /// The host is up and on the network.
    pub(super) is_powered: bool,
    pub(super) replies: Vec<(crate::engine::RequestId, crate::engine::Reply)>,
    /// The real application, if there is one.
    pub(super) app: Option<Box<dyn SimulatedHostApp>>,
}

impl SimulatedHost {
    pub(super) fn new(index: usize, options: NodeOptions) -> Self {
        let number = u32::try_from(index).expect("fewer than 2^24 simulated hosts") + 1;
        let ip = Ipv4Addr::from(u32::from(Ipv4Addr::new(10, 0, 0, 0)) + number);
        let store = Arc::new(Store::new(StoreConfig::new(ReplicaId(0), 0)));
        let address = SocketAddr::from((ip, 4_871));
        Self {
            encryption: EngineEncryptionLayer::new(Now::default(), ReplicaId(0), address, KeySet::default()),
            keys: options.keys.clone(),
            beacons: Default::default(),
            options,
            address,
            generation: 0,
            booted: Instant::ZERO,
            engine: None,
            recorder: Recorder::default(),
            store,
            status: None,
            events: Vec::new(),
            tasks: BTreeSet::new(),
            fake_tasks: BTreeMap::new(),
            starts: 0,
            failures: 0,
            role_started_twice: None,
            role_running_at_leave: None,
            gauge: None,
            accepted_streams: 0,
            oversized: None,
            wake_at: None,
            beacon_timer: BeaconTimer::start(Instant::ZERO, true, BeaconTimer::DEFAULT_INTERVAL_WITH_PEERS),
            beacon_rng: SmallRng::seed_from_u64(0),
            next_beacon_at: None,
            lookup: SeedLookupState::default(),
            paused: false,
            backlog: VecDeque::new(),
            is_powered: true,
            replies: Vec::new(),
            app: None,
        }
    }

    /// Starts the discovery of a new process, with its own random numbers.
    pub(super) fn start_beacons(&mut self, now: Instant, seed: u64) {
        let address = xxh3_64_with_seed(self.address.to_string().as_bytes(), seed);
        self.beacon_rng = SmallRng::seed_from_u64(address.wrapping_add(self.generation));
        self.beacon_timer = BeaconTimer::start(now, true, BeaconTimer::DEFAULT_INTERVAL_WITH_PEERS);
        self.next_beacon_at = None;
    }

    /// Converts a time of the process's monotonic clock to simulation time.
    pub(super) fn to_simulation_time(&self, shown: Instant) -> Instant {
        self.booted + shown.since(Instant::ZERO)
    }

    /// The next deadline of the engine, in simulation time.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let shown = self.engine.as_ref().and_then(Engine::poll_timeout)?;
        Some(self.to_simulation_time(shown))
    }

    /// Ends the process, its tasks and its application. The store stays until the next start.
    pub(super) fn end_process(&mut self) {
        self.engine = None;
        self.recorder = Recorder::default();
        self.status = None;
        self.tasks.clear();
        self.fake_tasks.clear();
        self.gauge = None;
        self.wake_at = None;
        self.paused = false;
        self.backlog.clear();
        self.app = None;
    }

    /// Removes a simulated task.
    pub(super) fn remove_fake_task(&mut self, role: &str) {
        self.tasks.remove(role);
        self.fake_tasks.remove(role);
    }

    /// Starts a new process with the given replica id and seed, and with an empty store.
    pub(super) fn boot(&mut self, now: Now, replica: ReplicaId, seed: u64) -> EngineConfig {
        self.end_process();
        self.generation += 1;
        let replica = self.options.next_replica.take().unwrap_or(replica);
        let replica = replica.marked(self.options.engine.founding.non_voting);
        let replica = if is_broken(Rule::ReuseId) && self.generation > 1 { self.store.replica() } else { replica };
        self.store = Arc::new(Store::new(StoreConfig::new(replica, seed)));
        let identity =
            Identity { address: self.address, node: self.options.node.clone(), replica, boot: now.wall_ms, renewal: 0 };
        let config = EngineConfig {
            lookups: self.options.lookup.as_ref().map(SimulatedSeedLookup::initial_progress),
            tombstone_quota: self.options.tombstone_quota,
            eager_to_all: self.options.eager_to_all,
            departed_authors: self.options.departed_authors,
            protocol: self.options.protocol,
            features: self.options.features,
            ..self.options.engine.clone().into_config(identity, seed)
        };
        let mut engine = Engine::new(now, config.clone(), self.store.clone());
        engine.set_packing(self.options.packing.0, self.options.packing.1);
        self.engine = Some(engine);
        (self.keys, self.beacons) = (self.options.keys.clone(), Default::default());
        self.encryption = EngineEncryptionLayer::new(now, replica, self.address, self.keys.clone());
        config
    }
}
