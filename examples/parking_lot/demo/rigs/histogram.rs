//! A histogram of waits: its percentiles, and a bar chart.

use std::collections::BTreeMap;

/// The width of the longest bar, in characters.
const BAR_WIDTH: u64 = 44;

/// The number of cars for each wait in microseconds. Waits are rounded up to three digits, which bounds the memory.
#[derive(Debug, Default)]
pub(crate) struct WaitHistogram(pub(crate) BTreeMap<u64, u64>);

impl WaitHistogram {
    pub(crate) fn add(&mut self, us: u64, cars: u64) {
        let step = 10_u64.pow(us.max(1).ilog10().saturating_sub(2));
        *self.0.entry(us.next_multiple_of(step)).or_default() += cars;
    }

    pub(crate) fn total_cars(&self) -> u64 {
        self.0.values().sum()
    }

    /// The quantile of the waits at `share` thousandths: 500 is the median.
    pub(crate) fn quantile_per_mille(&self, share: u64) -> Option<u64> {
        let (rank, mut passed) = ((self.total_cars() * share).div_ceil(1_000), 0);
        self.0.iter().find_map(|(us, cars)| {
            passed += cars;
            (passed >= rank).then_some(*us)
        })
    }

    /// One line for each range of waits: its upper end, a bar, its cars, and the share of all cars up to there.
    pub(crate) fn draw(&self) -> String {
        let (all, mut passed, mut rows) = (self.total_cars(), 0, Vec::new());
        for bound in (1..12).flat_map(|power| [10, 15, 20, 30, 50, 70].map(|step| step * 10_u64.pow(power))) {
            let up_to: u64 = self.0.range(..=bound).map(|(_, cars)| cars).sum();
            if up_to > 0 && passed < all {
                rows.push((bound, up_to - passed, 100.0 * up_to as f64 / all as f64));
            }
            passed = up_to;
        }
        let most = rows.iter().map(|(_, cars, _)| *cars).max().unwrap_or(1);
        let line = |(bound, cars, percent): (u64, u64, f64)| {
            // Rounded up, so that a single slow car is visible.
            let eighths = (cars * BAR_WIDTH * 8).div_ceil(most);
            let cell =
                |at: u64| [' ', '▏', '▎', '▍', '▌', '▋', '▊', '▉', '█'][eighths.saturating_sub(at * 8).min(8) as usize];
            let bar: String = (0..BAR_WIDTH).map(cell).collect();
            format!("≤ {:>6} ms │{bar} {cars:>8} {percent:>7.2} %\n", bound as f64 / 1e3)
        };
        rows.into_iter().map(line).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_slow_car_shows_in_the_maximum_and_in_the_picture() {
        let mut waits = WaitHistogram::default();
        assert_eq!((waits.quantile_per_mille(500), waits.draw()), (None, String::new()));
        [(900, 500), (1_000, 499), (1_991, 1)].into_iter().for_each(|(us, cars)| waits.add(us, cars));
        assert_eq!(
            [500, 501, 999, 1_000].map(|share| waits.quantile_per_mille(share).unwrap()),
            [900, 1_000, 1_000, 2_000]
        );
        let picture = format!("≤1ms│{}99999.90%\n≤1.5ms│099.90%\n≤2ms│▏1100.00%\n", "█".repeat(44));
        assert_eq!(waits.draw().replace(' ', ""), picture);
    }
}
