//! Finds what serde drops in silence when it reads JSON: unknown fields, and numbers that a float cannot hold.
//!
//! It compares the given JSON with that of the value that was read. So it also sees into `flatten` and tagged enums,
//! whose `Deserialize` reports no ignored field.

use std::collections::BTreeSet;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use super::field_names::{Step, field_names_at};
use super::to_json::{LEFT_OUT, MAX_JSON_DEPTH, to_json};
use crate::util::suggest::closest_name;
use crate::util::text::excerpt;

/// Each probe reads the whole text again. A value that needs more is refused.
const MAX_PROBES: usize = 256;

/// Objects count as alike if this many of their fields have the same names.
const MAX_COMPARED_SIBLINGS: usize = 64;

/// Options and newtypes count towards [`MAX_JSON_DEPTH`], and add no level to the JSON.
const MIN_DEPTH_OF_CUT: usize = MAX_JSON_DEPTH / 4;

/// The error names the first part of `text` that `value` lacks. `read_again` gives the JSON of the `T` in other JSON.
pub(super) fn check_nothing_is_lost<T: Serialize + DeserializeOwned>(
    text: &str,
    value: &T,
    read_again: fn(&Value) -> Option<Value>,
) -> Result<(), String> {
    let (Ok(given), Ok(read)) = (serde_json::from_str::<Value>(text), to_json(value)) else { return Ok(()) };
    let mut comparison = Comparison {
        given: &given,
        read_again,
        field_names: field_names_at::<T>,
        path: Vec::new(),
        known: BTreeSet::new(),
    };
    comparison.compare(&given, &read)
}

struct Comparison<'a> {
    given: &'a Value,
    read_again: fn(&Value) -> Option<Value>,
    field_names: fn(&[Step<'_>]) -> &'static [&'static str],
    path: Vec<Step<'a>>,
    /// The fields that have passed a probe, each with its depth and the names of its siblings.
    known: BTreeSet<(usize, &'a str, Vec<&'a str>)>,
}

impl<'a> Comparison<'a> {
    fn compare(&mut self, given: &'a Value, read: &Value) -> Result<(), String> {
        match (given, read) {
            (Value::Number(number), Value::String(name)) if name == "inf" || name == "-inf" => {
                Err(format!("{}{number} is too large for its type", self.place()))
            }
            (Value::String(text), _) if text == LEFT_OUT && self.path.len() >= MIN_DEPTH_OF_CUT => Err(format!(
                "the value is nested too deeply for JSON, and has {LEFT_OUT} in place of its innermost parts"
            )),
            (Value::Array(items), _) => {
                for (index, given) in items.iter().enumerate() {
                    self.compare_part(Step::Index(index), given, &read[index])?;
                }
                Ok(())
            }
            (Value::Object(fields), _) => {
                for (name, given) in fields {
                    if read.get(name).is_none() {
                        self.check_field(name, fields, read)?;
                    }
                    self.compare_part(Step::Field(name), given, &read[name])?;
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn compare_part(&mut self, step: Step<'a>, given: &'a Value, read: &Value) -> Result<(), String> {
        self.path.push(step);
        let compared = self.compare(given, read);
        self.path.pop();
        compared
    }

    /// A field that the value does not show may still be read: by an alias, or if `skip_serializing_if` hides it.
    fn check_field(&mut self, name: &'a str, given: &'a Map<String, Value>, read: &Value) -> Result<(), String> {
        let declared = (self.field_names)(&self.path);
        let siblings = given.keys().map(String::as_str).take(MAX_COMPARED_SIBLINGS).collect();
        let shape = (self.path.len(), name, siblings);
        if declared.contains(&name) || self.known.contains(&shape) {
            return Ok(());
        }
        if self.known.len() >= MAX_PROBES {
            let place = self.place();
            return Err(format!("{place}too many unrecognized fields; write the value as `unisono get` prints it"));
        }
        if self.is_read(name) {
            self.known.insert(shape);
            return Ok(());
        }
        let shown = read.as_object().into_iter().flat_map(Map::keys).map(String::as_str);
        let mut why = format!("{}unknown field `{}`", self.place(), excerpt(name));
        if let Some(meant) = closest_name(name, declared.iter().copied().chain(shown)) {
            why += &format!("; did you mean `{meant}`?");
        }
        Err(why)
    }

    /// Whether nonsense in this field changes the outcome.
    fn is_read(&self, name: &str) -> bool {
        let Some(before) = (self.read_again)(self.given) else { return false };
        let mut probe = self.given.clone();
        let mut part = &mut probe;
        for step in &self.path {
            part = match *step {
                Step::Field(field) => &mut part[field],
                Step::Index(index) => &mut part[index],
            };
        }
        part[name] = json!([{ "": [] }, true]);
        // A hash set has another order each time.
        let bytes = |value: Value| {
            let mut bytes = value.to_string().into_bytes();
            bytes.sort_unstable();
            bytes
        };
        (self.read_again)(&probe).is_none_or(|after| bytes(after) != bytes(before))
    }

    /// As serde's own errors begin: `lines[2].price: `.
    fn place(&self) -> String {
        let mut place = String::new();
        for step in &self.path {
            match step {
                Step::Field(name) if place.is_empty() => place += &excerpt(name),
                Step::Field(name) => place += &format!(".{}", excerpt(name)),
                Step::Index(index) => place += &format!("[{index}]"),
            }
        }
        if place.is_empty() { place } else { place + ": " }
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_types, reason = "applications have hash sets, whose order must not matter")]
mod tests {
    use std::collections::{BTreeMap, HashSet};

    use serde::Deserialize;

    use super::*;
    use crate::values::codec::from_json::parse_value;

    #[derive(Serialize, Deserialize, Debug, Default)]
    #[serde(default)]
    struct User {
        #[serde(alias = "called")]
        name: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        email: Option<String>,
        #[serde(alias = "pals")]
        friends: Vec<User>,
        id: u128,
        by_room: BTreeMap<u16, Option<Box<User>>>,
        tags: HashSet<u8>,
        #[serde(skip_serializing_if = "Option::is_none")]
        pet: Option<Pet>,
    }

    #[derive(Serialize, Deserialize, Debug)]
    #[serde(tag = "kind")]
    enum Pet {
        Dog {
            weight: Option<f32>,
            #[serde(flatten)]
            papers: Papers,
        },
    }

    #[derive(Serialize, Deserialize, Debug)]
    struct Papers {
        #[serde(alias = "bred_by")]
        breeder: Option<String>,
    }

    #[test]
    fn what_would_be_lost_is_named() {
        for (text, why) in [
            (r#"{"name":"Ann","emial":"b@example.org"}"#, "unknown field `emial`; did you mean `email`?"),
            (r#"{"colour":null,"tags":[1,2,3,4,5,6]}"#, "unknown field `colour`"),
            (r#"{"friends":[{},{"Email":"b"}]}"#, "friends[1]: unknown field `Email`; did you mean `email`?"),
            (r#"{"pals":[{"emial":"b"}]}"#, "pals[0]: unknown field `emial`; did you mean `email`?"),
            (r#"{"by_room":{"7":{"emial":"b"}}}"#, "by_room.7: unknown field `emial`; did you mean `email`?"),
            (r#"{"pet":{"kind":"Dog","breder":"b"}}"#, "pet: unknown field `breder`; did you mean `breeder`?"),
            (r#"{"pet":{"kind":"Dog","weight":-1e39}}"#, "pet.weight: -1e+39 is too large for its type"),
        ] {
            assert_eq!(parse_value::<User>(text).unwrap_err().replace("e39", "e+39"), why);
        }
        assert!(parse_value::<f32>("1e39").is_err() && parse_value::<Vec<f32>>("[1,1e39]").is_err());
    }

    #[test]
    fn aliases_and_hidden_fields_are_known() {
        let friends = vec![r#"{"called":"Bob","email":null}"#; 1_000].join(",");
        let text = format!(r#"{{"called":"Ann","email":null,"pet":null,"friends":[{friends}]}}"#);
        assert_eq!(parse_value::<User>(&text).unwrap().friends[999].name, "Bob");
        let rooms: Vec<_> = (0..1_000).map(|room| format!(r#""{room}":{{"email":null}}"#)).collect();
        let text = format!(r#"{{"called":"Ann","id":18446744073709551616,"by_room":{{{}}}}}"#, rooms.join(","));
        assert_eq!(parse_value::<User>(&text).unwrap().id, 1 << 64);
        let pet = r#"{"pet":{"kind":"Dog","bred_by":"b"}}"#;
        assert!(format!("{:?}", parse_value::<User>(pet).unwrap()).contains(r#"breeder: Some("b")"#));
    }
}
