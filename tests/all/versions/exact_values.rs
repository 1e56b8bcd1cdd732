//! Values that an encoding could change without an error.

#![allow(clippy::disallowed_types, reason = "applications have hash maps")]

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::net::IpAddr;

use bytesize::ByteSize;
use serde_json::Value;
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::role::{RoleError, RoleProtocol};
use unisono::table::{Bag, Encoding as _, Named, Set};
use unisono::{Builder, Counter, Lww, RoleContext, RoleSpec};

use super::*;
use crate::logs::warnings_of;
use crate::workloads::tables::nodes;

const SIZE: ByteSize = ByteSize(1_234_567);
const IP: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 7));

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Transfer {
    Login { from: IpAddr },
    Upload { from: IpAddr, size: ByteSize },
}

type Report = (Vec<ByteSize>, Option<IpAddr>, Option<Transfer>);

#[test]
fn a_size_whose_text_rounds_is_exact_in_calls_and_answers_of_handlers() {
    TestCluster::run(1, |cluster| async move {
        let setup = |builder: Builder| builder.handler("echo", |report: Report, _| async move { report });
        let [larry, gary] = cluster.start_all(["larry", "gary"], setup).await.unwrap();
        cluster.settle().await.unwrap();
        let upload = Transfer::Upload { from: IP, size: SIZE };
        let mut cases: Vec<(_, Report)> = vec![
            (&gary, (vec![SIZE], None, None)),
            (&gary, (vec![SIZE], Some(IP), Some(upload.clone()))),
            (&larry, (vec![], None, Some(upload))),
            (&gary, (vec![ByteSize::mib(1)], Some(IP), Some(Transfer::Login { from: IP }))),
        ];
        if cfg!(feature = "slow-tests") {
            // Both forms would not fit into a message.
            cases.push((&gary, (vec![SIZE; 100_000], None, None)));
        }
        for (node, report) in cases {
            assert_eq!(larry.on_node(node.node()).named().call("echo", &report).await, Ok(report));
        }
    });
}

#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
enum Order {
    Open,
    #[serde(skip)]
    #[expect(dead_code, reason = "it shifts the others")]
    Draft,
    Paid,
    Refunded,
}

impl RoleProtocol for Order {
    const NAMED: bool = false;

    type Call = Self;
    type Reply = ();
    type Cast = Self;
}

#[test]
fn a_variant_that_would_come_back_as_another_is_always_refused() {
    TestCluster::run(1, |cluster| async move {
        let desk = |context: RoleContext| async move {
            let mut mailbox = context.mailbox::<Order>();
            while mailbox.next().await.is_some() {}
            Ok(())
        };
        let setup = move |builder: Builder| builder.role_kind("desk", desk).role(RoleSpec::new("desk"));
        let both = cluster.start_all(["larry", "gary"], setup).await.unwrap();
        cluster.settle().await.unwrap();
        let assert_refused = |why: String| assert!(why.contains("to a different enum variant"), "{why}");
        for node in &both {
            assert_refused(node.role::<Order>("desk").call(Order::Paid).await.unwrap_err().to_string());
            assert_refused(node.role::<Order>("desk").cast(Order::Paid).unwrap_err().to_string());
        }
        let orders = both[0].table::<Order, Lww<Vec<Order>>>("orders").unwrap();
        for _ in 0..60 {
            orders.insert(&Order::Open, &vec![Order::Open]).unwrap();
            assert_refused(orders.insert(&Order::Open, &vec![Order::Open, Order::Paid]).unwrap_err().to_string());
            assert_refused(orders.insert(&Order::Paid, &vec![]).unwrap_err().to_string());
        }
        assert_eq!(Named::value(&Named::bytes(&Order::Paid, true).unwrap()), Ok(Order::Paid));
    });
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct OldProfile {
    #[serde(skip_serializing_if = "Option::is_none")]
    extra: Option<Value>,
    friends: Vec<Self>,
    #[serde(skip)]
    cache: Option<Order>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct NewProfile {
    friends: Vec<Self>,
    points: u32,
}

impl SavedEntity for OldProfile {
    type Key = u8;
    type Call = ();
    type Reply = ();

    async fn call(&mut self, (): (), _: &mut SavedContext<Self>) -> Result<(), RoleError> {
        self.extra = Some(Value::Null);
        self.friends.push(Self::default());
        Ok(())
    }
}

impl SavedEntity for NewProfile {
    type Key = u8;
    type Call = u32;
    type Reply = u32;

    async fn call(&mut self, points: u32, _: &mut SavedContext<Self>) -> Result<u32, RoleError> {
        self.points += points;
        self.friends.push(Self::default());
        Ok(self.points)
    }
}

async fn deploy_and_call<E: SavedEntity<Key = u8>>(cluster: &TestCluster, call: E::Call) -> E::Reply {
    let setup = |builder: Builder| builder.saved_entity::<E>(EntitySpec::new("profile").shards(1));
    let host = cluster.start("host", setup).await.unwrap();
    cluster.settle().await.unwrap();
    let reply = host.saved_entity::<E>("profile", &0).unwrap().call(call).await.unwrap();
    host.leave().await.unwrap();
    reply
}

#[test]
fn a_new_field_of_a_state_outlasts_a_null_and_a_changed_list_of_the_old_program() {
    TestCluster::run(1, |cluster| async move {
        let _keeper = nodes(&cluster, ["keeper"]).await;
        deploy_and_call::<NewProfile>(&cluster, 500).await;
        deploy_and_call::<OldProfile>(&cluster, ()).await;
        assert_eq!(deploy_and_call::<NewProfile>(&cluster, 0).await, 500);
    });
}

#[test]
fn a_null_in_an_option_that_is_skipped_is_always_accepted() {
    let with_null = OldProfile { extra: Some(Value::Null), friends: vec![], cache: Some(Order::Open) };
    let tagged = (with_null.clone(), Transfer::Login { from: IP });
    let (read, transfer): (OldProfile, Transfer) = Named::value(&Named::bytes(&tagged, true).unwrap()).unwrap();
    assert_eq!((read.extra, read.cache, transfer), (None, None, tagged.1));
    let mut row = Named::bytes(&NewProfile { friends: vec![], points: 500 }, true).unwrap().to_vec();
    for count in 1..4 {
        row =
            Named::update(&row, &OldProfile { friends: vec![with_null.clone(); count], ..with_null.clone() }).unwrap();
        let read: NewProfile = Named::value(&row).unwrap();
        assert_eq!((read.points, read.friends.len()), (500, count));
    }
}

#[test]
fn a_hash_set_is_refused_in_a_key_or_a_set_and_is_a_warning_in_a_bag() {
    #[derive(Default, PartialEq, Eq, Serialize, Deserialize)]
    struct Filter {
        tags: HashSet<u8>,
    }
    impl Ord for Filter {
        fn cmp(&self, other: &Self) -> std::cmp::Ordering {
            BTreeSet::from_iter(&self.tags).cmp(&BTreeSet::from_iter(&other.tags))
        }
    }
    impl PartialOrd for Filter {
        fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
            Some(self.cmp(other))
        }
    }
    let warnings = warnings_of(|| {
        TestCluster::run(1, |cluster| async move {
            let [node] = nodes(&cluster, ["larry"]).await;
            let keys = node.table::<Option<Filter>, Lww<HashSet<u8>>>("keys").unwrap();
            keys.insert_many((0..200).map(|_| (None, [1].into()))).unwrap();
            let sets = node.table::<u8, Set<Filter>>("sets").unwrap();
            let counters = node.table::<Filter, Counter>("counters").unwrap();
            for why in [
                keys.insert(&Some(Filter::default()), &[1].into()).unwrap_err().to_string(),
                sets.insert(&1, &Filter::default()).unwrap_err().to_string(),
                counters.add(&Filter::default(), 1).unwrap_err().to_string(),
                node.entity::<Order>("orders", &Filter::default()).unwrap_err().to_string(),
            ] {
                assert!(why.contains("at `tags`") && why.contains("use a `BTreeSet` or `BTreeMap`"), "{why}");
            }
            node.table::<BTreeMap<u8, u8>, Counter>("ordered").unwrap().add(&[(1, 2)].into(), 1).unwrap();
            node.table::<u8, Bag<HashMap<u8, i8>>>("bags").unwrap().insert(&0, &[(1, 1)].into()).unwrap();
        });
    });
    assert_eq!(warnings.matches("has no stable order").count(), 1, "{warnings}");
}

#[test]
fn a_flattened_rest_takes_a_new_id_only_as_a_string() {
    #[derive(Deserialize)]
    struct WithRest {
        #[serde(flatten)]
        rest: BTreeMap<String, Value>,
    }
    #[derive(Serialize, Deserialize)]
    struct WithId<T> {
        id: Option<T>,
    }
    let id = uuid::Uuid::max();
    assert!(Named::value::<WithRest>(&Named::bytes(&WithId { id: Some(id) }, true).unwrap()).is_err());
    let read: WithRest = Named::value(&Named::bytes(&WithId { id: Some(id.to_string()) }, true).unwrap()).unwrap();
    assert_eq!(read.rest["id"], id.to_string());
}
