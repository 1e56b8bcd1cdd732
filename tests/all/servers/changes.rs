//! Changes of the table, as a server receives them.

use super::*;

#[test]
fn changes_of_this_node_and_of_others_come_with_their_origin() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let [larry, gary] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let server = Probe::new(&log).with(ServerConfig::changes).serve(&larry);
        running(&server).await;
        log.take();
        server.call(Ask::Put("a", 1)).await.unwrap();
        settle_tasks().await;
        rows(&gary).insert("b", &2).unwrap();
        cluster.settle().await.unwrap();
        rows(&gary).remove("a").unwrap();
        cluster.settle().await.unwrap();
        let remote = format!("{:?}", unisono::table::Origin::Remote(gary.replica()));
        let expected =
            ["a None Some(1) Local".to_owned(), format!("b None Some(2) {remote}"), format!("a Some(1) None {remote}")];
        assert_eq!(log.take(), expected);
    });
}

#[test]
fn a_server_without_the_setting_gets_no_changes() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let (larry, server) = start_node_with_server(&cluster, &Probe::new(&log)).await;
        rows(&larry).insert("a", &1).unwrap();
        cluster.advance(SECOND).await;
        assert_eq!(server.call(Ask::Log).await.unwrap(), [""; 0]);
    });
}

#[test]
fn changes_during_init_arrive_after_it() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let larry = start_single_node(&cluster).await;
        let probe = Probe { init: SECOND, ..Probe::new(&log).with(ServerConfig::changes) };
        let server = probe.serve(&larry);
        while log.count("init") == 0 {
            cluster.advance(Duration::from_millis(10)).await;
        }
        rows(&larry).insert("meanwhile", &1).unwrap();
        running(&server).await;
        settle_tasks().await;
        // The write of `created` is no change, because `init` has already seen it.
        let expected = ["creating on larry", "created on larry", "init with 1", "meanwhile None Some(1) Local"];
        assert_eq!(log.take(), expected);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_slow_server_gets_the_number_of_missed_changes() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let (larry, server) = start_node_with_server(&cluster, &Probe::new(&log).with(ServerConfig::changes)).await;
        server.cast(Tell::Sleep(SECOND)).unwrap();
        settle_tasks().await;
        for number in 0..16_390 {
            rows(&larry).insert("a", &number).unwrap();
        }
        cluster.advance(2 * SECOND).await;
        rows(&larry).insert("a", &0).unwrap();
        settle_tasks().await;
        assert_eq!(log.take(), ["missed 16390", "a Some(16389) Some(0) Local"], "no older change follows the lag");
    });
}

#[test]
fn changes_and_calls_take_turns() {
    TestCluster::run(1, |cluster| async move {
        let log = Log::default();
        let (larry, server) = start_node_with_server(&cluster, &Probe::new(&log).with(ServerConfig::changes)).await;
        server.cast(Tell::Sleep(SECOND)).unwrap();
        settle_tasks().await;
        for number in 0..100 {
            rows(&larry).insert("a", &number).unwrap();
            rows(&larry).insert("a", &number).unwrap();
            server.cast(Tell::Note(number)).unwrap();
        }
        let seen = server.call(Ask::Log).await.unwrap();
        let changes = seen.iter().filter(|entry| entry.starts_with('a')).count();
        // The call waits behind a hundred casts. Only about a hundred changes come before it,
        // although twice as many wait.
        assert!((99..=101).contains(&changes), "{changes}");
    });
}
