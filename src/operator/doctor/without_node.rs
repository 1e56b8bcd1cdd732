//! The doctor before the start: it uses the sockets, keys and strategies of the node, and does not join.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use crate::cluster::role::RoleFactories;
use crate::configuration::{Config, ConfigError, Settings};
use crate::discovery::StrategyStatus;
use crate::driver::{self, BindError, Clock, Driver, DriverConfig};
use crate::encryption::KeySet;
use crate::engine::{Command, DoctorOnlyEngine, Engine, Event, ProbeReport, Reply};
use crate::membership::Identity;
use crate::operator::doctor;
use crate::operator::doctor::running_node::send_doctor_beacons_during;
use crate::operator::doctor::{Check, DoctorLocalNode, Finding, Severity};
use crate::start::NodeStartupPlan;
use crate::start::checks::find_startup_problems;
use crate::start::entropy;
use crate::start::entropy::StartupRandomSeeds;
use crate::start::host_name::default_node_name;
use crate::start::{StartError, StartupProblem};
use crate::store::{Store, StoreConfig};

/// The port at which a probe listens, and which it advertises.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ProbePort {
    Configured,
    /// The node may run already, and have the configured one.
    Free,
}

impl Config {
    /// Checks whether a node with this configuration could start on this host and reach the other nodes. Returns the
    /// problems, most severe first. See [`doctor`](crate::doctor).
    ///
    /// For 4 s, the check listens on the port that the node would use, and probes the nodes that discovery finds. It
    /// does not join their cluster, and does not appear in their member lists. Those nodes report a wrong cluster key
    /// as they would for any process. If the node could not start, the network is not checked. A missing cluster name
    /// or key is only a note, because the program's code may still set it.
    ///
    /// [`Settings::doctor`] also checks `founding.min_nodes` and the data directory.
    ///
    /// # Panics
    ///
    /// Panics if called outside a tokio runtime with I/O and timers enabled.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Examples
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() {
    /// use unisono::{Config, doctor::Check};
    ///
    /// let config = Config { net: "203.0.113.0/24".to_owned(), ..Config::default() };
    /// assert_eq!(config.doctor().await[0].check, Check::Subnet);
    /// # }
    /// ```
    #[doc(alias = "preflight_check")]
    pub async fn doctor(&self) -> Vec<Finding> {
        let mut settings = Settings::from(self.clone());
        // A `Config` cannot hold this setting.
        settings.founding.min_nodes = 1;
        settings.doctor().await
    }

    async fn examine_network(&self) -> Vec<Finding> {
        let (driver, own, keys, ambiguity) = match self.start_probe_only_node(ProbePort::Configured).await {
            Ok(started) => started,
            Err(error) => return vec![start_error_to_doctor_finding(&error)],
        };
        let mut findings = match examine(&driver, own.broadcasts).await {
            Some(probe_report) => {
                let mut findings = doctor::diagnose_peers(&own, &probe_report);
                if findings.is_empty() && probe_report.paths.values().all(|seen| seen.replica.is_none()) {
                    let problem = "no other node was found within 4 s, so no network path was checked";
                    findings.push(Check::Incomplete.finding(Severity::Note, problem, "add a running node to `peers`"));
                }
                findings
            }
            _ => vec![Check::Incomplete.finding(
                Severity::Warning,
                "the doctor's network checks stopped before they had a result",
                "check the log for the cause",
            )],
        };
        findings.extend(doctor::diagnose_discovery(&driver.discovery_tasks().statuses(), 1));
        findings.extend(doctor::diagnose_encryption(&keys, &[]));
        findings.extend(ambiguity);
        findings
    }

    /// Tests broadcast discovery without joining a cluster, as [`discover`](Self::discover) tests the other strategies.
    ///
    /// The returned status lists the nodes of this cluster that answered a broadcast beacon. The test runs in rounds of
    /// 4 s, until a node answers or `span` has elapsed. If the only nodes found have different cluster keys, the status
    /// reports that as its error.
    ///
    /// # Errors
    ///
    /// Returns a [`StartError`] if a setting is invalid, or if the sockets cannot be bound.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn discover_by_broadcast(&self, span: Duration) -> Result<StrategyStatus, StartError> {
        let config = Self { broadcast: true, peers: Vec::new(), discovery: Vec::new(), ..self.clone() };
        let (driver, ..) = config.start_probe_only_node(ProbePort::Free).await?;
        let began = tokio::time::Instant::now();
        let (mut found, mut key_problem) = (Vec::new(), None);
        while let Some(probe_report) = examine(&driver, true).await {
            let answered = probe_report.paths.iter().filter(|(_, seen)| seen.replica.is_some() && !seen.is_alias);
            found.extend(answered.map(|(address, _)| *address));
            let is_about_keys = |event: &&Event| matches!(event, Event::NotAuthentic { .. } | Event::KeyRefused { .. });
            key_problem = probe_report.refusals.iter().find(is_about_keys).map(ToString::to_string);
            if !found.is_empty() || began.elapsed() >= span {
                break;
            }
        }
        let status = driver.discovery_tasks().statuses().pop().unwrap_or_default();
        let error = status.error.clone().or(key_problem.filter(|_| found.is_empty()));
        Ok(StrategyStatus { name: "broadcast".to_owned(), found, error, ..status })
    }

    async fn start_probe_only_node(
        &self,
        port: ProbePort,
    ) -> Result<(Driver, DoctorLocalNode, KeySet, Option<Finding>), StartError> {
        let settings = self.to_validated()?;
        let StartupRandomSeeds { replica, seed, hash_seed } = StartupRandomSeeds::new()?;
        let mut bind = settings.bind_config(self);
        if port == ProbePort::Free {
            bind.port = (self.port == 0).then_some(0);
            bind.advertise = bind.advertise.map(|(address, _)| (address, 0));
        }
        let bound = driver::bind_node_sockets(&bind).await?;
        let (strategies, address, clock) = (self.strategies()?, bound.advertised_address(), Clock::start());
        let own = DoctorLocalNode {
            cluster: self.name_or_unnamed().to_owned(),
            node: settings.node.clone().unwrap_or_else(|| default_node_name(address)),
            replica,
            address,
            keys: settings.keys.ids(),
            broadcasts: self.broadcast && self.port > 0,
            has_lookups: !strategies.is_empty(),
            scans_local_ports: strategies.iter().any(|strategy| strategy.name() == "local"),
        };
        let ambiguity = bound.ambiguous_address().map(doctor::ambiguous_address_finding);
        let plan = NodeStartupPlan::new(&self.clone().into(), &settings, RoleFactories::default());
        let store = Arc::new(Store::new(StoreConfig::new(replica, hash_seed)));
        let identity = Identity { address, node: own.node.clone(), replica, boot: clock.now().wall_ms, renewal: 0 };
        let driver = bound.start_driver(DriverConfig {
            engine: DoctorOnlyEngine::new(Engine::new(
                clock.now(),
                plan.engine_config(identity, seed),
                Arc::clone(&store),
            )),
            store,
            clock,
            cluster: plan.engine.cluster,
            keys: plan.handle.keys.subscribe(),
            strategies,
            replica,
            os_random: entropy::try_os_random,
            seed,
            broadcast: own.broadcasts,
            runner: plan.runner,
            stop_grace: plan.stop_grace,
            separate_runtime: None,
        });
        Ok((driver, own, settings.keys, ambiguity))
    }
}

impl Settings {
    /// Checks whether a node with these settings could start and reach the other nodes, like [`Config::doctor`].
    /// Returns the problems, most severe first.
    ///
    /// This method validates all settings, and also checks that the current user could create and write to the data
    /// directory. It neither creates nor reads that directory.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn doctor(&self) -> Vec<Finding> {
        let validated = match self.check().and_then(|()| self.config.to_validated()) {
            Ok(validated) => validated,
            Err(error) => return vec![start_error_to_doctor_finding(&error.into())],
        };
        let problems = find_startup_problems(self, &validated).await;
        let mut findings: Vec<_> = problems.iter().map(startup_problem_finding).collect();
        if problems.iter().all(StartupProblem::is_omission) {
            findings.extend(self.config.examine_network().await);
        }
        if let Some(path) = &self.storage.data_dir
            && let Err(why) = check_writable(path)
        {
            let problem = format!("the data directory {path:?} cannot be created or written: {why}");
            let remedy =
                "fix `storage.data_dir` or the directory's owner, and run the doctor as the same user as the node";
            findings.push(Check::DiskFails.finding(Severity::Error, problem, remedy));
        }
        doctor::sort_by_severity(findings)
    }
}

/// Creates and removes an entry in the nearest ancestor that exists. Permissions alone show no read-only mount.
fn check_writable(directory: &Path) -> io::Result<()> {
    let directory = std::path::absolute(directory)?;
    let is_missing = |path: &&Path| path.symlink_metadata().is_err_and(|why| why.kind() == io::ErrorKind::NotFound);
    let existing = directory.ancestors().find(|path| !is_missing(path)).unwrap_or(&directory);
    let probe = existing.join(format!(".unisono-doctor-{:x}", entropy::try_os_random().unwrap_or_default()));
    fs::create_dir(&probe)?;
    fs::remove_dir(&probe)
}

async fn examine(driver: &Driver, beacons: bool) -> Option<Box<ProbeReport>> {
    let commander = driver.command_sender();
    let asked = async { commander.request(|request| Command::Examine { request, beacons }).await.ok()?.next().await };
    let reply = send_doctor_beacons_during(&driver.discovery_tasks(), asked).await?;
    if let Reply::Examined(probe_report) = reply { Some(probe_report) } else { None }
}

fn startup_problem_finding(problem: &StartupProblem) -> Finding {
    let text = problem.to_string();
    match text.split_once("; ").filter(|_| problem.is_omission()) {
        Some((missing, remedy)) => {
            let problem = format!("{missing}. The node will not start, unless the program sets this in code");
            Check::Config.finding(Severity::Note, problem, remedy)
        }
        None => Check::Config.finding_from_error(Severity::Error, &text),
    }
}

fn start_error_to_doctor_finding(error: &StartError) -> Finding {
    let check = match error {
        StartError::Bind(BindError::NoInterface(why)) => return doctor::no_interface_finding(why),
        StartError::Bind(BindError::BindOutside { .. }) => Check::Subnet,
        StartError::Bind(_) if error.field() == "advertise" => Check::Advertise,
        StartError::Config(ConfigError::HostPort { .. }) => Check::PortUnknown,
        _ => Check::Config,
    };
    check.finding_from_error(Severity::Error, &error.to_string())
}
