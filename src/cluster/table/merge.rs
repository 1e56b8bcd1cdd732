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

/// # Custom CRDTs
impl<K, C> Table<K, Merge<C>>
where
    K: Serialize + DeserializeOwned,
    C: CvRDT + Default + Serialize + DeserializeOwned + 'static,
{
    /// Applies one CRDT operation to the value of a key. Use this method for the [`crdts`
    /// types](crate::table#the-crate-crdts).
    ///
    /// The closure `operation` receives the current value (or `C::default()`) and an actor id, and returns the
    /// operation to apply. The actor id is always safe to use: the value contains all of that actor's earlier
    /// operations, even after a removal, a restart or a restore. The actor id is not the replica id of a member.
    ///
    /// An operation that changes nothing is not written, so it does not protect the key from a concurrent `remove`.
    ///
    /// `operation` runs while the node's tables are locked for writing: it must return quickly, and any table write
    /// inside it fails.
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
    /// use unisono::{ReplicaId, crdts::Orswot, table::Merge};
    ///
    /// let free = cluster.table::<String, Merge<Orswot<u32, ReplicaId>>>("free-spaces")?;
    /// free.apply("deck-1", |spaces, actor| spaces.add_all([417, 418], spaces.read_ctx().derive_add_ctx(actor)))?;
    /// assert_eq!(free.get("deck-1").unwrap().read().val, [417, 418].into());
    /// # Ok(()) }).unwrap();
    /// ```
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

    /// Modifies the CRDT value of a key in place with `change`, and returns the result of `change`.
    ///
    /// **For a CRDT that needs actor ids, use [`apply`](Self::apply).** `update` does not apply an operation that
    /// `change` only returns. Also, reusing an actor id after a removal or a restart loses data, so neither the node
    /// name nor [`Cluster::replica`](crate::Cluster::replica) is a safe actor id.
    ///
    /// The value is written even if it is unchanged, so that it survives a concurrent `remove`.
    ///
    /// A key without a value starts as `C::default()`. The read-modify-write is atomic on this node.
    ///
    /// `change` runs while the node's tables are locked for writing: it must return quickly, and any table write inside
    /// it fails. If `change` panics, the value is unchanged. `change` must use only the CRDT's own update operations:
    /// data that it removes in any other way reappears when the copies of other nodes are merged.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if the write is rejected, for example because the node is not ready or has stopped. The
    /// table is then unchanged.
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
        let lineage = all.lineage_for_new_share(key, (self.stored_table(), &mut *writer), &replaces);
        self.put_replica_share(writer, key, &[], &lineage.encode_with_payload(payload)?)?;
        if let (Some(groups), Some(actor)) = (&self.shared.groups, actor) {
            groups.set_actor(key, own.replica, &lineage, actor);
        }
        Ok(())
    }

    /// Merges the CRDT state `value` into the current value of a key.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if the write is rejected, for example because the node is not ready or has stopped. The
    /// table is then unchanged.
    pub fn merge<Q>(&self, key: &Q, value: C) -> Result<(), WriteError>
    where
        K: BorrowKey<Q>,
        Q: Serialize + ?Sized,
    {
        self.update(key, |whole| whole.merge(value))
    }

    /// Removes the CRDT state of a key that this node has seen, and returns the removed value.
    ///
    /// If another node writes the key concurrently, the whole state that the other node had seen reappears.
    ///
    /// # Errors
    ///
    /// Returns a [`WriteError`] if the write is rejected, for example because the node is not ready or has stopped. The
    /// table is then unchanged.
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
