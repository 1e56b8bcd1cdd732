//! Trials of a failover beside a sick member. Each seed runs twice: with the sickness, and without.
//!
//! The others reach each other within 0.6 ms. A thin link has a hundred times that, or 200 ms with the preset `wan`,
//! and a hundredth of 100 Mbit/s.

use std::time::Duration;

use tokio::time::Instant;
use unisono::config::Preset;
use unisono::internal::testkit::Rng;
use unisono::role::Balance;
use unisono::testkit::TestCluster;
use unisono::{Builder, RoleSpec};

use crate::seeds::{Seeds, run_all};
use crate::workloads::saved::{Ledger, Order, ledger, spec};
use crate::workloads::sickness::{ThinLink, write_burst};
use crate::workloads::{LONG, MS, SECOND, idle};

/// How many round trips of the slow member a role and an entity may be late.
const ROUND_TRIPS_ALLOWED: [u32; 2] = [8, 14];
/// What a hung member may cost. Two runs of a seed differ by the phases of their timers.
const TOLERANCE: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug)]
enum Sickness {
    /// The member is 20 s behind this writer.
    ThinLink { writer: &'static str },
    /// The member could host the roles, and has hung for this long.
    Hang(Duration),
}

#[derive(Clone, Copy, Debug)]
struct Case {
    preset: Preset,
    round_trip: Duration,
    sickness: Sickness,
    has_bystander: bool,
    has_disks: bool,
    leaves: bool,
    /// From the burst to the end of the host.
    pause: Duration,
}

impl Case {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let (preset, round_trip) = *rng.pick(&[(Preset::Lan, 60 * MS), (Preset::Wan, 200 * MS)]);
        let sickness = *rng.pick(&[
            Sickness::ThinLink { writer: "host" },
            Sickness::ThinLink { writer: "host" },
            Sickness::ThinLink { writer: "next" },
            Sickness::Hang(6 * SECOND),
            Sickness::Hang(31 * SECOND),
        ]);
        // If the slow member is the only witness, each save waits until it has the earlier writes of the saver.
        let has_bystander = matches!(sickness, Sickness::ThinLink { writer: "next" }) || rng.percent(30);
        let pause = *rng.pick(&[20 * MS, 300 * MS, 2 * SECOND]);
        Self { preset, round_trip, sickness, has_bystander, has_disks: rng.percent(30), leaves: rng.percent(50), pause }
    }

    fn member(self, builder: Builder) -> Builder {
        let builder = builder.preset(self.preset).balance(Balance::Off);
        if self.has_disks { builder.data_dir("/data") } else { builder }
    }

    fn candidate(self, builder: Builder) -> Builder {
        self.member(builder).role_kind("gate", idle).role(RoleSpec::new("gate")).saved_entity::<Ledger>(spec())
    }

    /// Returns how long after the end of the host the role runs again, and the entity answers.
    async fn fail_over(self, cluster: &TestCluster, is_sick: bool) -> [Duration; 2] {
        let host = cluster.start("host", move |it| self.candidate(it)).await.unwrap();
        // The others have not been asked as witnesses when the host ends.
        ledger(&host, 7).call_within(Order::Deposit(1), LONG).await.unwrap();
        cluster.settle().await.unwrap();
        let next = cluster.start("next", move |it| self.candidate(it)).await.unwrap();
        let could_host = is_sick && matches!(self.sickness, Sickness::Hang(_));
        cluster.start("sick", move |it| if could_host { self.candidate(it) } else { self.member(it) }).await.unwrap();
        if self.has_bystander {
            cluster.start("bystander", move |it| self.member(it)).await.unwrap();
        }
        cluster.settle().await.unwrap();
        let link = ThinLink { bytes_per_second: 125_000, round_trip: self.round_trip };
        let mut guards = Vec::new();
        match self.sickness {
            Sickness::ThinLink { writer } => {
                guards.extend(is_sick.then(|| link.attach(cluster, "sick")));
                write_burst(&cluster.node(writer), 2_400_000);
                cluster.advance(self.pause).await;
            }
            Sickness::Hang(span) => {
                if is_sick {
                    cluster.hang("sick");
                }
                cluster.advance(span).await;
            }
        }

        let ended = Instant::now();
        if self.leaves {
            tokio::spawn(async move { host.leave().await });
        } else {
            cluster.crash("host");
        }
        let runs_here = |status: &unisono::Status, role: &str| {
            status.role(role).is_some_and(|role| role.running().any(|host| host.replica == status.replica))
        };
        next.wait_until(|status| runs_here(status, "gate"), LONG).await.unwrap();
        let role_took = ended.elapsed();
        next.wait_until(|status| runs_here(status, "entity:ledger/0"), LONG).await.unwrap();
        assert_eq!(ledger(&next, 7).call_within(Order::Read, LONG).await.unwrap(), [1]);
        let story = next.story().to_string();
        assert!(!story.contains("sick went down") && !story.contains("may be missing"), "{story}");
        if crate::seeds::is_single_seed() {
            println!("{story}");
        }
        [role_took, ended.elapsed()]
    }
}

/// The half of a trial that has a sick member.
pub(crate) async fn fail_over_beside_sick_member(cluster: &TestCluster) {
    Case::new(cluster.seed()).fail_over(cluster, true).await;
}

/// Returns by how many round trips the role and the entity were late.
fn run_trial(seed: u64) -> [f64; 2] {
    let case = Case::new(seed);
    let usual = TestCluster::run(seed, async |cluster| case.fail_over(&cluster, false).await);
    let took = TestCluster::run(seed, async |cluster| case.fail_over(&cluster, true).await);
    let cost = if matches!(case.sickness, Sickness::Hang(_)) { Duration::ZERO } else { case.round_trip };
    println!("{seed} {case:?}: {took:?} in place of {usual:?}");
    [0, 1].map(|at| {
        let late = took[at].saturating_sub(usual[at]);
        assert!(late <= cost * ROUND_TRIPS_ALLOWED[at] + TOLERANCE, "{case:?}: {took:?} in place of {usual:?}");
        late.div_duration_f64(case.round_trip)
    })
}

#[test]
fn a_sick_member_costs_a_failover_a_few_of_its_round_trips() {
    let costs = run_all(Seeds { quick: 24, long: 2_000 }, run_trial);
    let [role, entity] = [0, 1].map(|at| costs.iter().map(|cost| cost[at]).fold(0.0, f64::max));
    println!("a role was late by at most {role:.1} round trips, and an entity by {entity:.1}");
}
