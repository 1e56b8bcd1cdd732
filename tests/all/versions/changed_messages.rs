//! Programs with default settings change the types of their messages.

use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use tokio::sync::mpsc::unbounded_channel;
use unisono::doctor::Severity;
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::job::{JobContext, QueueSpec};
use unisono::role::{Message, RoleError, RoleProtocol, RoleResult};
use unisono::{RoleContext, RoleSpec};

use super::*;

trait Value: Serialize + DeserializeOwned + Clone + Default + Send + Sync + 'static {}

impl<T: Serialize + DeserializeOwned + Clone + Default + Send + Sync + 'static> Value for T {}

struct Echo<T>(PhantomData<T>);

impl<T: Value> RoleProtocol for Echo<T> {
    type Call = T;
    type Reply = String;
    type Cast = T;
}

fn show(value: &impl Serialize) -> String {
    serde_json::to_string(value).unwrap()
}

async fn echo<T: Value>(context: RoleContext) -> RoleResult {
    let mut mailbox = context.mailbox::<Echo<T>>();
    while let Some(Message::Call(call, responder)) = mailbox.next().await {
        responder.reply(show(&call));
    }
    Ok(())
}

/// Stores what it is given, and returns what it had.
#[derive(Default, Serialize, Deserialize)]
struct Profile<T>(T);

impl<T: Value> SavedEntity for Profile<T> {
    type Key = u8;
    type Call = Option<T>;
    type Reply = T;

    async fn call(&mut self, new: Option<T>, _: &mut SavedContext<Self>) -> Result<T, RoleError> {
        // An error drops the decoded state, so that the next call reads what was saved.
        Ok(std::mem::replace(&mut self.0, new.ok_or("reload")?))
    }
}

fn host<T: Value>(builder: Builder) -> Builder {
    builder
        .role_kind("echo", echo::<T>)
        .role(RoleSpec::new("echo"))
        .handler("echo", |call: T, _| async move { show(&call) })
        .saved_entity::<Profile<T>>(EntitySpec::new("profile").shards(1))
}

/// Returns what the role, the handler, the topic and the presence of the host make of a value.
async fn send<Old: Value, New: Value>(cluster: &TestCluster, value: &New) -> [String; 4] {
    let old = cluster.node("old");
    let new = cluster.node("new");
    let mut news = old.topic::<Old>("news").unwrap().subscribe().unwrap();
    news.ready(LONG).await.unwrap();
    new.topic("news").unwrap().publish(value).unwrap();
    let _entry = new.presence::<(), New>("online").unwrap().track(&(), value).unwrap();
    cluster.settle().await.unwrap();
    [
        new.role::<Echo<New>>("echo").call(value.clone()).await.unwrap(),
        new.on_node(old.node()).call("echo", value).await.unwrap(),
        show(&news.next().await.unwrap().unwrap()),
        show(&old.presence::<(), Old>("online").unwrap().list(&())[0].1),
    ]
}

#[test]
fn an_inserted_variant_runs_as_itself() {
    #[derive(Clone, Default, Serialize, Deserialize)]
    enum Old {
        #[default]
        Suspend,
        Delete,
    }
    #[derive(Clone, Default, Serialize, Deserialize)]
    enum New {
        #[default]
        Rename,
        Suspend,
        Delete,
    }
    TestCluster::run(1, async |cluster| {
        join(&cluster, "old", host::<Old>).await;
        join(&cluster, "new", |it| it).await;
        assert_eq!(send::<Old, New>(&cluster, &New::Suspend).await, ["\"Suspend\""; 4]);
    });
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
struct OldPatch {
    name: String,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[expect(clippy::option_option, reason = "the usual way to clear a field")]
struct Patch {
    name: String,
    phone: Option<Option<u32>>,
    #[serde(default)]
    visits: u32,
}

#[test]
fn a_saved_entity_refuses_a_call_whose_value_it_would_drop_and_the_doctor_names_other_drops() {
    TestCluster::run(1, async |cluster| {
        let (done, mut jobs) = unbounded_channel();
        let run = move |job: OldPatch, _: JobContext| std::future::ready(done.send(job).map_err(Into::into));
        let old =
            join(&cluster, "old", move |it| host::<OldPatch>(it).job_queue(QueueSpec::new("mail"), run.clone())).await;
        let new = join(&cluster, "new", |it| it).await;
        let profile = new.saved_entity::<Profile<Patch>>("profile", &1).unwrap();
        let patch = |name: &str, phone| Patch { name: name.to_owned(), phone, visits: 0 };
        profile.call(Some(patch("first", None))).await.unwrap();
        for phone in [Some(Some(7)), Some(None)] {
            let refused = profile.call(Some(patch("second", phone))).await;
            assert!(matches!(refused, Err(MessageError::NotUnderstood { why }) if why.contains("the field `phone`")));
        }
        assert_eq!(profile.call(Some(patch("", None))).await.unwrap().name, "first");

        let with_phone = patch("a", Some(Some(7)));
        assert_eq!(send::<OldPatch, Patch>(&cluster, &with_phone).await, [r#"{"name":"a"}"#; 4]);
        new.jobs("mail").unwrap().enqueue(&with_phone).await.unwrap();
        assert_eq!(jobs.recv().await.unwrap().name, "a");
        let mut notes = old.doctor().await.unwrap();
        notes.retain(|note| (note.check, note.severity) == (Check::DroppedFields, Severity::Note));
        for (subject, fields) in [
            ("the entity profile", ": `visits`"),
            ("the role echo", ": `phone`, `visits`"),
            ("the handler echo", ": `phone`, `visits`"),
            ("the topic news", ": `phone`, `visits`"),
            ("the queue mail", ": `phone`, `visits`"),
        ] {
            let is_wanted = |note: &Finding| note.problem.contains(subject) && note.problem.ends_with(fields);
            assert!(notes.iter().any(is_wanted), "{subject}: {notes:#?}");
        }
    });
}

#[test]
fn a_cleared_field_stays_cleared_in_calls_states_and_jobs() {
    TestCluster::run(1, async |cluster| {
        let (done, mut jobs) = unbounded_channel();
        let run = move |job: Patch, _: JobContext| std::future::ready(done.send(job).map_err(Into::into));
        join(&cluster, "old", move |it| host::<Patch>(it).job_queue(QueueSpec::new("mail"), run.clone())).await;
        let new = join(&cluster, "new", |it| it).await;
        let cleared = Patch { phone: Some(None), ..Patch::default() };
        let profile = new.saved_entity::<Profile<Patch>>("profile", &1).unwrap();
        profile.call(Some(cleared.clone())).await.unwrap();
        profile.call(None).await.unwrap_err();
        assert_eq!(profile.call(Some(Patch::default())).await.as_ref(), Ok(&cleared));
        new.jobs("mail").unwrap().enqueue(&cleared).await.unwrap();
        assert_eq!(jobs.recv().await, Some(cleared));
    });
}

#[test]
fn what_fitted_by_position_still_arrives() {
    #[derive(Clone, Default, Serialize, Deserialize)]
    struct Upload {
        is_checked: Option<()>,
        bytes: Vec<u8>,
        patches: Vec<OldPatch>,
    }
    TestCluster::run(1, async |cluster| {
        join(&cluster, "old", host::<Upload>).await;
        join(&cluster, "new", |it| it).await;
        for upload in [
            Upload { is_checked: Some(()), ..Upload::default() },
            Upload { bytes: vec![200; 60_000], ..Upload::default() },
            Upload { patches: vec![OldPatch::default(); 20_000], ..Upload::default() },
        ] {
            let expected = show(&upload);
            assert!(send::<Upload, Upload>(&cluster, &upload).await.iter().all(|arrived| *arrived == expected));
        }
    });
}
