//! Which types the guard of tables sees whole. The page `versions` lists the others.

#![allow(clippy::disallowed_types, reason = "applications have hash maps")]

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU32;
use std::ops::{Bound, Range};
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, Utc};
use serde::de::DeserializeOwned;
use unisono::internal::values::Shape;
use uuid::Uuid;

use super::*;

#[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
struct Sku;

impl TryFrom<String> for Sku {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, &'static str> {
        text.starts_with("SKU-").then_some(Self).ok_or("no SKU")
    }
}

#[derive(Deserialize)]
#[expect(dead_code, reason = "only its shape is used")]
enum Tree {
    Leaf { sku: Sku, count: NonZeroU32 },
    Branch(Box<Tree>, Vec<Tree>),
}

fn is_traced<T: DeserializeOwned>() -> (bool, &'static str) {
    (Shape::of::<T>().is_complete(), std::any::type_name::<T>())
}

#[test]
fn the_usual_types_are_traced_also_before_another_element_of_a_tuple() {
    macro_rules! untraced {
        ($($type:ty),*) => { [$(is_traced::<($type, u8)>()),*].into_iter().filter(|it| !it.0).collect::<Vec<_>>() };
    }
    let of_std = untraced!(
        String, char, f64, u128, NonZeroU32, PathBuf, Duration, SystemTime, IpAddr, SocketAddr, [u8; 32], Range<u8>,
        Bound<u8>, Result<u8, String>, VecDeque<u8>, BTreeSet<Sku>, HashMap<String, Vec<u8>>, BTreeMap<Sku, Uuid>
    );
    let of_crates = untraced!(
        Uuid,
        bytes::Bytes,
        DateTime<Utc>,
        NaiveDate,
        NaiveDateTime,
        NaiveTime,
        time::Date,
        time::OffsetDateTime,
        time::Duration,
        crdts::GSet<u8>,
        unisono::NodeId,
        unisono::role::FencingToken,
        Option<Sku>
    );
    assert_eq!([of_std, of_crates].concat(), []);
    assert!(is_traced::<Vec<Sku>>().0 && is_traced::<(u8, Sku)>().0);
}

#[test]
fn what_follows_a_validated_value_in_a_tuple_is_unknown() {
    assert!(!is_traced::<(Sku, u32)>().0 && !is_traced::<Tree>().0 && !is_traced::<serde_json::Value>().0);
}
