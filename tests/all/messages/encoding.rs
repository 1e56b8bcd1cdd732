//! Messages that the encoding cannot bring back.

use super::*;

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "kind")]
enum Tagged {
    Car { number: u32 },
}

#[derive(Debug, Serialize, Deserialize)]
enum Note {
    /// Is answered with itself.
    Plain,
    /// Is answered with the note of this number in [`unreadable`].
    Fetch(usize),
    Tagged(Tagged),
    Sparse {
        #[serde(skip_serializing_if = "Option::is_none")]
        colour: Option<u32>,
    },
}

struct Desk;

impl RoleProtocol for Desk {
    const NAMED: bool = false;

    type Call = Note;
    type Reply = Note;
    type Cast = Note;
}

/// A note that cannot be sent, and a text that its error contains.
fn unreadable(number: usize) -> (Note, &'static str) {
    match number {
        0 => (Note::Tagged(Tagged::Car { number: 1 }), "`#[serde(tag)]`"),
        _ => (Note::Sparse { colour: None }, "`skip_serializing_if` omits the field `colour`"),
    }
}

async fn desk(context: RoleContext) -> unisono::role::RoleResult {
    let mut mailbox = context.mailbox::<Desk>();
    while let Some(message) = mailbox.next().await {
        match message {
            Message::Call(Note::Fetch(number), responder) => responder.reply(unreadable(number).0),
            Message::Call(_, responder) => responder.reply(Note::Plain),
            Message::Cast(_) => {}
        }
    }
    Ok(())
}

#[test]
fn the_sender_of_an_unreadable_message_gets_an_error_wherever_the_role_runs() {
    TestCluster::run(1, |cluster| async move {
        let set_up = |builder: Builder| builder.role_kind("desk", desk).role(RoleSpec::new("desk"));
        let nodes = cluster.start_all(["larry", "gary"], set_up).await.unwrap();
        cluster.settle().await.unwrap();
        for desk in nodes.map(|node| node.role::<Desk>("desk")) {
            for number in 0..2 {
                let (note, feature) = (|| unreadable(number).0, unreadable(number).1);
                for sent in [desk.call(note()).await.map(drop), desk.cast(note()), desk.broadcast(&note()).map(drop)] {
                    let is_named = matches!(&sent, Err(MessageError::NotUnderstood { why }) if why.contains(feature));
                    assert!(is_named, "{feature}: {sent:?}");
                }
                let reply = desk.call(Note::Fetch(number)).await;
                assert!(matches!(&reply, Err(MessageError::Refused { why }) if why.contains(feature)), "{reply:?}");
            }
            assert!(matches!(desk.call(Note::Sparse { colour: Some(1) }).await, Ok(Note::Plain)));
        }
    });
}
