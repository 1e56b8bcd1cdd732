//! Tests of the bounds of an inbox, and of its end.

use std::time::Duration;

use super::*;

fn call_item(number: u32) -> (InboxItem, oneshot::Receiver<CallOutcome>) {
    let (caller, outcome) = CallReplyGuard::for_local_caller();
    let body = MessageBody::Value(Box::new(number));
    (InboxItem::call(body, caller, ReplicaId(1), None), outcome)
}

fn body_as_u32(body: MessageBody) -> u32 {
    body.into_value().unwrap()
}

#[tokio::test]
async fn a_full_inbox_gives_messages_back() {
    let inbox = Inbox::new("gate", &Default::default());
    inbox.set_capacity(2);
    let kept: Vec<_> = (0..2).map(call_item).collect();
    let (items, _outcomes): (Vec<_>, Vec<_>) = kept.into_iter().unzip();
    items.into_iter().for_each(|item| assert!(inbox.push(item).is_ok()));
    let (third, outcome) = call_item(2);
    let (why, third) = inbox.push(third).err().unwrap();
    assert_eq!(why, UndeliveredReason::Full);
    third.reject_as_undelivered(why);
    let Ok(CallOutcome::NotBegun(UndeliveredReason::Full, Some(body))) = outcome.await else {
        panic!("it is given back")
    };
    assert_eq!(body_as_u32(body), 2);
    let first = inbox.next().await.unwrap();
    assert_eq!(body_as_u32(first.body), 0);
    assert!(inbox.push(call_item(3).0).is_ok());
    let body = MessageBody::Bytes(vec![0; MAX_INBOX_BYTES + 1].into());
    let _ = inbox.next().await;
    assert!(inbox.push(InboxItem { body, ..call_item(0).0 }).is_err(), "bytes count, too");
}

#[tokio::test(start_paused = true)]
async fn a_call_whose_caller_is_gone_is_not_begun() {
    let inbox = Inbox::new("gate", &Default::default());
    let (late, late_outcome) = call_item(1);
    inbox.push(InboxItem { time: Some(TimedCall::local(Duration::from_secs(1))), ..late }).ok().unwrap();
    let (dropped, outcome) = call_item(2);
    inbox.push(dropped).ok().unwrap();
    drop(outcome);
    let (wanted, _outcome) = call_item(3);
    inbox.push(wanted).ok().unwrap();
    tokio::time::advance(Duration::from_secs(1)).await;
    assert_eq!(body_as_u32(inbox.next().await.unwrap().body), 3);
    assert!(late_outcome.await.is_err(), "a caller that is gone gets no answer");
}

#[tokio::test]
async fn closing_gives_back_the_calls_that_were_not_begun() {
    let inbox = Inbox::new("gate", &Default::default());
    let (first, begun) = call_item(1);
    let (second, waits) = call_item(2);
    inbox.push(first).ok().unwrap();
    inbox.push(second).ok().unwrap();
    let in_hand = inbox.next().await.unwrap();
    inbox.close(&UndeliveredReason::Ended);
    assert!(inbox.next().await.is_none());
    let Ok(CallOutcome::NotBegun(UndeliveredReason::Ended, Some(body))) = waits.await else {
        panic!("it is given back")
    };
    assert_eq!(body_as_u32(body), 2);
    drop(in_hand);
    assert!(matches!(begun.await, Ok(CallOutcome::Refused(_))));
    assert!(matches!(inbox.push(call_item(3).0), Err((UndeliveredReason::Ended, _))));
}
