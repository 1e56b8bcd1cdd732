//! `set` damages no row, and what `set` and `remove` print undoes them.

use unisono::job::{JobContext, JobOptions, QueueSpec};
use unisono::member::ReplicateTo;
use unisono::table::Named;

use super::command::{assert_output, command, json};
use super::shape::Shape;
use super::*;

#[derive(Clone, PartialEq, Debug, serde::Serialize, serde::Deserialize)]
struct User {
    name: String,
    email: Option<String>,
}

#[tokio::test]
async fn set_damages_no_row_and_a_change_can_be_undone() {
    let node = Cluster::builder().name("test").port(0).start().await.unwrap();
    node.wait_ready(TIMEOUT).await.unwrap();
    let server = serve(Inspector::new(&node).token(TOKEN).show_rows().allow_changes());
    let users = node.table::<String, Lww<User>>("users").unwrap().readable();
    let ann = User { name: "Ann\u{200f}".to_owned(), email: Some("a@example.org".to_owned()) };
    users.insert("ann", &ann).unwrap();
    let mistyped = r#"set users ann {"name":"Ann","emial":"b@example.org"}"#;
    assert_output(server.at(), mistyped, 1, "unknown field `emial`; did you mean `email`?").await;
    assert_eq!(users.get("ann").as_ref(), Some(&ann));
    for mistake in [r#"set users ann {"name":"Bob"}"#, "remove users ann"] {
        let printed = String::from_utf8(command(server.at(), mistake).output().await.unwrap().stdout).unwrap();
        let former = printed.split_once("\nformer value: ").expect(&printed).1.trim_end();
        assert_ne!(users.get("ann").as_ref(), Some(&ann));
        assert_output(server.at(), &format!("set users ann {former}"), 0, "").await;
        assert_eq!(users.get("ann").as_ref(), Some(&ann));
    }

    let prices = node.table::<u8, Lww<f32>>("prices").unwrap().readable();
    assert_output(server.at(), "set prices 1 -1e-3 --json", 0, r#""former":null"#).await;
    assert_output(server.at(), "set prices 1 1e39", 1, "does not match the table's type").await;
    assert_eq!(prices.get(&1), Some(-1e-3));

    let hidden = serve(Inspector::new(&node).token(TOKEN).allow_changes());
    assert!(!json(hidden.at(), "remove users ann").await.to_string().contains("example.org"));
}

#[tokio::test]
async fn floats_keep_their_bits_from_get_to_set() {
    let node = Cluster::builder().name("test").port(0).start().await.unwrap();
    node.wait_ready(TIMEOUT).await.unwrap();
    let server = serve(Inspector::new(&node).token(TOKEN).show_rows().allow_changes());
    let table = node.table::<u8, Lww<Vec<(f64, f32)>>>("floats").unwrap().readable();
    let bits = (0..500_u64).map(|number| number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let mut floats: Vec<_> = bits.map(|bits| (f64::from_bits(bits), f32::from_bits((bits >> 32) as u32))).collect();
    floats.retain(|(wide, narrow)| wide.is_finite() && narrow.is_finite());
    floats.extend([(-0.0, -0.0), (f64::MAX, f32::MAX), (5e-324, 1e-45)]);
    table.insert(&1, &floats).unwrap();
    let printed = String::from_utf8(command(server.at(), "get floats 1").output().await.unwrap().stdout).unwrap();
    let value = printed.lines().find_map(|line| line.strip_prefix("value")).unwrap().trim();
    assert_output(server.at(), &format!("set floats 2 {value}"), 0, "").await;
    let as_bits = |floats: Vec<(f64, f32)>| Vec::from_iter(floats.iter().map(|it| (it.0.to_bits(), it.1.to_bits())));
    assert_eq!(as_bits(table.get(&2).unwrap()), as_bits(floats));
}

/// Returns the value as `get` prints it.
async fn printed_value(at: &str, table_and_key: &str) -> String {
    let printed =
        String::from_utf8(command(at, &format!("get {table_and_key}")).output().await.unwrap().stdout).unwrap();
    printed.lines().find_map(|line| line.strip_prefix("value")).unwrap().trim().to_owned()
}

/// Returns whether `set` has taken the value.
async fn set(at: &str, table_and_key: &str, value: &str) -> bool {
    command(at, &format!("set {table_and_key}")).arg(value).output().await.unwrap().status.success()
}

#[tokio::test]
async fn what_get_prints_changes_no_row_and_no_job() {
    let (sender, mut received) = tokio::sync::mpsc::unbounded_channel();
    let run = move |value: Shape, _: JobContext| {
        sender.send(value.text()).unwrap();
        async { Err("it fails, so that it stays".into()) }
    };
    let spec = QueueSpec::new("shapes").shards(1).max_attempts(1);
    let node = Cluster::builder().name("test").port(0).job_queue(spec, run).start().await.unwrap();
    node.wait_ready(TIMEOUT).await.unwrap();
    let server = serve(Inspector::new(&node).token(TOKEN).show_rows().allow_changes());
    let rows = node.table::<u8, Lww<Shape, Named>>("shapes").unwrap().readable();
    let jobs = node.jobs::<Shape>("shapes").unwrap();
    let deep = (0..60).fold(Shape::Unit, |inner, _| Shape::List(vec![inner]));
    let drawn = (0..100).map(Shape::draw).filter(|drawn| !drawn.is_unreadable).map(|drawn| drawn.value);
    let mut taken = 0;
    for (number, value) in drawn.chain([deep.clone()]).enumerate() {
        rows.insert(&1, &value).unwrap();
        taken += usize::from(set(server.at(), "shapes 1", &printed_value(server.at(), "shapes 1").await).await);
        assert_eq!(rows.get(&1).unwrap().text(), value.text());

        jobs.enqueue_with(&value, JobOptions::new().key(number.to_string())).await.unwrap();
        assert_eq!(received.recv().await.unwrap(), value.text());
        let has_failed = async {
            while jobs.status().unwrap().failed == 0 {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(TIMEOUT, has_failed).await.unwrap();
        let job = format!("entity:jobs:shapes {number}");
        let is_taken = set(server.at(), &job, &printed_value(server.at(), &job).await).await;
        assert_eq!(is_taken, value.text() != deep.text(), "only the job that is cut off is refused: {value:?}");
        assert_eq!(jobs.failed(1).unwrap().remove(0).job.unwrap().text(), value.text());
        jobs.cancel(&number.to_string()).await.unwrap();
    }
    assert!(taken >= 50, "`set` has taken only {taken} values");
    assert!(!set(server.at(), "shapes 2", &printed_value(server.at(), "shapes 1").await).await, "it is cut off");
}

#[tokio::test]
async fn an_edit_of_a_job_keeps_the_parts_that_json_cannot_hold() {
    #[derive(Clone, PartialEq, Debug, serde::Serialize, serde::Deserialize)]
    struct Parcel {
        id: u128,
        to: String,
        weight: f32,
        items: std::collections::BTreeMap<u32, u8>,
    }
    let (sender, mut received) = tokio::sync::mpsc::unbounded_channel();
    let run = move |parcel: Parcel, _: JobContext| {
        sender.send(parcel).unwrap();
        async { Ok(()) }
    };
    let node =
        Cluster::builder().name("test").port(0).job_queue(QueueSpec::new("post").shards(1), run).start().await.unwrap();
    node.wait_ready(TIMEOUT).await.unwrap();
    let server = serve(Inspector::new(&node).token(TOKEN).show_rows().allow_changes());
    let parcel = Parcel { id: 99, to: "Ann".into(), weight: 0.1, items: [(7, 1)].into() };
    assert_output(server.at(), "pause post", 0, "").await;
    node.jobs::<Parcel>("post").unwrap().enqueue_with(&parcel, JobOptions::new().key("p")).await.unwrap();

    let job = "entity:jobs:post p";
    let edits = [("Ann", "Bob", true), ("0.1", "0.7", true), (r#""7":1"#, r#""7":2"#, true)];
    for (old, new, is_taken) in edits.into_iter().chain([("99]", "98]", false), (r#""7""#, r#""8""#, false)]) {
        let shown = printed_value(server.at(), job).await;
        assert_eq!(set(server.at(), job, &shown.replace(old, new)).await, is_taken, "{new} in {shown}");
    }
    assert_output(server.at(), "resume post", 0, "").await;
    let expected = Parcel { to: "Bob".into(), weight: 0.7, items: [(7, 2)].into(), ..parcel };
    assert_eq!(tokio::time::timeout(TIMEOUT, received.recv()).await.unwrap(), Some(expected));
}

#[tokio::test]
async fn an_edit_of_a_value_that_json_cannot_hold_is_refused() {
    let node = Cluster::builder().name("test").port(0).start().await.unwrap();
    node.wait_ready(TIMEOUT).await.unwrap();
    let server = serve(Inspector::new(&node).token(TOKEN).show_rows().allow_changes());
    let limits = node.table::<u8, Lww<(u8, Option<Option<u8>>)>>("limits").unwrap().readable();
    limits.insert(&1, &(1, Some(None))).unwrap();
    assert_output(server.at(), "get limits 1", 0, "`set` cannot restore it").await;
    assert_output(server.at(), "set limits 1 [1,null]", 0, "").await;
    assert_output(server.at(), "set limits 1 [2,null]", 1, "remove it and then set a new value").await;
    assert_eq!(limits.get(&1), Some((1, Some(None))));
    assert_output(server.at(), "remove limits 1", 0, "`set` cannot restore it").await;
    assert_output(server.at(), "set limits 1 [2,null]", 0, "").await;

    let tags = node.table::<u8, unisono::Set<u32>>("tags").unwrap().readable();
    for member in 0..10_001 {
        tags.insert(&1, &member).unwrap();
    }
    let shown = printed_value(server.at(), "tags 1").await;
    assert!(set(server.at(), "tags 1", &shown).await);
    assert!(!set(server.at(), "tags 1", &shown.replace(']', ",20000]")).await);
    assert_eq!(tags.get(&1).unwrap().len(), 10_001);
}

#[tokio::test]
async fn what_get_prints_keeps_the_fields_of_a_newer_program() {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Older {
        space: u8,
    }
    let (node, updated) = pair().await;
    let server = serve(Inspector::new(&node).token(TOKEN).show_rows().allow_changes());
    let _older = node.table::<u8, Lww<Older, Named>>("vans").unwrap().readable();
    let newer = updated.table::<u8, Lww<serde_json::Value, Named>>("vans").unwrap();
    let car = serde_json::json!({ "space": 1, "colour": "red" });
    newer.insert(&1, &car).unwrap();
    updated.wait_replicated(ReplicateTo::All, TIMEOUT).await.unwrap();
    assert!(set(server.at(), "vans 1", &printed_value(server.at(), "vans 1").await).await);
    node.wait_replicated(ReplicateTo::All, TIMEOUT).await.unwrap();
    assert_eq!(newer.get(&1), Some(car));
}
