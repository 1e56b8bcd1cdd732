//! The origins of saves whose host is cut off: before the save is confirmed, or earlier.

use serde::{Deserialize, Serialize};
use unisono::config::TimingConfig;
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::role::RoleError;
use unisono::testkit::{NetworkRule, Partition, RuleGuard, TestCluster};
use unisono::{Builder, Cluster};

use crate::workloads::saved::{self, FIRST_MERGING_KEY, Ledger, Order, ledger};
use crate::workloads::{LONG, SECOND};

/// Loses all that is sent to `a`.
fn deafen_a(cluster: &TestCluster) -> [RuleGuard; 2] {
    [NetworkRule::no_datagrams(), NetworkRule::no_streams()]
        .map(|rule| cluster.network().add(rule.to(&[cluster.index("a")])))
}

/// The successor gets the first version of a save, and rules it out. The former host then writes it again, alone.
#[test]
fn a_save_that_is_written_again_for_other_members_is_no_unchanged_version() {
    TestCluster::run(1, |cluster| async move {
        cluster.start("witness", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        // The first host keeps the shard, and is the last to take the others for Down.
        for (name, suspicion) in [("a", Some(8 * SECOND)), ("b", None)] {
            let timing = TimingConfig { suspicion, ..TimingConfig::default() };
            let set_up = move |builder: Builder| builder.timing(timing).saved_entity::<Ledger>(saved::spec());
            cluster.start(name, set_up).await.unwrap();
            cluster.settle().await.unwrap();
        }
        let [former, other] = ["a", "b"].map(|name| ledger(&cluster.node(name), FIRST_MERGING_KEY));
        other.call(Order::Deposit(0)).await.unwrap();
        assert_eq!(cluster.running("entity:ledger/0"), [cluster.node("a").node().clone()]);

        let deaf = deafen_a(&cluster);
        cluster.advance(4 * SECOND).await;
        other.call(Order::Deposit(1)).await.unwrap();
        let rewritten = tokio::spawn(async move { former.call_within(Order::Deposit(2), LONG).await });
        cluster.advance(SECOND).await;
        other.call(Order::Deposit(3)).await.unwrap();
        assert_eq!(rewritten.await.unwrap().unwrap(), [0, 2]);

        drop(deaf);
        cluster.advance(LONG).await;
        assert_eq!(saved::read(&cluster.node("b"), FIRST_MERGING_KEY).await, [0, 1, 2, 3]);
    });
}

#[derive(Clone, Copy, Default, Debug, PartialEq, Serialize, Deserialize)]
struct Reminder {
    edits: u32,
    rings: u32,
    repeats: bool,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
enum ReminderCall {
    Edit,
    EditAndSet,
    Set,
    Repeat,
    Clear,
    Read,
}

impl SavedEntity for Reminder {
    type Key = u32;
    type Call = ReminderCall;
    type Reply = Self;

    async fn call(&mut self, call: ReminderCall, context: &mut SavedContext<Self>) -> Result<Self, RoleError> {
        self.edits += u32::from(matches!(call, ReminderCall::Edit | ReminderCall::EditAndSet));
        self.repeats |= matches!(call, ReminderCall::Repeat);
        match call {
            ReminderCall::EditAndSet | ReminderCall::Set | ReminderCall::Repeat => context.set_alarm(60 * SECOND),
            ReminderCall::Clear => context.clear_alarm(),
            ReminderCall::Edit | ReminderCall::Read => {}
        }
        Ok(*self)
    }

    async fn alarm(&mut self, context: &mut SavedContext<Self>) -> Result<(), RoleError> {
        self.rings += 1;
        if self.repeats {
            context.set_alarm(60 * SECOND);
        }
        Ok(())
    }
}

async fn remind(node: Cluster, call: ReminderCall) -> Reminder {
    node.saved_entity::<Reminder>("reminder", &0).unwrap().call_within(call, LONG).await.unwrap()
}

/// Starts `a`, `b` and `c` in turn, and edits the reminder on its host `a`.
async fn start_reminders(cluster: &TestCluster) {
    for name in ["a", "b", "c"] {
        let spec = || EntitySpec::new("reminder").shards(1);
        let set_up = move |builder: Builder| builder.name("test").data_dir("/data").saved_entity::<Reminder>(spec());
        cluster.start(name, set_up).await.unwrap();
        cluster.settle().await.unwrap();
    }
    remind(cluster.node("b"), ReminderCall::Edit).await;
    assert_eq!(cluster.running("entity:reminder/0"), [cluster.node("a").node().clone()]);
}

/// The host `a` saves this call, and is cut off when the others have the version. It then writes it again, and answers.
async fn cut_off_during(cluster: &TestCluster, call: ReminderCall) -> Partition {
    start_reminders(cluster).await;
    let _deaf = deafen_a(cluster);
    let rewritten = tokio::spawn(remind(cluster.node("a"), call));
    cluster.advance(SECOND / 10).await;
    let partition = cluster.partition(&[&["a"], &["b", "c"]]);
    rewritten.await.unwrap();
    cluster.advance(10 * SECOND).await;
    partition
}

/// The state some minutes later, and the number of conflicts.
async fn outcome(cluster: &TestCluster) -> (Reminder, usize) {
    cluster.advance(180 * SECOND).await;
    let b = cluster.node("b");
    (remind(b.clone(), ReminderCall::Read).await, b.kept_versions::<Reminder>("reminder").unwrap().len())
}

#[test]
fn an_alarm_stays_cleared_if_the_save_that_set_it_is_written_again() {
    TestCluster::run(1, async |cluster| {
        let partition = cut_off_during(&cluster, ReminderCall::EditAndSet).await;
        assert_eq!(remind(cluster.node("b"), ReminderCall::Clear).await.edits, 2);
        partition.heal();
        assert_eq!(outcome(&cluster).await, (Reminder { edits: 2, rings: 0, repeats: false }, 0));
    });
}

#[test]
fn an_alarm_fires_once_if_the_save_that_set_it_is_written_again() {
    TestCluster::run(1, async |cluster| {
        let partition = cut_off_during(&cluster, ReminderCall::Set).await;
        cluster.unplug("a");
        assert_eq!(outcome(&cluster).await.0.rings, 1);
        partition.heal();
        cluster.restart("a").await.unwrap();
        assert_eq!(outcome(&cluster).await, (Reminder { edits: 1, rings: 1, repeats: false }, 0));
    });
}

#[test]
fn a_save_that_is_written_again_yields_to_its_heir() {
    TestCluster::run(1, async |cluster| {
        let partition = cut_off_during(&cluster, ReminderCall::Edit).await;
        assert_eq!(remind(cluster.node("b"), ReminderCall::Edit).await.edits, 3);
        partition.heal();
        assert_eq!(outcome(&cluster).await, (Reminder { edits: 3, rings: 0, repeats: false }, 0));
    });
}

/// The founder has begun its term alone, so its versions are fresh.
#[test]
fn a_founder_that_is_alone_again_takes_the_alarm_of_the_other_side() {
    TestCluster::run(1, async |cluster| {
        start_reminders(&cluster).await;
        remind(cluster.node("b"), ReminderCall::Set).await;
        let partition = cluster.partition(&[&["a"], &["b", "c"]]);
        cluster.advance(10 * SECOND).await;
        remind(cluster.node("a"), ReminderCall::Edit).await;
        remind(cluster.node("b"), ReminderCall::Clear).await;
        partition.heal();
        assert_eq!(outcome(&cluster).await, (Reminder { edits: 2, rings: 0, repeats: false }, 0));
    });
}

#[test]
fn a_cleared_alarm_stays_cleared_although_it_has_recurred_on_the_other_side() {
    for clearing in ["a", "b"] {
        TestCluster::run(1, async |cluster| {
            start_reminders(&cluster).await;
            remind(cluster.node("b"), ReminderCall::Repeat).await;
            let partition = cluster.partition(&[&["a"], &["b", "c"]]);
            cluster.advance(10 * SECOND).await;
            remind(cluster.node(clearing), ReminderCall::Clear).await;
            cluster.advance(60 * SECOND).await;
            partition.heal();
            assert_eq!(outcome(&cluster).await, (Reminder { edits: 1, rings: 1, repeats: true }, 0), "{clearing}");
        });
    }
}
