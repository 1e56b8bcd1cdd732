//! A refusal fails one call, and the server runs on.

use std::time::Duration;

use unisono::error::{CallError, MessageError};
use unisono::server::{Refusal, ServerConfig, ServerContext, ServerResult};
use unisono::testkit::TestCluster;
use unisono::{Builder, DistrServer, Lww, RoleSpec};

/// Counts its good calls in a field, which a restart would reset.
#[derive(Default)]
struct Till(u32);

impl DistrServer for Till {
    type Call = String;
    type Reply = u32;
    type Cast = ();
    type Key = u8;
    type Value = Lww<u8>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("till")
    }

    async fn handle_call(&mut self, call: String, _: &ServerContext<Self>) -> ServerResult<u32> {
        match &*call {
            "refuse" => return Err(Refusal::new("no coins").into()),
            "fail" => return Err("no coins".into()),
            _ => self.0 += 1,
        }
        Ok(self.0)
    }
}

/// For a minute, the server gets one bad call and ten good ones each second. Returns the good ones that it answers.
fn answered_of_600(bad: &'static str) -> usize {
    TestCluster::run(1, |cluster| async move {
        let larry = cluster.start("larry", |builder| builder).await.unwrap();
        let till = larry.serve(Till::default).unwrap();
        cluster.settle().await.unwrap();
        let mut answered = 0;
        for number in 0..600 {
            if number % 10 == 0 {
                till.call(bad.to_owned()).await.unwrap_err();
            }
            cluster.advance(Duration::from_millis(100)).await;
            answered += usize::from(till.call("pay".to_owned()).await.is_ok());
        }
        answered
    })
}

#[test]
fn refused_calls_cost_no_good_call_and_failed_ones_do() {
    let [refused, failed] = ["refuse", "fail"].map(answered_of_600);
    println!("good calls answered: {refused} beside refusals, {failed} beside failures");
    assert!(refused == 600 && failed < 300, "{refused}, {failed}");
}

#[test]
fn each_kind_of_caller_gets_the_reason_and_the_server_keeps_its_fields() {
    TestCluster::run(1, |cluster| async move {
        let host = |builder: Builder| builder.reachable_server_kind("till", |_| Till(0)).role(RoleSpec::new("till"));
        let larry = cluster.start("larry", host).await.unwrap();
        let gary = cluster.start("gary", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let (local, why) = (larry.server::<Till>("till").unwrap(), "no coins".to_owned());
        assert_eq!(local.call("refuse".to_owned()).await, Err(CallError::Refused { why: why.clone() }));
        for (node, count) in [larry, gary].iter().zip(1..) {
            let till = node.role::<Till>("till");
            assert_eq!(till.call("refuse".to_owned()).await, Err(MessageError::Refused { why: why.clone() }));
            assert_eq!(till.call("pay".to_owned()).await, Ok(count));
        }
        assert_eq!(local.starts(), 1);
    });
}

/// As [`answered_of_600`], for a role on three nodes. Each call waits this long, and delays no other.
fn answered_of_600_by_a_role(bad: &'static str, timeout: Duration) -> usize {
    TestCluster::run(1, |cluster| async move {
        let host = |builder: Builder| builder.reachable_server_kind("till", |_| Till(0)).role(RoleSpec::new("till"));
        let [larry, ..] = cluster.start_all(["larry", "gary", "harry"], host).await.unwrap();
        cluster.settle().await.unwrap();
        let mut calls = tokio::task::JoinSet::new();
        for number in 0..600 {
            for call in (number % 10 == 0).then_some(bad).into_iter().chain(["pay"]) {
                let till = larry.role::<Till>("till");
                calls.spawn(async move { till.call_within(call.to_owned(), timeout).await.is_ok() });
            }
            cluster.advance(Duration::from_millis(100)).await;
        }
        calls.join_all().await.into_iter().filter(|is_answered| *is_answered).count()
    })
}

#[cfg(feature = "slow-tests")]
#[test]
fn refusals_cost_a_role_no_good_call_either() {
    let [refused, failed] = ["refuse", "fail"].map(|bad| answered_of_600_by_a_role(bad, Duration::from_secs(5)));
    println!("good calls answered by a role: {refused} beside refusals, {failed} beside failures");
    assert!(refused == 600 && failed < 300, "{refused}, {failed}");
}
