//! Rows past their end that the node has not removed, and nodes that disagree about a TTL.

use unisono::error::WriteError;
use unisono::testkit::{Skew, TestCluster};
use unisono::{Counter, Lww, TableConfig};

use crate::workloads::SECOND;
use crate::workloads::tables::nodes;

fn expiring() -> TableConfig {
    TableConfig::new("sessions").ttl(10 * SECOND)
}

#[cfg(feature = "slow-tests")]
#[test]
fn no_read_of_a_frozen_or_stopped_node_sees_an_expired_row() {
    for has_left in [false, true] {
        TestCluster::run(1, async |cluster| {
            let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
            let sessions = larry.table::<u8, Lww<u8>>(expiring()).unwrap();
            let requests = larry.table::<u8, Counter>("requests").unwrap();
            let ordered = sessions.ordered();
            let by_user = sessions.index(|_, user| *user);
            sessions.insert(&1, &7).unwrap();
            sessions.insert_for(&2, &8, 3_600 * SECOND).unwrap();
            requests.add_for(&1, 5, 10 * SECOND).unwrap();
            cluster.settle().await.unwrap();
            if has_left {
                drop(larry.leave().await);
            } else {
                cluster.freeze("larry");
            }
            cluster.advance(600 * SECOND).await;

            assert_eq!((sessions.get(&1), sessions.try_get(&1), sessions.snapshot().get(&1)), (None, Ok(None), None));
            assert!(
                !sessions.contains_key(&1) && sessions.expires_at(&1).is_none() && sessions.watch_key(&1).0.is_none()
            );
            for rows in [sessions.iter(), ordered.iter(), by_user.range(..), sessions.watch_with_rows().0] {
                assert_eq!(rows.collect::<Vec<_>>(), [(2, 8)]);
            }
            assert_eq!(by_user.keys(), [8]);
            assert!(requests.get(&1).is_none() && !requests.contains_key(&1) && requests.iter().count() == 0);
            if !has_left {
                assert_eq!((sessions.update(&1, |session| session), requests.remove(&1)), (Ok(None), Ok(None)));
                assert_eq!(sessions.remove(&1), Ok(None));
                cluster.resume("larry");
                cluster.advance(5 * SECOND).await;
                assert_eq!(gary.table::<u8, Lww<u8>>(expiring()).unwrap().get(&1), None);
            }
        });
    }
}

#[test]
fn an_update_of_an_expired_row_makes_a_new_one() {
    TestCluster::run(1, async |cluster| {
        let [larry] = nodes(&cluster, ["larry"]).await;
        let visits = larry.table::<u8, Lww<u8>>("visits").unwrap();
        visits.insert_for(&1, &7, SECOND).unwrap();
        cluster.pause("larry");
        cluster.advance(2 * SECOND).await;
        visits.update(&1, |count| Some(count.unwrap_or(0) + 1)).unwrap();
        assert_eq!((visits.get(&1), visits.expires_at(&1)), (Some(1), None));
    });
}

#[test]
fn a_step_of_the_wall_clock_hides_no_row() {
    TestCluster::run(1, async |cluster| {
        let [larry, _] = nodes(&cluster, ["larry", "gary"]).await;
        let tables = [expiring(), TableConfig::new("local").local().ttl(10 * SECOND)];
        let tables = tables.map(|config| larry.table::<u8, Lww<u8>>(config).unwrap());
        assert!(tables.iter().all(|table| table.insert(&1, &7).is_ok()));
        cluster.set_skew("larry", Skew::ahead(3_600 * SECOND));
        for _ in 0..9 {
            assert!(tables.iter().all(|table| table.get(&1) == Some(7)));
            cluster.advance(SECOND).await;
        }
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_node_that_has_not_chosen_writes_no_permanent_row_while_a_live_member_has_a_ttl() {
    TestCluster::run(1, async |cluster| {
        let [larry, gary, mary] = nodes(&cluster, ["larry", "gary", "mary"]).await;
        let with_ttl = larry.table::<u8, Lww<u8>>(expiring()).unwrap();
        let by_name = gary.table::<u8, Lww<u8>>("sessions").unwrap();
        with_ttl.insert(&1, &1).unwrap();
        cluster.advance(2 * SECOND).await;
        let refusals = [
            by_name.insert(&1, &2),
            by_name.insert_many([(2, 2)]).map(drop),
            by_name.update(&2, |_| Some(2)).map(drop),
        ];
        for refused in refusals {
            let error = refused.unwrap_err();
            assert!(
                matches!(error, WriteError::MissingTtl { .. }) && error.to_string().contains("`TableConfig::no_ttl`")
            );
        }
        by_name.update(&1, |_| Some(3)).unwrap();
        by_name.insert_for(&4, &4, SECOND).unwrap();
        mary.table::<u8, Lww<u8>>(TableConfig::new("sessions").no_ttl()).unwrap().insert(&5, &5).unwrap();
        cluster.advance(20 * SECOND).await;
        assert_eq!(with_ttl.iter().collect::<Vec<_>>(), [(5, 5)]);
        cluster.freeze("larry");
        cluster.advance(20 * SECOND).await;
        by_name.insert(&1, &2).unwrap();
    });
}
