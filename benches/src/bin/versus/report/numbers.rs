//! Numbers for readers: three significant digits, and a unit.

use crate::row::Unit;
use crate::scenarios::grouped;

pub fn number(value: f64) -> String {
    if value == 0.0 {
        return "0".into();
    }
    let magnitude = value.log10().floor() as i32;
    let step = 10_f64.powi(magnitude - 2);
    let rounded = (value / step).round() * step;
    if rounded >= 100.0 {
        return grouped(rounded.round() as u64);
    }
    let text = format!("{rounded:.*}", (2 - magnitude).clamp(1, 4) as usize);
    text.trim_end_matches('0').trim_end_matches('.').into()
}

/// `units` grow by factors of 1,000.
fn scaled(value: f64, units: &[&str]) -> String {
    match units {
        [_, larger @ ..] if value >= 999.5 && !larger.is_empty() => scaled(value / 1_000.0, larger),
        _ => format!("{} {}", number(value), units[0]),
    }
}

pub fn quantity(value: f64, unit: Unit) -> String {
    const TIMES: [&str; 4] = ["ns", "µs", "ms", "s"];
    const SIZES: [&str; 4] = ["B", "kB", "MB", "GB"];
    match unit {
        _ if value.is_infinite() => "over the time limit".into(),
        Unit::Nanoseconds => scaled(value, &TIMES),
        Unit::PerSecond => number(value) + "/s",
        Unit::Bytes => scaled(value, &SIZES),
        Unit::BytesPerSecond => scaled(value, &SIZES) + "/s",
        Unit::ProcessorShare => scaled(value, &TIMES) + "/s",
        Unit::Count => number(value),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_figure_has_three_significant_digits() {
        assert_eq!([2_147_321.0, 99.96, 30.0, 1.804, 0.004_2].map(number), ["2,150,000", "100", "30", "1.8", "0.0042"]);
        assert_eq!([983.0, 999_600.0, 3e12].map(|it| quantity(it, Unit::Nanoseconds)), ["983 ns", "1 ms", "3,000 s"]);
    }
}
