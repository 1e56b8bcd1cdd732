//! What a host tells an operator about its entities. Only hosts know the type of the keys, so these travel as text.

use std::cmp::Reverse;
#[cfg(feature = "inspector")]
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::hosted::{HostedEntityType, HostedEntityTypes, SLOW_START};
use super::saved::{SavedReport, SavedTypes};
use crate::cluster::handle::Cluster;
use crate::cluster::messaging::{KeyActivity, MessageKey};
use crate::cluster::role::HandlerContext;

/// The handlers that each node with an entity type has. They are called with names.
pub(crate) const INSPECT_ENTITY_HANDLER: &str = "unisono:inspect-entity";
pub(crate) const INSPECT_TYPE_HANDLER: &str = "unisono:inspect-entity-type";

/// How many of the busiest, the stuck and the failing entities are listed.
pub(crate) const MAX_NOTABLE_ENTITIES: usize = 10;

#[derive(Serialize, Deserialize)]
pub(crate) struct EntityQuery {
    pub(crate) entity: String,
    /// As an operator has typed it.
    pub(crate) key: String,
    pub(crate) with_state: bool,
    /// Whether to end the entity, if it runs on the node that is asked.
    pub(crate) ends: bool,
}

impl EntityReport {
    /// Whether an end drops its call at once. A plain entity that is not stuck may still clean up.
    #[cfg(feature = "inspector")]
    pub(crate) fn is_aborted_by_end(&self) -> bool {
        let least = if self.saved.is_some() { Duration::ZERO } else { SLOW_START };
        self.activity.is_some_and(|activity| activity.is_busy_for(least))
    }
}

/// What any host of the type knows of a key.
#[derive(Serialize, Deserialize)]
pub(crate) struct EntityReport {
    /// JSON within a string.
    pub(crate) key: String,
    pub(crate) shard: u32,
    /// `None` unless the entity runs on that host.
    pub(crate) activity: Option<KeyActivity>,
    pub(crate) saved: Option<SavedReport>,
}

/// The entities of a type on one host.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct TypeReport {
    pub(crate) entities: usize,
    /// Each with its key as JSON within a string.
    pub(crate) stuck: Vec<(String, KeyActivity)>,
    pub(crate) busiest: Vec<(String, KeyActivity)>,
    /// Of the whole cluster: those whose alarm or outbox fails, with the error.
    #[serde(default)]
    pub(crate) failing: Vec<(String, String)>,
}

pub(crate) async fn inspect_entity(query: EntityQuery, context: HandlerContext) -> Result<EntityReport, String> {
    let cluster = context.cluster();
    let hosted = HostedEntityTypes::of(&cluster.node).get(&query.entity);
    let (hosted, shards) = hosted
        .zip(cluster.status().shard_count(&query.entity))
        .ok_or("the entity's shard has just moved to another node")?;
    let key = (hosted.keys.encode)(&query.key)
        .map_err(|why| format!("the key does not match the entity's key type: {why}"))?;
    let key = MessageKey::from_encoded(key.into());
    let shard = key.shard(shards);
    let activity = match hosted.shard(shard) {
        Some(inbox) if query.ends => inbox.end_receiver(&key, SLOW_START).inspect(|_| log_end(cluster, &query.entity)),
        Some(inbox) => inbox.activity_of(&key),
        None => None,
    };
    let saved = SavedTypes::of(&cluster.node).get(&query.entity);
    let saved = saved.map(|saved| saved.report(cluster, &key, query.with_state));
    Ok(EntityReport { key: key_as_json(&hosted, &key), shard, activity, saved })
}

/// The story does not name the key, which may be personal data.
fn log_end(cluster: &Cluster, entity: &str) {
    let what = format!("this node was asked to stop an entity of the type {entity:?}");
    cluster.node.event_log.log_request(&what, Some("a request to an inspector"));
}

pub(crate) async fn inspect_type(entity: String, context: HandlerContext) -> TypeReport {
    let Some(hosted) = HostedEntityTypes::of(&context.cluster().node).get(&entity) else {
        return TypeReport::default();
    };
    let mut entities = 0;
    let mut stuck = Ranking::default();
    let mut busiest = Ranking::default();
    for (_, inbox) in hosted.shards_from(0) {
        inbox.for_each_activity(|key, activity| {
            entities += 1;
            if activity.is_busy_for(SLOW_START) {
                stuck.offer(activity.busy_ms.unwrap_or_default(), key, activity);
            }
            busiest.offer(activity.calls_per_minute.into(), key, activity);
        });
        tokio::task::yield_now().await;
    }
    let saved = SavedTypes::of(&context.cluster().node).get(&entity);
    let failures = saved.map(|saved| saved.failures(MAX_NOTABLE_ENTITIES)).unwrap_or_default();
    let failing = failures.into_iter().map(|(key, error)| (key_as_json(&hosted, &key), error)).collect();
    TypeReport { entities, failing, stuck: stuck.with_json_keys(&hosted), busiest: busiest.with_json_keys(&hosted) }
}

fn key_as_json(hosted: &HostedEntityType, key: &MessageKey) -> String {
    (hosted.keys.to_json)(key.encoded()).map_or_else(|_| (hosted.describe_key)(key), |json| json.to_string())
}

/// The entities with the highest scores above zero, the highest first.
#[derive(Default)]
struct Ranking(Vec<(Reverse<u64>, MessageKey, KeyActivity)>);

impl Ranking {
    fn offer(&mut self, score: u64, key: &MessageKey, activity: KeyActivity) {
        let place = self.0.partition_point(|(other, ..)| *other <= Reverse(score));
        if score > 0 && place < MAX_NOTABLE_ENTITIES {
            self.0.insert(place, (Reverse(score), key.clone(), activity));
            self.0.truncate(MAX_NOTABLE_ENTITIES);
        }
    }

    fn with_json_keys(self, hosted: &HostedEntityType) -> Vec<(String, KeyActivity)> {
        self.0.into_iter().map(|(_, key, activity)| (key_as_json(hosted, &key), activity)).collect()
    }
}
