//! The serde form of durations: `#[serde(with = "crate::time::span")]` for a `Duration`, and
//! `crate::time::span::option` for an `Option<Duration>`.
//!
//! ```text
//!   TOML, JSON      "5s", "1m 30s", 250        a text with units, or a whole number of milliseconds
//!   between nodes   a `u64` of milliseconds    rounded down
//! ```

use std::fmt;
use std::time::Duration;

use serde::de::{Error, Unexpected, Visitor};
use serde::{Deserialize, Deserializer, Serializer};

use super::duration_text::{format_duration, parse_duration_with_units};

/// Describes a valid value, for error messages.
pub const EXPECTED_DURATION_FORMAT: &str = "a duration such as \"5s\" or \"250ms\"";

/// The number of whole milliseconds, at most [`u64::MAX`].
pub fn saturating_millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

/// Reads a text such as `5s` or `1m 30s`, or a number of milliseconds such as `250`. `None` if it is neither.
/// Units have any case, but `1M` is a month.
pub fn parse_duration(text: &str) -> Option<Duration> {
    if let Ok(number) = text.trim().parse() {
        return Some(Duration::from_millis(number));
    }
    // No setting needs a longer number or text.
    let is_sane = text.split(|c: char| !c.is_ascii_digit()).all(|digits| digits.len() <= 9) && text.len() <= 100;
    let parse = parse_duration_with_units;
    is_sane.then(|| parse(text).or_else(|| parse(&text.to_ascii_lowercase()))).flatten()
}

/// Writes a text for people, and a number of milliseconds between nodes.
pub fn serialize<S: Serializer>(span: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    if serializer.is_human_readable() {
        serializer.serialize_str(&format_duration(*span))
    } else {
        serializer.serialize_u64(saturating_millis(*span))
    }
}

/// Reads the same forms. Text formats also accept a number of milliseconds.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    if deserializer.is_human_readable() {
        deserializer.deserialize_any(DurationVisitor)
    } else {
        u64::deserialize(deserializer).map(Duration::from_millis)
    }
}

struct DurationVisitor;

impl Visitor<'_> for DurationVisitor {
    type Value = Duration;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(EXPECTED_DURATION_FORMAT)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Duration, E> {
        parse_duration(text).ok_or_else(|| E::invalid_value(Unexpected::Str(text), &self))
    }

    fn visit_u64<E: Error>(self, millis: u64) -> Result<Duration, E> {
        Ok(Duration::from_millis(millis))
    }

    fn visit_i64<E: Error>(self, millis: i64) -> Result<Duration, E> {
        let millis = u64::try_from(millis).map_err(|_| E::invalid_value(Unexpected::Signed(millis), &self))?;
        Ok(Duration::from_millis(millis))
    }
}

/// The same for an `Option<Duration>`. A field also needs `#[serde(default)]` if it can be left out.
pub mod option {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Serialize, Deserialize)]
    #[serde(transparent)]
    struct SerdeDuration(#[serde(with = "crate::time::span")] Duration);

    /// Writes the duration as [`serialize`](super::serialize) does, if there is one.
    pub fn serialize<S: Serializer>(span: &Option<Duration>, serializer: S) -> Result<S::Ok, S::Error> {
        span.map(SerdeDuration).serialize(serializer)
    }

    /// Reads a duration as [`deserialize`](super::deserialize) does, if there is one.
    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
        Ok(Option::<SerdeDuration>::deserialize(deserializer)?.map(|SerdeDuration(span)| span))
    }
}

#[cfg(test)]
mod tests {
    use serde::Serialize;

    use super::*;

    #[test]
    fn absurd_numbers_are_refused() {
        assert_eq!(parse_duration("18446744073709551615s 1000ms"), None);
        assert_eq!(parse_duration("584542046090years 7months 15days 17h 5m 3s 1000ms"), None);
        assert_eq!(parse_duration("999999999s"), Some(Duration::from_secs(999_999_999)));
    }

    /// As in release 0.2.0.
    #[test]
    fn a_text_is_read_in_lower_case_only_if_it_is_invalid_as_written() {
        for (text, seconds) in [("5S", 5), ("2 Hours", 7_200), ("1M", 2_630_016), ("1H 1M", 3_660), ("0.1M", 6)] {
            assert_eq!(parse_duration(text), Some(Duration::from_secs(seconds)), "{text}");
        }
    }

    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    struct TestDurations {
        #[serde(with = "crate::time::span")]
        grace: Duration,
        #[serde(default, with = "crate::time::span::option")]
        pause: Option<Duration>,
    }

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn people_write_texts_or_numbers_of_milliseconds() {
        for (written, read) in [
            (r#""5s""#, ms(5_000)),
            (r#""1m 30s""#, ms(90_000)),
            (r#""250ms""#, ms(250)),
            (r#""1.5s""#, ms(1_500)),
            (r#""250""#, ms(250)),
            ("250", ms(250)),
            ("0", ms(0)),
        ] {
            let spans: TestDurations =
                serde_json::from_str(&format!(r#"{{"grace": {written}, "pause": {written}}}"#)).unwrap();
            assert_eq!(spans, TestDurations { grace: read, pause: Some(read) }, "{written}");
        }
        let spans: TestDurations = serde_json::from_str(r#"{"grace": 1}"#).unwrap();
        assert_eq!(spans.pause, None);
    }

    #[test]
    fn what_is_written_for_people_is_read_again() {
        let spans = TestDurations { grace: ms(90_250), pause: None };
        assert_eq!(serde_json::to_string(&spans).unwrap(), r#"{"grace":"1m 30s 250ms","pause":null}"#);
        for grace in [ms(0), ms(1), ms(86_400_000), Duration::from_nanos(1)] {
            let spans = TestDurations { grace, pause: Some(grace) };
            let text = serde_json::to_string(&spans).unwrap();
            assert_eq!(serde_json::from_str::<TestDurations>(&text).unwrap(), spans, "{text}");
        }
    }

    #[test]
    fn an_error_says_what_is_expected() {
        for wrong in [r#""soon""#, r#""5 apples""#, r#""""#, "-1", "1.5", "true", "[]"] {
            for text in [format!(r#"{{"grace": {wrong}}}"#), format!(r#"{{"grace": 1, "pause": {wrong}}}"#)] {
                let error = serde_json::from_str::<TestDurations>(&text).unwrap_err().to_string();
                assert!(error.contains(EXPECTED_DURATION_FORMAT), "{text}: {error}");
            }
        }
    }

    #[test]
    fn nodes_exchange_the_bytes_of_a_number() {
        for (grace, pause) in [(0, None), (250, Some(0)), (5_000, Some(300)), (u64::MAX, Some(u64::MAX))] {
            let spans = TestDurations { grace: ms(grace), pause: pause.map(ms) };
            let bytes = postcard::to_stdvec(&spans).unwrap();
            assert_eq!(bytes, postcard::to_stdvec(&(grace, pause)).unwrap());
            assert_eq!(postcard::from_bytes::<TestDurations>(&bytes).unwrap(), spans);
        }
        let beyond = TestDurations { grace: Duration::MAX, pause: Some(Duration::from_micros(1_999)) };
        assert_eq!(postcard::to_stdvec(&beyond).unwrap(), postcard::to_stdvec(&(u64::MAX, Some(1_u64))).unwrap());
    }

    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    struct FlattenedDurations {
        #[serde(default, with = "crate::time::span::option")]
        interval: Option<Duration>,
        #[serde(flatten)]
        kind: TaggedDurations,
    }

    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    #[serde(tag = "kind")]
    enum TaggedDurations {
        Dns {
            #[serde(with = "crate::time::span")]
            timeout: Duration,
            #[serde(default, with = "crate::time::span::option")]
            pause: Option<Duration>,
        },
    }

    #[test]
    fn flattened_and_tagged_fields_are_read_too() {
        let text = r#"{"interval": "1m", "kind": "Dns", "timeout": 250, "pause": "2s"}"#;
        let lookup: FlattenedDurations = serde_json::from_str(text).unwrap();
        let kind = TaggedDurations::Dns { timeout: ms(250), pause: Some(ms(2_000)) };
        assert_eq!(lookup, FlattenedDurations { interval: Some(ms(60_000)), kind });
        assert_eq!(
            serde_json::from_str::<FlattenedDurations>(&serde_json::to_string(&lookup).unwrap()).unwrap(),
            lookup
        );
    }
}
