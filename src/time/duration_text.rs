//! Durations as text, such as `1m 30s` or `1.5h`.
//!
//! The grammar is part of the configuration format, so a text must keep its value in every release. Date libraries read
//! another one: they require units in order, ignore the case of `M`, and give a month no fixed length.

use std::time::Duration;

const NANOS_PER_SECOND: u128 = 1_000_000_000;
const NANOS_PER_HOUR: u128 = 3_600 * NANOS_PER_SECOND;
const NANOS_PER_DAY: u128 = 24 * NANOS_PER_HOUR;

struct DurationUnit {
    nanos: u128,
    /// The printed names for one and for several. A unit without them is only read.
    printed: Option<[&'static str; 2]>,
    other_names: &'static [&'static str],
}

/// Longest first. A year has 365.25 days, and a month 30.44.
const UNITS: [DurationUnit; 10] = [
    DurationUnit::new(NANOS_PER_DAY * 36_525 / 100, Some(["year", "years"]), &["y", "yr", "yrs"]),
    DurationUnit::new(NANOS_PER_DAY * 3_044 / 100, Some(["month", "months"]), &["M"]),
    DurationUnit::new(NANOS_PER_DAY * 7, None, &["w", "wk", "wks", "week", "weeks"]),
    DurationUnit::new(NANOS_PER_DAY, Some(["day", "days"]), &["d"]),
    DurationUnit::new(NANOS_PER_HOUR, Some(["h"; 2]), &["hr", "hrs", "hour", "hours"]),
    DurationUnit::new(NANOS_PER_SECOND * 60, Some(["m"; 2]), &["min", "mins", "minute", "minutes"]),
    DurationUnit::new(NANOS_PER_SECOND, Some(["s"; 2]), &["sec", "secs", "second", "seconds"]),
    DurationUnit::new(1_000_000, Some(["ms"; 2]), &["msec", "millis"]),
    DurationUnit::new(1_000, Some(["us"; 2]), &["µs", "usec"]),
    DurationUnit::new(1, Some(["ns"; 2]), &["nsec", "nanos"]),
];

impl DurationUnit {
    const fn new(nanos: u128, printed: Option<[&'static str; 2]>, other_names: &'static [&'static str]) -> Self {
        Self { nanos, printed, other_names }
    }

    fn has_name(&self, name: &str) -> bool {
        self.printed.is_some_and(|names| names.contains(&name)) || self.other_names.contains(&name)
    }

    /// The nanoseconds in `number` of this unit. Nothing is rounded: a fraction must come to whole nanoseconds, and
    /// that of an hour or a longer unit to whole seconds.
    fn times(&self, number: &str) -> Option<u128> {
        let number = number.replace(char::is_whitespace, "");
        let (whole, decimals) = number.split_once('.').unwrap_or((&number, "0"));
        let scaled = |digits: &str| {
            let count: u64 = digits.parse().ok().filter(|_| !digits.starts_with('+'))?;
            Some(u128::from(count) * self.nanos)
        };
        let divisor = 10_u128.checked_pow(decimals.len().try_into().ok()?)?;
        let resolution = if self.nanos < NANOS_PER_HOUR { 1 } else { NANOS_PER_SECOND };
        let fraction = scaled(decimals)?;
        fraction.is_multiple_of(divisor.checked_mul(resolution)?).then_some(scaled(whole)? + fraction / divisor)
    }
}

/// Reads `0`, or a sum of numbers with units. Units are case-sensitive, and may repeat and come in any order. White
/// space is allowed anywhere except within the name of a unit.
pub fn parse_duration_with_units(text: &str) -> Option<Duration> {
    if text == "0" {
        return Some(Duration::ZERO);
    }
    let mut nanos = 0_u128;
    let mut rest = text;
    loop {
        let (number, tail) = rest.split_at(rest.find(char::is_alphabetic)?);
        let (name, tail) = tail.split_at(tail.find(|c: char| !c.is_alphabetic()).unwrap_or(tail.len()));
        nanos = nanos.checked_add(UNITS.iter().find(|unit| unit.has_name(name))?.times(number)?)?;
        rest = tail.trim_start();
        if rest.is_empty() {
            let (seconds, nanos) = (nanos / NANOS_PER_SECOND, nanos % NANOS_PER_SECOND);
            return Some(Duration::new(seconds.try_into().ok()?, nanos.try_into().ok()?));
        }
    }
}

/// Writes the exact duration, as in `2days 1h 250ms`.
pub fn format_duration(duration: Duration) -> String {
    let mut rest = duration.as_nanos();
    let mut terms = Vec::new();
    for unit in &UNITS {
        if let Some([one, several]) = unit.printed
            && rest >= unit.nanos
        {
            let count = rest / unit.nanos;
            terms.push(format!("{count}{}", if count == 1 { one } else { several }));
            rest %= unit.nanos;
        }
    }
    if terms.is_empty() { "0s".to_owned() } else { terms.join(" ") }
}

/// The expected values and texts are those of release 0.2.0.
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_name_of_a_unit_keeps_its_value() {
        for (names, value) in [
            ("ns nsec nanos", Duration::from_nanos(1)),
            ("us µs usec", Duration::from_micros(1)),
            ("ms msec millis", Duration::from_millis(1)),
            ("s sec secs second seconds", Duration::from_secs(1)),
            ("m min mins minute minutes", Duration::from_secs(60)),
            ("h hr hrs hour hours", Duration::from_secs(3_600)),
            ("d day days", Duration::from_secs(86_400)),
            ("w wk wks week weeks", Duration::from_secs(604_800)),
            ("M month months", Duration::from_secs(2_630_016)),
            ("y yr yrs year years", Duration::from_secs(31_557_600)),
        ] {
            for name in names.split(' ') {
                assert_eq!(parse_duration_with_units(&format!("3{name}")), Some(3 * value), "{name}");
            }
        }
    }

    #[test]
    fn sums_fractions_and_white_space_keep_their_values() {
        for (text, millis) in [
            ("0", 0),
            ("007s", 7_000),
            ("1m30s", 90_000),
            ("30s 1m", 90_000),
            ("1s 1s 1000ms", 3_000),
            ("1M1m", 2_630_076_000),
            ("1.5h 0.25s", 5_400_250),
            ("0.5M", 1_315_008_000),
            ("0.001m", 60),
            ("\t1\u{a0}min\r\n", 60_000),
            ("1 000 ms", 1_000),
            ("1 . 2 5 s", 1_250),
        ] {
            assert_eq!(parse_duration_with_units(text), Some(Duration::from_millis(millis)), "{text}");
        }
    }

    #[test]
    fn malformed_inexact_and_overlong_durations_are_refused() {
        let malformed =
            ["", " ", "5", "s", "1m 5", "1m s", "5S", "-1s", "+1s", "1.+5s", ".5s", "1.s", "1,5s", "1.2.3s"];
        let inexact = ["0.5ns", "0.0001us", "0.0001h", "0.1M"];
        let overlong = ["18446744073709551616s", "18446744073709551615s 1000ms", "584542046091y"];
        for text in [&malformed[..], &inexact, &overlong].concat() {
            assert_eq!(parse_duration_with_units(text), None, "{text}");
        }
    }

    #[test]
    fn printed_durations_keep_their_text_and_round_trip() {
        for (duration, text) in [
            (Duration::ZERO, "0s"),
            (Duration::new(61, 2_003_004), "1m 1s 2ms 3us 4ns"),
            (Duration::from_secs(14 * 86_400), "14days"),
            (Duration::from_secs(31 * 86_400), "1month 13h 26m 24s"),
            (Duration::from_secs(31_557_600 + 86_400), "1year 1day"),
            (Duration::MAX, "584542046090years 7months 15days 17h 5m 3s 999ms 999us 999ns"),
        ] {
            assert_eq!(format_duration(duration), text);
            assert_eq!(parse_duration_with_units(text), Some(duration));
        }
    }
}
