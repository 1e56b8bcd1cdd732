//! Tests of one supervisor, with the claims of other nodes.

mod handover;
mod task_lifecycle;
mod tokens;

use std::collections::BTreeSet;

use bytes::Bytes;

use super::super::{
    Candidate, Claim, ClaimState, ClaimWithHolder, IssuedFencingTokens, PlacementInput, Restarts, RoleSpec,
    assign_roles,
};
use std::collections::BTreeMap;

use super::*;
use crate::id::NodeId;
use crate::roles::{AffectedRoles, Balance};

const ME: ReplicaId = ReplicaId(1);
const OTHER: ReplicaId = ReplicaId(2);

/// One supervisor, and all claims that it sees.
struct SupervisorHarness {
    supervisor: RoleSupervisor,
    ms: u64,
    stamp: u64,
    view: Vec<ReplicaId>,
    specs: Vec<RoleSpec>,
    claims: BTreeMap<(String, ReplicaId), Claim>,
    issued_tokens: IssuedFencingTokens,
    /// The replicas that cannot build any role.
    ineligible: Vec<ReplicaId>,
}

impl SupervisorHarness {
    fn new(view: &[ReplicaId], specs: &[RoleSpec]) -> Self {
        let supervisor = RoleSupervisor::new(ME, 0);
        Self {
            supervisor,
            ms: 0,
            stamp: 100,
            view: view.to_vec(),
            specs: specs.to_vec(),
            claims: BTreeMap::new(),
            issued_tokens: IssuedFencingTokens::default(),
            ineligible: Vec::new(),
        }
    }

    fn now(&self) -> Now {
        Now { instant: Instant::from_nanos(self.ms * 1_000_000), wall_ms: 1_000_000 + self.ms }
    }

    fn set_claim(&mut self, role: &str, owner: ReplicaId, stamp: u64, state: ClaimState) {
        let started = InstanceId { stamp: Stamp(stamp), replica: owner };
        let token = FencingToken { stamp: Stamp(stamp), replica: owner };
        self.issued_tokens.set_or_remove_token(role, token, Some(started));
        self.claims.insert((role.to_owned(), owner), Claim { started, token, state, pinned: false, handed: None });
    }

    /// Decides, and returns the outputs as text: `claim r Running`, `start r`, `stop r`, `claim r none`.
    fn reconcile(&mut self, permit: AllowedRoleActions) -> Vec<String> {
        let candidates: Vec<_> = (self.view.iter())
            .map(|replica| Candidate {
                node: NodeId::new(format!("node-{}", replica.0)).unwrap(),
                replica: *replica,
                kinds: if self.ineligible.contains(replica) { [].into() } else { ["r".to_owned()].into() },
                labels: BTreeMap::new(),
                load: 0,
                is_voter: true,
                is_cordoned: false,
            })
            .collect();
        let seen = self.claims.iter().filter(|((_, owner), _)| self.view.contains(owner));
        let holdings: Vec<_> = seen
            .map(|((role, holder), claim)| ClaimWithHolder {
                role: role.clone(),
                holder: *holder,
                claim: claim.clone(),
            })
            .collect();
        let input = PlacementInput {
            candidates: &candidates,
            roles: &self.specs,
            holdings: &holdings,
            roster: 0,
            balance: Balance::Sticky,
            calm: true,
            makes_room: true,
        };
        let (now, stamp) = (self.now(), &mut self.stamp);
        let mut draw = || {
            *stamp += 1;
            Stamp(*stamp)
        };
        let placement_input = SupervisorInput {
            permit,
            placement: &input,
            affected: &AffectedRoles::All,
            outside: &BTreeSet::new(),
            assignment: &assign_roles(&input),
            issued_tokens: &self.issued_tokens,
        };
        self.supervisor.reconcile(now, &placement_input, &mut draw);
        self.drain_outputs()
    }

    fn fire_deadline(&mut self) -> Vec<String> {
        let (now, stamp) = (self.now(), &mut self.stamp);
        let mut draw = || {
            *stamp += 1;
            Stamp(*stamp)
        };
        self.supervisor.on_deadline(now, &mut draw);
        self.drain_outputs()
    }

    fn drain_outputs(&mut self) -> Vec<String> {
        let mut told = Vec::new();
        while let Some(output) = self.supervisor.poll_output() {
            told.push(match output {
                SupervisorOutput::Claim { role, claim: Some(claim) } => {
                    let text = format!("claim {role} {:?}", claim.state);
                    self.claims.insert((role, ME), claim);
                    text
                }
                SupervisorOutput::Claim { role, claim: None } => {
                    self.claims.remove(&(role.clone(), ME)).expect("a claim to remove");
                    format!("claim {role} none")
                }
                SupervisorOutput::PublishToken { role, token, started } => {
                    assert_eq!(self.instance_id(&role), started, "claimed first");
                    self.issued_tokens.set_or_remove_token(&role, token, Some(started));
                    continue;
                }
                SupervisorOutput::RaiseToken { role, started, token } => {
                    assert_eq!((self.instance_id(&role), self.token(&role)), (started, token), "claimed first");
                    format!("raise {role}")
                }
                SupervisorOutput::Start(RoleStart { spec, started, token, handed }) => {
                    let claimed = (self.instance_id(&spec.name), self.token(&spec.name));
                    assert_eq!(claimed, (started, token), "claimed first");
                    let with = handed.map(|handed| format!(" with {} bytes", handed.len())).unwrap_or_default();
                    format!("start {} {}{with}", spec.name, spec.arguments)
                }
                SupervisorOutput::Stop { role, .. } => format!("stop {role}"),
            });
        }
        told
    }

    fn instance_id(&self, role: &str) -> InstanceId {
        self.claims[&(role.to_owned(), ME)].started
    }

    fn token(&self, role: &str) -> FencingToken {
        self.claims[&(role.to_owned(), ME)].token
    }

    fn report_running(&mut self, role: &str) -> Vec<String> {
        let event = RoleReport::Running { role: role.into(), started: self.instance_id(role) };
        self.report(&event)
    }

    fn report_stopped(&mut self, role: &str) -> Vec<String> {
        let event = RoleReport::stopped(role.into(), self.instance_id(role));
        self.report(&event)
    }

    fn report_failed(&mut self, role: &str, why: &str) -> Vec<String> {
        let event = RoleReport::Failed { role: role.into(), started: self.instance_id(role), why: why.into() };
        self.report(&event)
    }

    fn report(&mut self, event: &RoleReport) -> Vec<String> {
        let without_free_host = PlacementInput {
            candidates: &[],
            roles: &[],
            holdings: &[],
            roster: 0,
            balance: Balance::Sticky,
            calm: true,
            makes_room: true,
        };
        self.supervisor.on_task_report(self.now(), event, &without_free_host);
        self.drain_outputs()
    }

    /// A supervisor that is the only member and runs `r`.
    fn with_running_role() -> Self {
        Self::with_running_spec(RoleSpec::new("r"))
    }

    fn with_running_spec(spec: RoleSpec) -> Self {
        let mut bench = Self::new(&[ME], &[spec]);
        assert_eq!(bench.reconcile(AllowedRoleActions::Start), ["claim r Starting", "start r "]);
        assert_eq!(bench.report_running("r"), ["claim r Running"]);
        bench
    }

    /// A supervisor that was asked to hand `r` over to the other node.
    fn with_draining_role() -> Self {
        let mut bench = Self::with_running_role();
        bench.view.push(OTHER);
        bench.ineligible.push(ME);
        assert!(bench.reconcile(AllowedRoleActions::Start).is_empty(), "agreement is not enough to move");
        assert_eq!(bench.reconcile(AllowedRoleActions::Move), ["claim r Draining { to: Some(r2) }", "stop r"]);
        bench
    }
}
