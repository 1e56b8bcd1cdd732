//! Milliseconds since the Unix epoch as RFC 3339 text, in UTC.

use jiff_core::Timestamp;
use jiff_core::tz::Offset;

/// As in `2026-03-01T03:00:07Z`, rounded down.
pub(super) fn format_rfc3339_seconds(unix_ms: u64) -> String {
    format!("{}Z", date_and_time(unix_ms))
}

/// As in `2026-03-01T03:00:07.250Z`.
pub fn format_rfc3339_millis(unix_ms: u64) -> String {
    format!("{}.{:03}Z", date_and_time(unix_ms), unix_ms % 1_000)
}

/// Saturates near the end of the year 9999.
fn date_and_time(unix_ms: u64) -> String {
    let timestamp = Timestamp::from_second((unix_ms / 1_000).cast_signed()).unwrap_or(Timestamp::MAX);
    let utc = timestamp.to_datetime(Offset::UTC);
    let (date, time) = (utc.date(), utc.time());
    let (year, month, day) = (date.year(), date.month(), date.day());
    format!("{year}-{month:02}-{day:02}T{:02}:{:02}:{:02}", time.hour(), time.minute(), time.second())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_have_a_fixed_width() {
        assert_eq!(format_rfc3339_millis(0), "1970-01-01T00:00:00.000Z");
        assert_eq!(format_rfc3339_millis(1_709_175_845_006), "2024-02-29T03:04:05.006Z");
        assert_eq!(format_rfc3339_seconds(1_709_251_199_999), "2024-02-29T23:59:59Z");
        assert!(format_rfc3339_seconds(u64::MAX).starts_with("9999-12-"));
    }
}
