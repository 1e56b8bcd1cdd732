//! The key type of an entity, or the group type of a presence, changes.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use unisono::entity::{EntityContext, EntitySpec, SavedContext, SavedEntity};
use unisono::error::{PresenceError, WaitError};
use unisono::role::{Message, RoleError, RoleResult};

use super::app::Desk;
use super::*;

trait Key: Serialize + DeserializeOwned + Clone + Default + Send + Sync + 'static {}

impl Key for u64 {}
impl Key for i64 {}

#[derive(Default, Serialize, Deserialize)]
struct Account<K> {
    owner: i64,
    #[serde(skip)]
    key: PhantomData<K>,
}

impl<K: Key> SavedEntity for Account<K> {
    type Key = K;
    type Call = Option<i64>;
    type Reply = i64;

    async fn call(&mut self, owner: Option<i64>, _: &mut SavedContext<Self>) -> Result<i64, RoleError> {
        self.owner = owner.unwrap_or(self.owner);
        Ok(self.owner)
    }
}

fn accounts<K: Key>(builder: Builder) -> Builder {
    builder.saved_entity::<Account<K>>(EntitySpec::new("account").shards(4))
}

#[cfg(feature = "slow-tests")]
#[test]
fn no_user_gets_the_state_of_another_from_a_host_or_a_caller_with_signed_keys() {
    TestCluster::run(1, async |cluster| {
        let old = join(&cluster, "old", accounts::<u64>).await;
        for user in 0..20_u8 {
            old.saved_entity::<Account<u64>>("account", &u64::from(user))
                .unwrap()
                .call(Some(user.into()))
                .await
                .unwrap();
        }
        let caller = join(&cluster, "caller", |it| it).await;
        let host = accounts::<i64>(cluster.builder("host")).start().await.unwrap();
        assert!(matches!(host.wait_ready(LONG).await, Err(WaitError::TypesDiffer(_))));
        for node in [&caller, &host] {
            let error = node.saved_entity::<Account<i64>>("account", &3).unwrap().call(None).await.unwrap_err();
            assert!(error.to_string().contains("in the key, the type was `u64`, and is `i64`"), "{error}");
        }
        // The shards that the new host was given return to the old one.
        cluster.advance(LONG).await;
        for user in 0..20_u8 {
            let account = old.saved_entity::<Account<u64>>("account", &u64::from(user)).unwrap();
            assert_eq!(account.call(None).await, Ok(user.into()));
        }
    });
}

async fn clerk<K: Key>(context: EntityContext<K>) -> RoleResult {
    let mut mailbox = context.mailbox::<Desk<Named>>();
    while let Some(Message::Call(note, responder)) = mailbox.next().await {
        responder.reply(note);
    }
    Ok(())
}

#[test]
fn plain_entities_and_presences_take_another_key_once_the_old_nodes_have_left() {
    TestCluster::run(1, async |cluster| {
        let old = join(&cluster, "old", |it| it.entity_kind(EntitySpec::new("clerk").shards(1), clerk::<u64>)).await;
        let _entry = old.presence::<u64, u8>("online").unwrap().track(&2, &1).unwrap();
        cluster.settle().await.unwrap();
        let builder = cluster.builder("new").entity_kind(EntitySpec::new("clerk").shards(1), clerk::<i64>);
        let new = builder.start().await.unwrap();
        assert!(matches!(new.wait_ready(LONG).await, Err(WaitError::TypesDiffer(_))));
        assert!(matches!(new.presence::<i64, u8>("online"), Err(PresenceError::TypesDiffer(_))));
        let clerk = new.entity::<Desk<Named>>("clerk", &1_i64).unwrap();
        assert!(matches!(clerk.call(Named::new(1)).await, Err(MessageError::NotUnderstood { .. })));

        old.leave().await.unwrap();
        cluster.advance(LONG).await;
        assert!(new.is_ready() && clerk.call(Named::new(1)).await.is_ok());
        assert_eq!(new.presence::<i64, u8>("online").unwrap().count(&1), 0);
    });
}
