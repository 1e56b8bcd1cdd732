//! Which values come back, in which bytes, and at what cost.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::IpAddr;

use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

use super::*;
use crate::values::codec::format::MessagePack;

const IP: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 7));

#[derive(Serialize, Deserialize, PartialEq, Debug)]
#[serde(untagged)]
enum Host {
    Ip(IpAddr),
    Other(Value),
}

#[derive(Serialize, Deserialize, PartialEq, Debug)]
#[serde(tag = "kind")]
enum Event {
    Login { from: IpAddr },
    Payment { amount: u128, from: IpAddr },
    Logout,
}

#[derive(Serialize, Deserialize, PartialEq, Debug)]
struct Session {
    gateway: Option<IpAddr>,
    host: Host,
    events: Vec<Event>,
}

fn session(events: Vec<Event>) -> Session {
    Session { gateway: Some(IP), host: Host::Ip(IP), events }
}

fn encode<T: Serialize + DeserializeOwned, F: Format>(value: &T, usage: ValueUsage) -> Result<Vec<u8>, String> {
    let mut bytes = EncodedBytes::new();
    encode_checked::<T, F>(value, usage.into(), &mut bytes).map_err(|error| error.describe("use names"))?;
    Ok(bytes.into_vec())
}

/// Release 0.1.2 reads with the defaults of `rmp_serde`.
fn assert_released_node_reads<T: Serialize + DeserializeOwned + PartialEq + Debug>(value: &T) {
    for usage in [ValueUsage::Message, ValueUsage::Message, ValueUsage::Stored, ValueUsage::Compared] {
        assert_eq!(rmp_serde::from_slice::<T>(&encode::<T, MessagePack>(value, usage).unwrap()).unwrap(), *value);
    }
}

#[test]
fn each_part_gets_the_form_that_its_reader_expects() {
    assert_released_node_reads(&Host::Ip(IP));
    assert_released_node_reads(&Some(Host::Ip(IP)));
    assert_released_node_reads(&Host::Other(json!({ "V4": [1, 2, 3, 4] })));
    assert_released_node_reads(&session(vec![Event::Logout]));
    assert_released_node_reads(&session(vec![Event::Logout, Event::Login { from: IP }]));
    assert_released_node_reads(&BTreeMap::from([(IP, (Host::Ip(IP), [IP]))]));
}

#[test]
fn a_known_shape_does_not_hide_a_flattened_field() {
    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    struct Inner {
        #[serde(skip_serializing_if = "Option::is_none")]
        buffered: Option<IpAddr>,
    }
    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    struct Outer {
        #[serde(skip_serializing_if = "Option::is_none")]
        direct: Option<IpAddr>,
        #[serde(flatten)]
        inner: Inner,
    }
    for (direct, buffered) in [(Some(IP), None), (None, Some(IP)), (Some(IP), Some(IP))] {
        assert_released_node_reads(&Outer { direct, inner: Inner { buffered } });
    }
}

#[test]
fn a_value_that_came_back_before_keeps_its_bytes() {
    let value = (IP, u128::MAX, vec![Event::Logout], Host::Other(json!([1, "a"])));
    assert_eq!(encode::<_, MessagePack>(&value, ValueUsage::Stored).unwrap(), rmp_serde::to_vec_named(&value).unwrap());
}

#[test]
fn a_refusal_has_the_path_and_the_remedy() {
    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum NameFirst {
        Name(String),
        Ip(IpAddr),
    }
    let payment = session(vec![Event::Login { from: IP }, Event::Payment { amount: 1, from: IP }]);
    let cases = [
        (encode::<_, MessagePack>(&payment, ValueUsage::Message), "at `events[]`: ", "serialize it as a string"),
        (encode::<_, Postcard>(&payment, ValueUsage::Message), "at `host`: ", "use names"),
        (
            encode::<_, MessagePack>(&Ok::<_, ()>([NameFirst::Ip(IP)]), ValueUsage::Stored),
            "at `Ok[]`: ",
            "specific variant",
        ),
        (encode::<_, MessagePack>(&BTreeMap::from([(1, Some(()))]), ValueUsage::Message), "at `*`: ", "use an enum"),
    ];
    for (result, path, remedy) in cases {
        let why = result.unwrap_err();
        assert!(why.starts_with(path) && why.contains(remedy), "{why}");
    }
}

thread_local! {
    static DECODINGS: Cell<usize> = const { Cell::new(0) };
}

/// Counts how often it is decoded.
#[derive(Serialize)]
struct Counted;

impl<'de> Deserialize<'de> for Counted {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        DECODINGS.set(DECODINGS.get() + 1);
        deserializer.deserialize_unit_struct("Counted", serde::de::IgnoredAny).map(|_| Self)
    }
}

#[test]
fn a_message_is_decoded_only_when_its_shape_is_new() {
    fn check<F: Format>() {
        let decodings = |addresses: usize, limit: Option<u8>, usage| {
            DECODINGS.set(0);
            encode::<_, F>(&(Counted, vec![IP; addresses], limit), usage).unwrap();
            DECODINGS.get()
        };
        assert_eq!(decodings(1, Some(1), ValueUsage::Message), 1);
        assert_eq!(decodings(500, Some(2), ValueUsage::Message), 0);
        assert_eq!(decodings(1, None, ValueUsage::Message), 1);
        assert_eq!(decodings(1, None, ValueUsage::Stored), 1);
    }
    check::<Postcard>();
    check::<MessagePack>();
}

/// Its compact form has no scope. Release 0.1.2 stored it all the same.
#[test]
fn a_socket_address_with_a_scope_is_stored() {
    let address: std::net::SocketAddr = "[fe80::1%3]:80".parse().unwrap();
    assert_eq!(encode::<_, MessagePack>(&address, ValueUsage::Compared), Ok(rmp_serde::to_vec(&address).unwrap()));
}

/// Has two forms, and reads both. The compact one is `T`.
#[derive(Deserialize, PartialEq, Debug)]
#[serde(transparent)]
struct Lenient<T>(T);

impl<T: Serialize> Serialize for Lenient<T> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() { "text".serialize(serializer) } else { self.0.serialize(serializer) }
    }
}

#[test]
fn a_known_variant_without_a_tag_does_not_hide_another() {
    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    #[serde(untagged)]
    enum Origin {
        Day(Lenient<(i32, u16)>),
        Ip(std::net::Ipv4Addr),
    }
    assert_released_node_reads(&Origin::Day(Lenient((2_026, 365))));
    assert_released_node_reads(&Origin::Ip([10, 0, 0, 7].into()));
}

#[test]
fn an_address_in_the_call_of_a_handler_does_not_turn_an_id_into_text() {
    use crate::values::codec::message::decode_message;
    use crate::values::codec::message_encoder::MessageEncoder;

    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    #[serde(untagged)]
    enum Who {
        Name(String),
        Id(Lenient<bytes::Bytes>),
    }
    let call = (Host::Ip(IP), Who::Id(Lenient(bytes::Bytes::from_static(b"\xff"))));
    assert_eq!(decode_message(&MessageEncoder::new(true, usize::MAX).encode_unchecked(&call).unwrap()), Ok(call));
}

#[test]
fn a_variant_that_differs_from_an_earlier_one_only_by_a_none_is_refused() {
    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Edit {
        Keep { id: u32 },
        Set { id: u32, note: Option<String> },
    }
    assert!(encode::<_, MessagePack>(&Edit::Set { id: 1, note: None }, ValueUsage::Compared).is_err());
}
