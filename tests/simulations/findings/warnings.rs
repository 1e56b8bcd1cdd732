//! Provokes warnings on which `docs/operations.md` tells operators to alert.

use tracing::subscriber::NoSubscriber;
use unisono::Lww;
use unisono::entity::{EntityContext, EntitySpec};
use unisono::security::Key;
use unisono::testkit::Skew;

use super::conditions::{Cart, try_provoke};
use super::*;
use crate::support::scratch::ScratchDir;
use crate::web_nodes::join;
use crate::workloads::durable::impatient;
use crate::workloads::jobs::{Reminder, Wish, Work, reminder, reminder_spec};
use crate::workloads::saved::site::Site;

/// Each event, and a part of its line in the log.
const WARNINGS: &[(&str, &str)] = &[
    ("Down", "went down"),
    ("Unready", "accepts no roles for"),
    ("Unconfirmed", "may have missed a running cluster"),
    ("FoundedAfterEmptyLookup", "found no nodes"),
    ("CannotJoin", "cannot be joined"),
    ("Unanswered", "answers small datagrams only"),
    ("RestartWaits", "waits for the disks of gary"),
    ("DisksAwaited", "wait for the disks of gary"),
    ("MajorityLost", "no majority without gary"),
    ("EvictedStillCount", "evicted nodes still count"),
    ("VotersWithoutDisk", "members without a data directory count towards the majority"),
    ("TablesDiffer", "some rows have differed"),
    ("StorageFailed", "cannot write to its data directory"),
    ("HostDiskFails", "is failing or hanging"),
    ("RoleUnplaced", "cannot be placed"),
    ("RoleGap", "has been missing 1 instance"),
    ("RoleOverlap", "has run 2 instances at once"),
    ("RoleStopped", "stopped on this node"),
    ("RoleGaveUp", "gave up role"),
    ("RoleStartSlow", "has been starting on this node"),
    ("ServerDown", "has failed, and restarts"),
    ("EntityRetries", "will be retried"),
    ("EntityAborted", "type cart was aborted"),
    ("RoleSpecDiffers", "runs with a different spec"),
    ("RoleRemoved", "was removed at revision"),
    ("BalanceDiffers", "uses the balancing mode"),
    ("EntityShardsDiffer", "keeps its 4 shards"),
    ("SchemaDiffers", "neither node reads"),
    ("NoCommonProtocol", "speaks protocol"),
    ("MemberTooOld", "runs a release older than 0.2.0"),
    ("NameTaken", "the same name or address"),
    ("DirectoryCopied", "copies of the same data directory"),
    ("NotAuthentic", "which this node lacks"),
    ("KeyRefused", "uses no cluster key"),
    ("KeyFileIgnored", "keeps its current keys"),
    ("ClockAhead", "synchronize its host's clock"),
];

fn log_of(event: &str) -> String {
    let directory = ScratchDir::new("warnings");
    let file = Arc::new(std::fs::File::create(directory.join("log")).unwrap());
    // With only one subscriber, `tracing` would let a thread without any disable a line for all.
    let _second = tracing::Dispatch::new(NoSubscriber::new());
    let subscriber = tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(file).finish();
    tracing::subscriber::with_default(subscriber, || {
        if !TestCluster::run(1, |cluster| simulate(event, Site::new(cluster).with_majority())) {
            try_provoke(match event {
                "MajorityLost" => "Down",
                "TablesDiffer" => "table_difference_seconds",
                "StorageFailed" => "HostDiskFails",
                "RoleStopped" => "RoleGaveUp",
                other => other,
            })
            .expect("a simulated condition");
        }
    });
    std::fs::read_to_string(directory.join("log")).unwrap()
}

async fn hang_in_cleanup(context: EntityContext<u8>) -> unisono::role::RoleResult {
    let mut mailbox = context.mailbox::<Cart>();
    while mailbox.next().await.is_some() {}
    std::future::pending().await
}

/// Returns `false` if the scenario of a finding provokes this event.
async fn simulate(event: &str, mut site: Site) -> bool {
    if event == "DisksAwaited" {
        site.founding = impatient();
    }
    let cluster = &site.cluster;
    match event {
        "RestartWaits" | "DisksAwaited" => {
            site.open(&["larry", "gary"]).await;
            site.unplug(&["larry", "gary"]);
            site.start("larry").await;
        }
        "VotersWithoutDisk" => {
            let larry = site.start("larry").await;
            for (name, warnings) in [("w1", 0), ("w2", 1), ("w3", 1), ("w4", 1)] {
                join(&site, site.caller(name)).await;
                cluster.advance(7 * SECOND).await;
                assert_eq!(larry.story().to_string().matches("without a data directory count").count(), warnings);
            }
        }
        "DirectoryCopied" => {
            site.open(&["larry"]).await;
            cluster.disk("copy").put_back(&cluster.disk("larry").copy());
            let copy = site.host("copy").start().await.unwrap();
            assert_eq!(copy.wait_ended().await, Err(unisono::member::Ended::DirectoryCopied));
        }
        "EntityRetries" => {
            let larry = join(&site, site.caller("larry").saved_entity::<Reminder>(reminder_spec())).await;
            reminder(&larry, 1).call(Wish::Remind(Work::new(1).failing(4), SECOND)).await.unwrap();
        }
        "EntityAborted" => {
            let carts = EntitySpec::new("cart").shards(1).idle(SECOND);
            let larry = join(&site, site.caller("larry").entity_kind(carts, hang_in_cleanup)).await;
            larry.entity::<Cart>("cart", &1_u8).unwrap().call(()).await.unwrap_err();
        }
        "RoleSpecDiffers" => {
            for (name, count) in [("larry", 1), ("gary", 2)] {
                join(&site, with_gate_kind(site.caller(name)).role(RoleSpec::new("gate").count(count))).await;
            }
        }
        "ClockAhead" => {
            cluster.start_all(["larry", "gary"], plain).await.unwrap();
            cluster.settle().await.unwrap();
            // A node follows the time of its cluster, unless it starts without one.
            let _partition = cluster.partition(&[&["larry"], &["gary"]]);
            cluster.set_skew("gary", Skew::from_millis(60_000));
            let gary = cluster.restart("gary").await.unwrap();
            cluster.settle().await.unwrap();
            gary.table::<u8, Lww<u8>>("cars").unwrap().insert(&1, &1).unwrap();
        }
        "KeyRefused" => {
            let larry = join(&site, site.caller("larry").key(Key::generate().unwrap())).await;
            join(&site, site.caller("gary").peer(larry.address())).await;
        }
        _ => return false,
    }
    cluster.advance(20 * SECOND).await;
    true
}

#[test]
fn each_warning_reaches_the_log() {
    let logs = WARNINGS.iter().map(|(event, part)| (event, part, log_of(event)));
    let missing: Vec<_> = logs.filter(|(_, part, log)| !log.contains(**part)).collect();
    assert!(missing.is_empty(), "{missing:#?}");
}
