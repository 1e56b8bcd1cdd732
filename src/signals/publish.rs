//! When a node publishes how busy it is, and the format of the row.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::gauge_board::GaugeBoard;
use super::score::{Part, fractional_load_bucket, load_bucket};
use crate::time::Instant;
use crate::wire;

/// The system table: one row for each node that has published its load.
pub const SIGNALS_TABLE: &str = "@signals";

/// The minimum time between two publications of a node.
pub const MIN_LOAD_PUBLISH_INTERVAL: Duration = Duration::from_secs(1);

/// A part is published when it differs from its published value by more than this, in buckets.
const LOAD_PUBLISH_THRESHOLD_BUCKETS: f64 = 1.0;

/// Decides when a node publishes its load: some part differs from its published value by more than a bucket, and the
/// last publication is long enough ago.
///
/// The difference is measured from the published value, not from the edge of a bucket. So a value that changes
/// slightly around an edge is not published again and again. The published values are exact: buckets only decide
/// when to publish.
#[derive(Debug, Default)]
pub struct LoadPublisher {
    /// The published parts in buckets, by name. A part that was never published counts as 0, as in the scores that
    /// other nodes compute.
    published: BTreeMap<Arc<str>, f64>,
    /// The load that was published with them.
    load: u8,
    last_published_at: Option<Instant>,
}

impl LoadPublisher {
    /// The load to publish with these parts; `None` if nothing should be published now.
    ///
    /// While `holds` is set, the load is frozen: it keeps its published value. After that, the load alone is a reason
    /// to publish if it differs by more than a bucket.
    pub fn load_to_publish(&self, now: Instant, parts: &[Part], holds: bool) -> Option<u8> {
        let rested = self.last_published_at.is_none_or(|last| now.since(last) >= MIN_LOAD_PUBLISH_INTERVAL);
        let score = parts.iter().map(Part::score_beyond_headroom).sum();
        let load = if holds { self.load } else { load_bucket(score) };
        let far = load.abs_diff(self.load) > 1
            || parts.iter().any(|part| self.bucket_change_since_publish(part) > LOAD_PUBLISH_THRESHOLD_BUCKETS);
        (rested && far).then_some(load)
    }

    /// Records that these parts and this load were published.
    pub fn mark_published(&mut self, now: Instant, load: u8, parts: &[Part]) {
        self.last_published_at = Some(now);
        self.load = load;
        self.published =
            parts.iter().map(|part| (Arc::clone(&part.name), fractional_load_bucket(part.score()))).collect();
    }

    fn bucket_change_since_publish(&self, part: &Part) -> f64 {
        let told = self.published.get(&part.name).copied().unwrap_or_default();
        (fractional_load_bucket(part.score()) - told).abs()
    }
}

/// The row for these parts and this load. The load is the bucket of their sum, which is used to place roles. The owner
/// of the row computes it, so that different machines need not agree about logarithms.
pub fn encode_load_row(load: u8, parts: &[Part]) -> Vec<u8> {
    wire::encode(&(load, parts))
}

/// The load in the row of another node. An empty row counts as the highest load.
pub fn load_bucket_of_row(row: &[u8]) -> u8 {
    row.first().copied().unwrap_or(u8::MAX)
}

/// The parts in a row of another node; `None` if they are out of bounds, or of a kind that this version does not know.
pub fn decode_load_row(row: &[u8]) -> Option<Vec<Part>> {
    let (_, parts): (u8, Vec<Part>) = wire::decode(row).ok()?;
    (parts.len() <= GaugeBoard::MAX_SIGNALS && parts.iter().all(Part::is_valid)).then_some(parts)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::score::tests::{any_parts, part};
    use super::*;
    use crate::signals::{SignalKind, SignalSpec};

    fn at_ms(ms: u64) -> Instant {
        Instant::from_nanos(ms * 1_000_000)
    }

    fn ram(value: f64) -> [Part; 1] {
        [part("ram", SignalKind::Percent, 1.0, value)]
    }

    #[test]
    fn changes_within_a_bucket_are_not_published() {
        let mut publisher = LoadPublisher::default();
        assert!(publisher.load_to_publish(at_ms(0), &[], false).is_none());
        assert!(
            publisher.load_to_publish(at_ms(0), &[part("requests", SignalKind::Count, 1.0, 0.0)], false).is_none(),
            "it counts nothing"
        );
        assert_eq!(publisher.load_to_publish(at_ms(0), &ram(50.0), false), Some(22));
        publisher.mark_published(at_ms(0), 22, &ram(50.0));
        for (value, due) in [(50.0, false), (54.0, false), (46.0, false), (55.0, true), (45.0, true)] {
            assert_eq!(publisher.load_to_publish(at_ms(5_000), &ram(value), false).is_some(), due, "{value}");
        }
        let more = [ram(50.0), [part("queue", SignalKind::Amount, 1.0, 0.1)]].concat();
        assert!(publisher.load_to_publish(at_ms(5_000), &more, false).is_some(), "a part that is new");
    }

    #[test]
    fn a_node_publishes_at_most_once_a_second() {
        let mut publisher = LoadPublisher::default();
        publisher.mark_published(at_ms(100), 22, &ram(50.0));
        assert!(publisher.load_to_publish(at_ms(1_099), &ram(100.0), false).is_none());
        assert!(publisher.load_to_publish(at_ms(1_100), &ram(100.0), false).is_some());
    }

    /// While the load is held back, only the parts are published. Afterwards the load is published on its own.
    #[test]
    fn a_load_that_is_held_back_is_published_afterwards() {
        let mut publisher = LoadPublisher::default();
        assert_eq!(publisher.load_to_publish(at_ms(0), &ram(50.0), true), Some(0));
        publisher.mark_published(at_ms(0), 0, &ram(50.0));
        assert_eq!(publisher.load_to_publish(at_ms(5_000), &ram(50.0), true), None);
        assert_eq!(publisher.load_to_publish(at_ms(999), &ram(50.0), false), None);
        assert_eq!(publisher.load_to_publish(at_ms(5_000), &ram(50.0), false), Some(22));
        publisher.mark_published(at_ms(5_000), 22, &ram(50.0));
        assert_eq!(publisher.load_to_publish(at_ms(10_000), &ram(50.0), false), None);
    }

    #[test]
    fn rows_out_of_bounds_are_refused() {
        let good = part("ram", SignalKind::Percent, 1.0, 100.0);
        assert_eq!(decode_load_row(&encode_load_row(7, std::slice::from_ref(&good))), Some(vec![good.clone()]));
        let name = |name: &str| Part { name: name.into(), ..good.clone() };
        let wrong = [
            Part { value: 100.1, ..good.clone() },
            Part { value: f64::NAN, ..good.clone() },
            Part { value: -1.0, ..good.clone() },
            Part { weight: f64::INFINITY, ..good.clone() },
            Part { weight: -1.0, ..good.clone() },
            name(""),
            name("a\nb"),
            name(&"n".repeat(SignalSpec::MAX_NAME + 1)),
        ];
        for part in wrong {
            assert_eq!(decode_load_row(&encode_load_row(0, &[part])), None);
        }
        assert_eq!(decode_load_row(&encode_load_row(0, &vec![good.clone(); GaugeBoard::MAX_SIGNALS + 1])), None);
        assert_eq!(decode_load_row(b"\xff"), None);
        assert_eq!((load_bucket_of_row(b""), load_bucket_of_row(b"\x07\xff")), (u8::MAX, 7));
        // The store accepts the longest possible row.
        let longest = vec![name(&"n".repeat(SignalSpec::MAX_NAME)); GaugeBoard::MAX_SIGNALS];
        let bytes = encode_load_row(u8::MAX, &longest);
        assert_eq!(decode_load_row(&bytes), Some(longest));
        assert!(bytes.len() <= crate::store::MAX_VALUE);
    }

    proptest! {
        #[test]
        fn rows_round_trip(load in any::<u8>(), parts in any_parts(6)) {
            let row = encode_load_row(load, &parts);
            prop_assert_eq!(load_bucket_of_row(&row), load);
            prop_assert_eq!(decode_load_row(&row), Some(parts));
        }

        #[test]
        fn any_bytes_decode_to_valid_parts_or_none(bytes in prop::collection::vec(any::<u8>(), 0..64)) {
            for part in decode_load_row(&bytes).into_iter().flatten() {
                prop_assert!(part.is_valid());
            }
        }

        /// However values change and whenever they are checked, there are never two rows within a second. After at
        /// least a second without a row, the published values are accurate to within a bucket.
        #[cfg(feature = "slow-tests")]
        #[test]
        fn publications_are_rare_and_accurate(looks in prop::collection::vec((any_parts(4), 1..3_000_u64), 1..30)) {
            let mut publisher = LoadPublisher::default();
            let (mut now, mut last) = (0, None);
            for (mut parts, pause) in looks {
                parts.sort_by(|one, other| one.name.cmp(&other.name));
                parts.dedup_by(|one, other| one.name == other.name);
                now += pause;
                if let Some(load) = publisher.load_to_publish(at_ms(now), &parts, false) {
                    prop_assert!(last.is_none_or(|last| now - last >= 1_000));
                    prop_assert_eq!(load, load_bucket(parts.iter().map(Part::score_beyond_headroom).sum()));
                    publisher.mark_published(at_ms(now), load, &parts);
                    last = Some(now);
                } else if last.is_none_or(|last| now - last >= 1_000) {
                    prop_assert!(parts.iter().all(|part| publisher.bucket_change_since_publish(part) <= LOAD_PUBLISH_THRESHOLD_BUCKETS));
                }
            }
        }
    }
}
