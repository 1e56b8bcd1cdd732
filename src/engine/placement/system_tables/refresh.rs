//! Brings the decoded rows in line with the store.

use std::collections::BTreeSet;

use crate::engine::context::Context;
use crate::engine::placement::system_tables::decoded_rows::{ChangedRoles, DecodedSystemRows};
use crate::engine::placement::system_tables::{StaleRows, SystemTables};
use crate::roles::{FencingToken, InstanceId, is_plausible_fencing_token};
use crate::store::{RowKey, Store, encode_owner_row_key, split_owner_key};
use crate::time::Stamp;

impl SystemTables {
    /// Marks the rows of those `deferred_members` as stale that no longer wait. Returns whether there are any.
    fn release_deferred_members(&mut self, cx: &Context) -> bool {
        let released: Vec<_> =
            self.deferred_members.iter().copied().filter(|it| !cx.may_features_be_late(*it)).collect();
        for member in &released {
            self.deferred_members.remove(member);
            self.invalidate_row(&self.tables.members.clone(), &RowKey::from(encode_owner_row_key(*member, b"")));
        }
        !released.is_empty()
    }

    /// Decodes the stale rows again. Adds each plausible token, in a claim or in its own row, to `unobserved_tokens`.
    pub(in crate::engine) fn refresh(&mut self, cx: &Context) {
        if self.release_deferred_members(cx) {
            self.invalidate_members();
        }
        let store = &cx.store;
        let mut declaring = Vec::new();
        let known = &mut self.seen_tokens;
        let unobserved = &mut self.unobserved_tokens;
        let mut see = |role: &str, token: FencingToken, started: InstanceId| {
            if is_plausible_fencing_token(cx.now, token, started) {
                known.record_token(role, token, started);
                unobserved.push((role.to_owned(), token, started));
            }
        };
        match std::mem::replace(&mut self.stale_rows, StaleRows::Rows(BTreeSet::new())) {
            StaleRows::Rows(rows) => {
                let has_specs = rows.iter().any(|(table, _)| *table == self.tables.roles);
                let were_too_many = has_specs && self.decoded.roles.exceeds_role_limit();
                for (table, key) in rows {
                    if table == self.tables.members
                        && let Some((member, b"")) = split_owner_key(&key)
                    {
                        declaring.push(member);
                    }
                    let value = store.get(&table, &key);
                    self.decoded.apply_row(&self.tables, &table, &key, value.as_deref(), &mut see);
                    self.changed_roles.add_role_of_changed_row(&self.tables, &table, &key);
                }
                // Then one row can decide whether another role counts.
                if were_too_many || (has_specs && self.decoded.roles.exceeds_role_limit()) {
                    self.changed_roles = ChangedRoles::all();
                }
            }
            StaleRows::All => {
                let all = DecodedSystemRows::read_all(&self.tables, store, &mut see);
                declaring.extend(all.members.keys());
                self.decoded = all;
                self.changed_roles = ChangedRoles::all();
            }
        }
        if self.has_disk() {
            store.note_known_disk();
        }
        for member in declaring {
            if cx.may_features_be_late(member) {
                self.decoded.members.remove(&member);
                self.deferred_members.insert(member);
            }
        }
        if !cx.has_joined_or_founded_cluster() {
            // `Store::start_over` drops the rows of an interrupted join without notice.
            self.stale_rows = StaleRows::All;
        }
    }

    /// Whether the decoded rows still match the store, in the tables that only engines write. Reads all their rows.
    pub(in crate::engine) fn matches_store(&self, store: &Store) -> bool {
        if !matches!(&self.stale_rows, StaleRows::Rows(rows) if rows.is_empty()) {
            return true;
        }
        let DecodedSystemRows { mut members, reports, claims, tokens: given, loads, .. } =
            DecodedSystemRows::read_all(&self.tables, store, &mut |_, _, _| {});
        members.retain(|member, _| !self.deferred_members.contains(member));
        let own = &self.decoded;
        (&members, &reports, &claims) == (&own.members, &own.reports, &own.claims)
            && (&given, &loads) == (&own.tokens, &own.loads)
    }

    /// The tokens that were read since the last call, with their roles and instances.
    pub(in crate::engine) fn take_unobserved_tokens(&mut self) -> Vec<(String, FencingToken, InstanceId)> {
        std::mem::take(&mut self.unobserved_tokens)
    }

    /// Draws a stamp for a fencing token.
    pub(in crate::engine) fn stamp_for_token(&self, cx: &Context) -> Stamp {
        debug_assert!(self.unobserved_tokens.is_empty(), "a new token could be below one that this node has read");
        cx.store.tick(cx.now)
    }
}
