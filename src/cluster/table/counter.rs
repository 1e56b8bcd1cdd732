//! Writes to tables of counters.

use std::time::{Duration, SystemTime};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Table, WriteError};
use crate::store::StoreWriteError;
use crate::values::{
    BorrowKey, Counter, RunStart, decode_replica_shares, decode_value, encode_key_inline, replica_share_row_key,
};

/// # Counters
impl<K: Serialize + DeserializeOwned> Table<K, Counter> {
    /// Adds `amount`, which may be negative, to a counter, and returns the new total as seen by this node.
    ///
    /// A new counter starts at 0. An [expiring](Self::add_for) counter keeps its existing expiry time.
    ///
    /// # Errors
    ///
    /// Returns [`WriteError::Overflow`] if the sum of this node's own additions would overflow an `i64`, or another
    /// [`WriteError`] if the write is rejected. The counter is then unchanged.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let passages = cluster.table::<String, unisono::Counter>("passages")?;
    /// assert_eq!(passages.add("gate-1", 3)?, 3);
    /// assert_eq!(passages.add("gate-1", -1)?, 2);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn add<Q>(&self, key: &Q, amount: i64) -> Result<i64, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        self.add_to_own_share(key, amount, None)
    }

    /// Adds to a counter, like [`add`](Self::add), and makes a new counter expire `ttl` after this first addition. Use
    /// it for rate limits or daily counts.
    ///
    /// Only the first addition sets the expiry time. Later additions on any node keep that time, and a counter created
    /// by `add` never expires. Readers and watchers see the expiry as a removal, and the next addition starts from 0.
    ///
    /// If several nodes concurrently make a first addition, all amounts count. The additions of each of these nodes
    /// expire at the time that the node itself set, and the additions of other nodes expire at the earliest expiry time
    /// that they have seen. Such a counter expires in steps, which are as far apart as the first additions were.
    ///
    /// Nodes add without coordination. A limit that you check against the result can be exceeded by additions that are
    /// in flight, and applies to each side of a network partition separately.
    ///
    /// # Errors
    ///
    /// Returns [`WriteError::ZeroTtl`] if `ttl` is zero, [`WriteError::Overflow`] if the sum of this node's own
    /// additions would overflow an `i64`, or another [`WriteError`] if the write is rejected. The counter is then
    /// unchanged.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// use std::time::Duration;
    ///
    /// let requests = cluster.table::<String, unisono::Counter>("requests")?;
    /// let is_allowed = |user| requests.add_for(user, 1, Duration::from_secs(60)).map(|count| count <= 2);
    /// assert!(is_allowed("harry")? && is_allowed("harry")? && !is_allowed("harry")?);
    /// assert!(requests.expires_at("harry").is_some());
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias("add_with_ttl", "rate_limit"))]
    pub fn add_for<Q>(&self, key: &Q, amount: i64, ttl: Duration) -> Result<i64, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        if ttl.is_zero() {
            return Err(WriteError::ZeroTtl);
        }
        self.add_to_own_share(key, amount, Some(ttl))
    }

    /// Returns the time at which a counter expires, or `None` if the counter does not exist or has no TTL.
    ///
    /// If several nodes created the counter concurrently, their additions may expire at different times. This method
    /// then returns the earliest; see [`add_for`](Self::add_for).
    pub fn expires_at<Q>(&self, key: &Q) -> Option<SystemTime>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let shares = self.unexpired_shares(&encode_key_inline(key).ok()?);
        let timeline = self.shared.store.timeline();
        let end = shares.keys().filter_map(|row| self.stored_table().expiry_of(row, &timeline)).min()?;
        Some(timeline.time_of_day(end).into())
    }

    /// Removes a counter, and returns its previous value. The next addition starts from 0.
    ///
    /// The removal subtracts exactly the value that it returns: what other nodes add concurrently remains. If two nodes
    /// remove a counter concurrently, both return what they saw, and that is subtracted once.
    ///
    /// In a [durable](crate::TableConfig::durable) table, the removal leaves a small marker row for ten days, so that
    /// an outdated disk cannot restore the count. Other removals, and those of counters with a TTL, leave one for a few
    /// seconds. Markers count towards a [quota](crate::TableConfig::quota) only beyond its size.
    ///
    /// A marker stays longer if a node may return with later additions, and the table with its markers is within its
    /// quota: until the counter's TTL ends, or else for ten days. In a durable table it stays for a year, if that node
    /// is Down, or was evicted and may still run.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if the write is rejected, for example because the node is not ready or has stopped. The
    /// table is then unchanged.
    pub fn remove<Q>(&self, key: &Q) -> Result<Option<i64>, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        self.remove_replica_shares(key)
    }

    /// The records have as much room again as the quota, so that a removal makes room at once.
    fn fits_without_removal_records(&self, error: &StoreWriteError) -> bool {
        let StoreWriteError::Quota { needed, bytes, quota, .. } = error else { return false };
        let records = self.shared.groups.as_ref().map_or(0, |groups| groups.removal_record_bytes());
        bytes + needed <= quota + records.min(*quota)
    }

    pub(super) fn add_to_own_share(
        &self,
        key: &(impl Serialize + ?Sized),
        amount: i64,
        ttl: Option<Duration>,
    ) -> Result<i64, WriteError> {
        self.update_replica_shares(key, |key, writer, all| {
            let (table, own) = (self.stored_table(), self.context.replica_share_author(writer));
            let mut live = all.live.clone();
            live.retain(|row, _| !writer.is_expired(table, row));
            // This replica was taken for dead if a fold holds its share. The new share counts in place of that one.
            let (mut count, mut whole) = (all.folded_amount_of(own.replica).unwrap_or(0), amount);
            for share in decode_replica_shares::<Counter>(&live)? {
                let counted = decode_value::<i64>(share.payload)?;
                whole = whole.saturating_add(counted);
                if share.author.replica == own.replica {
                    count = counted;
                }
            }
            let count = count.checked_add(amount).ok_or(WriteError::Overflow)?;
            let row = replica_share_row_key(key, &[], own.replica)?;
            let expires = if live.contains_key(&row) {
                writer.expiry_of(table, &row)
            } else if live.is_empty() {
                ttl.map(|ttl| writer.expiry_for_ttl(ttl))
            } else {
                live.keys().filter_map(|row| writer.expiry_of(table, row)).min()
            };
            let lineage = all.lineage_for_new_share(key, (table, &mut *writer), &|_| false);
            let start = if live.contains_key(&row) {
                RunStart::Continued
            } else if expires.is_none()
                && (writer.has_value_or_tombstone(table, &row) || all.is_in_removal_record(own.replica))
            {
                RunStart::Again
            } else {
                RunStart::First
            };
            let share = all.next_counter_share((&row, own.replica), lineage.clone(), count, start)?;
            match writer.put_until(table, &row, &share, expires) {
                Err(error) if self.fits_without_removal_records(&error) => {
                    writer.put_beyond_quota(table, &row, &share, expires)?;
                }
                result => result?,
            }
            // What this share replaces would count again after its expiry.
            for replaced in all.rows_replaced_by(&lineage).into_iter().filter(|_| expires.is_some()) {
                writer.remove(table, &replaced)?;
            }
            Ok(whole)
        })
    }
}
