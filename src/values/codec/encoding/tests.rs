//! Which values survive a round trip in each encoding, and which fields an update keeps.

use serde::Deserialize;

use super::*;
use crate::values::codec::unknown_fields::decode_untyped_msgpack;

fn encode_msgpack<V: Serialize>(value: &V) -> Result<Vec<u8>, rmp_serde::encode::Error> {
    rmp_serde::to_vec_named(value)
}

#[derive(Serialize, Deserialize, PartialEq, Debug, Clone)]
struct CarV1 {
    space: u32,
    stops: Vec<StopV1>,
}

#[derive(Serialize, Deserialize, PartialEq, Debug, Clone)]
struct StopV1 {
    at: u32,
}

#[derive(Serialize, Deserialize, PartialEq, Debug, Clone)]
struct CarV2 {
    space: u32,
    stops: Vec<StopV2>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    colour: Option<String>,
}

#[derive(Serialize, Deserialize, PartialEq, Debug, Clone)]
struct StopV2 {
    at: u32,
    #[serde(default)]
    minutes: u32,
}

fn car_v2(minutes: u32) -> CarV2 {
    CarV2 { space: 417, stops: vec![StopV2 { at: 3, minutes }], colour: Some("red".into()) }
}

#[test]
fn programs_of_two_versions_read_each_others_named_values() {
    let old: CarV1 = Named::value(&Named::bytes(&car_v2(5), true).unwrap()).unwrap();
    assert_eq!(old, CarV1 { space: 417, stops: vec![StopV1 { at: 3 }] });
    let back: CarV2 = Named::value(&Named::bytes(&old, true).unwrap()).unwrap();
    assert_eq!(back, CarV2 { colour: None, ..car_v2(0) });
    assert!(matches!(
        Compact::value::<CarV1>(&Compact::bytes(&car_v2(5), true).unwrap()),
        Err(RowError::Decode { .. })
    ));
}

#[derive(Serialize, Deserialize, Clone, Copy)]
enum FuelV1 {
    Petrol,
    #[serde(other)]
    Other,
}

#[derive(Serialize, Deserialize)]
struct CarWithAlias {
    #[serde(alias = "color")]
    colour: String,
    #[serde(default = "default_fuel")]
    kind: FuelV1,
}

fn default_fuel() -> FuelV1 {
    FuelV1::Petrol
}

#[test]
fn an_update_keeps_unknown_variants_and_resolves_aliases() {
    let held = encode_msgpack(&std::collections::BTreeMap::from([("colour", "red"), ("kind", "Electric")])).unwrap();
    let mut car: CarWithAlias = Named::value(&held).unwrap();
    car.colour = "blue".to_owned();
    let updated = decode_untyped_msgpack(&Named::update(&held, &car).unwrap()).unwrap();
    assert_eq!((updated["kind"].as_str(), updated["colour"].as_str()), (Some("Electric"), Some("blue")));
    let held = encode_msgpack(&std::collections::BTreeMap::from([("color", "red")])).unwrap();
    let updated = decode_untyped_msgpack(&Named::update(&held, &car).unwrap()).unwrap();
    assert_eq!((updated["colour"].as_str(), updated["color"].is_nil()), (Some("blue"), true), "it has one colour");
}

#[test]
fn an_update_keeps_unknown_fields_or_is_refused() {
    let held = encode_msgpack(&car_v2(5)).unwrap();
    let mut old: CarV1 = Named::value(&held).unwrap();
    old.space = 23;
    let updated = Named::value::<CarV2>(&Named::update(&held, &old).unwrap()).unwrap();
    assert_eq!(updated, CarV2 { space: 23, ..car_v2(5) });
    old.stops[0].at = 4;
    assert_eq!(Named::update(&held, &old), Err(RowError::Unknown), "whose minutes were they?");
    // A list without unknown parts may change, and known fields may be removed.
    let held = encode_msgpack(&CarV1 { space: 1, stops: vec![StopV1 { at: 1 }] }).unwrap();
    let updated = CarV2 { colour: None, ..car_v2(5) };
    assert_eq!(Named::value(&Named::update(&held, &updated).unwrap()), Ok(updated));
}

#[derive(Serialize, Deserialize, PartialEq, Debug)]
#[serde(tag = "kind")]
enum TaggedEnum {
    Car { space: u32 },
}

/// Serde writes the index of a variant among all variants, but reads it as the index among
/// those that are not skipped.
#[derive(Serialize, Deserialize, PartialEq, Debug)]
enum EnumWithSkippedVariant {
    Idle,
    #[serde(skip)]
    Local,
    Moving,
    Gone,
}

#[derive(Serialize, Deserialize, PartialEq, Debug)]
#[serde(untagged)]
enum UntaggedEnum {
    Number(u32),
    Text(String),
}

/// These values encode without an error, but do not decode.
#[test]
fn values_that_cannot_be_read_again_are_not_written() {
    let refused = |bytes: Result<(), RowError>| match bytes {
        Err(RowError::OneWay { why, .. }) => why,
        other => panic!("{other:?}"),
    };
    refused(Compact::bytes(&TaggedEnum::Car { space: 1 }, true).map(drop));
    refused(Compact::bytes(&Some(UntaggedEnum::Number(1)), true).map(drop));
    refused(Compact::bytes(&serde_json::json!({ "space": 1 }), true).map(drop));
    assert!(Compact::bytes(&None::<UntaggedEnum>, true).is_ok(), "there is nothing in it");
    assert!(Compact::bytes(&car_v2(5), true).is_ok(), "nothing is left out");
    let why = refused(Compact::bytes(&CarV2 { colour: None, ..car_v2(5) }, true).map(drop));
    assert!(why.contains("skip_serializing_if") && why.contains("colour"), "{why}");

    refused(Compact::bytes(&EnumWithSkippedVariant::Moving, true).map(drop));
    assert!(matches!(Compact::bytes(&EnumWithSkippedVariant::Local, true).map(drop), Err(RowError::Encode { .. })));

    let back = |value: TaggedEnum| Named::value::<TaggedEnum>(&Named::bytes(&value, true).unwrap()).unwrap() == value;
    assert!(back(TaggedEnum::Car { space: 1 }));
    let json = serde_json::json!({ "space": 1, "colours": ["red", null, 1.5] });
    let bytes = Named::bytes(&json, true).unwrap().to_vec();
    assert_eq!(Named::value(&bytes), Ok(json));
}

#[test]
fn a_computed_default_is_stored_beside_an_unknown_field() {
    #[derive(Serialize, Deserialize)]
    struct Member {
        #[serde(default = "std::process::id")]
        since: u32,
        visits: Option<u8>,
    }
    let old = encode_msgpack(&StopV1 { at: 1 }).unwrap();
    let new = Named::update(&old, &Member { visits: Some(1), ..Named::value(&old).unwrap() }).unwrap();
    assert_eq!(decode_untyped_msgpack(&new).unwrap()["since"], std::process::id().into());
}

#[test]
fn an_update_replaces_a_default_that_could_not_be_stored() {
    #[derive(Serialize, Deserialize)]
    struct Member {
        #[serde(default, deserialize_with = "above_zero")]
        level: u8,
    }
    fn above_zero<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<u8, D::Error> {
        std::num::NonZeroU8::deserialize(deserializer).map(u8::from)
    }
    let new = Named::update(&encode_msgpack(&StopV1 { at: 1 }).unwrap(), &Member { level: 2 }).unwrap();
    assert_eq!(Named::value::<Member>(&new).unwrap().level, 2);
    assert_eq!(Named::value(&new), Ok(StopV1 { at: 1 }));
}
