//! Pins what whole nodes send, do and publish in fixed seeds of each trial. A commit that only moves or renames code
//! keeps `trace_hashes.txt`. `.ci/trace-hashes` does the same for engines alone.
//!
//! A changed workload changes the hashes too, so it gets a commit of its own.

use std::panic::catch_unwind;

use unisono::internal::sabotage::{Rule, break_rules};
use unisono::internal::testkit::Rng;
use unisono::testkit::{Simulation, TestCluster};

use crate::node_trials::{self, Focus, Setup};
use crate::seeds::run_on_all_cores;
use crate::{deployments, old_clusters, sick_members, slow_roles};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/simulations/trace_hashes.txt");
const ACCEPT_COMMAND: &str = "UNISONO_ACCEPT=1 cargo test-long --test simulations trace_hashes::whole_nodes";
const SEEDS_PER_TRIAL: usize = 4;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Trial {
    Nodes(Focus),
    Transfers,
    WebNodes,
    OldClusters,
    SlowRoles,
    Deployments,
    SickMembers,
}

impl Trial {
    fn all() -> impl Iterator<Item = Self> {
        use Trial::*;
        Focus::all().map(Nodes).chain([Transfers, WebNodes, OldClusters, SlowRoles, Deployments, SickMembers])
    }

    fn seeds(self) -> impl Iterator<Item = u64> {
        let fits = move |seed: &u64| match self {
            Self::Nodes(focus) => Setup::draw(&mut Rng::new(*seed)).focus == focus,
            _ => true,
        };
        (0..).filter(fits).take(SEEDS_PER_TRIAL)
    }

    /// Runs a seed, and returns its line of [`FILE`].
    fn hashes(self, seed: u64) -> String {
        TestCluster::run(seed, async |mut cluster| {
            cluster.with_simulation(Simulation::hash_statuses);
            match self {
                Self::Nodes(_) => cluster = node_trials::run_on(cluster, Setup::draw).await,
                Self::Transfers => cluster = node_trials::run_on(cluster, Setup::draw_with_transfers).await,
                Self::WebNodes => cluster = node_trials::run_on(cluster, Setup::draw_with_web_nodes).await,
                Self::OldClusters => cluster = old_clusters::trial::run_on(cluster).await,
                Self::SlowRoles => slow_roles::trial::run_trial(&cluster).await,
                Self::Deployments => deployments::run_trial(&cluster).await,
                Self::SickMembers => sick_members::fail_over_beside_sick_member(&cluster).await,
            }
            let statuses = cluster.with_simulation(|simulation| simulation.status_hash()).unwrap();
            format!("{self:?}, seed {seed}: trace {:016x}, statuses {statuses:016x}", cluster.trace_hash())
        })
    }
}

#[test]
fn whole_nodes_do_what_they_did() {
    let runs: Vec<_> = Trial::all().flat_map(|trial| trial.seeds().map(move |seed| (trial, seed))).collect();
    let mut lines = run_on_all_cores(0..runs.len() as u64, |index| {
        let (trial, seed) = runs[usize::try_from(index).unwrap()];
        trial.hashes(seed)
    });
    lines.sort();
    if std::env::var("UNISONO_ACCEPT").is_ok_and(|accept| accept == "1") {
        std::fs::write(FILE, lines.join("\n") + "\n").unwrap();
    }
    let pinned = std::fs::read_to_string(FILE).unwrap();
    let changed: Vec<_> = lines.iter().filter(|line| !pinned.contains(*line)).collect();
    assert!(changed.is_empty(), "if these runs are meant to differ, run `{ACCEPT_COMMAND}`: {changed:#?}");
    assert_eq!(pinned.lines().count(), lines.len());
}

#[test]
fn a_broken_rule_of_disks_witnesses_or_jobs_changes_the_hashes() {
    let pinned = std::fs::read_to_string(FILE).unwrap();
    for (rule, focus) in [
        (Rule::TakeoverBeforeDisks, Focus::ColdStart),
        (Rule::AnswerBeforeCopy, Focus::Failover),
        (Rule::JobRunsBeforeSafe, Focus::Outbox),
    ] {
        let _broken = break_rules(&[rule]);
        let trial = Trial::Nodes(focus);
        // A trial that notices the rule by itself says nothing about the hashes.
        let mut lines = trial.seeds().filter_map(|seed| catch_unwind(|| trial.hashes(seed)).ok());
        assert!(lines.any(|line| !pinned.contains(&line)), "{rule:?}");
    }
}
