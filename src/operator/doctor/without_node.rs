//! The doctor before the start: it uses the sockets, keys and strategies of the node, and does not join.

use std::sync::Arc;

use crate::cluster::role::RoleFactories;
use crate::configuration::{Config, ConfigError};
use crate::driver::{self, BindError, Clock, Driver, DriverConfig};
use crate::engine::{Command, DoctorOnlyEngine, Engine, Reply};
use crate::membership::Identity;
use crate::operator::doctor;
use crate::operator::doctor::running_node::send_doctor_beacons_during;
use crate::operator::doctor::{Check, DoctorLocalNode, Finding, Severity};
use crate::seal::KeySet;
use crate::start::NodeStartupPlan;
use crate::start::StartError;
use crate::start::entropy;
use crate::start::entropy::StartupRandomSeeds;
use crate::start::host_name::default_node_name;
use crate::store::{Store, StoreConfig};

impl Config {
    /// Checks whether a node with these settings could start here and reach the others. Returns the problems, the most
    /// severe one first. See [`doctor`](crate::doctor).
    ///
    /// For 4 s, it listens at the port that the node would take, and probes the nodes that discovery finds. It does not
    /// join them, and they do not list it. They report a wrong key as they do for any process. If the node could not
    /// start, that is the only finding. Cancel safe.
    ///
    /// The data directory is not checked: only a running node does that.
    ///
    /// # Panics
    ///
    /// Outside of a tokio runtime with IO and timers.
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
        let (driver, own, keys, ambiguity) = match self.start_probe_only_node().await {
            Ok(started) => started,
            Err(error) => return vec![start_error_to_doctor_finding(&error)],
        };
        let (commander, finders, beacons) = (driver.command_sender(), driver.discovery_tasks(), own.broadcasts);
        let asked =
            async { commander.request(|request| Command::Examine { request, beacons }).await.ok()?.next().await };
        let mut findings = match send_doctor_beacons_during(&finders, asked).await {
            Some(Reply::Examined(examination)) => {
                let mut findings = doctor::diagnose_peers(&own, &examination);
                if findings.is_empty() && examination.paths.values().all(|seen| seen.replica.is_none()) {
                    let problem = "no other node was found within 4 s, so no path was checked";
                    findings.push(Check::Incomplete.finding(Severity::Note, problem, "name a running node in `peers`"));
                }
                findings
            }
            _ => vec![Check::Incomplete.finding(Severity::Warning, "the probes have ended early", "read the log")],
        };
        findings.extend(doctor::diagnose_discovery(&finders.statuses(), 1));
        findings.extend(doctor::diagnose_encryption(&keys, &[]));
        findings.extend(ambiguity);
        doctor::sort_by_severity(findings)
    }

    async fn start_probe_only_node(&self) -> Result<(Driver, DoctorLocalNode, KeySet, Option<Finding>), StartError> {
        let settings = self.to_validated()?;
        let StartupRandomSeeds { replica, seed, hash_seed } = StartupRandomSeeds::new()?;
        let bound = driver::bind_node_sockets(&settings.bind_config(self)).await?;
        let (strategies, address, clock) = (self.strategies()?, bound.advertised_address(), Clock::start());
        let own = DoctorLocalNode {
            cluster: self.cluster.clone(),
            node: settings.node.clone().unwrap_or_else(|| default_node_name(address)),
            replica,
            address,
            keys: settings.keys.ids(),
            broadcasts: self.broadcast && self.port > 0,
            has_lookups: !strategies.is_empty(),
            scans_local_ports: strategies.iter().any(|strategy| strategy.name() == "local"),
        };
        let ambiguity = bound.ambiguous_address().map(doctor::ambiguous_address_finding);
        let plan = NodeStartupPlan::new(self, &settings, RoleFactories::default());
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
            cluster: plan.cluster,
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

fn start_error_to_doctor_finding(error: &StartError) -> Finding {
    let check = match error {
        StartError::Bind(BindError::NoInterface(why)) => return doctor::no_interface_finding(why),
        StartError::Bind(BindError::BindOutside { .. }) => Check::Subnet,
        StartError::Bind(_) if error.field() == "advertise" => Check::Advertise,
        StartError::Config(ConfigError::HostPort { .. }) => Check::PortUnknown,
        _ => Check::Config,
    };
    check.finding_from_message(Severity::Error, &error.to_string())
}
