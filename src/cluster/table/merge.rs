//! Writes to tables of [`Merge`] values. Each write puts the whole value into the share of this replica.

use std::any::type_name;

use crdts::{CmRDT, CvRDT};
use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Table, WriteError};
use crate::id::ReplicaId;
use crate::store::StoreTransaction;
use crate::util::deferred_log::log_once;
use crate::util::log::log;
use crate::values::{
    BorrowKey, DecodedReplicaShare, Merge, ReplicaSharesOfKey, decode_replica_shares, encode_compact_checked,
    encode_value, merge_replica_shares,
};

impl<K, C> Table<K, Merge<C>>
where
    K: Serialize + DeserializeOwned,
    C: CvRDT + Default + Serialize + DeserializeOwned + 'static,
{
    /// Applies one operation to the value of a key. Use this for the [types of `crdts`](crate::table#the-crate-crdts).
    ///
    /// `operation` gets the present value, or the default of `C`, and the actor to use. That actor has no earlier
    /// operations that the value lacks, also after a removal, a restart or a restore. It is not the id of a member.
    ///
    /// An operation that changes nothing is not written. So it does not keep the key from a concurrent
    /// [`remove`](Self::remove).
    ///
    /// `operation` runs while the store is locked: it must be quick, and a write in it fails.
    ///
    /// # Errors
    /// [`WriteError`]; nothing was changed.
    pub fn apply<Q>(&self, key: &Q, operation: impl FnOnce(&C, ReplicaId) -> C::Op) -> Result<(), WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
        C: CmRDT,
    {
        self.update_replica_shares(key, |key, writer, all| {
            let mut whole = merge_replica_shares::<Merge<C>>(&all.live)?.unwrap_or_default();
            let before = encode_value(&whole).ok();
            let actor = self.reusable_actor(writer, key).unwrap_or_else(|| fresh_actor(writer));
            whole.apply(operation(&whole, actor));
            let after = encode_compact_checked(&whole)?;
            if before.as_ref() == Some(&after) {
                return Ok(());
            }
            self.put_merged_value(writer, key, all, &after, Some(actor))
        })
    }

    /// Changes the value of a key with `change`, and returns the result of `change`.
    ///
    /// **For a type with actors, use [`apply`](Self::apply).** Here, an operation that `change` only returns is not
    /// applied. And an actor that is used again after a removal or a restart loses data: that is so for the name of the
    /// node, and for [`Cluster::replica`](crate::Cluster::replica).
    ///
    /// An unchanged value is written too, so that it outlasts a concurrent [`remove`](Self::remove).
    ///
    /// A key without a value starts with the default of `C`. No other write of this node comes
    /// between the read and the write.
    ///
    /// `change` runs while the store is locked: it must be quick, and a write in it fails. If it panics, nothing is
    /// changed. It may use only the update operations of the CRDT. Anything that it removes in another way comes back
    /// from the shares of other nodes.
    ///
    /// # Errors
    /// [`WriteError`]; nothing was changed.
    pub fn update<Q, R>(&self, key: &Q, change: impl FnOnce(&mut C) -> R) -> Result<R, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        let (result, is_unchanged) = self.update_replica_shares(key, |key, writer, all| {
            let mut whole = merge_replica_shares::<Merge<C>>(&all.live)?.unwrap_or_default();
            let before = encode_value(&whole).ok();
            let result = change(&mut whole);
            let after = encode_compact_checked(&whole)?;
            let is_unchanged = before.as_ref() == Some(&after);
            // The same bytes wake no watcher, and a hash map would have another order each time.
            let shares = decode_replica_shares::<Merge<C>>(&all.live)?;
            let payload = common_payload(&shares).filter(|_| is_unchanged).unwrap_or(&after);
            self.put_merged_value(writer, key, all, payload, self.reusable_actor(writer, key))?;
            Ok((result, is_unchanged))
        })?;
        if is_unchanged {
            warn_of_dropped_operation(self.name(), type_name::<R>());
        }
        Ok(result)
    }

    fn reusable_actor(&self, writer: &StoreTransaction<'_>, key: &[u8]) -> Option<ReplicaId> {
        self.shared.groups.as_ref()?.actor_of(key, writer.replica())
    }

    /// The merged value contains all shares, so the new share replaces those whose authors write no more.
    fn put_merged_value(
        &self,
        writer: &mut StoreTransaction<'_>,
        key: &[u8],
        all: &ReplicaSharesOfKey,
        payload: &[u8],
        actor: Option<ReplicaId>,
    ) -> Result<(), WriteError> {
        let own = self.context.replica_share_author(writer);
        let mut former = decode_replica_shares::<Merge<C>>(&all.live)?;
        former.retain(|share| share.author.node == own.node || !writer.is_member(share.author.replica));
        let replaces = |author| former.iter().any(|share| share.author.replica == author);
        let lineage = all.lineage_for_new_share(key, (self.stored_table(), &mut *writer), replaces);
        self.put_replica_share(writer, key, &[], &lineage.encode_with_payload(payload)?)?;
        if let (Some(groups), Some(actor)) = (&self.shared.groups, actor) {
            groups.set_actor(key, own.replica, &lineage, actor);
        }
        Ok(())
    }

    /// Merges `value` into the value of a key.
    ///
    /// # Errors
    /// [`WriteError`]; nothing was changed.
    pub fn merge<Q>(&self, key: &Q, value: C) -> Result<(), WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        self.update(key, |whole| whole.merge(value))
    }

    /// Removes the shares of a key that this node has seen, and returns their merged value.
    ///
    /// If another node writes at the same time, everything that it knew comes back.
    ///
    /// # Errors
    /// [`WriteError`]; nothing was changed.
    pub fn remove<Q>(&self, key: &Q) -> Result<Option<C>, WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        self.remove_replica_shares(key)
    }
}

fn fresh_actor(writer: &mut StoreTransaction<'_>) -> ReplicaId {
    ReplicaId(xxh3_64_with_seed(&writer.next_stamp().0.to_le_bytes(), writer.replica().0))
}

fn common_payload<'a>(shares: &[DecodedReplicaShare<'a>]) -> Option<&'a [u8]> {
    let first = shares.first()?.payload;
    shares.iter().all(|share| share.payload == first).then_some(first)
}

/// The methods of `crdts` return an operation, and change nothing themselves.
fn warn_of_dropped_operation(table: &str, result_type: &str) {
    let path = result_type.split('<').next().unwrap_or_default();
    let is_operation = path.starts_with("crdts::") && (path.ends_with("::Op") || path.ends_with("::Dot"));
    if !is_operation {
        return;
    }
    let table = table.to_owned();
    log_once(format!("{table} {path}"), move || {
        log!(warn,
            parent: None, table,
            "an `update` closure returned a CRDT operation without applying it, so nothing changed; use `Table::apply`"
        );
    });
}
