//! The state of a saved entity: failed calls, changed types, limits, deletion, and restores.

use std::io::Cursor;

use serde::{Deserialize, Serialize};
use unisono::entity::{EntityContext, EntitySpec, SavedContext, SavedEntity, merge_versions};
use unisono::error::{ConfigError, MessageError, StartError};
use unisono::internal::store::TableName;
use unisono::role::RoleError;
use unisono::testkit::{NetworkRule, TestCluster};
use unisono::{Builder, Cluster, Lww, crdts};

use crate::workloads::backups::export;
use crate::workloads::durable::store_of;
use crate::workloads::saved::rules::Bank;
use crate::workloads::saved::{Ledger, Order, ledger, read, spec};
use crate::workloads::{LONG, SECOND, sample};

/// Declares a version of a note: a call changes the state, and returns it.
macro_rules! note {
    ($name:ident { $($field:tt)* }, |$note:ident, $text:ident, $context:pat_param| $change:expr) => {
        #[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
        struct $name { $($field)* }

        impl SavedEntity for $name {
            type Key = String;
            type Call = String;
            type Reply = Self;

            async fn call(&mut self, $text: String, $context: &mut SavedContext<Self>) -> Result<Self, RoleError> {
                let $note = &mut *self;
                $change;
                Ok(self.clone())
            }
        }
    };
}

note!(Note { text: String }, |note, text, _| note.text += &text);
note!(
    SignedNote {
        text: String,
        #[serde(default)]
        author: String
    },
    |note, text, _| note.author += &text
);
note!(NumberNote { text: u64 }, |note, text, _| note.text += text.len() as u64);
// The recipe of the page for entities that were written by hand.
note!(MovedNote { text: String, is_imported: bool }, |note, text, context| {
    if !note.is_imported {
        let former = context.cluster().table::<String, Lww<String>>("notes")?;
        note.text = former.get(context.key()).unwrap_or_default();
        note.is_imported = true;
    }
    note.text = note.text.replace(&text, "");
});
note!(
    LongNote {
        text: String,
        #[serde(default)]
        a_field_with_a_long_name: u8
    },
    |note, text, _| {
        note.text = note.text.replace(&text, "");
    }
);
note!(List { lines: Vec<Line> }, |list, text, _| list.lines.push(Line { text }));
note!(RenamedList { lines: Vec<RenamedLine> }, |list, words, _| list.lines.push(RenamedLine { words }));
note!(
    OneWayNote {
        text: String,
        #[serde(rename(serialize = "written", deserialize = "read"))]
        extra: u8
    },
    |note, text, _| *note = OneWayNote { text, extra: 1 }
);

// An update renames a field in one step. A call that begins with `+` changes that field, and any other one the count.
note!(
    CountedNote {
        #[serde(default)]
        text: String,
        count: usize
    },
    |note, text, _| if text.starts_with('+') { note.text += &text } else { note.count += text.len() }
);
note!(
    RenamedNote {
        #[serde(alias = "text")]
        words: String,
        count: usize
    },
    |note, text, _| note.words += &text
);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Line {
    text: String,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct RenamedLine {
    #[serde(alias = "text")]
    words: String,
}

/// Starts the only node anew, with this version of the type.
async fn deploy<E: SavedEntity>(cluster: &TestCluster, former: Option<Cluster>) -> Cluster {
    if let Some(former) = former {
        former.leave().await.unwrap();
    }
    let setup = |builder: Builder| builder.data_dir("/data").saved_entity::<E>(EntitySpec::new("note").shards(2));
    cluster.start("larry", setup).await.unwrap()
}

async fn write<E: SavedEntity<Key = String, Call = String>>(
    node: &Cluster,
    text: &str,
) -> Result<E::Reply, MessageError> {
    node.saved_entity::<E>("note", "shopping")?.call_within(text.to_owned(), LONG).await
}

fn stored_rows(cluster: &TestCluster, node: &str) -> usize {
    store_of(cluster, node).table(&TableName::new("entity:ledger|saved").unwrap()).len()
}

#[test]
fn a_failed_call_changes_nothing_and_a_read_writes_nothing() {
    TestCluster::run(1, |cluster| async move {
        let bank = Bank::open(cluster, spec(), false).await;
        let third = bank.node("third");
        for (order, reason) in [(Order::Fail, "out of paper"), (Order::Panic, "out of ink")] {
            let error = ledger(&third, 7).call(order).await.unwrap_err();
            assert!(matches!(&error, MessageError::Refused { why } if why.contains(reason)), "{error}");
            assert_eq!(read(&third, 7).await, [1]);
        }
        assert_eq!(read(&third, 8).await, [0; 0]);
        let metrics = bank.node("host").metrics().await.unwrap();
        assert_eq!(metrics.get("unisono_entity_saves_total", &["ledger"]), Some(1.0));
        assert_eq!(stored_rows(&bank.cluster, "host"), 1);
    });
}

#[test]
fn a_state_gains_a_field_and_keeps_it_through_a_rollback() {
    TestCluster::run(1, |cluster| async move {
        let node = deploy::<Note>(&cluster, None).await;
        write::<Note>(&node, "tea").await.unwrap();
        let node = deploy::<SignedNote>(&cluster, Some(node)).await;
        assert_eq!(write::<SignedNote>(&node, "Ann").await.unwrap().text, "tea");
        let node = deploy::<Note>(&cluster, Some(node)).await;
        write::<Note>(&node, ",").await.unwrap();
        write::<Note>(&node, " milk").await.unwrap();
        let node = deploy::<SignedNote>(&cluster, Some(node)).await;
        let expected = SignedNote { text: "tea, milk".to_owned(), author: "Ann".to_owned() };
        assert_eq!(write::<SignedNote>(&node, "").await, Ok(expected));
        assert_eq!(node.doctor().await.unwrap(), []);
    });
}

#[test]
fn a_field_within_a_list_is_renamed() {
    TestCluster::run(1, |cluster| async move {
        let node = deploy::<List>(&cluster, None).await;
        write::<List>(&node, "tea").await.unwrap();
        let node = deploy::<RenamedList>(&cluster, Some(node)).await;
        let lines = write::<RenamedList>(&node, "milk").await.unwrap().lines;
        assert_eq!(Vec::from_iter(lines.into_iter().map(|line| line.words)), ["tea", "milk"]);
    });
}

#[test]
fn a_reply_that_cannot_be_decoded_fails_its_call_before_the_save() {
    TestCluster::run(1, |cluster| async move {
        let node = deploy::<OneWayNote>(&cluster, None).await;
        assert!(matches!(write::<OneWayNote>(&node, "tea").await, Err(MessageError::Refused { .. })));
        assert_eq!(node.saved_keys::<OneWayNote>("note"), Ok(Vec::new()));
    });
}

#[test]
fn a_state_that_does_not_decode_refuses_its_calls_and_stays() {
    TestCluster::run(1, |cluster| async move {
        let node = deploy::<Note>(&cluster, None).await;
        write::<Note>(&node, "tea").await.unwrap();
        let node = deploy::<NumberNote>(&cluster, Some(node)).await;
        for _ in 0..2 {
            let error = write::<NumberNote>(&node, "milk").await.unwrap_err();
            assert!(matches!(error, MessageError::StateNotUnderstood { .. }), "{error}");
        }
        assert_eq!(node.doctor().await.unwrap()[0].check, unisono::doctor::Check::UndecodableRows);
        let node = deploy::<Note>(&cluster, Some(node)).await;
        assert_eq!(write::<Note>(&node, "").await.unwrap().text, "tea");
    });
}

#[test]
fn a_renamed_field_outlasts_a_rollback_that_does_not_change_it() {
    TestCluster::run(1, |cluster| async move {
        let node = deploy::<CountedNote>(&cluster, None).await;
        write::<CountedNote>(&node, "+tea").await.unwrap();
        let node = deploy::<RenamedNote>(&cluster, Some(node)).await;
        write::<RenamedNote>(&node, "+milk").await.unwrap();
        let node = deploy::<CountedNote>(&cluster, Some(node)).await;
        write::<CountedNote>(&node, "two").await.unwrap();
        let node = deploy::<RenamedNote>(&cluster, Some(node)).await;
        let expected = RenamedNote { words: "+tea+milk".to_owned(), count: 3 };
        assert_eq!(write::<RenamedNote>(&node, "").await, Ok(expected));
    });
}

/// Neither name has the whole text, so no node may choose one. The cluster has no disk.
#[cfg(feature = "slow-tests")]
#[test]
fn a_field_that_has_changed_under_both_names_is_a_finding() {
    async fn replace<E: SavedEntity>(cluster: &TestCluster, name: &str, former: Option<Cluster>) -> Cluster {
        let set_up = |builder: Builder| builder.saved_entity::<E>(EntitySpec::new("note").shards(2));
        let node = cluster.start(name, set_up).await.unwrap();
        cluster.settle().await.unwrap();
        if let Some(former) = former {
            former.leave().await.unwrap();
        }
        cluster.settle().await.unwrap();
        node
    }
    note!(
        JoinedNote {
            #[serde(default)]
            words: String,
            #[serde(default, skip_serializing_if = "Option::is_none")]
            text: Option<String>,
            count: usize
        },
        |note, _text, _| note.words += &note.text.take().unwrap_or_default()
    );
    TestCluster::run(1, |cluster| async move {
        let node = replace::<RenamedNote>(&cluster, "a", None).await;
        write::<RenamedNote>(&node, "+tea").await.unwrap();
        let node = replace::<CountedNote>(&cluster, "b", Some(node)).await;
        write::<CountedNote>(&node, "+milk").await.unwrap();
        let node = replace::<RenamedNote>(&cluster, "c", Some(node)).await;
        let findings = node.doctor().await.unwrap();
        let finding = findings.iter().find(|it| it.check == unisono::doctor::Check::UndecodableRows).unwrap();
        assert!(finding.problem.contains("note failed to deserialize: duplicate field `words`"), "{finding}");
        assert!(finding.remedy.contains("reads both and merges them"), "{finding}");

        let node = replace::<JoinedNote>(&cluster, "d", Some(node)).await;
        write::<JoinedNote>(&node, "").await.unwrap();
        let node = replace::<RenamedNote>(&cluster, "e", Some(node)).await;
        assert_eq!(write::<RenamedNote>(&node, "").await.unwrap().words, "+tea+milk");
    });
}

#[test]
fn a_state_above_the_limit_fails_its_call_and_the_former_one_stays() {
    TestCluster::run(1, |cluster| async move {
        let node = deploy::<Note>(&cluster, None).await;
        let limit = 62 << 10;
        write::<Note>(&node, &"a".repeat(limit - 9)).await.unwrap();
        for more in [1, 100_000] {
            let error = write::<Note>(&node, &"b".repeat(more)).await.unwrap_err();
            assert!(matches!(error, MessageError::StateTooLarge { bytes, limit: 63_488 } if bytes > limit), "{error}");
        }
        assert_eq!(write::<Note>(&node, "").await.unwrap().text.len(), limit - 9);
        let long_key = node.saved_entity::<Note>("note", &"k".repeat(1_020));
        assert!(matches!(long_key, Err(MessageError::TooLarge { limit: 1_014, .. })));

        let node = deploy::<LongNote>(&cluster, Some(node)).await;
        assert_eq!(write::<LongNote>(&node, "x").await.unwrap().text.len(), limit - 9, "a read after a new field");
        assert_eq!(write::<LongNote>(&node, "a").await.unwrap().text, "");
    });
}

#[test]
fn a_call_whose_reply_is_too_large_to_remember_is_interrupted_and_not_repeated() {
    TestCluster::run(1, |cluster| async move {
        let setup = |builder: Builder| builder.saved_entity::<Note>(EntitySpec::new("note").shards(1));
        let larry = cluster.start("larry", setup).await.unwrap();
        write::<Note>(&larry, &"a".repeat(5_000)).await.unwrap();
        let gary = cluster.start("gary", setup).await.unwrap();
        cluster.settle().await.unwrap();
        write::<Note>(&gary, "").await.unwrap();
        let _silent = cluster.network().add(NetworkRule::cut().from(&[cluster.index("larry")]));
        let fault = async {
            cluster.advance(SECOND / 10).await;
            // Only the rows pass.
            cluster.heal();
            let _no_answer = cluster.network().add(NetworkRule::resets(1.0).from(&[cluster.index("larry")]));
            cluster.advance(SECOND).await;
        };
        let (answer, ()) = tokio::join!(write::<Note>(&gary, "b"), fault);
        assert!(matches!(answer, Err(MessageError::Interrupted { .. })), "{:?}", answer.map(drop));
        assert_eq!(write::<Note>(&gary, "").await.unwrap().text.len(), 5_001);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_deleted_entity_begins_anew_and_then_has_no_row() {
    TestCluster::run(1, |cluster| async move {
        let bank = Bank::open(cluster, spec(), true).await;
        let third = bank.node("third");
        ledger(&third, 7).call(Order::Delete).await.unwrap();
        assert_eq!(ledger(&third, 7).call(Order::Deposit(2)).await, Ok(vec![2]));
        assert_eq!(bank.node("host").saved_keys::<Ledger>("ledger"), Ok(vec![7]));
        ledger(&third, 7).call(Order::Delete).await.unwrap();
        assert_eq!(bank.node("host").saved_keys::<Ledger>("ledger"), Ok(vec![]));
        bank.cluster.crash("host");
        assert_eq!(read(&third, 7).await, [0; 0]);
        bank.cluster.restart("host").await.unwrap();
        bank.cluster.advance(2 * LONG).await;
        assert_eq!(["host", "next", "third"].map(|node| stored_rows(&bank.cluster, node)), [0; 3]);
        assert_eq!(read(&third, 7).await, [0; 0]);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_restore_reaches_entities_that_are_busy() {
    TestCluster::run_seeds(sample(0..10), |cluster| async move {
        let bank = Bank::open(cluster, spec(), false).await;
        let third = bank.node("third");
        let backup = export(&third).await;
        let mut callers = tokio::task::JoinSet::new();
        for key in [7, 8] {
            let ledger = ledger(&bank.node("host"), key);
            callers.spawn(async move {
                for id in 10..60 {
                    ledger.call(Order::Deposit(id)).await.unwrap();
                }
            });
        }
        while read(&third, 8).await.len() < 10 {}
        let report = third.restore(Cursor::new(backup), &["entity:ledger"]).await.unwrap();
        assert_eq!((report.total().changed, report.total().removed), (1, 1));
        callers.join_all().await;
        let [restored, removed] = [read(&third, 7).await, read(&third, 8).await];
        assert!(restored[0] == 1 && !restored.contains(&10) && restored.contains(&59), "{restored:?}");
        assert!(!removed.contains(&10) && removed.contains(&59), "{removed:?}");
    });
}

#[test]
fn a_saved_entity_takes_over_the_row_of_one_that_was_written_by_hand() {
    TestCluster::run(1, |cluster| async move {
        let node = deploy::<MovedNote>(&cluster, None).await;
        node.wait_ready(LONG).await.unwrap();
        node.table::<String, Lww<String>>("notes").unwrap().insert("shopping", &"tea".to_owned()).unwrap();
        assert_eq!(write::<MovedNote>(&node, "milk").await.unwrap().text, "tea");
        write::<MovedNote>(&node, "tea").await.unwrap();
        assert_eq!(write::<MovedNote>(&node, "milk").await.unwrap().text, "", "the old row is taken once");
    });
}

#[test]
fn versions_of_a_crdt_merge() {
    let [mut one, mut other] = [crdts::GSet::new(), crdts::GSet::new()];
    one.insert(1);
    other.insert(2);
    assert_eq!(Vec::from_iter(merge_versions(vec![one, other]).unwrap().read()), [1, 2]);
}

#[test]
fn settings_that_cannot_hold_are_refused_at_the_start() {
    TestCluster::run(1, |cluster| async move {
        let plain = |_: EntityContext<u32>| async { Ok(()) };
        let builders = [
            (cluster.builder("larry").saved_entity::<Ledger>(spec().wait_for_disk()), "no data directory"),
            (cluster.builder("larry").saved_entity::<Ledger>(EntitySpec::new("a|b")), "cannot contain"),
            (cluster.builder("larry").entity_kind(spec().require_copy(), plain), "only to saved entities"),
        ];
        for (builder, reason) in builders {
            let error = builder.start().await.unwrap_err();
            assert!(
                matches!(&error, StartError::Config(ConfigError::Entity { why, .. }) if why.contains(reason)),
                "{error}"
            );
        }
    });
}
