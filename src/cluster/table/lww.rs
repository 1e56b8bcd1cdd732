//! Writes to tables of [`Lww`] rows: the later write wins.

use std::time::{Duration, SystemTime};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::row_reader::RowReader;
use super::{Table, WriteError};
use crate::store::RowUpdate;
use crate::time::Stamp;
use crate::values::{BorrowKey, EncodedBytes, Encoding, Lww, RowError, ValueUsage, encode_key_inline};

/// # Writing `Lww` rows
impl<K, V, E> Table<K, Lww<V, E>>
where
    K: Serialize + DeserializeOwned,
    V: Serialize + DeserializeOwned + 'static,
    E: Encoding,
{
    /// Inserts a value for a key, replacing any existing value.
    ///
    /// If several nodes write the same key concurrently, the write with the highest hybrid logical clock timestamp wins
    /// on all nodes.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if the write is rejected, for example because the node is not ready or has stopped. The
    /// table is then unchanged.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// use unisono::Lww;
    ///
    /// let cars = cluster.table::<String, Lww<u32>>("cars")?;
    /// cars.insert("ABC 123", &417)?;
    /// assert_eq!(cars.get("ABC 123"), Some(417));
    ///
    /// // The value is passed by reference. For a `String` value, write a literal as `&"…".into()`.
    /// let settings = cluster.table::<String, Lww<String>>("settings")?;
    /// settings.insert("city", &"München".into())?;
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn insert<Q>(&self, key: &Q, value: &V) -> Result<(), WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        self.put(key, value, self.shared.config.ttl)
    }

    /// Inserts a value, like [`Table::insert`], that expires after `ttl` unless the key is written again.
    ///
    /// The row expires on all nodes within milliseconds of each other, as far as their clocks agree. Readers and
    /// watchers see the expiry as a removal. No read returns the row after its end, even on a node that is frozen or
    /// has stopped.
    ///
    /// # Errors
    ///
    /// Returns [`WriteError::ZeroTtl`] if `ttl` is zero, or another [`WriteError`] if the write is rejected. The table
    /// is then unchanged.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// use std::time::Duration;
    ///
    /// let tickets = cluster.table::<u32, unisono::Lww<String>>("tickets")?;
    /// tickets.insert_for(&1, &"ABC 123".into(), Duration::from_millis(100))?;
    /// tickets.wait_until(|rows| rows.is_empty(), Duration::from_secs(10)).await?;
    /// assert_eq!(tickets.get(&1), None);
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias = "insert_with_ttl")]
    pub fn insert_for<Q>(&self, key: &Q, value: &V, ttl: Duration) -> Result<(), WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        if ttl.is_zero() {
            return Err(WriteError::ZeroTtl);
        }
        self.put(key, value, Some(ttl))
    }

    fn put(&self, key: &(impl Serialize + ?Sized), value: &V, ttl: Option<Duration>) -> Result<(), WriteError> {
        let (mut key_bytes, mut value_bytes) = (EncodedBytes::new(), EncodedBytes::new());
        self.encode_row(key, value, &mut key_bytes, &mut value_bytes)?;
        self.writer().put(&key_bytes, &value_bytes, ttl)
    }

    /// Puts a value that is encoded already.
    pub(crate) fn insert_encoded(&self, key: &K, value: &[u8]) -> Result<(), WriteError> {
        let now = self.writer().admit()?;
        self.shared.store.put_in_table(now, &self.shared.stored, &crate::values::encode_key(key)?, value, None)?;
        Ok(())
    }

    /// The bytes of the value of a key.
    pub(crate) fn get_encoded(&self, key: &K) -> Option<crate::crdt::Value> {
        self.shared.stored.get(&crate::values::encode_key(key).ok()?)
    }

    /// Encodes a key and a value, and refuses what readers could not decode.
    #[inline]
    fn encode_row(
        &self,
        key: &(impl Serialize + ?Sized),
        value: &V,
        key_bytes: &mut EncodedBytes,
        value_bytes: &mut EncodedBytes,
    ) -> Result<(), RowError> {
        key_bytes.set_key(key)?;
        let checked = (self.checks_keys || self.checks_values) && self.shared.should_verify_serde_round_trip();
        self.check_key(key_bytes, checked)?;
        let usage = if self.checks_values { ValueUsage::stored(checked) } else { ValueUsage::StandardRow };
        E::encode_into(value, usage, value_bytes)
    }

    /// Inserts several rows in one batch, and returns the number of rows.
    ///
    /// No other write on this node interleaves with the batch, and the node's event loop wakes only once.
    ///
    /// Rows that fit into one datagram are sent together, so another node receives all or none of them with that
    /// datagram. They fit if the table name, the encoded keys and values, and 32 bytes per row total at most 1,000
    /// bytes. **The batch is not an atomic commit.** Another node may see some rows before the others:
    ///
    /// - if the rows do not fit into one datagram;
    /// - if anti-entropy repair delivers them, after packet loss, a send queue overflow or a join, because repair can
    ///   split a batch anywhere;
    /// - if that node reads while it merges the rows. A table snapshot waits until a datagram is fully merged, but can
    ///   fall between rows sent over TCP, which replaces datagrams under heavy write load.
    ///
    /// Conflicts with concurrent writes are still resolved separately for each key.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if the write is rejected. If a key or a value is invalid or too large, no row is
    /// written. If the [quota](super::TableConfig::quota) is reached, the preceding rows remain written.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// use unisono::Lww;
    ///
    /// let (cars, copy) = (cluster.table::<u32, Lww<u32>>("cars")?, cluster.table::<u32, Lww<u32>>("copy")?);
    /// assert_eq!(cars.insert_many((0..1_000).map(|number| (number, 0)))?, 1_000);
    /// copy.insert_many(cars.iter())?;
    /// assert_eq!(cars.clear()?, 1_000);
    /// assert_eq!((cars.len(), copy.len()), (0, 1_000));
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn insert_many(&self, rows: impl IntoIterator<Item = (K, V)>) -> Result<usize, WriteError> {
        let (mut key_bytes, mut value_bytes) = (EncodedBytes::new(), EncodedBytes::new());
        let encode = |(key, value): (K, V)| {
            self.encode_row(&key, &value, &mut key_bytes, &mut value_bytes)?;
            Ok((key_bytes.to_vec(), value_bytes.to_vec()))
        };
        let rows: Vec<_> = rows.into_iter().map(encode).collect::<Result<_, RowError>>()?;
        self.writer().put_many(&rows)
    }

    /// Removes a key, and returns its previous value.
    ///
    /// Only the writes that this node has seen are removed. A concurrent insert on another node survives if it is newer
    /// than the removed row, even if it happened before the removal.
    ///
    /// If the key has no value, returns `None` and writes nothing. A value that fails to deserialize is removed too:
    /// the method then returns `None`, and [`Table::skipped`] counts the row.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if the write is rejected, for example because the node is not ready or has stopped. The
    /// table is then unchanged.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let cars = cluster.table::<String, unisono::Lww<u32>>("cars")?;
    /// cars.insert("ABC 123", &417)?;
    /// assert_eq!(cars.remove("ABC 123")?, Some(417));
    /// assert_eq!(cars.remove("ABC 123")?, None);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn remove<Q>(&self, key: &Q) -> Result<Option<V>, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let old = self.writer().remove(&encode_key_inline(key)?)?;
        Ok(old.and_then(|bytes| self.reader.decode_removed_value(|| self.reader.read_row::<Lww<V, E>>(&bytes))))
    }

    /// Removes several keys in one batch, and returns how many of them had a value.
    ///
    /// Like [`remove`](Self::remove), this method removes only the writes that this node has seen. Other nodes may
    /// receive the removals in several parts, and see some before the others.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if the write is rejected, for example because the node is not ready or has stopped. The
    /// table is then unchanged.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// let cars = cluster.table::<String, unisono::Lww<u32>>("cars")?;
    /// cars.insert("ABC 123", &417)?;
    /// assert_eq!(cars.remove_many(["ABC 123", "XYZ 789"])?, 1);
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn remove_many<'a, Q>(&self, keys: impl IntoIterator<Item = &'a Q>) -> Result<usize, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized + 'a,
    {
        let keys: Vec<_> = keys.into_iter().map(encode_key_inline).collect::<Result<_, RowError>>()?;
        self.writer().remove_many(&keys)
    }

    /// Replaces the value of a key with the result of `change`, and returns the new value.
    ///
    /// `change` receives the current value. It returns `Some` to store a value, or `None` to remove the row. An
    /// unchanged value is not written. Fields that a [newer version](crate::versions) of the type has added are kept.
    ///
    /// The read-modify-write is atomic on this node only. If two nodes update a row concurrently, neither sees the
    /// other's update, and only one result survives. For a number that several nodes increment, use a
    /// [`Counter`](crate::Counter).
    ///
    /// An expiring row keeps its expiry time, except in a table with a [TTL](super::TableConfig::ttl), where the write
    /// restarts the TTL.
    ///
    /// `change` runs while the node's tables are locked for writing: it must return quickly, and any table write inside
    /// it fails. If `change` panics, the row is unchanged.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if the current value fails to deserialize, or if the write is rejected. The table is
    /// then unchanged.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// # use unisono::Lww;
    /// let visits = cluster.table::<String, Lww<u32>>("visits")?;
    /// visits.update("gate-1", |visits| Some(visits.unwrap_or(0) + 1))?;
    /// assert_eq!(visits.get("gate-1"), Some(1));
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn update<Q>(&self, key: &Q, change: impl FnOnce(Option<V>) -> Option<V>) -> Result<Option<V>, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        self.read_modify_write(key, self.shared.config.ttl, false, change)
    }

    /// Updates the value of a key, like [`Table::update`], and makes the row expire after `ttl`.
    ///
    /// The value is written even if it is unchanged, which renews the TTL. **Like any write, a renewal overwrites a
    /// concurrent edit or removal on another node.** For a sliding expiry that cannot undo a logout, see the recipe for
    /// [sessions](crate::recipes#sessions).
    ///
    /// # Errors
    ///
    /// Returns [`WriteError::ZeroTtl`] if `ttl` is zero, and otherwise fails like [`Table::update`]. The table is then
    /// unchanged.
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// use std::time::Duration;
    ///
    /// let strikes = cluster.table::<String, unisono::Lww<u32>>("strikes")?;
    /// // The count is forgotten ten minutes after the last strike.
    /// let count = strikes.update_for("harry", Duration::from_secs(600), |count| Some(count.unwrap_or(0) + 1))?;
    /// assert_eq!(count, Some(1));
    /// assert!(strikes.expires_at("harry").is_some());
    /// # Ok(()) }).unwrap();
    /// ```
    #[doc(alias = "update_with_ttl")]
    pub fn update_for<Q>(
        &self,
        key: &Q,
        ttl: Duration,
        change: impl FnOnce(Option<V>) -> Option<V>,
    ) -> Result<Option<V>, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        if ttl.is_zero() {
            return Err(WriteError::ZeroTtl);
        }
        self.read_modify_write(key, Some(ttl), true, change)
    }

    /// Returns the time at which a row expires, or `None` if the row does not exist or has no TTL.
    ///
    /// The result is in [cluster time](crate::Cluster::now), which may differ from this host's system clock. To get the
    /// remaining time, use [`Table::expires_in`].
    ///
    /// # Examples
    ///
    /// ```
    /// # unisono::internal::example::with_node(async |cluster| {
    /// use std::time::{Duration, SystemTime};
    ///
    /// let tickets = cluster.table::<u32, unisono::Lww<u32>>("tickets")?;
    /// tickets.insert_for(&1, &0, Duration::from_secs(3_600))?;
    /// let expiry = tickets.expires_at(&1).expect("the row has a TTL");
    /// assert!(expiry > SystemTime::now() + Duration::from_secs(3_000));
    /// tickets.update(&1, |visits| visits.map(|visits| visits + 1))?; // keeps the expiry time
    /// assert_eq!(tickets.expires_at(&1), Some(expiry));
    /// # Ok(()) }).unwrap();
    /// ```
    pub fn expires_at<Q>(&self, key: &Q) -> Option<SystemTime>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let end = self.future_expiry_of(key)?;
        Some(self.shared.store.timeline().time_of_day(end).into())
    }

    /// Returns a row's remaining time to live, or `None` if the row does not exist or has no TTL.
    ///
    /// # Panics
    ///
    /// Panics if called from an `update` closure or an index function. Use [`expires_at`](Self::expires_at) there.
    pub fn expires_in<Q>(&self, key: &Q) -> Option<Duration>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let end = self.future_expiry_of(key)?;
        let now = self.shared.store.estimated(self.context.now());
        Some(Duration::from_millis(end.as_millis().saturating_sub(now.as_millis())))
    }

    fn future_expiry_of(&self, key: &(impl Serialize + ?Sized)) -> Option<Stamp> {
        let key = encode_key_inline(key).ok().filter(|key| !self.shared.expiry.hides(key))?;
        self.stored_table().expiry_of(&key, &self.shared.store.timeline()).filter(|_| self.reader.check_types().is_ok())
    }

    fn read_modify_write(
        &self,
        key: &(impl Serialize + ?Sized),
        ttl: Option<Duration>,
        renews: bool,
        change: impl FnOnce(Option<V>) -> Option<V>,
    ) -> Result<Option<V>, WriteError> {
        let key = encode_key_inline(key)?;
        self.check_key(&key, true)?;
        let (mut change, mut new) = (Some(change), None);
        self.writer().update(&key, ttl, renews, &mut |old| {
            let change = change.take().expect("a row is updated once");
            let update;
            (update, new) = compute_row_update::<V, E>(&self.reader, old, change)?;
            Ok(update)
        })?;
        Ok(new)
    }
}

/// The result of an update: what to do with the row, and its new value.
pub(super) fn compute_row_update<V: Serialize + DeserializeOwned + 'static, E: Encoding>(
    reader: &RowReader,
    old: Option<&[u8]>,
    change: impl FnOnce(Option<V>) -> Option<V>,
) -> Result<(RowUpdate, Option<V>), RowError> {
    let (value, unknown_fields) = read_for_update::<V, E>(reader, old)?;
    let new = change(value);
    let update = encode_update::<V, E>(old, new.as_ref(), unknown_fields)?;
    Ok((update, new))
}

/// The value of a row, and the fields behind it that `V` does not have.
fn read_for_update<'a, V: Serialize + DeserializeOwned + 'static, E: Encoding>(
    reader: &RowReader,
    row: Option<&'a [u8]>,
) -> Result<(Option<V>, &'a [u8]), RowError> {
    let Some(row) = row else { return Ok((None, &[])) };
    let (value, unknown_fields) = match E::value(row) {
        Ok(value) => (value, &[][..]),
        Err(error) => reader.read_resized_row::<Lww<V, E>>(row, error)?,
    };
    Ok((Some(value), unknown_fields))
}

fn encode_update<V: Serialize + DeserializeOwned, E: Encoding>(
    old: Option<&[u8]>,
    new: Option<&V>,
    unknown_fields: &[u8],
) -> Result<RowUpdate, RowError> {
    let mut bytes = match (old, new) {
        (None, None) => return Ok(RowUpdate::Keep),
        (Some(_), None) => return Ok(RowUpdate::Remove),
        (None, Some(value)) => E::bytes(value, true)?.to_vec(),
        (Some(old), Some(value)) => E::update(old, value)?,
    };
    bytes.extend_from_slice(unknown_fields);
    Ok(if Some(&*bytes) == old { RowUpdate::Keep } else { RowUpdate::Put(bytes) })
}
