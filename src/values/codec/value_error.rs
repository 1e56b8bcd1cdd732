//! [`ValueError`]: why a value would not come back as it was written, and the remedy.

use crate::util::deferred_log::log_once;
use crate::util::log::log;
use crate::util::text::{Escaped, excerpt};

/// The deepest nesting. Each struct, enum, list, map and option is one level.
pub(super) const MAX_DECODE_NESTING_DEPTH: usize = 256;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ValueError {
    /// Empty for the whole value.
    pub(super) path: String,
    pub(super) cause: ValueCause,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum ValueCause {
    /// With the text of the serializer.
    NotEncoded(String),
    /// With the text of the deserializer.
    NotDecoded(String),
    /// The same for a value that has a 128-bit integer.
    WideInteger(String),
    TooDeep,
    NeedsNames,
    SkippedField(&'static str),
    NullInOption,
    Differs,
    OtherVariant,
    Unordered,
}

impl ValueError {
    /// The place, the reason and the remedy. `how_to_get_names` depends on where the value goes.
    pub(crate) fn describe(&self, how_to_get_names: &str) -> String {
        let text = match &self.cause {
            ValueCause::NotEncoded(why) => excerpt(why),
            ValueCause::NotDecoded(why) => {
                format!("{}; make the type's `Deserialize` accept what its `Serialize` writes", excerpt(why))
            }
            ValueCause::WideInteger(why) => format!(
                "{}; serde cannot deserialize a 128-bit integer under `tag`, `untagged` or `flatten`: serialize it as \
                 a string, or remove the attribute",
                excerpt(why)
            ),
            ValueCause::TooDeep => return format!("{}; reduce the nesting, or split the value", too_deep_message()),
            ValueCause::NeedsNames => format!(
                "`#[serde(tag)]`, `untagged`, `flatten` and types such as `serde_json::Value` require the \
                 self-describing encoding: {how_to_get_names}"
            ),
            ValueCause::SkippedField(field) => {
                format!(
                    "`skip_serializing_if` omits the field `{field}`, which requires the self-describing encoding: \
                     {how_to_get_names}"
                )
            }
            ValueCause::NullInOption => {
                "`Some(None)`, `Some(())` or `Some(Value::Null)` would be deserialized as `None`; use an enum"
                    .to_owned()
            }
            ValueCause::Differs => {
                "it deserializes to a different value; put the most specific variant of an untagged enum first, and a \
                 variant with `#[serde(skip)]` last"
                    .to_owned()
            }
            ValueCause::OtherVariant => {
                "it deserializes to a different enum variant; put a variant with `#[serde(skip)]` last".to_owned()
            }
            ValueCause::Unordered => {
                "a `HashSet` or `HashMap` has no stable order, so a lookup would miss an equal key or element; use a \
                 `BTreeSet` or `BTreeMap`"
                    .to_owned()
            }
        };
        if self.path.is_empty() { text } else { format!("at `{}`: {text}", excerpt(&self.path)) }
    }

    /// For a value that is accepted although it changes, because programs of earlier releases may write it.
    pub(super) fn warn_once(self, type_name: &'static str) {
        log_once(format!("{type_name} {}", self.path), move || {
            let why = self.describe("");
            log!(warn,
                // Users filter by this target.
                target: "unisono::typed::value_error", parent: None, r#type = type_name, why = %Escaped(&why),
                "a value changes in a serialization round trip"
            );
        });
    }
}

pub(super) fn too_deep_message() -> String {
    format!("the value is nested more than {MAX_DECODE_NESTING_DEPTH} levels deep, or has too many zero-sized elements")
}
