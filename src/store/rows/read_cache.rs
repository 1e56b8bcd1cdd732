//! The shards of a table, with a cache for each group of reader threads, so that readers on
//! different cores share no lock.
//!
//! ```text
//!              shard 0   shard 1  …  shard 15
//!  main     ┌────●─────────●────────────●────┐  authoritative: for writes, snapshots, and reads that miss their stripe
//!  stripe 0 │    ●                      ●    │  handles to the same shards, each with its own lock, for the threads
//!  stripe 1 └──────────────●────────────●────┘  of this stripe; a write to a shard removes its handles
//! ```
//!
//! A lock that two cores take in turns moves between their CPU caches, even if they only read. That takes longer than
//! the lookup. So each thread reads through a stripe, and fills the stripe with shards that are not being written. A
//! writer empties the stripes that hold the shard it is about to change. Without readers there are no stripes to empty,
//! so writes alone pay nothing. Only tables with many rows have stripes.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::shard::{SHARD_COUNT, Shard};
use crate::util::sync::IgnorePoison as _;

/// A table gets stripes when one of its shards has this many rows. The stripes take a kilobyte or two.
const MIN_ROWS_FOR_READ_CACHE: usize = 64;

/// A reader puts a shard into its stripe on one of this many misses. Otherwise alternating writes and reads would empty
/// and fill the stripes every time.
const MISSES_PER_CACHE_FILL: usize = 8;

/// The shards of a table and their locks.
pub(in crate::store) struct StripedShardCache {
    main: [RwLock<Arc<Shard>>; SHARD_COUNT],
    /// Which stripes hold each shard, one bit per stripe. Changes only under the shard's main lock.
    cached_in_stripes: [AtomicU64; SHARD_COUNT],
    stripes: OnceLock<Box<[ShardCacheStripe]>>,
    stripe_count: usize,
}

/// One stripe. Its alignment keeps it on cache lines of its own.
#[derive(Default)]
#[repr(align(128))]
struct ShardCacheStripe {
    shards: [RwLock<Option<Arc<Shard>>>; SHARD_COUNT],
}

impl StripedShardCache {
    /// Creates a cache with `count` stripes, 64 at most. With none or one, there is only the main lock.
    pub(in crate::store) fn new(seed: u64, count: usize) -> Self {
        let empty = Arc::new(Shard::new(seed));
        Self {
            // All shards share one empty shard until their first row arrives: most tables of most nodes are small.
            main: std::array::from_fn(|_| RwLock::new(Arc::clone(&empty))),
            cached_in_stripes: Default::default(),
            stripes: OnceLock::new(),
            stripe_count: count.min(64),
        }
    }

    /// Runs `look` on a shard. `look` must be quick and must not use this cache.
    pub(in crate::store) fn read_shard<R>(&self, shard: usize, look: impl FnOnce(&Shard) -> R) -> R {
        let Some(stripes) = self.stripes.get() else { return look(&read_lock(&self.main[shard])) };
        let number = stripe_of_this_thread() % stripes.len();
        let stripe = &stripes[number].shards[shard];
        if let Some(shard) = &*read_lock(stripe) {
            return look(shard);
        }
        let main = read_lock(&self.main[shard]);
        if should_fill_cache() {
            // The main lock first, then the stripe's, as in `change`.
            *write_lock(stripe) = Some(Arc::clone(&main));
            self.cached_in_stripes[shard].fetch_or(1 << number, Ordering::Relaxed);
        }
        look(&main)
    }

    /// All shards at one instant. All read locks are held together, so the result never contains a
    /// write without the writes before it.
    pub(in crate::store) fn snapshot_shards(&self) -> [Arc<Shard>; SHARD_COUNT] {
        let guards = std::array::from_fn::<_, SHARD_COUNT, _>(|index| read_lock(&self.main[index]));
        std::array::from_fn(|index| Arc::clone(&guards[index]))
    }

    /// Changes a shard; copies it first if a snapshot holds it. Allows one caller at a time,
    /// which the store's lock ensures.
    #[inline]
    pub(in crate::store) fn modify_shard<R>(&self, shard: usize, change: impl FnOnce(&mut Shard) -> R) -> R {
        let mut main = self.lock_and_invalidate_shard(shard);
        let shard = match Arc::get_mut(&mut main) {
            Some(unshared) => unshared,
            None => {
                main = self.copy_shard(shard, main);
                Arc::make_mut(&mut main)
            }
        };
        let result = change(shard);
        let has_many = shard.len() >= MIN_ROWS_FOR_READ_CACHE;
        drop(main);
        if has_many && self.stripe_count > 1 {
            self.stripes
                .get_or_init(|| std::iter::repeat_with(ShardCacheStripe::default).take(self.stripe_count).collect());
        }
        result
    }

    /// Replaces a locked shard by a copy. Readers need not wait for the copying: there is no other writer meanwhile.
    #[cold]
    fn copy_shard(&self, shard: usize, main: RwLockWriteGuard<'_, Arc<Shard>>) -> RwLockWriteGuard<'_, Arc<Shard>> {
        let held = Arc::clone(&main);
        drop(main);
        let copy = Arc::new(Shard::clone(&held));
        drop(held);
        let mut main = self.lock_and_invalidate_shard(shard);
        *main = copy;
        main
    }

    /// Locks a shard for writing and removes it from all stripes.
    #[inline]
    fn lock_and_invalidate_shard(&self, shard: usize) -> RwLockWriteGuard<'_, Arc<Shard>> {
        let main = write_lock(&self.main[shard]);
        let mut filled = self.cached_in_stripes[shard].load(Ordering::Relaxed);
        if filled != 0 {
            self.cached_in_stripes[shard].store(0, Ordering::Relaxed);
            let stripes = self.stripes.get().map_or(&[][..], |stripes| stripes);
            while filled != 0 {
                *write_lock(&stripes[filled.trailing_zeros() as usize].shards[shard]) = None;
                filled &= filled - 1;
            }
        }
        main
    }
}

thread_local! {
    static THREAD_STRIPE: Cell<usize> = const { Cell::new(usize::MAX) };
    static CACHE_MISSES: Cell<usize> = const { Cell::new(0) };
}

/// The number of this thread, in the order in which threads first read.
fn stripe_of_this_thread() -> usize {
    static NEXT_THREAD_NUMBER: AtomicUsize = AtomicUsize::new(0);
    THREAD_STRIPE.with(|stripe| {
        if stripe.get() == usize::MAX {
            stripe.set(NEXT_THREAD_NUMBER.fetch_add(1, Ordering::Relaxed));
        }
        stripe.get()
    })
}

fn should_fill_cache() -> bool {
    CACHE_MISSES.with(|misses| {
        misses.set(misses.get().wrapping_add(1));
        misses.get().is_multiple_of(MISSES_PER_CACHE_FILL)
    })
}

fn read_lock<T>(lock: &RwLock<T>) -> RwLockReadGuard<'_, T> {
    lock.read().ignore_poison()
}

fn write_lock<T>(lock: &RwLock<T>) -> RwLockWriteGuard<'_, T> {
    lock.write().ignore_poison()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicBool;

    use super::*;
    use crate::crdt::{Dot, EntryMeta, Record};
    use crate::id::ReplicaId;
    use crate::time::Stamp;

    fn record(key: u8, seq: u64) -> Record {
        let (author, stamp) = (ReplicaId(1), Stamp(seq));
        let dot = Dot { replica: author, seq };
        let meta = EntryMeta { dot, stamp, rank_time: stamp, rank_author: author, expires: None, is_tombstone: false };
        Record::new(&[key], meta, &seq.to_le_bytes())
    }

    fn read_seq(stripes: &StripedShardCache, key: u8) -> u64 {
        stripes.read_shard(3, |shard| shard.get(&[key]).map_or(0, |record| record.meta().dot.seq))
    }

    fn cache_with_rows(rows: u8) -> StripedShardCache {
        let stripes = StripedShardCache::new(1, 2);
        for key in 0..rows {
            stripes.modify_shard(3, |shard| shard.replace(record(key, 1)));
        }
        stripes
    }

    #[test]
    fn small_tables_have_no_stripes() {
        assert!(cache_with_rows(63).stripes.get().is_none());
        assert_eq!(cache_with_rows(64).stripes.get().map(|stripes| stripes.len()), Some(2));
    }

    #[test]
    fn a_stripe_is_filled_by_readers_and_emptied_by_the_writer() {
        let stripes = cache_with_rows(64);
        let filled = || stripes.cached_in_stripes[3].load(Ordering::Relaxed);
        assert_eq!(filled(), 0, "there was no read");
        for _ in 0..MISSES_PER_CACHE_FILL {
            assert_eq!(read_seq(&stripes, 7), 1);
        }
        assert_eq!(filled().count_ones(), 1, "this thread's");
        let held = stripes.snapshot_shards();
        stripes.modify_shard(3, |shard| shard.replace(record(7, 2)));
        assert_eq!((filled(), read_seq(&stripes, 7)), (0, 2));
        assert_eq!(held[3].get(&[7]).map(|record| record.meta().dot.seq), Some(1), "a snapshot stays as it was");
        assert_eq!(Arc::strong_count(&held[3]), 1, "nothing else holds what was replaced");
    }

    struct SetFlagOnDrop<'a>(&'a AtomicBool);

    impl Drop for SetFlagOnDrop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    #[cfg(feature = "slow-tests")]
    #[test]
    fn no_reader_goes_back_in_time() {
        let stripes = cache_with_rows(64);
        let is_over = AtomicBool::new(false);
        let read = || {
            let mut last = 0;
            while !is_over.load(Ordering::Relaxed) {
                let next = read_seq(&stripes, 7);
                assert!(next >= last, "{next} after {last}");
                last = next;
            }
        };
        std::thread::scope(|scope| {
            // Ends the readers even if the writer panics.
            let _over = SetFlagOnDrop(&is_over);
            (0..3).for_each(|_| drop(scope.spawn(read)));
            for next in 2..=20_000 {
                stripes.modify_shard(3, |shard| shard.replace(record(7, next)));
                assert_eq!(read_seq(&stripes, 7), next, "the writer sees what it wrote");
            }
        });
    }
}
