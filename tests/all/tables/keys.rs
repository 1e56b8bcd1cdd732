//! Keys that the encoding cannot bring back.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use unisono::{
    Counter, Lww, Set, Table,
    error::{RowError, WriteError},
    table::Named,
};

use super::*;

#[derive(Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Tagged {
    Car { number: u32 },
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Untagged {
    Number(u32),
}

#[derive(Serialize, Deserialize)]
struct Sparse {
    #[serde(skip_serializing_if = "Option::is_none")]
    deck: Option<u32>,
}

#[track_caller]
fn assert_refused<R: std::fmt::Debug>(written: Result<R, WriteError>) {
    let error = written.unwrap_err();
    assert!(matches!(error, WriteError::Row(RowError::OneWay { what: "key", .. })), "{error:?}");
    let text = error.to_string();
    assert!(text.contains("keys always use the positional encoding") && !text.contains("Named"), "{text}");
}

#[test]
fn every_write_refuses_a_key_that_cannot_be_read_again() {
    TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        let cars: Table<Tagged, Lww<u32, Named>> = larry.table("cars").unwrap();
        let car = || Tagged::Car { number: 1 };
        assert_refused(cars.insert(&car(), &1));
        assert_refused(cars.insert_for(&car(), &1, LONG));
        assert_refused(cars.insert_many([(car(), 1)]));
        assert_refused(cars.update(&car(), |_| Some(1)));
        let sums: Table<Untagged, Counter> = larry.table("sums").unwrap();
        assert_refused(sums.add(&Untagged::Number(1), 1));
        let sets: Table<Value, Set<u32>> = larry.table("sets").unwrap();
        assert_refused(sets.insert(&json!(1), &1));
        let decks: Table<Sparse, Lww<u32>> = larry.table("decks").unwrap();
        assert_refused(decks.insert(&Sparse { deck: None }, &1));
        assert_eq!([cars.len(), sums.len(), sets.len(), decks.len()], [0; 4]);
    });
}

#[test]
fn an_unreadable_key_is_refused_after_many_readable_ones() {
    TestCluster::run(1, |cluster| async move {
        let [larry] = nodes(&cluster, ["larry"]).await;
        let cars: Table<(u32, Option<Value>), Lww<u32>> = larry.table("cars").unwrap();
        for number in 0..200 {
            cars.insert(&(number, None), &1).unwrap();
            assert_refused(cars.insert(&(number, Some(json!(1))), &1));
        }
        assert_eq!((cars.iter().count(), cars.skipped()), (200, 0));
    });
}
