//! [`DueKey`]: what the worker of a key can use. It calls its entity as any caller does, so it holds up no call.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::OwnedSemaphorePermit;

use super::behaviour::SavedEntity;
use super::protocol::{Answer, Request};
use super::terms::SavedShard;
use crate::cluster::messaging::{MessageKey, OwnCallError, OwnWork};
use crate::cluster::role::RoleContext;
use crate::time::ExponentialBackoff;
use crate::values::ValueUsage;
use crate::values::codec::dropped_fields::DroppedFields;
use crate::values::codec::message::decode_by_name;
use crate::values::codec::message_encoder::MessageEncoder;

/// A key that has work that is due. Its shard does not move for balance while this exists.
pub(super) struct DueKey {
    pub(super) shard: Arc<SavedShard>,
    pub(super) key: MessageKey,
    /// Counts against the limit for this kind of work until it is dropped.
    pub(super) permit: Option<OwnedSemaphorePermit>,
    _work: OwnWork,
}

impl DueKey {
    pub(super) fn new(shard: Arc<SavedShard>, key: &[u8], permit: OwnedSemaphorePermit, work: OwnWork) -> Self {
        Self { shard, key: MessageKey::from_encoded(Bytes::copy_from_slice(key)), permit: Some(permit), _work: work }
    }

    pub(super) fn context(&self) -> &RoleContext {
        self.shard.context()
    }
}

impl SavedShard {
    /// Makes a call that may be carried out several times. `None` if it has failed, or if the shard ends first.
    pub(crate) async fn call<E: SavedEntity>(&self, key: &[u8], call: E::Call) -> Option<E::Reply> {
        let key = MessageKey::from_encoded(Bytes::copy_from_slice(key));
        let call = Bytes::from(MessageEncoder::encode_unmarked(&call, ValueUsage::Message).ok()?);
        let reply = self.request(&key, || Request::Idempotent(call.clone())).await?;
        decode_by_name(&reply, &mut DroppedFields::default()).ok()
    }

    /// The number of shards may change when two clusters merge.
    fn has_key(&self, key: &MessageKey) -> bool {
        let shards = self.context().cluster().status().shard_count(self.entity());
        shards.is_some_and(|shards| key.shard(shards) == self.index())
    }

    /// Repeats a request until it has a safe answer. `None` if that is no reply, or if the shard ends first.
    pub(super) async fn request(&self, key: &MessageKey, request: impl Fn() -> Request) -> Option<Bytes> {
        let answered = async {
            let mut backoff = ExponentialBackoff::new(Duration::from_millis(2), Duration::from_secs(1));
            loop {
                let failure = match self.running.inbox.call_own(key, request()).await {
                    Ok(Answer::Reply(reply)) => return Some(reply),
                    Ok(Answer::Repeat) | Err(OwnCallError::NotBegun) => None,
                    Ok(answer) => answer.describe_failure(),
                    Err(OwnCallError::Refused) => Some("the entity's key does not match the key type".to_owned()),
                };
                if let Some(why) = failure {
                    self.report_retry(why);
                    return None;
                }
                if !self.has_key(key) {
                    return None;
                }
                tokio::time::sleep(backoff.next_pause()).await;
            }
        };
        tokio::select! {
            biased;
            reply = answered => reply,
            () = self.last_save_timeout() => None,
        }
    }
}
