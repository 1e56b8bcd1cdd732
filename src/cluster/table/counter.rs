//! Writes to tables of counters.

use std::time::{Duration, SystemTime};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Table, WriteError};
use crate::values::{
    BorrowKey, Counter, decode_replica_shares, decode_value, encode_key_inline, encode_value, replica_share_row_key,
    replica_share_row_value,
};

impl<K: Serialize + DeserializeOwned> Table<K, Counter> {
    /// Adds to a counter, or subtracts from it, and returns the new value as this node knows it.
    ///
    /// A counter without a value starts at 0. A counter that [expires](Self::add_for) keeps its end.
    ///
    /// # Errors
    /// [`WriteError::Overflow`] and others; nothing was changed.
    pub fn add<Q>(&self, key: &Q, amount: i64) -> Result<i64, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        self.add_to_own_share(key, amount, None)
    }

    /// As [`add`](Self::add), for a counter that expires `ttl` after its first addition: a rate limit, a daily count.
    ///
    /// Only the first addition sets the end. Later ones keep it, on whichever node, and a counter that began with
    /// `add` has none. After the end, readers and watchers see a removal, and the next addition starts at 0.
    ///
    /// If several nodes make a first addition without knowing of each other, all amounts count. What each of these nodes
    /// adds expires at the end that this node has set, and what other nodes add expires at the earliest end that they
    /// know. So such a counter expires in steps, which are as far apart as the first additions were.
    ///
    /// Each node adds without asking the others. A limit that you check with the result can be exceeded by the
    /// additions that are in flight, and holds on each side of a netsplit separately.
    ///
    /// # Errors
    /// [`WriteError::ZeroTtl`], [`WriteError::Overflow`] and others; nothing was changed.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-add-for").port(0).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// use std::time::Duration;
    ///
    /// let requests = cluster.table::<String, unisono::Counter>("requests")?;
    /// let is_allowed = |user| requests.add_for(user, 1, Duration::from_secs(60)).map(|count| count <= 2);
    /// assert!(is_allowed("harry")? && is_allowed("harry")? && !is_allowed("harry")?);
    /// assert!(requests.expires_at("harry").is_some());
    /// # Ok(())
    /// # }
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

    /// When a counter expires, or its first part does; see [`add_for`](Self::add_for). `None` if it does not expire or
    /// does not exist.
    pub fn expires_at<Q>(&self, key: &Q) -> Option<SystemTime>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let shares = self.replica_shares_of_key(&encode_key_inline(key).ok()?);
        let timeline = self.shared.store.timeline();
        let end = shares.live.keys().filter_map(|row| self.stored_table().expiry_of(row, &timeline)).min()?;
        Some(timeline.time_of_day(end).into())
    }

    /// Removes a counter and returns its value. The next addition starts at 0.
    ///
    /// If another node adds at the same time, everything that it has counted itself comes back.
    ///
    /// In a [durable](crate::TableConfig::durable) table, the removal leaves a small row for ten days, so that an old
    /// disk cannot bring the count back. Counters that expire leave none.
    ///
    /// # Errors
    /// [`WriteError`]; nothing was changed.
    pub fn remove<Q>(&self, key: &Q) -> Result<Option<i64>, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        self.remove_replica_shares(key)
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
            let count = encode_value(&count.checked_add(amount).ok_or(WriteError::Overflow)?)?;
            let row = replica_share_row_key(key, &[], own.replica)?;
            let expires = if live.contains_key(&row) {
                writer.expiry_of(table, &row)
            } else if live.is_empty() {
                ttl.map(|ttl| writer.expiry_for_ttl(ttl))
            } else {
                live.keys().filter_map(|row| writer.expiry_of(table, row)).min()
            };
            let lineage = all.lineage_for_new_share(key, (table, &mut *writer), |_| false);
            writer.put_until(
                table,
                &row,
                &replica_share_row_value(own, &lineage.encode_with_payload(&count)?),
                expires,
            )?;
            // What this share replaces would count again after its expiry.
            for replaced in all.rows_replaced_by(&lineage).into_iter().filter(|_| expires.is_some()) {
                writer.remove(table, &replaced)?;
            }
            Ok(whole)
        })
    }
}
