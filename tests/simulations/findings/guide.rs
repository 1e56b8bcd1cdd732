//! Walks the conditions that the page on troubleshooting lists as findings of the doctor.

use super::conditions::try_provoke;
use super::*;

const GUIDE: &str = include_str!("../../../src/facade/troubleshooting.rs");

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
    let mut provoked = 0;
    for (conditions, checks) in &rows {
        let is_listed = |check: Check| checks.contains(&&*check.to_string());
        // A condition without an event or a metric has the name of its check.
        let conditions = if conditions.is_empty() { checks } else { conditions };
        for condition in conditions {
            // The others need real time, a real interface or a larger set-up, and are tested beside their subjects.
            let Some([during, after]) = try_provoke(condition) else { continue };
            provoked += 1;
            if !during.iter().any(|it| is_listed(it.check) && !it.remedy.is_empty()) || !after.is_empty() {
                wrong.push(format!("{condition}: while it lasts {during:#?}, and after it {after:#?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(provoked >= 25, "only {provoked} conditions of the guide were recognized");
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
        "JobInterrupted",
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
