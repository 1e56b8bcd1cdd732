//! Writes to tables of [`Lww`] rows: the later write wins.

use std::time::{Duration, SystemTime};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{Table, WriteError};
use crate::crdt::Value;
use crate::store::RowUpdate;
use crate::values::{BorrowKey, EncodedBytes, Encoding, Lww, RowError, ValueUsage, encode_key_inline};

impl<K, V, E> Table<K, Lww<V, E>>
where
    K: Serialize + DeserializeOwned,
    V: Serialize + DeserializeOwned + 'static,
    E: Encoding,
{
    /// Puts a row, and replaces the row that was there.
    ///
    /// If several nodes put a row with the same key at the same time, the highest stamp wins on all nodes.
    ///
    /// # Errors
    /// [`WriteError`]; nothing was changed.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-insert").port(0).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// use unisono::Lww;
    ///
    /// let cars = cluster.table::<String, Lww<u32>>("cars")?;
    /// cars.insert("B-AB 123", &417)?;
    /// assert_eq!(cars.get("B-AB 123"), Some(417));
    /// assert_eq!(cars.remove("B-AB 123")?, Some(417));
    /// assert!(cars.is_empty());
    ///
    /// // The value is a `&V`. For a `String`, the short form of a literal is `&"…".into()`.
    /// let settings = cluster.table::<String, Lww<String>>("settings")?;
    /// settings.insert("city", &"München".into())?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn insert<Q>(&self, key: &Q, value: &V) -> Result<(), WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        self.put(key, value, self.shared.config.ttl)
    }

    /// As [`Table::insert`], for a row that expires after `ttl` unless it is put again.
    ///
    /// The row expires on all nodes at the same time, within some milliseconds, as far as their clocks agree. Readers
    /// and watchers see a removal.
    ///
    /// # Errors
    /// [`WriteError`]; nothing was changed.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-ttl").port(0).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// use std::time::Duration;
    /// use unisono::Lww;
    ///
    /// let tickets = cluster.table::<u32, Lww<String>>("tickets")?;
    /// tickets.insert_for(&1, &"B-AB 123".into(), Duration::from_secs(2))?;
    /// assert!(tickets.contains_key(&1));
    /// tickets.wait_until(|rows| rows.is_empty(), Duration::from_secs(10)).await?;
    /// # Ok(())
    /// # }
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
        let (key, value) = (&*key_bytes, &*value_bytes);
        if self.creation.strong_count() > 0 {
            return self.transact(|writer| Ok(writer.put(self.stored_table(), key, value, ttl)?));
        }
        let now = self.context.now_if_running()?;
        self.shared.store.put_in_table(now, &self.shared.stored, key, value, ttl)?;
        Ok(())
    }

    /// Puts a value that is encoded already.
    pub(crate) fn insert_encoded(&self, key: &K, value: &[u8]) -> Result<(), WriteError> {
        let now = self.context.now_if_running()?;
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

    /// Puts many rows in one step, and returns their number.
    ///
    /// No other write of this node comes between them, and the engine wakes up only once.
    ///
    /// Rows that fit one datagram together are sent together, so another node gets all of them or none when that
    /// datagram arrives or is lost. They fit if they take at most 1,000 bytes: the name of the table, the encoded keys
    /// and values, and 32 bytes for each row. This is no atomic commit. Another node may see some rows before the
    /// others:
    ///
    /// - if the rows do not fit one datagram;
    /// - if repair brings them, after a loss, an overflow of the send queue or a join, because a repair session divides
    ///   rows anywhere;
    /// - if it reads during the merge. A snapshot of the table waits for the merge of a datagram, but may come between
    ///   the rows of a stream, which replaces datagrams under heavy writing;
    /// - if a node of an earlier release forwards them, in a cluster of more than 257 nodes.
    ///
    /// Each row still competes alone with concurrent writes of its key.
    ///
    /// # Errors
    /// [`WriteError`]. If a key or a value does not fit, nothing was changed. If the [quota](super::TableConfig::quota)
    /// is reached, the rows before that point are written.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-many").port(0).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// use unisono::Lww;
    ///
    /// let (cars, copy) = (cluster.table::<u32, Lww<u32>>("cars")?, cluster.table::<u32, Lww<u32>>("copy")?);
    /// assert_eq!(cars.insert_many((0..1_000).map(|number| (number, 0)))?, 1_000);
    /// copy.insert_many(cars.iter())?;
    /// assert_eq!(cars.clear()?, 1_000);
    /// assert_eq!((cars.len(), copy.len()), (0, 1_000));
    /// # Ok(())
    /// # }
    /// ```
    pub fn insert_many(&self, rows: impl IntoIterator<Item = (K, V)>) -> Result<usize, WriteError> {
        let (mut key_bytes, mut value_bytes) = (EncodedBytes::new(), EncodedBytes::new());
        let encode = |(key, value): (K, V)| {
            self.encode_row(&key, &value, &mut key_bytes, &mut value_bytes)?;
            Ok((key_bytes.to_vec(), value_bytes.to_vec()))
        };
        let rows: Vec<_> = rows.into_iter().map(encode).collect::<Result<_, RowError>>()?;
        self.transact(|writer| {
            for (key, value) in &rows {
                writer.put(self.stored_table(), key, value, self.shared.config.ttl)?;
            }
            Ok(rows.len())
        })
    }

    /// Removes a row and returns its value.
    ///
    /// Only the writes that this node has seen are removed. A concurrent insert on another node survives if it is newer
    /// than the removed row, even if it happened before the removal.
    ///
    /// If there is no row, the call returns `None` and writes nothing. A row of another type is removed as well: the
    /// call returns `None` and counts it, see [`Table::skipped`].
    ///
    /// # Errors
    /// [`WriteError`]; nothing was changed.
    pub fn remove<Q>(&self, key: &Q) -> Result<Option<V>, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let key = encode_key_inline(key)?;
        let old = if self.creation.strong_count() > 0 {
            self.transact(|writer| Ok(writer.remove(self.stored_table(), &key)?))?
        } else {
            self.shared.store.remove_from_table(self.context.now_if_running()?, &self.shared.stored, &key)?
        };
        Ok(old.and_then(|bytes| self.skipped.decode_removed_value(|| E::value(&bytes))))
    }

    /// Removes many rows in one step, and returns how many of them existed.
    ///
    /// Like [`remove`](Self::remove), this method removes only the writes that this node has seen. Other nodes may
    /// receive the removals in several parts, and see some before the others.
    ///
    /// # Errors
    /// [`WriteError`]; nothing was changed.
    pub fn remove_many<'a, Q>(&self, keys: impl IntoIterator<Item = &'a Q>) -> Result<usize, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized + 'a,
    {
        let keys: Vec<_> = keys.into_iter().map(encode_key_inline).collect::<Result<_, RowError>>()?;
        self.transact(|writer| {
            keys.iter().try_fold(0, |removed, key| {
                Ok(removed + usize::from(writer.remove(self.stored_table(), key)?.is_some()))
            })
        })
    }

    /// Reads a row, writes the result of `change`, and returns the new value.
    ///
    /// No other write of this node comes between. `Some` puts the value, `None` removes the row, and an
    /// unchanged value is not written.
    ///
    /// The update is atomic on this node only. If two nodes update a row at the same time, neither sees the update of
    /// the other, and only one result stays. For a number that several nodes add to, use a [`Counter`](crate::Counter).
    ///
    /// A row that expires keeps its expiry time. On a table with a [ttl](super::TableConfig::ttl), the
    /// write starts the ttl again.
    ///
    /// `change` runs while the store is locked: it must be quick, and a write in it fails. If it
    /// panics, nothing is changed.
    ///
    /// # Errors
    /// [`WriteError`]; nothing was changed.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-update").port(0).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// # use unisono::Lww;
    /// let visits = cluster.table::<String, Lww<u32>>("visits")?;
    /// visits.update("gate-1", |visits| Some(visits.unwrap_or(0) + 1))?;
    /// assert_eq!(visits.get("gate-1"), Some(1));
    /// # Ok(())
    /// # }
    /// ```
    pub fn update<Q>(&self, key: &Q, change: impl FnOnce(Option<V>) -> Option<V>) -> Result<Option<V>, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        self.read_modify_write(key, self.shared.config.ttl, false, change)
    }

    /// As [`Table::update`], for a row that expires after `ttl`.
    ///
    /// An unchanged value is written as well, which renews the row.
    ///
    /// # Errors
    /// [`WriteError`]; nothing was changed.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-renew").port(0).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// use std::time::Duration;
    /// use unisono::Lww;
    ///
    /// let sessions = cluster.table::<u32, Lww<String>>("sessions")?;
    /// sessions.insert_for(&1, &"harry".into(), Duration::from_secs(60))?;
    /// let before = sessions.expires_at(&1);
    /// // One that has ended meanwhile is not brought back.
    /// assert!(sessions.update_for(&1, Duration::from_secs(600), |session| session)?.is_some());
    /// assert!(sessions.expires_at(&1) > before);
    /// # Ok(())
    /// # }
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

    /// When a row expires, by the clock of the cluster; `None` if it does not expire or does not exist.
    ///
    /// The clock of the cluster continues from the time that the clocks of the hosts showed when the nodes started. If
    /// a host's clock was set since then, use [`Table::expires_in`] for the remaining time.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let cluster = unisono::Cluster::builder().name("doc-expires").port(0).start().await?;
    /// # cluster.wait_ready(std::time::Duration::from_secs(10)).await?;
    /// use std::time::{Duration, SystemTime};
    /// use unisono::Lww;
    ///
    /// let tickets = cluster.table::<u32, Lww<u32>>("tickets")?;
    /// tickets.insert_for(&1, &0, Duration::from_secs(3_600))?;
    /// let end = tickets.expires_at(&1).expect("it has an end");
    /// assert!(end > SystemTime::now() + Duration::from_secs(3_000));
    /// tickets.update(&1, |visits| visits.map(|visits| visits + 1))?; // leaves that as it is
    /// assert_eq!(tickets.expires_at(&1), Some(end));
    /// # Ok(())
    /// # }
    /// ```
    pub fn expires_at<Q>(&self, key: &Q) -> Option<SystemTime>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let timeline = self.shared.store.timeline();
        let end = self.stored_table().expiry_of(&encode_key_inline(key).ok()?, &timeline)?;
        Some(timeline.time_of_day(end).into())
    }

    /// The time until a row expires if it is not written again; `None` if it does not expire or does not exist.
    ///
    /// # Panics
    /// If called in an `update` closure or an index function. Use [`expires_at`](Self::expires_at) there.
    pub fn expires_in<Q>(&self, key: &Q) -> Option<Duration>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let end = self.stored_table().expiry_of(&encode_key_inline(key).ok()?, &self.shared.store.timeline())?;
        let now = self.shared.store.estimated(self.context.now());
        Some(Duration::from_millis(end.as_millis().saturating_sub(now.as_millis())))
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
        let stored = self.stored_table();
        self.transact(|writer| {
            // A row that has expired is not renewed, even if it is still present for a moment.
            let old: Option<Value> = writer.get(stored, &key).filter(|_| !(renews && writer.is_expired(stored, &key)));
            let (mut update, new) = compute_row_update::<V, E>(old.as_deref(), change)?;
            if let (true, RowUpdate::Keep, Some(old)) = (renews, &update, &old) {
                update = RowUpdate::Put(old.to_vec());
            }
            writer.apply_update(stored, &key, update, ttl)?;
            Ok(new)
        })
    }
}

/// The result of an update: what to do with the row, and its new value.
pub(super) fn compute_row_update<V: Serialize + DeserializeOwned, E: Encoding>(
    old: Option<&[u8]>,
    change: impl FnOnce(Option<V>) -> Option<V>,
) -> Result<(RowUpdate, Option<V>), RowError> {
    let new = change(old.map(E::value).transpose()?);
    let update = match &new {
        Some(value) => match old.map_or_else(|| Ok(E::bytes(value, true)?.to_vec()), |old| E::update(old, value))? {
            bytes if Some(&*bytes) == old => RowUpdate::Keep,
            bytes => RowUpdate::Put(bytes),
        },
        None if old.is_none() => RowUpdate::Keep,
        None => RowUpdate::Remove,
    };
    Ok((update, new))
}
