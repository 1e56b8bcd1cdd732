//! What the doctor says about values that do not decode.

use serde_json::{Value, json};
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::role::RoleError;
use unisono::topic::Missed;

use super::*;

#[test]
fn each_way_has_a_finding_with_the_type_and_both_nodes_until_the_update_is_over() {
    TestCluster::run(1, |cluster| async move {
        let log = Default::default();
        let old = App::start::<Unnamed>(&cluster, "larry", &log).await;
        cluster.settle().await.unwrap();
        let new = App::start::<UnnamedWithField>(&cluster, "gary", &log).await;
        cluster.settle().await.unwrap();
        for number in 0..8 {
            (new.send)(number, vec![old.cluster.node().clone()]).await;
        }
        cluster.advance(SECOND).await;
        let findings = undecodable(&old.cluster).await;
        let subjects = [
            "calls to the role desk",
            "casts to the role desk",
            "calls to the entity clerk",
            "calls to the handler echo",
            "messages on the topic news",
            "entries of the presence online",
        ];
        for subject in subjects {
            let start = format!("larry failed to deserialize {subject} that gary wrote");
            let finding = findings.iter().find(|finding| finding.problem.starts_with(&start));
            let finding = finding.unwrap_or_else(|| panic!("{subject}: {findings:#?}"));
            assert!(finding.problem.ends_with("::Unnamed") && finding.remedy.contains("with names"), "{finding}");
        }
        assert!(findings.iter().any(|finding| finding.problem.contains("echo that gary wrote (failures: at least 8)")));
        new.cluster.leave().await.unwrap();
        cluster.advance(5 * LONG).await;
        assert_eq!(undecodable(&old.cluster).await, []);
    });
}

#[test]
fn json_arrives_with_names_and_is_a_finding_without() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let mut events = larry.topic::<Value>("events").unwrap().subscribe().unwrap();
        events.ready(LONG).await.unwrap();
        let event = json!({ "user": "ann", "tags": [1, null, 2.5] });
        gary.topic("events").unwrap().publish(&event).unwrap();
        gary.topic("events").unwrap().positional().publish(&event).unwrap();
        assert_eq!(events.next().await, Some(Ok(event)));
        assert_eq!(events.next().await, Some(Err(Missed::Undecodable)));
        let [finding] = &undecodable(&larry).await[..] else { panic!("one finding") };
        assert!(
            finding.problem.contains("that gary wrote")
                && finding.problem.contains("with the positional encoding, a message cannot")
        );
        assert!(finding.remedy.starts_with("remove `.positional()`"), "{finding}");
    });
}

#[test]
fn a_reply_that_lacks_a_field_is_a_finding_of_the_caller() {
    #[derive(Debug, Deserialize)]
    struct Strict {
        #[expect(dead_code, reason = "it is never decoded")]
        colour: u32,
    }
    TestCluster::run(1, |cluster| async move {
        let larry = App::start::<Named>(&cluster, "larry", &Default::default()).await.cluster;
        let gary = cluster.start("gary", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let reply = gary.on_node(larry.node()).named().call::<_, Strict>("echo", &Named::new(1)).await;
        assert!(matches!(&reply, Err(MessageError::Refused { why }) if why.contains("`colour`")), "{reply:?}");
        let [finding] = &undecodable(&gary).await[..] else { panic!("one finding") };
        assert!(finding.problem.starts_with("gary failed to deserialize replies of the handler echo that larry wrote"));
        assert!(finding.remedy.contains("#[serde(default)]"), "{finding}");
    });
}

#[test]
fn the_findings_of_many_topics_are_bounded() {
    TestCluster::run(1, |cluster| async move {
        let larry = cluster.start("larry", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        for room in 0..100 {
            let mut lines = larry.topic::<bool>(format!("room:{room}")).unwrap().subscribe().unwrap();
            larry.topic(format!("room:{room}")).unwrap().publish(&7_u8).unwrap();
            assert_eq!(lines.next().await, Some(Err(Missed::Undecodable)));
        }
        assert_eq!(undecodable(&larry).await.len(), 64);
    });
}

/// Answers a call with itself.
#[derive(Serialize, Deserialize)]
struct Mirror<V>(#[serde(skip)] std::marker::PhantomData<V>, ());

impl<V> Default for Mirror<V> {
    fn default() -> Self {
        Self(std::marker::PhantomData, ())
    }
}

impl<V: Version> SavedEntity for Mirror<V> {
    type Key = u32;
    type Call = V;
    type Reply = V;

    async fn call(&mut self, call: V, _: &mut SavedContext<Self>) -> Result<V, RoleError> {
        Ok(call)
    }
}

#[test]
fn saved_entities_have_names_without_a_word() {
    TestCluster::run(1, |cluster| async move {
        let hosting =
            |builder: unisono::Builder| builder.saved_entity::<Mirror<Unnamed>>(EntitySpec::new("mirror").shards(1));
        let larry = cluster.start("larry", hosting).await.unwrap();
        let gary = cluster.start("gary", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let newer = gary.saved_entity::<Mirror<UnnamedWithField>>("mirror", &1).unwrap();
        let reply = newer.call(UnnamedWithField { number: 3, away: None }).await.unwrap();
        assert_eq!((reply.number, reply.away), (3, None));

        let renamed = gary.saved_entity::<Mirror<Renamed>>("mirror", &1).unwrap().call(Renamed::new(3)).await;
        assert!(matches!(renamed, Err(MessageError::NotUnderstood { why }) if why.contains("`number`")));
        let [finding] = &undecodable(&larry).await[..] else { panic!("one finding") };
        assert!(finding.problem.starts_with("larry failed to deserialize calls to the entity mirror that gary wrote"));
    });
}
