//! Checks the checkers: a test breaks every rule on purpose, and a check must report it.
//!
//! ```text
//!   Rule ──▶ a workload, with all nodes breaking it ──▶ the expected invariant fails
//!     └────▶ the same workload with nothing broken ───▶ no invariant fails
//! ```
//!
//! A workload is a random schedule, of the replicated map alone or of whole engines. Where schedules take long to find
//! the error, it is a scenario written for the rule. To run the schedules of the map with a broken rule:
//! `UNISONO_VARIANT=dot-gc cargo test-long --test simulations schedule::variants::by_hand`.
//!
//! `UNISONO_VARIANT=dot-gc cargo test-long --test simulations canaries::by_hand -- --nocapture` runs the canary of one
//! rule, and `canaries::random` with `UNISONO_VARIANT=copy-joins` its search. For a rule of whole nodes, `.ci/run` runs
//! its scenario, and `.ci/long` searches the random trials. A rule that only a scripted scenario is to check needs no
//! switch: write an ordinary test.

mod random;

use std::any::Any;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

use unisono::internal::sabotage::{Rule, break_rules};
use unisono::internal::testkit::{Plan, Trial};

use self::Workload::Nodes;
use crate::churn::handover_under_churn;
use crate::duplicate_replica_ids::forged_dots;
use crate::node_trials::Focus::{
    self, ColdStart, CopiedDisk, Entities, Failover, Growth, LongFreeze, MajorityColdStart, OldDisk, Outbox, Shutdown,
    Tables, Wake, WrongClocks,
};
use crate::node_trials::{leave_ledger, pause_ledger, restart_ledger, server_ledger};
use crate::old_clusters::{self, resets};
use crate::rules::{fault_free, placement, scenarios};
use crate::schedule;
use crate::workloads::durable;
use crate::workloads::jobs::rules as jobs;
use crate::workloads::joining::silent_contact_node;
use crate::workloads::roles::lower_revision_came_later;
use crate::workloads::saved::{addresses, finished_jobs, guarded_replies, rules as saved, starts};
use crate::workloads::{SECOND, returning_disks, wrong_clocks};

/// What runs while a rule is broken.
#[derive(Clone, Copy)]
enum Workload {
    /// The replicated map alone under hostile schedules, from this seed on.
    Map(u64),
    /// Whole engines in trials of this plan.
    Engines(Plan),
    /// Random trials that panic when they fail.
    Trials(fn(u64)),
    /// A scenario, run with several seeds.
    Scenario(fn(u64) -> Result<(), String>),
    /// The same. The random trials of whole nodes must find the rule too, which takes longer: see `random`.
    Nodes(Focus, fn(u64) -> Result<(), String>),
}

/// A rule and the workload that shows that it is broken.
///
/// `also_broken` has rules that would hide the error. `expected_message` is a part of the message of the invariant
/// that must fail.
struct Canary {
    rule: Rule,
    also_broken: &'static [Rule],
    workload: Workload,
    expected_message: &'static str,
}

const fn canary(rule: Rule, workload: Workload, expected_message: &'static str) -> Canary {
    Canary { rule, also_broken: &[], workload, expected_message }
}

/// The quorum that a restart needs would keep the random trials from most states in which this rule matters.
const fn behind_restart_quorum(rule: Rule, workload: Workload, expected_message: &'static str) -> Canary {
    Canary { rule, also_broken: &[Rule::RestartWithoutQuorum], workload, expected_message }
}

const DEPLOY: Workload = Workload::Engines(Plan::Deploy);
const SERVERS: Workload = Workload::Trials(server_ledger::run_trial);
const SHORT_CUTS: Workload = Workload::Trials(server_ledger::run_short_cut);
const OLD_CLUSTERS: Workload = Workload::Trials(old_clusters::trial::run_trial);

const CANARIES: &[Canary] = &[
    canary(Rule::ChunkContext, Workload::Map(0), "came back"),
    // Each of these two rules hides an error in the other.
    Canary { also_broken: &[Rule::BareSession], ..canary(Rule::CommitPastRefused, Workload::Map(0), "came back") },
    Canary { also_broken: &[Rule::CommitPastRefused], ..canary(Rule::BareSession, Workload::Map(0), "came back") },
    // A node that notices it takes a new id.
    Canary { also_broken: &[Rule::SharedIdKept], ..canary(Rule::ReuseId, Workload::Engines(Plan::Hurt), "heals") },
    canary(Rule::NoAudits, OLD_CLUSTERS, "Unsettled"),
    canary(Rule::AgesBeginAnew, OLD_CLUSTERS, "is not evicted"),
    canary(Rule::RemovalsNotNoted, OLD_CLUSTERS, "came back"),
    canary(Rule::RemovalsInferred, OLD_CLUSTERS, "a live row is deleted"),
    canary(Rule::InitialRowsWin, OLD_CLUSTERS, "table is reset"),
    canary(Rule::LateInitialRowsStay, OLD_CLUSTERS, "table is reset"),
    canary(Rule::ActorsReused, Workload::Trials(crate::crdt_values::run_trial), "differs from the model"),
    canary(Rule::ReusedDotsJudge, Workload::Scenario(resets::machine_is_reset), "live rows are deleted"),
    canary(Rule::SharedIdKept, Workload::Scenario(forged_dots), "for good"),
    // Each of these two rules saves the rows that an error in the other would lose.
    Canary { also_broken: &[Rule::LastHolderGoes], ..canary(Rule::HastyFounding, DEPLOY, "no node holds") },
    Canary { also_broken: &[Rule::HastyFounding], ..canary(Rule::LastHolderGoes, DEPLOY, "no node holds") },
    canary(Rule::OnlyOwnRowsHandedOver, Workload::Trials(leave_ledger::run_trial), "no result counts"),
    canary(Rule::RestartWithoutQuorum, Workload::Trials(restart_ledger::run_trial), "resume from old disks"),
    canary(Rule::FounderClockDecides, Workload::Trials(restart_ledger::run_trial), "the time is wrong"),
    canary(Rule::PausedServerGoesOn, Workload::Trials(pause_ledger::run_trial), "a passage is lost"),
    canary(Rule::PausedSingletonStays, Workload::Trials(pause_ledger::run_trial), "a passage is lost"),
    canary(Rule::ServerRepliesBeforeCopy, SERVERS, "a call is lost"),
    canary(Rule::ServerRepliesBeforeDisk, SERVERS, "a call is lost"),
    canary(
        Rule::ServerAsksWithoutToken,
        Workload::Scenario(server_ledger::cut_heals_just_after_the_takeover),
        "a call is lost",
    ),
    canary(Rule::CallerLacksRows, SERVERS, "lacks its write"),
    canary(Rule::StaleServerGoesOn, SERVERS, "a call is lost"),
    // The second rule keeps most of the same calls from the server.
    Canary { also_broken: &[Rule::LateCallsRun], ..canary(Rule::CutOffServerGoesOn, SHORT_CUTS, "a call is lost") },
    canary(Rule::LateCallsRun, SHORT_CUTS, "a call is lost"),
    canary(Rule::CallersChangeSides, SERVERS, "a call is lost"),
    canary(Rule::UncalibratedClock, DEPLOY, "know the same and hold"),
    canary(Rule::CounterRepeats, Workload::Engines(Plan::Lossy), "with a counter that it had used"),
    canary(Rule::RemovedKeyStays, Workload::Engines(Plan::Lossy), "under a key that it does not hold"),
    canary(Rule::UnsealedReply, Workload::Engines(Plan::Lossy), "that was not sealed"),
    canary(Rule::NoShedding, Workload::Scenario(crate::shedding::overloaded_role), "the goodput is"),
    canary(Rule::AgeGc, Workload::Map(0), "came back"),
    canary(Rule::DotGc, Workload::Map(200), "bucket repair was needed"),
    canary(Rule::StaleReports, Workload::Map(2_000), "came back"),
    canary(Rule::UnlockedPromise, Workload::Map(0), "came back"),
    canary(Rule::ArrivalWins, Workload::Map(0), ""),
    canary(Rule::DiskRowsReturn, Nodes(OldDisk, durable::old_disk_joins), "came back"),
    canary(Rule::DiskRemovalsLost, Nodes(OldDisk, durable::old_disk_founds), "came back"),
    canary(Rule::KnownDiskIgnored, Nodes(OldDisk, durable::all_stop_while_islands_merge), "came back"),
    canary(Rule::DiskRemovalsFirst, Nodes(OldDisk, durable::old_disk_hides_a_value), "came back"),
    canary(Rule::DiskKeepsReplacedShares, Nodes(OldDisk, durable::only_a_disk_has_a_removed_share), "came back"),
    canary(Rule::ForgottenWithRows, Nodes(OldDisk, durable::disk_brings_a_row_of_a_marked_author), "is lost"),
    canary(Rule::DurableRowsReturn, Nodes(OldDisk, durable::disks_meet_as_islands), "came back"),
    canary(Rule::ForgottenIsUnknown, Nodes(OldDisk, durable::author_is_forgotten), "came back"),
    canary(Rule::MemoryTablesJudged, Nodes(OldDisk, durable::island_has_lost_its_memory), "is lost"),
    canary(Rule::RestlessRepair, Workload::Engines(Plan::Hurt), "still repairs at rest"),
    canary(Rule::StampsStayAhead, Nodes(WrongClocks, wrong_clocks::one_boot_nine_days_ahead), "the earlier write wins"),
    canary(Rule::BootClockDecides, Nodes(WrongClocks, wrong_clocks::device_without_a_battery), "the ttl is wrong"),
    canary(Rule::TimeNeverCorrected, Nodes(WrongClocks, wrong_clocks::founder_is_an_hour_off), "the time is wrong"),
    canary(Rule::TimerStaysAhead, Nodes(WrongClocks, wrong_clocks::founder_is_an_hour_off), "the timer is silent"),
    canary(Rule::OutageCountsAsRunning, Nodes(OldDisk, returning_disks::all_are_off_for_a_month), "is lost"),
    canary(Rule::ForgottenExpires, Nodes(OldDisk, returning_disks::stale_disk_founds_alone), "row came back"),
    canary(Rule::StaleDiskFolds, Nodes(OldDisk, returning_disks::stale_disk_founds_alone), "counter came back"),
    canary(
        Rule::ReadyBeforeDisksMerge,
        Nodes(Tables, returning_disks::disks_start_with_min_nodes),
        "without all disks",
    ),
    canary(
        Rule::AnyDiskMayHaveLost,
        Nodes(OldDisk, returning_disks::unrelated_disk_joins_before_an_old_one),
        "the row came back",
    ),
    canary(Rule::StaleDiskMerges, Nodes(OldDisk, returning_disks::stale_disk_joins), "the stale disk is merged"),
    canary(Rule::CopyJoins, Nodes(CopiedDisk, returning_disks::copy_starts_beside_its_original), "the copy joins"),
    canary(Rule::OwnStampRemoval, Workload::Map(0), "must be"),
    canary(Rule::OwnStampPut, Workload::Engines(Plan::Skewed), "and knew"),
    canary(Rule::WallClockOnly, Workload::Map(0), "does not come after"),
    canary(Rule::HearsayTaken, Workload::Scenario(scenarios::partition_heals_without_false_downs), "was found Down"),
    canary(Rule::ForgetDown, Workload::Engines(Plan::Hurt), "heals"),
    canary(Rule::OneSponsorAtATime, Workload::Scenario(silent_contact_node), "made a cluster of its own"),
    canary(Rule::NamesOfTheDead, Workload::Engines(Plan::Hurt), "no other node has its name"),
    canary(
        Rule::SelfAgreement,
        Workload::Scenario(fault_free::join_while_one_is_cut_off),
        "agrees on a fingerprint that",
    ),
    canary(Rule::AllRolesWait, Workload::Scenario(handover_under_churn), "held up"),
    canary(Rule::NoRoomMade, Workload::Trials(crate::anti_affinity::check_history), "fit as"),
    canary(Rule::EventsBeforeStatus, Workload::Scenario(crate::event_order::read_status_at_events), "are stale"),
    canary(Rule::ForeignEvictionsAdopted, Workload::Scenario(crate::long_partitions::heal_on_slow_links), "runs twice"),
    canary(Rule::AnswerBeforeCopy, Nodes(Entities, saved::host_dies_before_its_row_has_left), "is lost"),
    canary(Rule::WitnessNeverRefuses, Nodes(Entities, saved::host_is_frozen), "is lost"),
    canary(Rule::GuardedReplyBeforeCopy, Nodes(Failover, guarded_replies::reply_arrives_without_its_row), "is lost"),
    canary(
        Rule::GuardedReplyBeforeDisk,
        Workload::Scenario(guarded_replies::power_fails_between_the_row_and_the_commit),
        "is lost",
    ),
    // These two show after a split, where the random trials allow a conflict.
    canary(
        Rule::ReplacedHostGuardsReply,
        Workload::Scenario(guarded_replies::only_the_host_knows_of_its_successor),
        "is lost",
    ),
    canary(
        Rule::CallerIgnoresToken,
        Workload::Scenario(guarded_replies::only_the_caller_knows_of_the_successor),
        "is lost",
    ),
    canary(Rule::TakeoverWithoutFetch, Nodes(Failover, saved::successor_lacks_the_last_row), "is lost"),
    canary(Rule::EarlierPullCounts, Nodes(Failover, saved::successor_lacks_the_last_row), "is lost"),
    canary(Rule::OwnSavesNotCopied, Nodes(Failover, saved::host_dies_after_a_read_in_its_next_term), "is lost"),
    canary(Rule::TakeoverWithoutCopy, Nodes(Failover, saved::successor_dies_after_a_read), "is lost"),
    canary(Rule::ReportBeforePromise, Nodes(Failover, saved::witness_misses_the_token), "is lost"),
    canary(Rule::SaveReplacesUnread, Nodes(Entities, saved::host_is_frozen_within_a_call), "is lost"),
    canary(Rule::LaterVersionWins, Nodes(Entities, saved::caller_of_the_frozen_host_gives_up), "is lost"),
    canary(Rule::RepeatedCallRunsAgain, Nodes(Entities, saved::host_dies_before_its_answer_has_left), "counts twice"),
    canary(Rule::NewWitnessConfirms, Nodes(Wake, saved::joiner_joins_the_replaced_host), "is lost"),
    canary(Rule::LowerTokensDropped, Nodes(Entities, saved::both_sides_answer), "is lost"),
    behind_restart_quorum(Rule::TakeoverBeforeDisks, Nodes(ColdStart, saved::oldest_disk_starts_first), "is lost"),
    behind_restart_quorum(Rule::ListsNotFetched, Nodes(ColdStart, starts::second_disk_names_a_third), "is lost"),
    behind_restart_quorum(
        Rule::MajorityBoundUsedUp,
        Nodes(MajorityColdStart, starts::last_disk_follows_the_majority),
        "is lost",
    ),
    canary(Rule::NewcomerSavesUnlisted, Nodes(Growth, starts::power_fails_just_after_a_join), "is lost"),
    behind_restart_quorum(Rule::WaitingNodeUnlists, Nodes(ColdStart, starts::waiting_nodes_restart), "is lost"),
    behind_restart_quorum(
        Rule::MajorityIgnoresDisks,
        Nodes(MajorityColdStart, starts::one_disk_returns_behind_a_cut),
        "the minority runs",
    ),
    behind_restart_quorum(
        Rule::MissingDisksNotCounted,
        Nodes(MajorityColdStart, starts::majority_saves_and_splits),
        "is lost",
    ),
    behind_restart_quorum(
        Rule::LeftDiskVotes,
        Nodes(MajorityColdStart, starts::two_leave_together_and_return_first),
        "is lost",
    ),
    behind_restart_quorum(Rule::EmptyDiskVotes, Nodes(MajorityColdStart, starts::old_disk_meets_empty_ones), "is lost"),
    canary(Rule::FreshVersionWins, Nodes(Entities, starts::joiner_is_behind_a_firewall), "is lost"),
    canary(Rule::SurvivorIsFresh, Nodes(Failover, starts::two_of_three_fail_before_the_first_save), "is lost"),
    // As with versions that release 0.1.2 stored, whose survivors did not mark them.
    Canary {
        also_broken: &[Rule::SurvivorIsFresh],
        ..canary(
            Rule::RuledOutVersionRanks,
            Nodes(Entities, starts::founder_is_frozen_before_the_first_save),
            "is lost",
        )
    },
    behind_restart_quorum(
        Rule::TakeoverBeforeIslandsCompared,
        Nodes(ColdStart, finished_jobs::old_disk_waits_behind_a_cut),
        "twice",
    ),
    behind_restart_quorum(
        Rule::TakeoverBeforePastContext,
        Nodes(Shutdown, finished_jobs::old_disk_follows_the_last_one),
        "twice",
    ),
    canary(Rule::OldGrantCounts, Nodes(LongFreeze, jobs::job_is_cancelled_while_its_host_is_evicted), "cancellation"),
    canary(Rule::StoredAddressesTriedOnce, Nodes(ColdStart, addresses::switch_is_up_after_the_hosts), "stay apart"),
    canary(Rule::AddressesStoredLate, Nodes(Growth, addresses::cluster_stops_just_after_a_join), "stay apart"),
    canary(
        Rule::ReplacedHostRunsAlarm,
        Nodes(LongFreeze, jobs::alarm_is_cleared_while_its_host_is_frozen),
        "after its cancellation",
    ),
    canary(Rule::FailedAlarmDropped, Nodes(Entities, jobs::alarm_fails_once), "is lost"),
    canary(
        Rule::JobRunsBeforeSafe,
        Nodes(Entities, jobs::job_is_cancelled_while_its_host_is_frozen),
        "after its cancellation",
    ),
    canary(Rule::RunningJobNotDue, Nodes(Entities, jobs::host_dies_while_a_job_runs), "is lost"),
    canary(Rule::SecondWorkerAccepted, Nodes(Entities, jobs::two_workers_ask_for_one_job), "runs twice"),
    canary(
        Rule::OutboxEntryNotRecognized,
        Nodes(Outbox, jobs::host_dies_before_it_hears_of_its_delivery),
        "runs twice",
    ),
    canary(
        Rule::NewShardForgetsCalls,
        Nodes(ColdStart, |seed| jobs::all_stop_while_a_job_is_delivered(seed, 30 * SECOND)),
        "runs twice",
    ),
    canary(Rule::TokenNotAbove, Workload::Engines(Plan::Hurt), "was started with"),
    canary(Rule::SurvivorNotRaised, Workload::Engines(Plan::Hurt), "has ended"),
    canary(Rule::UnsortedOrphans, Workload::Engines(Plan::Hurt), "equal fingerprints mean equal assignments"),
    canary(Rule::LowerRevisionStands, Workload::Scenario(lower_revision_came_later), "stands at"),
    canary(Rule::NeverStopExtra, Workload::Engines(Plan::Hurt), "in the converged component"),
    canary(Rule::NoStickiness, Workload::Scenario(placement::one_node_dies), "though only"),
    canary(Rule::NoBound, Workload::Scenario(placement::nodes_join_sequentially), "is its share"),
    canary(Rule::NoPolicy, Workload::Engines(Plan::Hurt), "in the converged component"),
    canary(Rule::NoConstraints, Workload::Engines(Plan::Lossy), "against its constraints"),
];

/// Runs one seed with these rules broken.
fn run(workload: Workload, seed: u64, broken: &[Rule]) -> Result<(), String> {
    let _guard = break_rules(broken);
    let engines = |plan| {
        let nodes = 3 + usize::try_from(seed % 4).unwrap();
        let outcome = Trial::new(seed).nodes(nodes).plan(plan).run();
        outcome.map(drop).map_err(|violation| violation.to_string())
    };
    let outcome = catch_unwind(AssertUnwindSafe(|| match workload {
        Workload::Map(first) => schedule::variants::run(first + seed).map(drop),
        Workload::Engines(plan) => engines(plan),
        Workload::Trials(trial) => {
            trial(seed);
            Ok(())
        }
        Workload::Scenario(scenario) | Nodes(_, scenario) => scenario(seed),
    }));
    outcome.unwrap_or_else(|panic| Err(describe_panic(&*panic)))
}

fn describe_panic(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or(panic.downcast_ref::<&str>().copied()).unwrap_or_default().to_owned()
}

/// Within how many random trials or schedules a check must report a broken rule.
const MAX_RANDOM_SEEDS: u64 = 1_000;

/// The same for a scenario, which is made for its rule.
const MAX_SCENARIO_SEEDS: u64 = 50;

fn assert_caught(canary: &Canary) {
    let began = Instant::now();
    let broken = [&[canary.rule], canary.also_broken].concat();
    let is_scenario = matches!(canary.workload, Workload::Scenario(_) | Nodes(..));
    let max_seeds = if is_scenario { MAX_SCENARIO_SEEDS } else { MAX_RANDOM_SEEDS };
    let mut seed = 0;
    let why = loop {
        match run(canary.workload, seed, &broken) {
            Err(why) if why.contains(canary.expected_message) => break why,
            other => assert!(seed < max_seeds, "{broken:?} was not caught in {seed} seeds, the last: {other:?}"),
        }
        seed += 1;
    };
    let why: String = why.lines().next().unwrap_or_default().chars().take(120).collect();
    println!("{:<24} seed {seed:>3} {:>7.2?} {why}", canary.rule.name(), began.elapsed());
    // For the schedules, other tests show that the rules hold.
    if is_scenario {
        assert_eq!(run(canary.workload, seed, &[]), Ok(()), "nothing was broken");
    }
}

/// Runs the canaries of every n-th rule. Several tests share them, to use several processors.
fn run_every_nth(nth: usize, from: usize) {
    CANARIES.iter().skip(from).step_by(nth).for_each(assert_caught);
}

#[test]
fn each_broken_rule_is_caught_1() {
    run_every_nth(2, 0);
}

#[test]
fn each_broken_rule_is_caught_2() {
    run_every_nth(2, 1);
}

/// Some rules need no scenario: random trials find that they are broken.
#[test]
fn random_trials_detect_lost_and_resurrected_rows() {
    for rule in [Rule::ChunkContext, Rule::AgeGc] {
        let _guard = break_rules(&[rule]);
        let began = Instant::now();
        let caught = (0..).find_map(|seed| {
            assert!(seed < MAX_RANDOM_SEEDS, "{rule:?} was not caught in {seed} seeds");
            Trial::new(seed).run().err()
        });
        println!("{:<24} {:>7.2?} {}", rule.name(), began.elapsed(), caught.unwrap());
    }
}

/// A rule that [`RULES_BY_INVARIANT`] names needs no canary of its own.
#[test]
fn every_rule_has_its_canary() {
    for rule in Rule::ALL {
        let canaries = CANARIES.iter().filter(|canary| canary.rule == *rule).count();
        let fails_an_invariant = RULES_BY_INVARIANT.iter().any(|(_, broken, _)| broken.contains(rule));
        assert!(canaries == 1 || (canaries == 0 && fails_an_invariant), "{rule:?} has {canaries} canaries");
    }
}

/// For each invariant of the trials, rules that make it fail when it is the only one. An invariant that never failed
/// proves nothing.
const RULES_BY_INVARIANT: &[(&str, &[Rule], Plan)] = &[
    ("memory, queues and packets stay within their bounds", &[Rule::RestlessRepair], Plan::Hurt),
    ("dots are unique, stamps rise and stay near true time", &[Rule::WallClockOnly], Plan::Skewed),
    ("keys keep forged, replayed and plain datagrams out", &[Rule::CounterRepeats], Plan::Lossy),
    ("a write outranks what its author knew", &[Rule::OwnStampPut], Plan::Skewed),
    ("a write that is known is held, outranked or removed", &[Rule::ReuseId, Rule::SharedIdKept], Plan::Hurt),
    ("safe operations lose no row", &[Rule::HastyFounding, Rule::LastHolderGoes], Plan::Deploy),
    ("equal contexts mean equal rows", &[Rule::AgeGc], Plan::Skewed),
    ("what was removed stays away", &[Rule::AgeGc], Plan::Hurt),
    ("members that can reach each other do not take each other for dead", &[Rule::HearsayTaken], Plan::Hurt),
    ("agreed is only what every member of the view reports", &[Rule::SelfAgreement], Plan::Hurt),
    (
        "a live process keeps its name, and is told of others only that have it and live",
        &[Rule::NamesOfTheDead],
        Plan::Hurt,
    ),
    ("no node makes a cluster of its own beside one that it can join", &[Rule::OneSponsorAtATime], Plan::Hurt),
    ("a start has a token above all that its node saw", &[Rule::TokenNotAbove], Plan::Hurt),
    ("a running instance has a higher token than all ended ones", &[Rule::SurvivorNotRaised], Plan::Hurt),
    ("a spec in force is not replaced by one of lower rank", &[Rule::LowerRevisionStands], Plan::Hurt),
    ("a converged component runs every role as often as asked for", &[Rule::NeverStopExtra], Plan::Hurt),
    ("the bounds on doubled roles hold under churn", &[Rule::AllRolesWait], Plan::Hurt),
    ("a role that needs a majority runs on one side at most", &[Rule::NoPolicy], Plan::Hurt),
    ("roles run only where their constraints let them", &[Rule::NoConstraints], Plan::Lossy),
    ("no node hosts more than its share, unless no other node can", &[Rule::NoBound], Plan::Lossy),
    ("calm brings evenness", &[Rule::NoBound], Plan::Hurt),
    ("the loss of one member moves only what ran there", &[Rule::NoStickiness], Plan::Lossy),
    ("nothing moves without a cause", &[Rule::NoStickiness], Plan::Lossy),
    ("equal fingerprints mean equal assignments", &[Rule::UnsortedOrphans], Plan::Hurt),
    ("at rest views, fingerprints and rows are equal", &[Rule::BlindDigest, Rule::ArrivalWins], Plan::Hurt),
    (
        "the final value is the winner over every write that survived",
        &[Rule::ArrivalWins, Rule::BlindDigest],
        Plan::Hurt,
    ),
    ("merging is idempotent, commutative and associative", &[Rule::ArrivalWins], Plan::Hurt),
];

#[test]
fn each_invariant_can_fail() {
    for name in Trial::invariants() {
        let judge = RULES_BY_INVARIANT.iter().find(|(judge, ..)| *judge == name);
        let (_, broken, plan) = judge.unwrap_or_else(|| panic!("nothing shows that {name:?} can fail"));
        let _guard = break_rules(broken);
        let began = Instant::now();
        let mut seed = 0;
        loop {
            let nodes = 3 + usize::try_from(seed % 4).unwrap();
            match Trial::new(seed).nodes(nodes).plan(*plan).judge(name).run() {
                Err(violation) if violation.invariant == name => {
                    println!("{name:<64} {:<20} seed {seed:>3} {:>7.2?}", broken[0].name(), began.elapsed());
                    break;
                }
                other => {
                    let may_go_on = seed < MAX_RANDOM_SEEDS;
                    assert!(may_go_on, "{broken:?} did not fail {name:?} in {seed} seeds, the last: {other:?}");
                }
            }
            seed += 1;
        }
    }
}

/// Runs the canary of the rule in the environment: `UNISONO_VARIANT=dot-gc`.
#[test]
fn by_hand() {
    let named = crate::workloads::broken_rules();
    CANARIES.iter().filter(|canary| named.contains(&canary.rule)).for_each(assert_caught);
}

/// Prints which invariants fail for which broken rule. It runs `UNISONO_SEEDS` seeds of each plan for the rules in
/// `UNISONO_VARIANT`, or for all rules without that variable.
#[test]
fn matrix_by_hand() {
    let Some(seeds) = std::env::var("UNISONO_SEEDS").ok().and_then(|text| text.parse::<u64>().ok()) else { return };
    let named = crate::workloads::broken_rules();
    for rule in Rule::ALL.iter().filter(|rule| named.is_empty() || named.contains(rule)) {
        let _guard = break_rules(&[*rule]);
        let mut found = BTreeMap::new();
        for plan in Plan::all() {
            for seed in 0..seeds {
                let nodes = 3 + usize::try_from(seed % 4).unwrap();
                let trial = Trial::new(seed).nodes(nodes).plan(plan);
                let outcome = catch_unwind(AssertUnwindSafe(|| trial.run().map(drop)));
                let name = match outcome {
                    Ok(Ok(())) => continue,
                    Ok(Err(violation)) => violation.invariant,
                    Err(_) => "(panic)".to_owned(),
                };
                let (count, first) = found.entry((name, plan.name())).or_insert((0, seed));
                *count += 1;
                *first = seed.min(*first);
            }
        }
        println!("{}", rule.name());
        for ((invariant, plan), (count, first)) in found {
            println!("    {count:>4} {plan:<8} first {first:>3} {invariant}");
        }
    }
}
