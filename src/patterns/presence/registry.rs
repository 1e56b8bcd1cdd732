//! Opens presences. All handles to one name share one [`OpenPresence`], which stays until the node ends.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::config::PresenceConfig;
use super::error::{MAX_PRESENCES, PresenceError};
use super::open::{OpenPresence, PresenceSummary};
use super::row::table_name;
use super::typed::Presence;
use crate::cluster::handle::Cluster;
use crate::cluster::node::Extension;
use crate::cluster::table::{KeyOwner, ShapeGuard};
use crate::store::thread_holds_store_lock;
use crate::util::sync::IgnorePoison as _;
use crate::values::{Lww, describe_schema};

/// The open presences of a node, by name.
#[derive(Default)]
struct OpenPresences(Mutex<BTreeMap<String, Arc<OpenPresence>>>);

impl Extension for OpenPresences {}

/// Whether a name belongs to the library.
fn is_system_name(name: &str) -> bool {
    name.starts_with('_')
}

/// # Presence
impl Cluster {
    /// Opens the [presence](crate::presence) collection with the given name or [`PresenceConfig`].
    ///
    /// `G` is the group type, and `V` is the value type. Both can change in [safe ways](crate::versions). [`Presence`]
    /// has an example.
    ///
    /// Nodes whose types differ report [`Event::SchemaDiffers`](crate::Event::SchemaDiffers) for the table `@NAME`.
    /// Nodes compare type names, so a renamed type is reported until the rolling upgrade is complete.
    ///
    /// The first call for a name indexes the other nodes' existing entries, and blocks writes meanwhile. The collection
    /// then stays open until the node stops, so later calls are cheap.
    ///
    /// # Errors
    ///
    /// Returns a [`PresenceError`] if the name is invalid, the collection is already open on this node with different
    /// types or settings, other nodes use a group type that `G` would misread, too many collections are open, or the
    /// call is made during a table write.
    pub fn presence<G, V>(&self, config: impl Into<PresenceConfig>) -> Result<Presence<G, V>, PresenceError>
    where
        G: DeserializeOwned,
        V: Serialize + DeserializeOwned + 'static,
    {
        let config = config.into();
        let name = &config.name;
        let is_reserved = is_system_name(name) || name.starts_with('@') || name.contains('|');
        if is_reserved || !(1..=PresenceConfig::MAX_NAME).contains(&name.len()) {
            return Err(PresenceError::Name { name: config.name });
        }
        let tables = &self.node.context.tables;
        let guard = tables.key_guard::<G>(KeyOwner::Presence, name, &[]);
        let presence = self.open_presence(config, describe_schema::<G, Lww<V>>(), guard.as_ref())?;
        if let Some(guard) = guard {
            guard.check()?;
            tables.require_key_guard(presence.name(), &guard);
        }
        Ok(Presence::new(presence))
    }

    /// A presence of the library. Its name begins with `_`, and it does not count towards the limit of presences.
    /// Fails only with [`PresenceError::Nested`].
    pub(crate) fn system_presence(&self, name: &'static str) -> Result<Arc<OpenPresence>, PresenceError> {
        debug_assert!(is_system_name(name));
        self.open_presence(PresenceConfig::new(name), String::new(), None)
    }

    /// The presences that the application has opened on this node, ordered by name.
    #[cfg_attr(not(feature = "metrics-data"), allow(dead_code, reason = "for the metrics and the inspector"))]
    pub(crate) fn presence_summaries(&self) -> Vec<PresenceSummary> {
        let all = self.open_presences();
        all.iter().filter(|presence| !is_system_name(presence.name())).map(|presence| presence.summary()).collect()
    }

    /// Ordered by name, with those of the library.
    pub(crate) fn open_presences(&self) -> Vec<Arc<OpenPresence>> {
        let presences = self.node.extensions.get_or_default::<OpenPresences>();
        presences.0.lock().ignore_poison().values().cloned().collect()
    }

    fn open_presence(
        &self,
        config: PresenceConfig,
        schema: String,
        guard: Option<&Arc<ShapeGuard>>,
    ) -> Result<Arc<OpenPresence>, PresenceError> {
        // The store's lock is taken under that of the presences.
        if thread_holds_store_lock() {
            return Err(PresenceError::Nested { name: config.name });
        }
        let presences = self.node.extensions.get_or_default::<OpenPresences>();
        let mut open = presences.0.lock().ignore_poison();
        if let Some(first) = open.get(&config.name) {
            check_same_config(first, &config, schema)?;
            return Ok(Arc::clone(first));
        }
        let name = config.name.clone();
        let table = table_name(&name).map_err(|_| PresenceError::Name { name: name.clone() })?;
        guard.map_or(Ok(()), |guard| guard.check())?;
        if !is_system_name(&name) {
            if open.keys().filter(|name| !is_system_name(name)).count() >= MAX_PRESENCES {
                return Err(PresenceError::TooMany);
            }
            self.node.context.store.declare(&format!("@{name}"), &schema);
        }
        let presence = OpenPresence::attach(&self.node, config, schema, &table, guard.cloned());
        open.insert(name, Arc::clone(&presence));
        Ok(presence)
    }
}

/// Checks that a call matches the first one. A setting that it omits always matches.
fn check_same_config(first: &Arc<OpenPresence>, wanted: &PresenceConfig, schema: String) -> Result<(), PresenceError> {
    let differs = |what, first, second| Err(PresenceError::Differs { name: wanted.name.clone(), what, first, second });
    let (linger, quota) = (first.config.linger_or_default(), first.config.quota_or_default());
    if first.schema != schema {
        return differs("schema", first.schema.clone(), schema);
    }
    if let Some(other) = wanted.linger.filter(|other| *other != linger) {
        return differs("linger", format!("{linger:?}"), format!("{other:?}"));
    }
    if let Some(other) = wanted.quota.filter(|other| *other != quota) {
        return differs("quota", quota.to_string(), other.to_string());
    }
    Ok(())
}
