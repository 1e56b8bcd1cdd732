//! Walks the conditions that the page on troubleshooting lists as findings of the doctor.

use super::conditions::provoke;
use super::*;

const GUIDE: &str = include_str!("../../../src/facade/troubleshooting.rs");

/// The conditions that need real time, the feature `storage` or a real interface, and the test that provokes each.
const PROVOKED_ELSEWHERE: [(&str, Check, &str); 24] = [
    ("role_zones", Check::RoleZones, include_str!("../../all/anti_affinity.rs")),
    ("LoopbackOnly", Check::Subnet, include_str!("../../hosts/misconfiguration.rs")),
    ("RolesUndeclared", Check::RoleUndeclared, include_str!("../deployments.rs")),
    ("MajorityLost", Check::MajorityLost, include_str!("../web_nodes.rs")),
    ("DiskReplaced", Check::DiskReplaced, include_str!("../web_nodes.rs")),
    ("VotersWithoutDisk", Check::UnwantedVoters, include_str!("../web_nodes.rs")),
    ("NonVotersVote", Check::UnwantedVoters, include_str!("../web_nodes.rs")),
    ("jobs_suspect", Check::JobsSuspect, include_str!("../../all/jobs/deaths.rs")),
    ("no_worker", Check::NoWorker, include_str!("../../all/jobs/choice_of_worker.rs")),
    ("mailbox_overload", Check::MailboxOverload, include_str!("../shedding/mod.rs")),
    ("DisksAwaited", Check::DisksAwaited, include_str!("../../all/starts/waits.rs")),
    ("memory_limit", Check::MemoryLimit, include_str!("../../hosts/memory.rs")),
    ("NotUnderstood", Check::UndecodableMessages, include_str!("../../all/versions/mod.rs")),
    ("EntityStartSlow", Check::EntitiesHang, include_str!("../../all/entities/isolation.rs")),
    ("EntityRetries", Check::EntitiesRetry, include_str!("../../all/entities/alarms.rs")),
    ("JobFailed", Check::JobsFailed, include_str!("../../all/jobs/lifecycle.rs")),
    ("EntityConflicts", Check::KeptVersions, include_str!("../../all/entities/saved_faults.rs")),
    ("clock_offset_seconds", Check::ClusterTime, include_str!("../../workloads/wrong_clocks.rs")),
    ("Stalled", Check::Stalled, include_str!("../../realtime/stalled/mod.rs")),
    ("StorageFailed", Check::DiskFails, include_str!("../../all/durable/bad_disks.rs")),
    ("DataSetAside", Check::DataSetAside, include_str!("../../operations/storage.rs")),
    ("StoredTypesDiffer", Check::StoredTypesDiffer, include_str!("../../all/durable/changed_types.rs")),
    ("Table::skipped", Check::UndecodableRows, include_str!("../../all/durable/changed_types.rs")),
    ("AddressLost", Check::Subnet, include_str!("../../hosts/addresses.rs")),
];

/// The rows of all tables with this header: the names in the first column, and those in the last.
fn rows_under(header: &str) -> Vec<(Vec<&str>, Vec<&str>)> {
    let names = |cell: &'static str| cell.split('`').skip(1).step_by(2).collect();
    let tables = GUIDE.split(header).skip(1);
    let rows = tables.flat_map(|table| table.lines().skip(2).map_while(|line| line.strip_prefix("//! |")));
    let rows = rows.map(|row| row.trim_end_matches('|'));
    rows.map(|row| (names(row.split('|').next().unwrap()), names(row.rsplit('|').next().unwrap()))).collect()
}

#[test]
fn each_lasting_condition_of_the_guide_is_a_finding_until_it_ends() {
    let (rows, mut wrong) = (rows_under("| Problem | Remedy | Check |"), Vec::new());
    assert!(rows.len() > 35);
    for (conditions, checks) in &rows {
        let is_listed = |check: Check| checks.contains(&&*check.to_string());
        // A condition without an event or a metric has the name of its check.
        let conditions = if conditions.is_empty() { checks } else { conditions };
        for condition in conditions {
            if let Some((_, check, test)) = PROVOKED_ELSEWHERE.iter().find(|(name, ..)| name == condition) {
                assert!(is_listed(*check) && test.contains(&format!("Check::{check:?}")), "{condition}");
                continue;
            }
            let [during, after] = provoke(condition);
            if !during.iter().any(|it| is_listed(it.check) && !it.remedy.is_empty()) || !after.is_empty() {
                wrong.push(format!("{condition}: while it lasts {during:#?}, and after it {after:#?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn only_events_that_are_over_when_they_are_reported_have_no_finding() {
    let past: Vec<_> = rows_under("| What happened | Remedy |").into_iter().flat_map(|(events, _)| events).collect();
    let expected = [
        "RowsLost",
        "HandoverIncomplete",
        "RoleAborted",
        "EntityAborted",
        "RoleCleanupFailed",
        "HandoverTimedOut",
        "JobsMayRepeat",
        "CastsDropped",
        "ReplicaChanged",
        "Rekeyed",
        "RoleStopped",
        "TimeCorrected",
        "TimerRewound",
        "DirectoryCopied",
        "FoundedWithoutCarrier",
        "DisksGivenUp",
        "DiskListLags",
    ];
    assert_eq!(past, expected);
}

#[test]
fn the_shards_of_an_entity_type_make_one_finding() {
    TestCluster::run(1, |cluster| async move {
        let carts = unisono::entity::EntitySpec::new("cart").shards(256).only_on("disk", "ssd");
        let larry = cluster.start("larry", conditions::with_entities(carts)).await.unwrap();
        let findings = findings_after(5, &larry).await;
        assert_eq!(findings.len(), 1, "{findings:#?}");
        assert!(findings[0].problem.starts_with("entity type cart, in 256 of its shards"), "{findings:#?}");
        assert!(findings[0].remedy.ends_with("disk=ssd"), "{findings:#?}");
    });
}

#[test]
fn a_member_that_is_down_is_found_until_it_is_evicted() {
    TestCluster::run(1, |cluster| async move {
        let [larry, ..] = cluster.start_all(["larry", "gary", "harry"], plain).await.unwrap();
        cluster.settle().await.unwrap();
        cluster.pause("gary");
        for seconds in [30, 1_800] {
            let findings = findings_after(seconds, &larry).await;
            let is_about_gary = |it: &&Finding| it.check == Check::Unreachable && it.problem.contains("gary");
            assert_eq!(findings.iter().filter(is_about_gary).count(), 1, "{findings:#?}");
        }
    });
}
