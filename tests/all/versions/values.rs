//! The changes that the page `versions` calls safe, and values that need names.

use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use unisono::{DistrServer, Lww, RoleSpec};

use super::*;

/// What a handler that takes an `R` makes of a value.
async fn read_as<R>(node: &Cluster, written: impl Serialize) -> Result<R, MessageError>
where
    R: Serialize + DeserializeOwned + Send + 'static,
{
    node.remove_handler("read");
    node.add_handler("read", |read: R, _| async move { read }).unwrap();
    node.on_all_nodes().call("read", &written).await.remove(node.node()).unwrap()
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum First {
    Open {
        #[serde(alias = "level")]
        deck: u8,
        #[serde(default)]
        colour: String,
    },
    #[serde(alias = "Shut")]
    Close,
}

/// Reordered, renamed, widened, with one field less and one variant more.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Second {
    Repair,
    #[serde(alias = "Close")]
    Shut,
    Open {
        #[serde(alias = "deck")]
        level: u64,
    },
}

#[test]
fn the_safe_changes_are_read_in_both_directions() {
    TestCluster::run(1, |cluster| async move {
        let node = cluster.start("larry", |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let open = |colour: &str| First::Open { deck: 2, colour: colour.to_owned() };
        assert_eq!(read_as(&node, open("red")).await, Ok(Second::Open { level: 2 }));
        assert_eq!(read_as(&node, Second::Open { level: 2 }).await, Ok(open("")));
        assert_eq!(read_as(&node, First::Close).await, Ok(Second::Shut));
        assert_eq!(read_as(&node, Second::Shut).await, Ok(First::Close));
        for too_early in [Second::Repair, Second::Open { level: 256 }] {
            assert!(matches!(read_as::<First>(&node, too_early).await, Err(MessageError::NotUnderstood { .. })));
        }
        assert_eq!(read_as(&node, u128::MAX).await, Ok(u128::MAX));
        assert_eq!(read_as(&node, Some(None::<u8>)).await, Ok(Some(None::<u8>)));
    });
}

struct JsonServer;

impl DistrServer for JsonServer {
    type Call = Value;
    type Reply = Value;
    type Cast = Value;
    type Key = String;
    type Value = Lww<u32>;

    fn config(&self) -> unisono::server::ServerConfig {
        unisono::server::ServerConfig::new("json")
    }

    async fn handle_call(
        &mut self,
        call: Value,
        _: &unisono::server::ServerContext<Self>,
    ) -> unisono::server::ServerResult<Value> {
        Ok(call)
    }
}

#[test]
fn values_that_need_names_pass_between_nodes() {
    TestCluster::run(1, |cluster| async move {
        let serving = |builder: unisono::Builder| {
            builder.reachable_server_kind("json", |_| JsonServer).role(RoleSpec::new("json"))
        };
        let nodes = cluster.start_all(["larry", "gary"], serving).await.unwrap();
        cluster.settle().await.unwrap();
        let value = json!({ "a": [1, "b"] });
        let entry = nodes[0].presence::<(), Value>("json").unwrap().track(&(), &json!(1)).unwrap();
        entry.update(&value).unwrap();
        cluster.settle().await.unwrap();
        for node in &nodes {
            let server = node.role::<JsonServer>("json");
            assert_eq!(server.call(value.clone()).await.as_ref(), Ok(&value));
            server.cast(value.clone()).unwrap();
            assert_eq!(node.presence::<(), Value>("json").unwrap().list(&()), [(entry.id(), value.clone())]);
        }
    });
}

#[test]
fn a_node_that_still_joins_sends_names() {
    for seed in sample(0..10) {
        TestCluster::run(seed, |cluster| async move {
            let log = app::SharedLog::default();
            let old = App::start::<NamedWithField>(&cluster, "old", &log).await.cluster;
            cluster.settle().await.unwrap();
            let new = cluster.start("new", |builder| builder).await.unwrap();
            let desk = new.role::<app::Desk<Named>>("desk");
            let call = async {
                // The first moment at which the node can send a call.
                loop {
                    match new.on_node(old.node()).call::<_, Named>("echo", &Named::new(2)).await {
                        Err(MessageError::NoSuchNode { .. } | MessageError::NotReachable { .. }) => {}
                        answer => return answer.map(|it| it.number),
                    }
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
            };
            let answers = tokio::join!(desk.cast_within(Named::new(1), LONG), tokio::time::timeout(LONG, call));
            assert_eq!(answers, (Ok(()), Ok(Ok(2))));
            cluster.settle().await.unwrap();
            assert_eq!(log.lock().unwrap().casts, [1]);
        });
    }
}
