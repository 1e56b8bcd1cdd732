//! Each change that is made through the inspector is in the event log, and among the inspector's events.

use unisono::job::{JobContext, JobOptions, QueueSpec};

use super::command::{assert_output, json};
use super::*;

/// Waits until the events have a line that begins with `what`, and checks that the event log has one entry for it.
pub(super) async fn assert_logged(node: &Cluster, server: &InspectorServer, what: &str) {
    let is_line = |event: &serde_json::Value| event["text"].as_str().unwrap().starts_with(what);
    let listed = async { while !json(server.at(), "events").await.as_array().unwrap().iter().any(is_line) {} };
    tokio::time::timeout(TIMEOUT, listed).await.unwrap_or_else(|_| panic!("the events lack {what:?}"));
    let story = node.story();
    assert_eq!(story.entries.iter().filter(|entry| entry.what == what).count(), 1, "{what:?} in {story}");
}

#[tokio::test]
async fn each_change_is_logged_once_and_names_a_job_only_if_rows_are_shown() {
    let fail = |(): (), job: JobContext| async move { Err(job.give_up("no such address")) };
    let builder = with_gate(Cluster::builder().name("test")).port(0);
    let larry = builder.job_queue(QueueSpec::new("mail").shards(1), fail).start().await.unwrap();
    larry.wait_ready(TIMEOUT).await.unwrap();
    let _cars = cars(&larry).readable();
    let jobs = larry.jobs::<()>("mail").unwrap();
    for id in ["ann", "secret"] {
        jobs.enqueue_with(&(), JobOptions::new().key(id).delay(Duration::from_secs(3_600))).await.unwrap();
    }
    let server = serve(Inspector::new(&larry).token(TOKEN).show_rows().allow_changes());
    for (words, status, what) in [
        ("pause mail", 0, r#"pause the queue "mail""#),
        ("resume mail", 0, r#"resume the queue "mail""#),
        ("retry mail ann", 1, r#"retry a job of the queue "mail": id "ann""#),
        ("discard mail ann", 0, r#"discard a job of the queue "mail": id "ann""#),
        ("retry mail --all-failed", 0, r#"retry all dead-lettered jobs of the queue "mail""#),
        ("discard mail --all-failed", 0, r#"discard all dead-lettered jobs of the queue "mail""#),
        ("set cars x 1", 0, r#"set a row of the table "cars": key "x""#),
        ("remove cars x", 0, r#"remove a row of the table "cars": key "x""#),
        ("cordon", 0, "cordon itself"),
        ("uncordon", 0, "uncordon itself"),
        ("remove-role gate", 0, "remove the role gate"),
        ("reset-role gate", 0, "reset the role gate"),
    ] {
        assert_output(server.at(), words, status, "").await;
        assert_logged(&larry, &server, &format!("this node was asked to {what}")).await;
    }
    let blind = serve(Inspector::new(&larry).token(TOKEN).allow_changes());
    assert_output(blind.at(), "discard mail secret", 0, "was discarded").await;
    assert_logged(&larry, &blind, r#"this node was asked to discard a job of the queue "mail""#).await;
    assert!(!larry.story().to_string().contains("secret"));
}
