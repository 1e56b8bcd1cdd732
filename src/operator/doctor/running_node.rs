//! The doctor of a running node: collects what the node observes.

use std::time::Duration;

use crate::cluster::handle::{Cluster, OperateError, PROBE_REPLY_TIMEOUT};
use crate::cluster::table::split_table_name_and_crdt_suffix;
use crate::driver::DiscoveryTasks;
use crate::engine::{Command, Event, Reply};
use crate::operator::doctor;
use crate::operator::doctor::{Check, DoctorLocalNode, Finding, Severity};
use crate::patterns::server::{DownServer, DownServers};
use crate::patterns::timer::OpenTimers;
use crate::roles::OwnedPlacementInput;
use crate::util::sync::IgnorePoison as _;

/// # Diagnosing problems
impl Cluster {
    /// Diagnoses this node, its network paths to other nodes, the members and the roles. Returns the ongoing problems,
    /// most severe first. See [`doctor`](crate::doctor).
    ///
    /// The call takes half a second if all network probes succeed, and at most 5 s. The node does not have to be ready.
    /// Concurrent calls share their probes. Each check reports one finding for all shards of an entity type.
    ///
    /// One call examines at most 32 members, and 64 addresses in total.
    ///
    /// # Errors
    ///
    /// Returns [`OperateError::Gone`] if this node has stopped. If the node stopped because another process has its
    /// name, that is reported as a finding instead.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// use unisono::doctor::Severity;
    ///
    /// let findings = cluster.doctor().await?;
    /// assert!(findings.iter().all(|finding| finding.severity < Severity::Error), "{findings:?}");
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias = "diagnose")]
    pub async fn doctor(&self) -> Result<Vec<Finding>, OperateError> {
        let examined = tokio::time::timeout(PROBE_REPLY_TIMEOUT, async {
            Some((self.diagnose_network().await?, self.problems_of_engine().await?))
        });
        let examined = async { tokio::join!(examined, self.diagnose_table_types(), self.placement_input_if_needed()) };
        #[cfg(feature = "clouds")]
        let (examined, provider) = tokio::join!(examined, self.diagnose_cloud_metadata());
        #[cfg(not(feature = "clouds"))]
        let (examined, provider) = (examined.await, None);
        let (examined, table_types, placement) = examined;
        let taken =
            self.status().name_taken_by.map(|other| doctor::duplicate_name_finding(self.node(), self.address(), other));
        let (mut findings, problems) = match examined {
            Ok(Some(found)) => found,
            Ok(None) => {
                return taken
                    .map(|taken| vec![taken])
                    .ok_or_else(|| OperateError::Gone(self.node.context.node_end_reason()));
            }
            Err(_) => {
                let problem = "this node has not completed the doctor's network checks within 5 s";
                let finding = Check::Incomplete.finding(Severity::Warning, problem, "check the CPU load of this host");
                (vec![finding], Vec::new())
            }
        };
        findings.extend([taken, provider].into_iter().flatten());
        findings.extend(doctor::diagnose_discovery(&self.discovery(), 3));
        if let Some(Err(why)) = self.node.nets.get().map(|nets| crate::discovery::own_address(nets, None)) {
            findings.push(doctor::no_interface_finding(&why));
        }
        let ambiguity = self.node.ambiguous_address.get().and_then(crate::discovery::AmbiguousAddress::if_lasting);
        findings.extend(ambiguity.as_ref().map(doctor::ambiguous_address_finding));
        findings.extend(self.diagnose_storage());
        findings.extend(table_types);
        findings.extend(doctor::diagnose_memory(self).await);
        findings.extend(self.diagnose_state(problems, placement.as_ref(), &findings));
        Ok(doctor::sort_by_severity(findings))
    }

    /// The findings about the state of a simulated node. Sends nothing to other nodes.
    #[cfg(feature = "testkit")]
    pub(crate) async fn diagnose_without_probes(&self) -> Vec<Finding> {
        let problems = tokio::time::timeout(PROBE_REPLY_TIMEOUT, self.problems_of_engine()).await;
        let mut findings = self.diagnose_table_types().await;
        findings.extend(self.diagnose_storage());
        findings.extend(self.diagnose_state(problems.ok().flatten().unwrap_or_default(), None, &[]));
        findings
    }

    /// `None` if the node is gone.
    async fn problems_of_engine(&self) -> Option<Vec<Event>> {
        let answer = |reply| if let Reply::Problems(problems) = reply { Some(problems) } else { None };
        self.query_engine(Duration::MAX, |request| Command::Problems { request }, answer).await.ok()
    }

    async fn placement_input_if_needed(&self) -> Option<OwnedPlacementInput> {
        let asked = super::placement::needs_placement_input(&self.status()).then(|| self.placement_input())?;
        tokio::time::timeout(PROBE_REPLY_TIMEOUT, asked).await.ok()?.ok()
    }

    /// What this node knows without probes.
    fn diagnose_state(
        &self,
        mut problems: Vec<Event>,
        placement: Option<&OwnedPlacementInput>,
        probed: &[Finding],
    ) -> Vec<Finding> {
        let (node, status, now) = (&self.node, self.status(), self.node.cluster_time());
        problems.extend(node.event_log.problems());
        problems.extend(DownServers::of(node).all().iter().map(DownServer::event));
        let mut findings = doctor::diagnose_members(&status, &problems, probed);
        let (input, timeline) = (placement.map(OwnedPlacementInput::as_input), node.context.store.timeline());
        findings.extend(doctor::diagnose_roles(&status, input.as_ref(), &problems, now, &timeline));
        findings.extend(problems.iter().filter_map(doctor::problem_finding));
        for (timer, owed) in OpenTimers::of(node).owed.lock().ignore_poison().iter() {
            findings.extend(doctor::overdue_timer_finding(timer, *owed, now));
        }
        for presence in self.open_presences() {
            findings.extend(doctor::presence_full_finding(presence.name(), presence.bytes_and_quota()));
        }
        findings.extend(doctor::diagnose_entities(self));
        findings.extend(doctor::diagnose_overload(self));
        findings.extend(doctor::diagnose_message_types(self));
        findings
    }

    async fn diagnose_table_types(&self) -> Vec<Finding> {
        let tables = &self.node.context.tables;
        let changes = tables.type_changes();
        let mut hidden = tables.hidden_rows();
        hidden.retain(|rows| changes.iter().all(|change| change.table != rows.table));
        let mut findings: Vec<_> = changes.into_iter().map(doctor::type_change_finding).collect();
        findings.extend(tables.type_mismatches().iter().map(doctor::type_mismatch_finding));
        findings.extend(hidden.into_iter().map(doctor::hidden_rows_finding));
        for sample in tables.decode_stored_rows().await {
            findings.extend(doctor::undecodable_rows_finding(&sample));
        }
        findings
    }

    fn diagnose_storage(&self) -> Vec<Finding> {
        if let Some(storage) = self.storage() {
            return doctor::diagnose_disk(&storage);
        }
        let status = self.status();
        if status.members.iter().any(|member| member.replica == status.replica && member.non_voting) {
            return Vec::new();
        }
        let store = &self.node.context.store;
        let durable = [store, store.unsent()].into_iter().flat_map(|store| {
            let tables = store.all_tables().into_iter().filter(|table| !table.name().is_shape_table());
            let names = tables.map(|table| split_table_name_and_crdt_suffix(table.name().as_str()).0.to_owned());
            names.filter(|name| store.is_durable(name))
        });
        doctor::no_data_dir_finding(&durable.collect()).into_iter().collect()
    }

    /// Probes the peers, and turns the observations into findings. `None` if the node is gone.
    async fn diagnose_network(&self) -> Option<Vec<Finding>> {
        let strategies = self.discovery();
        let beacons = strategies.iter().any(doctor::is_broadcast_strategy);
        let answer = |reply| if let Reply::Examined(probe_report) = reply { Some(probe_report) } else { None };
        let asked = self.query_engine(Duration::MAX, |request| Command::Examine { request, beacons }, answer);
        let probe_report = send_doctor_beacons_during(&self.node.discovery_tasks, asked).await.ok()?;
        let members = self.keyring().members().await.ok()?;
        let keys = self.node.keys.borrow().clone();
        let own = DoctorLocalNode {
            cluster: keys.cluster_name().to_owned(),
            node: self.node().clone(),
            replica: self.replica(),
            address: self.address(),
            keys: keys.ids(),
            broadcasts: beacons,
            has_lookups: !strategies.iter().all(doctor::is_broadcast_strategy),
            scans_local_ports: strategies.iter().any(|strategy| strategy.name == "local"),
        };
        Some([doctor::diagnose_peers(&own, &probe_report), doctor::diagnose_encryption(&keys, &members)].concat())
    }

    #[cfg(feature = "clouds")]
    async fn diagnose_cloud_metadata(&self) -> Option<Finding> {
        let problem = "the AWS metadata service returns no IMDSv2 token, so preemption notices are missed";
        let remedy = "set the hop limit to 2: aws ec2 modify-instance-metadata-options --instance-id ID \
                      --http-put-response-hop-limit 2";
        let is_lost = self.node.preemption.get()?.is_imds_token_blocked().await;
        is_lost.then(|| Check::HopLimit.finding(Severity::Warning, problem, remedy))
    }
}

/// Sends beacons of the doctor while a probe report is awaited.
pub(super) async fn send_doctor_beacons_during<T>(
    finders: &DiscoveryTasks,
    probe_report: impl Future<Output = T>,
) -> T {
    let mut probe_report = std::pin::pin!(probe_report);
    loop {
        finders.send_doctor_beacon();
        if let Ok(result) = tokio::time::timeout(Duration::from_millis(200), &mut probe_report).await {
            return result;
        }
    }
}
