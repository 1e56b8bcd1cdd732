//! `set` damages no row, and what `set` and `remove` print undoes them.

use super::command::{assert_output, command, json};
use super::*;

#[derive(Clone, PartialEq, Debug, serde::Serialize, serde::Deserialize)]
struct User {
    name: String,
    email: Option<String>,
}

#[tokio::test]
async fn set_damages_no_row_and_a_change_can_be_undone() {
    let node = Cluster::builder().port(0).start().await.unwrap();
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
    assert_output(server.at(), "set prices 1 1e39", 1, "does not fit").await;
    assert_eq!(prices.get(&1), Some(-1e-3));

    let hidden = serve(Inspector::new(&node).token(TOKEN).allow_changes());
    assert!(!json(hidden.at(), "remove users ann").await.to_string().contains("example.org"));
}

#[tokio::test]
async fn floats_keep_their_bits_from_get_to_set() {
    let node = Cluster::builder().port(0).start().await.unwrap();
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
