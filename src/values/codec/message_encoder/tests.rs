//! What arrives of a message, and what its reader would lose.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::IpAddr;

use serde::Deserialize;
use serde_json::{Value, json};

use super::*;
use crate::values::codec::dropped_fields::DroppedFields;
use crate::values::codec::lost_values::find_dropped_fields;
use crate::values::codec::message::{MessageParts, decode_by_name, decode_message};

const LIMIT: usize = 4_096;

fn encoder() -> MessageEncoder {
    MessageEncoder::new(true, LIMIT)
}

/// Checks that both encoders keep the value and agree. Returns whether it has names, and its length.
#[track_caller]
fn send<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: &T) -> (bool, usize) {
    let checked = encoder().encode(value, ValueUsage::DecodedMessage).unwrap().into_vec();
    let unchecked = encoder().encode_unchecked(value).unwrap();
    let has_names = |bytes| MessageParts::split(bytes).encoding != MessageEncoding::Positions;
    assert_eq!(has_names(&checked), has_names(&unchecked));
    for bytes in [&checked, &unchecked] {
        assert_eq!(decode_message(bytes).as_ref(), Ok(value));
    }
    (has_names(&checked), checked.len())
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
struct Cleared(Option<u8>);

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[expect(clippy::option_option, reason = "it is the subject")]
struct Patch {
    note: Option<Option<String>>,
    deep: Vec<Option<Option<Option<u8>>>>,
    seen: Option<()>,
    wrapped: Option<Cleared>,
    photo: Option<Vec<u8>>,
    host: Option<IpAddr>,
}

fn patch() -> Patch {
    Patch {
        note: Some(None),
        deep: vec![None, Some(None), Some(Some(None)), Some(Some(Some(7)))],
        seen: Some(()),
        wrapped: Some(Cleared(None)),
        photo: Some(vec![0xc7; 1_000]),
        host: Some([10, 0, 0, 1].into()),
    }
}

#[test]
fn nested_options_and_bytes_keep_their_value_and_size_also_where_serde_buffers() {
    #[derive(PartialEq, Debug, Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Tagged {
        Patch(Patch),
    }
    #[derive(PartialEq, Debug, Serialize, Deserialize)]
    #[serde(untagged)]
    enum Untagged {
        Number(u8),
        Patch(Patch),
    }
    #[derive(PartialEq, Debug, Serialize, Deserialize)]
    struct Flat {
        #[serde(flatten)]
        patch: Patch,
    }
    for (has_names, len) in
        [send(&patch()), send(&Tagged::Patch(patch())), send(&Untagged::Patch(patch())), send(&Flat { patch: patch() })]
    {
        assert!(has_names && len < 1_120, "{len}");
    }
    assert!(send(&Some(None::<u8>)).0 && send(&Some(Value::Null)).0 && send(&vec![200_u8; 16]).0);
}

#[test]
fn other_types_read_a_list_of_bytes() {
    let bytes = encoder().encode_unchecked(&vec![200_u8; 16]).unwrap();
    assert_eq!(decode_message(&bytes), Ok(bytes::Bytes::from(vec![200; 16])));
    assert_eq!(decode_message(&bytes), Ok([200_u8; 16]));
    assert_eq!(decode_message(&bytes), Ok(vec![200_u64; 16]));
    assert_eq!(decode_message(&bytes), Ok(json!([200_u8; 16].to_vec())));
}

#[test]
fn what_names_cannot_carry_goes_by_position() {
    #[derive(PartialEq, Debug, Serialize, Deserialize)]
    struct Point {
        longitude: u8,
    }
    assert!(send(&vec![200_u8; 3_000]).0);
    let points = |count| (0..count).map(|_| Point { longitude: 1 }).collect::<Vec<_>>();
    assert!(send(&points(100)).0 && !send(&points(1_000)).0);
    let too_large = encoder().encode(&points(5_000), ValueUsage::Message).unwrap();
    assert_eq!(MessageParts::split(&too_large).encoding, MessageEncoding::Names);
}

#[test]
fn a_type_that_writes_other_names_than_it_reads_loses_nothing() {
    #[derive(PartialEq, Debug, Serialize, Deserialize)]
    #[serde(rename_all(serialize = "camelCase"))]
    struct Order {
        #[serde(default)]
        item_count: u32,
    }
    // The first one would come back equal, and hide the loss in the second.
    for item_count in [0, 5] {
        let bytes = encoder().encode(&Order { item_count }, ValueUsage::Message).unwrap();
        assert_eq!(decode_message(&bytes), Ok(Order { item_count }));
    }
}

#[test]
fn a_visitor_gets_the_integer_type_that_it_has_asked_for() {
    #[derive(PartialEq, Debug, Serialize)]
    struct Cents(i64);
    struct CentsVisitor;
    impl serde::de::Visitor<'_> for CentsVisitor {
        type Value = Cents;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("cents")
        }

        fn visit_i64<E>(self, cents: i64) -> Result<Cents, E> {
            Ok(Cents(cents))
        }
    }
    impl<'de> Deserialize<'de> for Cents {
        fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            from.deserialize_i64(CentsVisitor)
        }
    }
    for cents in [-5, 5, i64::MAX] {
        assert!(send(&Cents(cents)).0);
    }
}

#[test]
fn the_forms_of_the_extensions_stay() {
    let encoded = MessageEncoder::encode_unmarked(&(Some(Some(None::<u8>)), vec![200_u8; 16]), ValueUsage::Message);
    assert_eq!(encoded.unwrap(), [&b"\x92\xd4\x75\x02\xd8\x76"[..], &[200; 16]].concat());
}

/// What the decoder sees, and the field whose data would be lost.
fn receive<T: Serialize + DeserializeOwned>(sent: &Value) -> (String, Option<String>) {
    let bytes = rmp_serde::to_vec(sent).unwrap();
    let mut seen = DroppedFields::default();
    let value: T = decode_by_name(&bytes, &mut seen).unwrap();
    (seen.to_string(), find_dropped_fields(&bytes, &value, &mut DroppedFields::default()))
}

#[derive(Serialize, Deserialize)]
struct Item {
    #[serde(alias = "label")]
    name: String,
    #[serde(default, skip_serializing)]
    #[expect(dead_code, reason = "it is only decoded")]
    password: String,
}

#[test]
fn only_an_unknown_field_with_data_is_a_loss() {
    #[derive(Serialize, Deserialize)]
    struct Order {
        #[serde(alias = "lines")]
        items: Vec<Item>,
    }
    let with = |extra: Value| receive::<Order>(&json!({ "items": [{ "name": "a" }, { "name": "b", "extra": extra }] }));
    assert_eq!(with(Value::Null), (String::new(), None));
    for empty in [json!(0), json!(0.0), json!(false), json!(""), json!([]), json!({ "inner": 0 })] {
        assert_eq!(with(empty), ("`extra`".to_owned(), None));
    }
    for data in [json!(1), json!(true), json!("a"), json!([0]), json!({ "inner": 1 })] {
        assert_eq!(with(data), ("`extra`".to_owned(), Some("items[].extra".to_owned())));
    }
    assert_eq!(receive::<Order>(&json!({ "lines": [{ "label": "a", "password": "b" }] })), (String::new(), None));
    assert_eq!(receive::<Order>(&json!({ "lines": [{ "label": "a", "size": 1 }] })).1.unwrap(), "lines[].size");
}

#[test]
fn a_loss_is_found_where_serde_buffers_and_a_tag_is_none() {
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "type")]
    enum Call {
        Rename(Item),
    }
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "a")]
    struct TaggedStruct {
        name: String,
    }
    #[derive(Serialize, Deserialize)]
    struct Open {
        #[serde(flatten)]
        rest: BTreeMap<String, u8>,
    }
    assert_eq!(receive::<Call>(&json!({ "type": "Rename", "name": "a", "size": 1 })).1.unwrap(), "size");
    assert_eq!(receive::<TaggedStruct>(&json!({ "a": "TaggedStruct", "name": "a" })), (String::new(), None));
    assert_eq!(receive::<Open>(&json!({ "size": 1 })), (String::new(), None));
}
