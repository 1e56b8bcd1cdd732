//! Calls with field names to a role, between processes of two versions of a program.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::{Arc, Mutex};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use unisono::error::MessageError;
use unisono::role::{Message, RoleProtocol, RoleResult};
use unisono::{Builder, Cluster, RoleContext, RoleSpec};

use super::fault_log::FaultLog;
use super::hosts::Process;

trait Question: Serialize + DeserializeOwned + From<u32> + Into<u32> + Send + 'static {}

impl<Q: Serialize + DeserializeOwned + From<u32> + Into<u32> + Send + 'static> Question for Q {}

#[derive(Serialize, Deserialize)]
struct OldQuestion {
    id: u32,
}

#[derive(Serialize, Deserialize)]
struct NewQuestion {
    #[serde(default)]
    remark: String,
    id: u32,
}

impl From<u32> for OldQuestion {
    fn from(id: u32) -> Self {
        Self { id }
    }
}

impl From<OldQuestion> for u32 {
    fn from(question: OldQuestion) -> Self {
        question.id
    }
}

impl From<u32> for NewQuestion {
    fn from(id: u32) -> Self {
        Self { remark: "please".to_owned(), id }
    }
}

impl From<NewQuestion> for u32 {
    fn from(question: NewQuestion) -> Self {
        question.id
    }
}

/// It answers with the question.
struct Desk<Q>(PhantomData<Q>);

impl<Q: Question> RoleProtocol for Desk<Q> {
    const NAMED: bool = true;
    type Call = Q;
    type Reply = Q;
    type Cast = ();
}

/// Processes with an even number have the new version.
#[derive(Clone, Default)]
pub(super) struct NamedCalls(Arc<Mutex<BTreeMap<u32, Record>>>);

#[derive(Debug, Default)]
struct Record {
    runs: u32,
    answer: Option<Result<u32, MessageError>>,
}

impl NamedCalls {
    pub(super) fn with_desk(&self, builder: Builder, process: u32) -> Builder {
        let calls = self.clone();
        let builder = if process.is_multiple_of(2) {
            builder.role_kind("desk", move |context| calls.clone().serve::<NewQuestion>(context))
        } else {
            builder.role_kind("desk", move |context| calls.clone().serve::<OldQuestion>(context))
        };
        builder.role(RoleSpec::new("desk"))
    }

    async fn serve<Q: Question>(self, context: RoleContext) -> RoleResult {
        let mut mailbox = context.mailbox::<Desk<Q>>();
        while let Some(message) = mailbox.next().await {
            if let Message::Call(question, responder) = message {
                let id = question.into();
                self.0.lock().unwrap().entry(id).or_default().runs += 1;
                responder.reply(Q::from(id));
            }
        }
        Ok(())
    }

    pub(super) fn call(&self, node: &Cluster, process: u32, id: u32) {
        let calls = self.clone();
        let node = node.clone();
        tokio::spawn(async move {
            let answer = ask(&node, process, id).await;
            calls.0.lock().unwrap().entry(id).or_default().answer = Some(answer);
        });
    }

    pub(super) async fn check(&self, faults: &FaultLog, processes: impl Iterator<Item = &Process>) {
        for (id, record) in &*self.0.lock().unwrap() {
            faults.note_check("a call with names runs at most once, and is understood", true);
            let is_right = match &record.answer {
                Some(Ok(answer)) => answer == id && record.runs == 1,
                Some(Err(MessageError::NotUnderstood { .. })) => false,
                Some(Err(error)) if error.is_safe_to_retry() => record.runs == 0,
                Some(Err(_)) | None => record.runs <= 1,
            };
            assert!(is_right, "the call {id} to the desk goes wrong: {record:?}");
        }
        for process in processes {
            assert_eq!(ask(&process.node, process.number, 0).await, Ok(0), "the desk does not answer");
        }
    }
}

async fn ask(node: &Cluster, process: u32, id: u32) -> Result<u32, MessageError> {
    if process.is_multiple_of(2) {
        node.role::<Desk<NewQuestion>>("desk").call(id.into()).await.map(Into::into)
    } else {
        node.role::<Desk<OldQuestion>>("desk").call(id.into()).await.map(Into::into)
    }
}
