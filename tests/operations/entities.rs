//! The inspector and the command show an entity type as one line, also on a node that does not host it.

use unisono::entity::{EntityContext, EntitySpec, SavedContext, SavedEntity};

use super::command::{assert_output, json};
use super::*;

#[tokio::test]
async fn an_entity_type_is_one_line() {
    let node = |name| Cluster::builder().name("test").node(name).port(0).preset(Preset::Lan);
    let larry = with_gate(node("larry")).start().await.unwrap();
    larry.wait_converged(TIMEOUT).await.unwrap();
    let server = serve(Inspector::new(&larry));
    let (spec, cart) = (EntitySpec::new("cart").shards(32), |_: EntityContext<String>| async { Ok(()) });
    let gary = node("gary").peer(larry.address()).entity_kind(spec, cart).start().await.unwrap();
    let all_run = |status: &unisono::Status| status.roles.iter().flat_map(|role| role.running()).count() == 33;
    larry.wait_until(all_run, TIMEOUT).await.unwrap();
    larry.wait_converged(TIMEOUT).await.unwrap();
    assert_output(server.at(), "roles", 0, "gate gate 1/1 larry - entity:cart entity:cart 32/32 gary (32) -").await;
    assert_output(server.at(), "moves", 0, "entity:cart (32) - gary a new instance").await;
    let roles = json(server.at(), "roles").await;
    assert_eq!(
        (roles.as_array().unwrap().len(), &roles[1]["entity"], &roles[1]["shards"]),
        (2, &"cart".into(), &32.into())
    );
    assert_eq!(roles[1]["hosts"][31]["state"], "running");

    drop(gary);
    let is_unplaced = |status: &unisono::Status| status.roles.iter().filter(|it| it.unplaced.is_some()).count() == 32;
    larry.wait_until(is_unplaced, TIMEOUT).await.unwrap();
    assert_output(server.at(), "roles", 0, "entity:cart 0/32 - no member has registered this role kind").await;
    let events = json(server.at(), "events").await;
    let unplaced = events.as_array().unwrap().iter().filter(|event| event["data"]["event"] == "role_unplaced");
    assert_eq!(unplaced.count(), 1);

    assert_output(server.at(), "remove-entity-type cart", 1, "read-only").await;
    assert_output(server.at(), "reset-role biller", 1, "read-only").await;
    assert_output(server.at(), "remove-role gate", 1, "read-only").await;
    let server = serve(Inspector::new(&larry).token(TOKEN).allow_changes());
    assert_output(server.at(), "remove-role entity:cart/0", 1, "is a shard").await;
    assert_output(server.at(), "remove-entity-type cart", 0, "was removed").await;
    assert_output(server.at(), "remove-entity-type cart", 1, "has no entity type").await;
    larry.wait_until(|status| status.roles.len() == 1, TIMEOUT).await.unwrap();
    larry.add_role(unisono::RoleSpec::new("biller")).await.unwrap();
    assert_output(server.at(), "reset-role biller", 0, "follows the members' configurations").await;
    assert_output(server.at(), "reset-role biller", 1, "has no role").await;
    assert_output(server.at(), "remove-role biller", 1, "has no role").await;
    assert_output(server.at(), "remove-role gate", 0, "was removed").await;
    assert!(larry.roles().is_empty());
    assert_output(server.at(), "reset-role gate", 0, "follows the members' configurations").await;
    larry.wait_until(|status| status.roles.len() == 1, TIMEOUT).await.unwrap();
}

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Account {
    balance: u64,
}

impl SavedEntity for Account {
    type Key = String;
    type Call = u64;
    type Reply = u64;

    async fn call(&mut self, amount: u64, _: &mut SavedContext<Self>) -> Result<u64, unisono::role::RoleError> {
        self.balance += amount;
        Ok(self.balance)
    }
}

#[tokio::test]
async fn get_set_and_remove_reach_the_state_of_a_running_entity() {
    let larry = Cluster::builder()
        .name("test")
        .node("larry")
        .port(0)
        .saved_entity::<Account>(EntitySpec::new("account").shards(2));
    let larry = larry.start().await.unwrap();
    let server = serve(Inspector::new(&larry).token(TOKEN).show_rows().allow_changes());
    let account = larry.saved_entity::<Account>("account", "ann").unwrap();
    assert_eq!(account.call_within(100, TIMEOUT).await, Ok(100));
    assert_eq!(json(server.at(), "get entity:account ann").await["value"]["balance"], 100);
    assert_output(server.at(), r#"set entity:account ann {"balance":7}"#, 0, r#"= {"balance":7}"#).await;
    assert_eq!(account.call(1).await, Ok(8));
    assert_output(server.at(), r#"set entity:account ann {"balance":"x"}"#, 1, "does not match the table's type").await;
    assert_output(server.at(), "remove entity:account ann", 0, "").await;
    assert_eq!(account.call(1).await, Ok(1));
}
