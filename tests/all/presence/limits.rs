//! Bounds, wrong use, and traffic.

use unisono::error::{PresenceError, RowError, StoreWriteError, WriteError};
use unisono::{Event, Lww};

use super::*;

#[test]
fn names_settings_and_the_number_of_presences_are_checked() {
    TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        let open = |config: PresenceConfig| larry.presence::<String, u32>(config).map(drop);
        let longest = "n".repeat(PresenceConfig::MAX_NAME);
        for name in ["", "_topics", "@claims", "a|b", &format!("{longest}n")] {
            assert!(matches!(open(name.into()), Err(PresenceError::Name { .. })), "{name:?}");
        }
        let config = || PresenceConfig::new(&longest);
        assert_eq!([open(config().linger(SECOND)), open(config())], [Ok(()), Ok(())]);
        assert!(matches!(open(config().linger(SILENCE)), Err(PresenceError::Differs { what: "linger", .. })));
        assert!(matches!(open(config().quota(1)), Err(PresenceError::Differs { what: "quota", .. })));
        assert!(matches!(larry.presence::<u8, u32>(config()), Err(PresenceError::Differs { what: "schema", .. })));
        let table = larry.table::<u8, Lww<bool>>("flags").unwrap();
        table.update(&0, |_| Some(matches!(open(config()), Err(PresenceError::Nested { .. })))).unwrap();
        assert_eq!(table.get(&0), Some(true));
        (1..64).for_each(|number| open(number.to_string().into()).unwrap());
        assert_eq!([open("more".into()), open(config())], [Err(PresenceError::TooMany), Ok(())]);
    });
}

#[test]
fn a_write_that_cannot_be_made_gives_a_typed_error() {
    TestCluster::run(1, |cluster| async move {
        let larry = cluster.start("larry", |builder| builder).await.unwrap();
        assert_eq!(online(&larry).track("lobby", &1).unwrap_err(), WriteError::NotReady);
        cluster.settle().await.unwrap();
        // The length of the text takes two bytes.
        let longest = "g".repeat(PresenceConfig::MAX_GROUP - 2);
        let entry = online(&larry).track(&longest, &1).unwrap();
        for group in [format!("{longest}g"), longest.repeat(2)] {
            let error = RowError::KeyTooLong { bytes: group.len() + 2, most: PresenceConfig::MAX_GROUP };
            assert_eq!(online(&larry).track(&group, &1).unwrap_err(), WriteError::Row(error));
            assert!(online(&larry).list(&group).is_empty());
        }
        larry.leave().await.unwrap();
        assert!(matches!(entry.update(&2), Err(WriteError::Gone(_))));
    });
}

#[test]
fn the_quota_refuses_growth_until_an_entry_is_removed() {
    TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        let small: Presence<u8, u32> = larry.presence(PresenceConfig::new("small").quota(2 * 28)).unwrap();
        let [first, second] = [1, 2].map(|user| small.track(&0, &user).unwrap());
        let is_full = |error| matches!(error, WriteError::Store(StoreWriteError::Quota { .. }));
        assert!(is_full(small.track(&0, &3).unwrap_err()) && is_full(first.update(&1_000).unwrap_err()));
        first.update(&4).unwrap();
        drop(second);
        let third = small.track(&0, &3).unwrap();
        assert_eq!(small.list(&0), [(first.id(), 4), (third.id(), 3)]);
    });
}

#[test]
fn entries_of_another_type_are_left_out_and_reported() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = nodes(&cluster, ["larry", "gary"]).await;
        let mut events = larry.events();
        let texts: Presence<String, String> = gary.presence("online").unwrap();
        let _entries = (texts.track("lobby", &"ada".to_owned()).unwrap(), online(&larry).track("lobby", &1).unwrap());
        loop {
            let event = tokio::time::timeout(SILENCE, events.next()).await.unwrap().unwrap().unwrap();
            if matches!(event, Event::SchemaDiffers { table, .. } if table == "@online") {
                break;
            }
        }
        assert_eq!(lobby(&larry), [1]);
        assert_eq!(larry.metrics().await.unwrap().get("unisono_presence_skipped_total", &["online"]), Some(1.0));
    });
}

async fn bytes_sent(all: &[Cluster]) -> u64 {
    let mut sum = 0;
    for node in all {
        let stats = node.stats().await.unwrap();
        sum += stats.datagram_bytes + stats.stream_bytes;
    }
    sum
}

#[cfg(feature = "slow-tests")]
#[test]
fn entries_cause_no_traffic_at_rest() {
    TestCluster::run(1, |cluster| async move {
        let all = nodes(&cluster, NAMES).await;
        let (mut entries, mut traffic) = (Vec::new(), Vec::new());
        for count in [0, 2_000] {
            for online in all.iter().map(online) {
                entries.extend((0..count).map(|user| online.track("lobby", &user).unwrap()));
            }
            cluster.assert_converged().await;
            cluster.advance(SILENCE).await;
            let before = bytes_sent(&all).await;
            cluster.advance(60 * SECOND).await;
            traffic.push(bytes_sent(&all).await - before);
        }
        assert_eq!(online(&all[0]).count("lobby"), 6_000);
        assert!(traffic[1] <= traffic[0] + traffic[0] / 10, "{traffic:?} bytes a minute");
    });
}
