//! "Why does cart 4711 not answer?", asked of a node that does not host the type.

use serde_json::Value;
use unisono::entity::{EntityContext, EntitySpec, SavedContext, SavedEntity};
use unisono::error::MessageError;
use unisono::role::{Message, RoleError, RoleProtocol, RoleResult};

use super::command::{assert_output, command, json};
use super::*;

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Cart {
    items: u64,
}

/// A call of zero hangs, after it has changed the state. The alarm of cart 13 is due at once, and fails.
impl SavedEntity for Cart {
    type Key = u32;
    type Call = u64;
    type Reply = u64;

    async fn call(&mut self, more: u64, context: &mut SavedContext<Self>) -> Result<u64, RoleError> {
        self.items += more.max(1);
        context.set_alarm_at(unisono::member::WallTime::from_millis(4_102_444_800_000));
        if *context.key() == 13 {
            context.set_alarm_at(context.cluster().now() + Duration::from_millis(1));
        }
        if more == 0 {
            std::future::pending::<()>().await;
        }
        Ok(self.items)
    }
}

struct Clerk;

impl RoleProtocol for Clerk {
    /// Whether to hang.
    type Call = bool;
    /// The calls since its start.
    type Reply = u32;
    type Cast = ();
}

async fn clerk(context: EntityContext<String>) -> RoleResult {
    if context.key() == "slow" {
        std::future::pending::<()>().await;
    }
    let mut mailbox = context.mailbox::<Clerk>();
    for count in 1.. {
        let Some(Message::Call(hangs, responder)) = mailbox.next().await else { break };
        if hangs {
            std::future::pending::<()>().await;
        }
        responder.reply(count);
        if context.key() == "deaf" {
            // It looks idle, because it has asked for a message once.
            let _ = tokio::time::timeout(Duration::ZERO, mailbox.next()).await;
            std::future::pending::<()>().await;
        }
    }
    Ok(())
}

/// larry with the inspector, and gary, which hosts all entities.
async fn office() -> (Cluster, Cluster, InspectorServer) {
    let node = |name| Cluster::builder().name("test").node(name).port(0).preset(Preset::Lan);
    let hosting = node("gary").saved_entity::<Cart>(EntitySpec::new("cart").shards(4));
    let gary = hosting.entity_kind(EntitySpec::new("clerk").shards(2), clerk).start().await.unwrap();
    gary.wait_converged(TIMEOUT).await.unwrap();
    let larry = node("larry").peer(gary.address()).start().await.unwrap();
    let all_run = |status: &unisono::Status| status.roles.iter().flat_map(|role| role.running()).count() == 6;
    larry.wait_until(all_run, TIMEOUT).await.unwrap();
    let server = serve(Inspector::new(&larry).token(TOKEN).show_rows().allow_changes());
    (larry, gary, server)
}

async fn wait_for(server: &InspectorServer, words: &str, holds: impl Fn(&Value) -> bool) {
    let found = async { while !holds(&json(server.at(), words).await) {} };
    tokio::time::timeout(TIMEOUT, found).await.expect(words);
}

#[tokio::test]
async fn a_saved_entity_that_hangs_is_explained_and_ended_without_a_loss() {
    let (larry, _gary, server) = office().await;
    let cart = larry.saved_entity::<Cart>("cart", &4_711).unwrap();
    assert_output(server.at(), "entity cart 4711", 0, "node gary state not running; the next call starts it").await;
    assert_output(server.at(), "end-entity cart 4711", 1, "is not running").await;
    assert_eq!(cart.call_within(3, TIMEOUT).await, Ok(3));
    let call = |more| {
        let cart = cart.clone();
        tokio::spawn(async move { cart.call_within(more, TIMEOUT).await })
    };
    let hung = call(0);
    wait_for(&server, "entity cart 4711", |it| it["activity"]["state"] == "in_a_call").await;
    let waiting = call(10);
    wait_for(&server, "entity cart", |it| it["stuck"][0]["waiting"] == 1).await;
    let shard = format!("key 4711 shard {} node gary state in a call for ", cart.shard().unwrap());
    let saved = r#"saved {"items":3} alarm 2100-01-01T00:00:00.000Z outbox 0 jobs conflicts 0 unresolved"#;
    for part in [&shard, "waiting 1 messages calls 2 in the last minute", saved] {
        assert_output(server.at(), "entity cart 4711", 0, part).await;
    }
    assert_output(server.at(), "entity cart", 0, "1 entities are running stuck KEY NODE STATE").await;
    assert_output(server.at(), "entity", 0, "cart 4/4").await;

    let reader = serve(Inspector::new(&larry).token(TOKEN));
    assert!(!json(reader.at(), "entity cart 4711").await.to_string().contains("items"));
    assert_output(reader.at(), "entity cart", 1, "show_rows").await;
    assert_output(reader.at(), "end-entity cart 4711", 1, "read-only").await;

    assert_output(server.at(), "end-entity cart 4711", 0, "was busy and has been aborted").await;
    assert!(matches!(hung.await.unwrap(), Err(MessageError::Refused { why }) if why.contains("operator")));
    assert_eq!(waiting.await.unwrap(), Ok(13), "the aborted call has changed nothing");
}

#[tokio::test]
async fn a_plain_entity_is_ended_when_it_is_idle_stuck_or_deaf() {
    let (larry, _gary, server) = office().await;
    let clerk = |key: &str| larry.entity::<Clerk>("clerk", key).unwrap();
    for key in ["ann", "ann", "ann", "bob"] {
        clerk(key).call(false).await.unwrap();
    }
    assert_output(server.at(), "entity clerk", 0, r#""ann" gary idle 0 3 "bob" gary idle 0 1"#).await;
    assert_output(server.at(), "end-entity clerk ann", 0, "was asked to stop").await;
    let what = r#"this node was asked to stop an entity of the type "clerk" on gary"#;
    super::changes::assert_logged(&larry, &server, what).await;
    assert_eq!(clerk("ann").call(false).await, Ok(1));

    let ann = clerk("ann");
    let hung = tokio::spawn(async move { ann.call_within(true, TIMEOUT).await });
    clerk("slow").call_within(false, Duration::from_millis(200)).await.unwrap_err();
    wait_for(&server, "entity clerk", |it| it["stuck"].as_array().unwrap().len() == 2).await;
    assert_output(server.at(), "end-entity clerk ann", 0, "has been aborted").await;
    assert!(matches!(hung.await.unwrap(), Err(MessageError::Refused { .. })));
    assert_eq!(clerk("ann").call(false).await, Ok(1));

    assert_output(server.at(), "end-entity clerk slow", 0, "has been aborted").await;
    wait_for(&server, "entity clerk slow", |it| it["activity"].is_null()).await;

    assert_eq!(clerk("deaf").call(false).await, Ok(1));
    wait_for(&server, "entity clerk deaf", |it| it["activity"]["state"] == "idle").await;
    assert_output(server.at(), "end-entity clerk deaf", 0, "was asked to stop").await;
    assert_eq!(clerk("deaf").call_within(false, TIMEOUT).await, Ok(1), "after the stop grace");
}

#[tokio::test]
async fn a_key_with_a_control_can_be_given_as_the_list_prints_it() {
    let (larry, _gary, server) = office().await;
    larry.entity::<Clerk>("clerk", "a\u{202e}nn").unwrap().call(false).await.unwrap();
    let list = String::from_utf8(command(server.at(), "entity clerk").output().await.unwrap().stdout).unwrap();
    let printed = list.split_whitespace().find(|word| word.contains("202e")).unwrap();
    assert_output(server.at(), &format!("entity clerk {printed}"), 0, "state idle").await;
    assert_output(server.at(), &format!("entity clerk {}", printed.trim_matches('"')), 1, "no double quotes").await;
}

#[tokio::test]
async fn an_entity_shows_its_own_kept_versions() {
    #[derive(serde::Serialize, serde::Deserialize)]
    struct Kept {
        key: u32,
        state: Cart,
    }
    let (larry, _gary, server) = office().await;
    let kept = larry.table::<String, Lww<Kept, unisono::table::Named>>("entity:cart/kept").unwrap();
    for (id, key) in [("other", 4_712), ("own", 4_711)] {
        kept.insert(id, &Kept { key, state: Cart { items: 1 } }).unwrap();
    }
    larry.wait_replicated(unisono::member::ReplicateTo::All, TIMEOUT).await.unwrap();
    assert_eq!(json(server.at(), "entity cart 4711").await["saved"]["kept"], serde_json::json!(["own"]));
}

#[tokio::test]
async fn wrong_names_and_a_host_that_is_gone_have_clear_answers() {
    let (larry, gary, server) = office().await;
    assert_output(server.at(), "entity card 1", 1, "no entity type").await;
    assert_output(server.at(), "entity cart ann", 1, "the key does not match the entity's key type").await;
    gary.remove_handler("unisono:inspect-entity-type");
    assert_output(server.at(), "entity cart", 0, "gary does not answer: ").await;
    gary.remove_handler("unisono:inspect-entity");
    assert_output(server.at(), "entity cart 1", 1, "cannot query gary").await;
    drop(gary);
    larry.wait_until(|status| status.roles.iter().all(|role| role.running().count() == 0), TIMEOUT).await.unwrap();
    assert_output(server.at(), "entity cart 1", 1, "`unisono explain entity:cart/0` to see why").await;
}

#[tokio::test]
async fn a_type_lists_the_keys_of_its_failing_alarms() {
    let (larry, _gary, server) = office().await;
    larry.saved_entity::<Cart>("cart", &13).unwrap().call(1).await.unwrap();
    wait_for(&server, "entity cart", |it| it["failing"][0]["key"] == "13").await;
    assert_output(server.at(), "entity cart", 0, "KEY ERROR 13 this entity type does not implement `alarm`").await;
}
