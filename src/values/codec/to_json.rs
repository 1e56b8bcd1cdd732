//! Turns any value into JSON for a person, also one that JSON cannot hold.
//!
//! The result is that of `serde_json`, with these additions:
//!
//! ```text
//!   a map key that is no string       its JSON, as a string       {"[1,2]": true}
//!   a number beyond 64 bits           its digits, as a string     "18446744073709551616"
//!   a float that is not finite        its name                    "NaN", "inf", "-inf"
//!   a part that is nested too deep    an ellipsis                 "…"
//! ```

use serde::ser::{self, Serialize, Serializer};
use serde_json::{Error, Map, Value, json};

use super::extension::ExtValue;

/// The deepest nesting that is shown. `serde_json` refuses to parse a whole answer that has more than 128 levels.
pub(in crate::values) const MAX_JSON_DEPTH: usize = 100;

pub(in crate::values) const LEFT_OUT: &str = "…";

/// The JSON of a value. The error is that of its `Serialize`.
pub(crate) fn to_json<T: Serialize + ?Sized>(value: &T) -> Result<Value, String> {
    value.serialize(JsonSerializer { levels: MAX_JSON_DEPTH }).map_err(|why| why.to_string())
}

/// The JSON of a MessagePack value.
pub(crate) fn msgpack_to_json(value: &rmpv::Value) -> Result<Value, String> {
    to_json(&UntypedMsgpack(value))
}

/// A string as it is, and any other value as JSON.
pub(crate) fn plain_text(value: Value) -> String {
    match value {
        Value::String(text) => text,
        other => other.to_string(),
    }
}

struct UntypedMsgpack<'a>(&'a rmpv::Value);

impl Serialize for UntypedMsgpack<'_> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        use rmpv::Value as Msgpack;
        match self.0 {
            Msgpack::Nil => to.serialize_unit(),
            Msgpack::Boolean(value) => to.serialize_bool(*value),
            Msgpack::Integer(value) => value.as_i64().map(i128::from).or(value.as_u64().map(i128::from)).serialize(to),
            Msgpack::F32(value) => to.serialize_f32(*value),
            Msgpack::F64(value) => to.serialize_f64(*value),
            Msgpack::String(text) => to.serialize_str(&String::from_utf8_lossy(text.as_bytes())),
            Msgpack::Ext(kind, data) if matches!(ExtValue::new(*kind, data), Some(ExtValue::NestedNull(_))) => {
                to.serialize_unit()
            }
            Msgpack::Binary(bytes) | Msgpack::Ext(_, bytes) => to.serialize_bytes(bytes),
            Msgpack::Array(items) => to.collect_seq(items.iter().map(UntypedMsgpack)),
            Msgpack::Map(pairs) => {
                to.collect_map(pairs.iter().map(|(key, value)| (UntypedMsgpack(key), UntypedMsgpack(value))))
            }
        }
    }
}

#[derive(Clone, Copy)]
struct JsonSerializer {
    levels: usize,
}

impl JsonSerializer {
    fn nested<T: Serialize + ?Sized>(self, value: &T) -> Result<Value, Error> {
        self.levels.checked_sub(1).map_or_else(|| Ok(LEFT_OUT.into()), |levels| value.serialize(Self { levels }))
    }

    fn begin(self, variant: Option<&'static str>) -> Result<JsonCompound, Error> {
        let inner = Self { levels: self.levels.saturating_sub(variant.is_some().into()) };
        Ok(JsonCompound { inner, variant, items: Vec::new(), fields: Map::new(), key: String::new() })
    }
}

macro_rules! serialize_as_it_is {
    ($($method:ident: $type:ty),*) => { $(
        fn $method(self, value: $type) -> Result<Value, Error> {
            Ok(json!(value))
        }
    )* };
}

impl Serializer for JsonSerializer {
    type Ok = Value;
    type Error = Error;
    type SerializeSeq = JsonCompound;
    type SerializeTuple = JsonCompound;
    type SerializeTupleStruct = JsonCompound;
    type SerializeTupleVariant = JsonCompound;
    type SerializeMap = JsonCompound;
    type SerializeStruct = JsonCompound;
    type SerializeStructVariant = JsonCompound;

    serialize_as_it_is!(serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64);
    serialize_as_it_is!(serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_u64: u64);
    serialize_as_it_is!(serialize_bool: bool, serialize_char: char, serialize_str: &str, serialize_bytes: &[u8]);

    fn serialize_i128(self, value: i128) -> Result<Value, Error> {
        Ok(serde_json::to_value(value).unwrap_or_else(|_| value.to_string().into()))
    }

    fn serialize_u128(self, value: u128) -> Result<Value, Error> {
        Ok(serde_json::to_value(value).unwrap_or_else(|_| value.to_string().into()))
    }

    fn serialize_f32(self, value: f32) -> Result<Value, Error> {
        // A cast would turn 0.1 into 0.10000000149011612.
        self.serialize_f64(value.to_string().parse().unwrap_or(f64::from(value)))
    }

    fn serialize_f64(self, value: f64) -> Result<Value, Error> {
        Ok(if value.is_finite() { value.into() } else { value.to_string().into() })
    }

    fn serialize_none(self) -> Result<Value, Error> {
        Ok(Value::Null)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<Value, Error> {
        self.nested(value)
    }

    fn serialize_unit(self) -> Result<Value, Error> {
        Ok(Value::Null)
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<Value, Error> {
        Ok(Value::Null)
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Result<Value, Error> {
        Ok(variant.into())
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<Value, Error> {
        self.nested(value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<Value, Error> {
        Ok(tagged(Some(variant), self.nested(value)?))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<JsonCompound, Error> {
        self.begin(None)
    }

    fn serialize_tuple(self, _: usize) -> Result<JsonCompound, Error> {
        self.begin(None)
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<JsonCompound, Error> {
        self.begin(None)
    }

    fn serialize_tuple_variant(self, _: &str, _: u32, variant: &'static str, _: usize) -> Result<JsonCompound, Error> {
        self.begin(Some(variant))
    }

    fn serialize_map(self, _: Option<usize>) -> Result<JsonCompound, Error> {
        self.begin(None)
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<JsonCompound, Error> {
        self.begin(None)
    }

    fn serialize_struct_variant(self, _: &str, _: u32, variant: &'static str, _: usize) -> Result<JsonCompound, Error> {
        self.begin(Some(variant))
    }
}

fn tagged(variant: Option<&str>, content: Value) -> Value {
    match variant {
        Some(variant) => Value::Object(Map::from_iter([(variant.to_owned(), content)])),
        None => content,
    }
}

/// An array or an object that is being filled.
struct JsonCompound {
    inner: JsonSerializer,
    variant: Option<&'static str>,
    items: Vec<Value>,
    fields: Map<String, Value>,
    /// The key of a map whose value comes next.
    key: String,
}

macro_rules! serialize_as_array {
    ($($name:ident::$method:ident),*) => { $(
        impl ser::$name for JsonCompound {
            type Ok = Value;
            type Error = Error;

            fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
                self.items.push(self.inner.nested(value)?);
                Ok(())
            }

            fn end(self) -> Result<Value, Error> {
                Ok(tagged(self.variant, self.items.into()))
            }
        }
    )* };
}

serialize_as_array!(SerializeSeq::serialize_element, SerializeTuple::serialize_element);
serialize_as_array!(SerializeTupleStruct::serialize_field, SerializeTupleVariant::serialize_field);

macro_rules! serialize_as_object {
    ($($name:ident),*) => { $(
        impl ser::$name for JsonCompound {
            type Ok = Value;
            type Error = Error;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), Error> {
                self.fields.insert(name.to_owned(), self.inner.nested(value)?);
                Ok(())
            }

            fn end(self) -> Result<Value, Error> {
                Ok(tagged(self.variant, self.fields.into()))
            }
        }
    )* };
}

serialize_as_object!(SerializeStruct, SerializeStructVariant);

impl ser::SerializeMap for JsonCompound {
    type Ok = Value;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<(), Error> {
        // Each key within a key doubles the backslashes, so keys get few levels.
        self.key = plain_text(JsonSerializer { levels: self.inner.levels.min(8) }.nested(key)?);
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
        self.fields.insert(std::mem::take(&mut self.key), self.inner.nested(value)?);
        Ok(())
    }

    fn end(self) -> Result<Value, Error> {
        Ok(self.fields.into())
    }
}
