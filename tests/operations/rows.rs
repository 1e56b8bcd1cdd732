//! Rows as JSON: the verbs `get`, `set`, `remove`, `tables` and `watch`, their routes, and snapshots.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU8;
use std::process::Stdio;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use unisono::server::{DistrServer, ServerConfig, ServerContext, ServerResult};
use unisono::table::{Bag, Merge, MultiValue, Named};
use unisono::testkit::TestCluster;
use unisono::{Counter, Set, TableConfig, crdts};

use super::command::{assert_output, command, json};
use super::routes::{LOCAL_HOST_HEADER, TOKEN_HEADER, http_request};
use super::*;

const HOUR: Duration = Duration::from_secs(3_600);

#[derive(Serialize, Deserialize, PartialEq, Debug)]
struct Car {
    owner: String,
    spaces: Vec<u16>,
}

async fn alone() -> (Cluster, InspectorServer) {
    let larry = Cluster::builder().name("test").node("larry").port(0).start().await.unwrap();
    larry.wait_ready(TIMEOUT).await.unwrap();
    let server = serve(Inspector::new(&larry).token(TOKEN).show_rows().allow_changes());
    (larry, server)
}

async fn value_of(at: &str, table_and_key: &str) -> Value {
    json(at, &format!("get {table_and_key}")).await["value"].take()
}

#[tokio::test]
async fn every_form_is_set_read_and_removed_through_its_types() {
    let (larry, server) = alone().await;
    let (at, city) = (server.at(), || "München".to_owned());
    let text = larry.table::<String, Lww<String>>("text").unwrap().readable();
    let local = larry.table::<(u8, bool), Lww<Car>>(TableConfig::new("local").local()).unwrap().readable();
    let named = larry.table::<i32, Lww<Car, Named>>("named").unwrap().readable();
    let counter = larry.table::<String, Counter>("counter").unwrap();
    let set = larry.table::<u64, Set<String>>("set").unwrap().readable();
    let bag = larry.table::<u64, Bag<(u8, u8)>>("bag").unwrap().readable();
    let multi = larry.table::<String, MultiValue<u32>>("multi").unwrap().readable();
    let merge = larry.table::<String, Merge<crdts::GSet<u8>>>("merge").unwrap().readable();
    counter.add("417", 5).unwrap();
    ["gone", "a"].iter().for_each(|member| set.insert(&417, &(*member).into()).unwrap());
    bag.insert(&417, &(9, 9)).unwrap();
    multi.insert("k", &1).unwrap();
    merge.update("k", |members| members.insert(9)).unwrap();
    let car = r#"{"owner":"ann","spaces":[417]}"#;
    let rows = [
        ("text city", "München", r#""München""#),
        ("local [1,true]", car, car),
        ("named -7", car, car),
        ("counter 417", "-3", "-3"),
        ("set 417", r#"["b","a"]"#, r#"["a","b"]"#),
        ("bag 417", "[[1,2]]", "[[1,2]]"),
        ("multi k", "180", "[180]"),
        ("multi k", "[181]", "[181]"),
        ("merge k", r#"{"value":[2,1]}"#, r#"{"value":[1,2]}"#),
    ];
    for (key, given, shown) in rows {
        assert_output(at, &format!("set {key} {given}"), 0, &format!("= {shown}")).await;
        assert_output(at, &format!("get {key}"), 0, &format!("value {shown} author larry written 20")).await;
        let table = key.split(' ').next().unwrap();
        assert_output(at, &format!("tables {table}"), 0, &format!("{shown} larry")).await;
    }
    let car = || Some(Car { owner: "ann".to_owned(), spaces: vec![417] });
    assert_eq!((text.get("city"), local.get(&(1, true)), named.get(&-7)), (Some(city()), car(), car()));
    assert_eq!((counter.get("417"), bag.get(&417), multi.get("k")), (Some(-3), Some(vec![(1, 2)]), Some(vec![181])));
    assert_eq!(set.get(&417).unwrap(), BTreeSet::from(["a".to_owned(), "b".to_owned()]));
    assert_eq!(merge.get("k").unwrap().read(), BTreeSet::from([1, 2]));
    for key in rows.map(|(key, ..)| key).into_iter().collect::<BTreeSet<_>>() {
        assert_output(at, &format!("remove {key}"), 0, "is removed").await;
        assert_output(at, &format!("get {key}"), 1, "has no key").await;
    }
    assert_eq!(json(at, "remove text city").await["removed"], false);
    let story = larry.story().to_string();
    for verb in ["set", "remove"] {
        assert_eq!(story.matches(&format!(r#"asked to {verb} a row of the table "text": key "city""#)).count(), 1);
    }
    assert!(!story.contains(&city()), "{story}");
}

#[tokio::test]
async fn a_row_has_its_author_time_expiry_and_durability() {
    let (larry, gary) = pair().await;
    let directory = scratch::ScratchDir::new("operations-durable-row");
    let archive = Cluster::builder().name("test").node("archive").port(0).peer(gary.address()).data_dir(&*directory);
    let archive = archive.start().await.unwrap();
    archive.wait_converged(TIMEOUT).await.unwrap();
    let server = serve(Inspector::new(&larry).token(TOKEN).show_rows().allow_changes());
    let open = |node: &Cluster| node.table::<u32, Lww<u32>>(TableConfig::new("tickets").durable()).unwrap().readable();
    let visits = |node: &Cluster| node.table::<String, Counter>("visits").unwrap();
    open(&gary).insert_for(&417, &1, HOUR).unwrap();
    visits(&larry).add("home", 2).unwrap();
    visits(&gary).add("home", 3).unwrap();
    gary.wait_converged(TIMEOUT).await.unwrap();
    let end = open(&larry).expires_at(&417);
    let row = json(server.at(), "get tickets 417").await;
    assert_eq!(json!([row["key"], row["value"], row["author"], row["durable"]]), json!([417, 1, "gary", true]));
    let ttl_ms = row["expires_at_ms"].as_u64().unwrap() - row["at_ms"].as_u64().unwrap();
    assert!(ttl_ms.abs_diff(3_600_000) < 1_000, "{row}");
    assert_eq!(json(server.at(), "set tickets 417 2").await["entry"]["author"], "larry");
    assert_eq!(open(&larry).expires_at(&417), end);
    let _short = larry.table::<u8, Lww<u8>>(TableConfig::new("short").ttl(HOUR)).unwrap().readable();
    assert!(json(server.at(), "set short 1 1").await["entry"]["expires_at_ms"].is_u64());

    let list = json(server.at(), "tables visits").await;
    assert_eq!(json!([list["keys"], list["entries"][0]["value"], list["total"]]), json!([1, 5, 2]));
    assert!(list["rows"][1]["key"].as_str().unwrap().starts_with(r"\x00\x05\x04home"), "{list}");
    assert_output(server.at(), "set visits home 1", 0, "= 1").await;
    larry.wait_converged(TIMEOUT).await.unwrap();
    assert_eq!(visits(&gary).get("home"), Some(1));
}

#[tokio::test]
async fn a_wrong_key_or_value_is_refused_with_its_path() {
    let (larry, server) = alone().await;
    let cars = larry.table::<u32, Lww<Car>>("cars").unwrap().readable();
    let any = larry.table::<String, Lww<Value, Named>>("any").unwrap().readable();
    let tags = larry.table::<String, Set<String>>("tags").unwrap().readable();
    for (words, part) in [
        (r#"set cars 1 {"owner":"ann","spaces":[1,70000]}"#, "spaces[1]: invalid value: integer `70000`, expected u16"),
        (r#"set cars 1 {"owner":"ann"}"#, "missing field `spaces`"),
        ("set cars 1 ann", "expected struct Car"),
        ("get cars one", r#"the key does not match the table's key type: invalid type: string "one", expected u32"#),
        ("remove cars -1", "invalid value: integer `-1`"),
        (r#"set any k {"open":1"#, "EOF while parsing"),
        (&format!(r#"set tags k ["a","{}"]"#, "x".repeat(2_000)), "use a shorter key"),
        ("set nothing 1 1", "has no table"),
        ("tables cars --from 1.x", "is not a valid cursor"),
    ] {
        assert_output(server.at(), words, 1, part).await;
    }
    assert!(cars.is_empty() && any.is_empty() && tags.is_empty());
    assert!(!larry.story().to_string().contains("asked to"));
}

#[tokio::test]
async fn changes_need_permission_and_refuse_other_sites() {
    let (larry, open) = alone().await;
    let cars = cars(&larry).readable();
    cars.insert("secret", &1).unwrap();
    let read_only = serve(Inspector::new(&larry).token(TOKEN).show_rows());
    for request in ["POST /api/set?table=cars&key=secret", "POST /api/remove?table=cars&key=secret"] {
        let json = "Content-Type: application/json";
        assert_eq!(http_request(&read_only, request, &[TOKEN_HEADER, json]).0, 403);
        assert_eq!(http_request(&open, request, &[TOKEN_HEADER, "Content-Type: text/plain"]).0, 403);
        assert_eq!(http_request(&open, request, &[LOCAL_HOST_HEADER, json, "Sec-Fetch-Site: cross-site"]).0, 401);
        assert_eq!(http_request(&open, request, &["Host: other.example", json]).0, 401);
        assert_eq!(http_request(&open, &request.replace("POST", "GET"), &[TOKEN_HEADER]).0, 405);
    }
    assert_eq!(cars.get("secret"), Some(1));
    let blind = serve(Inspector::new(&larry).token(TOKEN).allow_changes());
    for words in ["get cars secret", "tables cars --search s", "watch cars secret"] {
        assert_output(blind.at(), words, 1, "show_rows").await;
    }
    assert_eq!(json(blind.at(), "set cars secret 2").await["entry"], Value::Null);
    let story = larry.story().to_string();
    assert!(story.contains(r#"set a row of the table "cars""#) && !story.contains("secret"), "{story}");
}

struct Gate;

impl DistrServer for Gate {
    type Call = ();
    type Reply = ();
    type Cast = ();
    type Key = (u8, u8);
    type Value = Lww<String>;

    fn config(&self) -> ServerConfig {
        ServerConfig::new("gates")
    }

    async fn handle_call(&mut self, (): (), context: &ServerContext<Self>) -> ServerResult {
        Ok(context.table().insert(&(1, 2), &"open".into())?)
    }
}

#[tokio::test]
async fn without_the_call_only_some_tables_are_json_and_the_others_get_a_hint() {
    let (larry, gary) = pair().await;
    let server = serve(Inspector::new(&larry).token(TOKEN).show_rows().allow_changes());
    let at = server.at();
    let car = Car { owner: "ann".to_owned(), spaces: vec![1] };
    gary.table::<String, Lww<Car, Named>>("named").unwrap().insert("k", &car).unwrap();
    gary.table::<String, Counter>("counter").unwrap().add("k", 1).unwrap();
    gary.wait_converged(TIMEOUT).await.unwrap();
    assert_output(at, "tables named", 0, r#"\x01k {"owner":"ann","spaces":[1]} gary"#).await;
    assert_output(at, "tables counter", 0, "query a node whose application opens the table").await;
    assert_output(at, "get cars k", 1, "query a node whose application opens the table").await;

    let _open = (cars(&larry), larry.table::<String, Lww<Car, Named>>("named").unwrap());
    assert_eq!(value_of(at, "named k").await, json!(car));
    assert_output(at, "tables cars", 0, r"\x07ABC 123 \x01 gary").await;
    assert_output(at, "tables cars", 0, "call `readable()` on the table").await;
    assert_output(at, "set cars k 1", 1, "call `readable()` on the table").await;
    assert_output(at, "set named k {}", 1, "call `readable()` on the table").await;

    let gate = larry.serve(|| Gate).unwrap();
    gate.call(()).await.unwrap();
    assert_eq!(value_of(at, "gates [1,2]").await, "open");
}

#[tokio::test]
async fn a_readable_table_stays_so_after_it_was_closed_while_empty() {
    let (larry, server) = alone().await;
    drop(cars(&larry).readable());
    (0..100).for_each(|number| drop(larry.table::<u8, Counter>(format!("other-{number}")).unwrap()));
    let dropped = async { while json(server.at(), "tables").await.to_string().contains("cars") {} };
    tokio::time::timeout(TIMEOUT, dropped).await.unwrap();
    assert_output(server.at(), "set cars k 1", 0, r#""k" = 1"#).await;
}

#[derive(Serialize, Deserialize)]
enum Odd {
    Pairs(BTreeMap<(u8, u8), u64>),
    Numbers { wide: u128, low: i128, short: f32, none: f64, end: f64 },
    Bytes(std::ffi::CString),
    Nested(Option<Box<Odd>>),
    Panics(#[serde(serialize_with = "panic_for_people")] u8),
}

fn panic_for_people<S: serde::Serializer>(value: &u8, to: S) -> Result<S::Ok, S::Error> {
    assert!(!to.is_human_readable(), "not for people");
    to.serialize_u8(*value)
}

#[tokio::test]
async fn odd_values_and_foreign_rows_never_fail_a_list() {
    let (larry, gary) = pair().await;
    let server = serve(Inspector::new(&larry).token(TOKEN).show_rows().allow_changes());
    let odd = larry.table::<u8, Lww<Odd>>("odd").unwrap().readable();
    let values = [
        Odd::Pairs([((1, 2), u64::MAX)].into()),
        Odd::Numbers { wide: u128::MAX, low: -1, short: 0.1, none: f64::NAN, end: f64::NEG_INFINITY },
        Odd::Bytes(c"ab".into()),
        (0..110).fold(Odd::Nested(None), |inner, _| Odd::Nested(Some(Box::new(inner)))),
        Odd::Panics(7),
    ];
    odd.insert_many((0..).zip(values)).unwrap();
    // The shapes are equal, but the values are not.
    let _foreign = larry.table::<NonZeroU8, Lww<NonZeroU8>>("foreign").unwrap().readable();
    gary.table::<u8, Lww<u8>>("foreign").unwrap().insert(&0, &0).unwrap();
    gary.wait_converged(TIMEOUT).await.unwrap();
    let rows = json(server.at(), "tables odd").await["entries"].take();
    assert_eq!(rows[0]["value"], json!({ "Pairs": { "[1,2]": u64::MAX } }));
    let numbers = json!({ "wide": u128::MAX.to_string(), "low": -1, "short": 0.1, "none": "NaN", "end": "-inf" });
    assert_eq!(rows[1]["value"]["Numbers"], numbers);
    assert_eq!(rows[2]["value"], json!({ "Bytes": [97, 98] }));
    assert!(rows[3]["value"].to_string().contains('…'));
    assert!(rows[4]["problem"].as_str().unwrap().ends_with("panicked: not for people"), "{}", rows[4]);
    let rows = json(server.at(), "tables foreign").await["entries"].take();
    assert_eq!(json!([rows[0]["key"], rows[0]["value"]]), json!([r"\x00", r"\x00"]));
    assert_output(server.at(), "tables foreign", 0, "the key cannot be shown as JSON: it does not match this table's")
        .await;
    assert_output(server.at(), "remove odd 4", 0, "is removed").await;

    let wide = larry.table::<u128, Lww<u128>>("wide").unwrap().readable();
    assert_output(server.at(), &format!("set wide {0} {0}", u128::MAX), 0, "455").await;
    assert_eq!(wide.get(&u128::MAX), Some(u128::MAX));
}

#[tokio::test]
async fn pages_hold_each_key_once_and_a_search_finds_all() {
    let (larry, server) = alone().await;
    let plain = larry.table::<u32, Lww<u8>>("plain").unwrap().readable();
    let counters = larry.table::<u32, Counter>("counters").unwrap();
    let sets = larry.table::<u32, Set<u32>>("sets").unwrap().readable();
    for key in 0..700 {
        plain.insert(&key, &0).unwrap();
        counters.add(&key, 1).unwrap();
        sets.insert(&key, &0).unwrap();
        sets.insert(&0, &key).unwrap();
    }
    let keys =
        |list: &Value| Vec::from_iter(list["entries"].as_array().unwrap().iter().map(|it| it["key"].as_u64().unwrap()));
    for table in ["plain", "counters", "sets"] {
        let (mut all, mut from) = (Vec::new(), Some(String::new()));
        while let Some(cursor) = from {
            let list = json(server.at(), &format!("tables {table} --limit 350{cursor}")).await;
            assert!(keys(&list).len() == 350 && keys(&list).is_sorted(), "{table}");
            all.extend(keys(&list));
            from = list["next"].as_str().map(|next| format!(" --from {next}"));
        }
        all.sort_unstable();
        assert_eq!(all, Vec::from_iter(0..700), "{table}");
        let found = json(server.at(), &format!("tables {table} --search 69")).await;
        assert_eq!(keys(&found), Vec::from_iter((0..700).filter(|key| key.to_string().contains("69"))));
    }
    assert_output(server.at(), "tables sets --search 0 --limit 1", 0, "600 more elements are not shown").await;
    assert_eq!(value_of(server.at(), "sets 0").await.as_array().unwrap().len(), 700);
}

#[tokio::test]
async fn large_values_end_a_page_early_and_the_command_joins_the_pages() {
    let (larry, server) = alone().await;
    let large = larry.table::<u8, Lww<String>>("large").unwrap().readable();
    large.insert_many((0..20).map(|key| (key, "x".repeat(60_000)))).unwrap();
    let request = "GET /api/entries?table=large";
    let (_, mut page) = http_request(&server, request, &[TOKEN_HEADER, "Connection: close"]);
    assert_eq!(std::io::read_to_string(&mut page).unwrap().matches("\"author\"").count(), 18);
    let list = json(server.at(), "tables large").await;
    assert_eq!(Value::from_iter((0..21).map_while(|at| list["entries"][at]["key"].as_u64())), Value::from_iter(0..20));
}

#[tokio::test]
async fn a_table_that_grows_between_pages_loses_no_key() {
    let (larry, server) = alone().await;
    let plain = larry.table::<u32, Lww<u8>>("plain").unwrap().readable();
    plain.insert_many((0..500).map(|key| (key, 0))).unwrap();
    let first = json(server.at(), "tables plain --limit 240").await;
    plain.insert_many((500..4_000).map(|key| (key, 0))).unwrap();
    let rest =
        json(server.at(), &format!("tables plain --limit 9000 --from {}", first["next"].as_str().unwrap())).await;
    let seen = [&first, &rest].into_iter().flat_map(|list| list["entries"].as_array().unwrap());
    assert_eq!(seen.filter_map(|it| it["key"].as_u64()).filter(|key| *key < 500).collect::<BTreeSet<_>>().len(), 500);
}

/// Repeats `write` until the command prints a line that ends with `end`. Returns all lines.
async fn watch_until(at: &str, words: &str, end: &str, mut write: impl FnMut()) -> Vec<String> {
    let mut process = command(at, words).stdout(Stdio::piped()).spawn().unwrap();
    let (mut output, mut lines) = (BufReader::new(process.stdout.take().unwrap()).lines(), Vec::<String>::new());
    let mut ticks = tokio::time::interval(Duration::from_millis(20));
    let read = async {
        while !lines.last().is_some_and(|line| line.ends_with(end)) {
            tokio::select! {
                line = output.next_line() => lines.push(line.unwrap().expect(words)),
                _ = ticks.tick() => write(),
            }
        }
    };
    tokio::time::timeout(TIMEOUT, read).await.expect(words);
    lines
}

#[tokio::test]
async fn a_watch_prints_values_and_can_follow_one_key() {
    let (larry, server) = alone().await;
    let (cars, at) = (cars(&larry).readable(), server.at());
    let write = || ["other", "mine"].iter().for_each(|key| cars.insert_for(*key, &7, HOUR / 3_600_000).unwrap());
    let lines = watch_until(at, "watch cars mine", r#""mine" expired"#, write).await;
    assert!(lines.iter().all(|line| line.contains("mine")), "{lines:?}");
    watch_until(at, "watch cars", r#"larry  "mine" = 7"#, write).await;
    let visits = larry.table::<u32, Counter>("visits").unwrap();
    let count = || _ = (visits.add(&417, 2), visits.add(&417, 3), visits.remove(&417));
    watch_until(at, "watch visits 417", "417 = 5", count).await;
    watch_until(at, "watch visits", "417 removed", count).await;
    // Scripts get an event for each share, without `entry`.
    let shares = watch_until(at, "watch visits --json", "}", count).await;
    assert!(!shares.concat().contains("entry"), "{shares:?}");
    let tags = larry.table::<u32, Set<char>>("tags").unwrap().readable();
    let tag = || _ = (tags.insert(&1, &'b'), tags.insert(&1, &'a'), tags.remove_all(&1));
    watch_until(at, "watch tags 1", r#"1 = ["a","b"]"#, tag).await;
}

#[test]
fn snapshots_and_differences_show_readable_rows() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary] = cluster.start_all(["larry", "gary"], |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let tags = |node: &Cluster| node.table::<u32, Set<String>>("tags").unwrap();
        let visits = |node: &Cluster| node.table::<String, Counter>("visits").unwrap();
        [10, 9].iter().for_each(|key| tags(&larry).readable().insert(key, &"blue".into()).unwrap());
        tags(&gary).insert(&9, &"blue".into()).unwrap();
        visits(&larry).add("home", 2).unwrap();
        visits(&gary).add("home", 3).unwrap();
        cluster.assert_converged().await;
        let snapshot = larry.snapshot_with_rows();
        assert!(snapshot.to_string().contains("tags 9 = [\"blue\"]\ntags 10 = [\"blue\"]\nvisits \"home\" = 5\n"));
        assert_eq!(snapshot.rows("tags")[1].author, "larry");
        let sent: unisono::member::ClusterSnapshot =
            postcard::from_bytes(&postcard::to_stdvec(&snapshot).unwrap()).unwrap();
        assert_eq!(sent.tables, snapshot.tables);
        assert_eq!(snapshot.tables, gary.snapshot_with_rows().tables);
        assert!(larry.snapshot().rows("tags").is_empty());

        let _cut = cluster.partition(&[&["larry"]]);
        cluster.settle().await.unwrap();
        tags(&gary).insert(&9, &"red".into()).unwrap();
        visits(&larry).add("home", 1).unwrap();
        let text = cluster.differences().unwrap().to_string();
        for line in [r#"9: ["blue","red"] at gary; ["blue"] at larry"#, r#""home": 5 at gary; 6 at larry"#] {
            assert!(text.contains(line), "{text}");
        }
    });
}
