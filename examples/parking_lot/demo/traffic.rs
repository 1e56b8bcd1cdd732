//! Simulated drivers, who keep the lot about two thirds full.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use crate::demo::clock::{arriving_car, now_us};
use crate::gate;
use crate::lot::Lot;

/// Lets about one car per second in or out, until the node leaves. A lot that is nearly empty fills faster.
pub(crate) async fn simulate(lot: Lot) {
    let mut state = now_us() ^ lot.cluster().replica().0;
    let mut below = |limit: u32| {
        state = BuildHasherDefault::<DefaultHasher>::new().hash_one(state);
        (state >> 32) as u32 % limit
    };
    while lot.cluster().status().phase != unisono::member::Phase::Left {
        let (gate, cars) = (1 + below(lot.rules().gates), lot.cars().len());
        let percent = 100 * cars / lot.rules().spaces;
        let leaves = percent > 40 + below(50) as usize;
        let leaver = lot.cars().iter().nth(below(u32::MAX) as usize % cars.max(1)).filter(|_| leaves);
        // A driver who is refused drives on.
        let _ = match leaver {
            Some((plate, _)) => gate::exit(&lot, gate, &plate).await,
            None => {
                let letters: String = (0..3).map(|_| char::from(b"BCDFGHJLMNPRTVWZ"[below(16) as usize])).collect();
                gate::enter(&lot, &format!("{letters} {}", 100 + below(900)), arriving_car(&lot, gate)).await
            }
        };
        let pause = if percent < 40 { 200 } else { 500 + below(1_200) };
        tokio::time::sleep(Duration::from_millis(pause.into())).await;
    }
}
