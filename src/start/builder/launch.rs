//! [`Builder::start`]: checks the settings, and starts the node on this host or on a simulated one.

use std::time::Duration;

use super::Builder;
use crate::cluster::Cluster;
use crate::configuration::{
    Config, ConfigError, Settings, ValidatedConfig, check_commit_interval, check_duration, check_founding_config,
};
use crate::discovery::Strategy;
use crate::driver::panic_guard::catch_panic;
use crate::engine::LookupProgress;
use crate::roles::RoleSpec;
use crate::start::checks::find_startup_problems;
use crate::start::entropy::StartupRandomSeeds;
use crate::start::error::StartError;
use crate::start::plan::NodeStartupPlan;
#[cfg(feature = "testkit")]
use crate::start::plan::SimulatedNodeStarter;
use crate::start::problems::{StartupProblem, StartupProblems};
use crate::start::run::{DiscoverySetup, NodeRuntime, start_node};
use crate::util::log::log;

/// # Start the node
impl Builder {
    /// Validates the settings, binds the ports and starts the node.
    ///
    /// By default, the node runs on a dedicated thread (see [`Config::own_thread`]). Its roles, handlers and discovery
    /// strategies run on the current tokio runtime. This method returns before the node has joined a cluster; to wait
    /// for that, call [`Cluster::wait_ready`].
    ///
    /// # Errors
    ///
    /// Returns the errors of [`check`](Self::check). Also fails if a port, the data directory or the recording file
    /// cannot be used, or if the operating system provides no thread or random bytes. After an error, nothing is left
    /// running or bound.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future leaves nothing running or bound.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |builder| {
    /// let cluster = builder.start().await?;
    /// cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// assert_eq!(cluster.members().len(), 1);
    /// # Ok(()) }).unwrap();
    /// ```
    pub async fn start(self) -> Result<Cluster, StartError> {
        #[cfg(feature = "testkit")]
        if self.host.is_some() {
            return self.start_simulated();
        }
        let validated = self.check_all().await?;
        self.log_unregistered_kinds();
        let draw = StartupRandomSeeds::new()?;
        let bind = validated.bind_config(&self.settings.config);
        let home = NodeRuntime::choose(self.settings.config.own_thread, self.spin, validated.stall_timeout).await?;
        // Before the ports are bound: other nodes would take a silent port for a node that hangs.
        #[cfg(feature = "storage")]
        let volume =
            crate::start::storage::open_data_dir(&self.settings.storage, &self.settings.config.cluster).await?;
        let bound = home.bind(bind).await?;
        let Self { factories, mut strategies, .. } = self;
        let config = &self.settings.config;
        let starts_at_once = strategies.is_empty() && config.can_found_cluster_immediately();
        strategies.extend(config.strategies()?);
        let lookups = (!starts_at_once).then(|| initial_lookup_progress(&strategies));
        let plan = NodeStartupPlan {
            lookups,
            #[cfg(feature = "storage")]
            volume,
            ..NodeStartupPlan::new(&self.settings, &validated, factories)
        };
        start_node(
            plan,
            DiscoverySetup { strategies, broadcast: config.broadcast && config.port > 0 },
            draw,
            bound,
            home,
        )
    }

    /// Reports why [`start`](Self::start) would refuse these settings, without starting a node.
    ///
    /// This method reads the key file and resolves the names in `peers`. It opens neither a port nor the data
    /// directory, and the host need not be in `net`, so a test can check the settings for production.
    ///
    /// # Errors
    ///
    /// - [`StartError::Config`] for the first invalid setting.
    /// - [`StartError::Refused`], which lists every [`StartupProblem`], such as a missing name or key.
    /// - [`StartError::NoRuntime`] if there is no tokio runtime with timers.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_builder(async |_| {
    /// use unisono::error::{StartError, StartupProblem};
    ///
    /// let builder = unisono::Cluster::builder().name("parking").net("10.20.0.0/16");
    /// let Err(StartError::Refused(refusal)) = builder.check().await else { panic!() };
    /// assert_eq!(refusal.problems(), [StartupProblem::NoKey, StartupProblem::NoBootstrapRule]);
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias("validate", "bootstrap_checks"))]
    pub fn check(&self) -> impl Future<Output = Result<(), StartError>> + Send + use<> {
        let checked = self.check_all();
        async move { checked.await.map(drop) }
    }

    /// The future does not borrow the builder, which is not `Sync`.
    fn check_all(&self) -> impl Future<Output = Result<ValidatedConfig, StartError>> + Send + use<> {
        let validated = self.validate().and_then(|validated| {
            self.settings.config.check_strategies(&self.strategies)?;
            Ok(validated)
        });
        let discarded = self.discarded.settings_still_lost_in(&self.settings);
        let settings = self.settings.clone();
        async move {
            check_runtime()?;
            let validated = validated?;
            refuse_startup_problems(settings, &validated, discarded).await?;
            Ok(validated)
        }
    }

    /// Checks the values that are present.
    fn validate(&self) -> Result<ValidatedConfig, StartError> {
        let validated = self.settings.config.to_validated()?;
        check_founding_config(&self.settings.founding)?;
        self.check_role_factories()?;
        check_commit_interval(&self.settings.storage)?;
        self.settings.storage.check()?;
        Ok(validated)
    }

    fn check_role_factories(&self) -> Result<(), ConfigError> {
        self.factories.start_deadline.map(|deadline| check_duration("role_start_deadline", deadline)).transpose()?;
        if let Some(kind) = &self.factories.duplicate_kind {
            return Err(ConfigError::KindTwice { kind: kind.clone() });
        }
        if let Some(kind) = self.factories.kinds().into_iter().find(|kind| !RoleSpec::is_valid_name(kind)) {
            return Err(ConfigError::Kind { kind });
        }
        if let Some(error) = self.factories.handlers.first_error.as_ref().or(self.factories.entity_error.as_ref()) {
            return Err(error.clone());
        }
        let lacks_disk = self.settings.storage.data_dir.is_none() && !self.settings.founding.non_voting;
        if let Some(entity) = self.factories.disk_types.first().filter(|_| lacks_disk) {
            let why = "this entity type or queue uses `wait_for_disk`, but this node has no data directory; set \
                       `data_dir`, or set `founding.non_voting` on a node without a disk, such as a web node";
            return Err(ConfigError::Entity { entity: entity.clone(), why: why.to_owned() });
        }
        if !self.factories.shards.is_empty() {
            RoleSpec::validate_all(&[&self.settings.config.roles[..], &self.factories.shards[..]].concat())?;
        }
        Ok(())
    }

    fn log_unregistered_kinds(&self) {
        for role in self.settings.config.roles.iter().filter(|role| !self.factories.has_kind(&role.kind)) {
            log!(
                info,
                role = role.name,
                kind = role.kind,
                "this node has not registered the role's kind, so the role must run on another node"
            );
        }
    }

    /// Lets later settings discard the calls so far.
    #[cfg(feature = "testkit")]
    pub(crate) fn with_calls_as_defaults(mut self) -> Self {
        *self.initial = self.settings.clone();
        self
    }

    /// The node takes any free port, and looks only for these peers.
    #[cfg(feature = "testkit")]
    pub(crate) fn only_on_loopback(mut self, peers: &[std::net::SocketAddr]) -> Self {
        let peers = peers.iter().map(ToString::to_string).collect();
        self.settings.config =
            Config { peers, own_port: None, advertise: None, discovery: Vec::new(), ..self.settings.config };
        self.strategies.clear();
        // With the default subnet, a label `net` would count as a misplaced setting.
        self.net("127.0.0.1/32").bind("127.0.0.1").port(0)
    }

    /// A builder whose node runs on a simulated host.
    #[cfg(feature = "testkit")]
    pub(crate) fn on_simulated_host(host: Box<dyn SimulatedNodeStarter>) -> Self {
        // Not a loopback network, so that the timers are those of `lan` unless others are set.
        let config = Config { net: "10.0.0.0/8".to_owned(), ..Config::default() };
        Self { settings: config.into(), host: Some(host), ..Self::default() }
    }

    #[cfg(feature = "testkit")]
    fn start_simulated(mut self) -> Result<Cluster, StartError> {
        let host = self.host.take().expect("asked for only where there is a host");
        self.settings.config.node = Some(host.node().to_owned());
        check_runtime()?;
        let validated = self.validate()?;
        self.log_unregistered_kinds();
        let plan = NodeStartupPlan::new(&self.settings, &validated, self.factories);
        let cluster = host.start(plan, &self.settings.storage)?;
        cluster.node.is_simulated.store(true, std::sync::atomic::Ordering::Relaxed);
        Ok(cluster)
    }
}

fn check_runtime() -> Result<(), StartError> {
    tokio::runtime::Handle::try_current().map_err(|_| StartError::NoRuntime)?;
    // tokio panics if the runtime has no timers.
    catch_panic(|| drop(tokio::time::sleep(Duration::ZERO))).map_err(|_| StartError::NoRuntime)
}

async fn refuse_startup_problems(
    settings: Settings,
    validated: &ValidatedConfig,
    discarded: Vec<String>,
) -> Result<(), StartupProblems> {
    let mut problems = find_startup_problems(&settings, validated).await;
    // The remedy brings the discarded name back.
    problems.retain(|problem| *problem != StartupProblem::NoClusterName || !discarded.iter().any(|it| it == "cluster"));
    if !discarded.is_empty() {
        problems.insert(0, StartupProblem::Discarded { settings: discarded });
    }
    if problems.is_empty() {
        return Ok(());
    }
    Err(StartupProblems { problems, ignored_variables: Vec::from_iter(settings.ignored_variables.0) })
}

/// The progress of these strategies before any of them has run.
fn initial_lookup_progress(strategies: &[Box<dyn Strategy>]) -> LookupProgress {
    match strategies.iter().find(|strategy| strategy.is_lookup()) {
        Some(lookup) => LookupProgress::Unanswered { strategy: lookup.name().to_owned(), error: None },
        None => LookupProgress::Answered,
    }
}
