//! An operator sees the queues, and retries or discards the jobs that have failed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use unisono::job::{JobContext, JobOptions, QueueSpec, QueueStatus};

use super::command::{assert_output, command, json};
use super::*;

#[derive(serde::Serialize, serde::Deserialize)]
struct Mail {
    to: String,
}

#[tokio::test]
async fn failed_jobs_are_listed_retried_and_discarded() {
    let is_down = Arc::new(AtomicBool::new(true));
    let seen = Arc::clone(&is_down);
    let send = move |mail: Mail, _: JobContext| {
        let is_down = seen.load(Ordering::Relaxed);
        async move { if is_down { Err(format!("{} is \u{1b}[2Jdown", mail.to).into()) } else { Ok(()) } }
    };
    let spec = QueueSpec::new("mail").shards(2).max_attempts(1);
    let larry = Cluster::builder().name("test").node("larry").port(0).job_queue(spec, send).start().await.unwrap();
    let mails = larry.jobs::<Mail>("mail").unwrap();
    larry.wait_ready(TIMEOUT).await.unwrap();
    for (to, delay) in [("ann", 0), ("bob", 0), ("cy", 3_600)] {
        let options = JobOptions::new().key(to).delay(Duration::from_secs(delay));
        mails.enqueue_with(&Mail { to: to.to_owned() }, options).await.unwrap();
    }
    let reaches = async |wanted: [usize; 3]| {
        let counts = |status: QueueStatus| [status.waiting, status.running, status.failed];
        let reached = async {
            while counts(mails.status().unwrap()) != wanted {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(TIMEOUT, reached).await.unwrap();
    };
    reaches([1, 0, 2]).await;

    let closed = serve(Inspector::new(&larry));
    assert_output(closed.at(), "jobs", 0, "mail 1 0 2 0s").await;
    assert_output(closed.at(), "jobs mail", 1, "show_rows").await;
    assert_output(closed.at(), "retry mail ann", 1, "read-only").await;
    let server = serve(Inspector::new(&larry).token(TOKEN).show_rows().allow_changes());
    assert_output(server.at(), "jobs mail", 0, r#"[2Jdown {"to":"ann"}"#).await;
    assert_eq!(json(server.at(), "jobs mail --limit 1").await.as_array().unwrap().len(), 1);
    assert_eq!(json(server.at(), "get entity:jobs:mail cy").await["value"]["job"]["to"], "cy");
    assert_output(server.at(), "jobs mial", 1, "has no queue").await;
    assert_output(server.at(), "retry mail cy", 1, "has no failed job").await;
    assert_output(server.at(), "discard mail dan", 1, "has no job").await;

    is_down.store(false, Ordering::Relaxed);
    assert_output(server.at(), "retry mail ann", 0, "is scheduled for retry").await;
    assert_output(server.at(), "discard mail bob", 0, "was discarded").await;
    assert_output(server.at(), "remove entity:jobs:mail cy", 0, "is removed").await;
    reaches([0, 0, 0]).await;
    assert_eq!(larry.metrics().await.unwrap().get("unisono_job_successes_total", &["mail"]), Some(1.0));
}

#[tokio::test]
async fn an_unusual_id_can_be_given_as_the_list_prints_it() {
    let fail = |(): (), _: JobContext| async { Err("no".into()) };
    let spec = QueueSpec::new("odd").shards(1).max_attempts(1);
    let larry = Cluster::builder().name("test").port(0).job_queue(spec, fail).start().await.unwrap();
    larry.wait_ready(TIMEOUT).await.unwrap();
    let server = serve(Inspector::new(&larry).token(TOKEN).show_rows().allow_changes());
    let jobs = larry.jobs::<()>("odd").unwrap();
    jobs.enqueue_with(&(), JobOptions::new().key("ann").delay(Duration::from_secs(3_600))).await.unwrap();
    for (id, printed) in [(" ann ", r#"" ann ""#), ("a\u{202e}nn", r#""a\u202enn""#), ("\"ann\"", r#""\"ann\"""#)] {
        jobs.enqueue_with(&(), JobOptions::new().key(id)).await.unwrap();
        let has_failed = async {
            while jobs.status().unwrap().failed == 0 {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(TIMEOUT, has_failed).await.unwrap();
        assert_output(server.at(), "jobs odd", 0, printed).await;
        assert!(command(server.at(), "discard odd").arg(printed).output().await.unwrap().status.success());
        let status = jobs.status().unwrap();
        assert_eq!((status.failed, status.waiting), (0, 1), "{printed}");
    }
    jobs.enqueue_with(&(), JobOptions::new().key(r#""ann""#)).await.unwrap();
    assert_output(server.at(), r#"discard odd "ann""#, 1, "the job id is ambiguous").await;
}

#[tokio::test]
async fn a_queue_is_paused_and_all_its_failed_jobs_are_retried_or_discarded() {
    let fail = |(): (), job: JobContext| async move { Err(job.give_up("no such address")) };
    let larry = Cluster::builder()
        .name("test")
        .port(0)
        .job_queue(QueueSpec::new("mail").shards(2), fail)
        .start()
        .await
        .unwrap();
    larry.wait_ready(TIMEOUT).await.unwrap();
    let server = serve(Inspector::new(&larry).token(TOKEN).show_rows().allow_changes());
    let jobs = larry.jobs::<()>("mail").unwrap();
    let have_failed = async |count| {
        let counted = async {
            while jobs.status().unwrap().failed != count {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(TIMEOUT, counted).await.unwrap();
    };
    for id in ["ann", "bob"] {
        jobs.enqueue_with(&(), JobOptions::new().key(id)).await.unwrap();
    }
    have_failed(2).await;
    assert_output(server.at(), "job mail ann", 0, "failed permanently (dead-lettered) in attempt 1: no such address")
        .await;
    assert_output(server.at(), "pause mail", 0, "paused").await;
    assert_output(server.at(), "jobs", 0, "1, paused").await;
    assert_output(server.at(), "retry mail --all-failed", 0, "scheduled for retry: 2").await;
    assert_output(server.at(), "job mail ann", 0, "waiting; due at 20").await;
    assert_output(server.at(), "resume mail", 0, "resumed").await;
    have_failed(2).await;
    assert_output(server.at(), "discard mail", 2, "required").await;
    assert_output(server.at(), "discard mail --all-failed", 0, "discarded: 2").await;
    assert_output(server.at(), "job mail ann", 0, "unknown").await;
    assert_output(server.at(), "pause post", 1, "no queue").await;
    let reader = serve(Inspector::new(&larry));
    assert_output(reader.at(), "pause mail", 1, "read-only").await;
    assert_output(reader.at(), "job mail ann", 1, "show_rows").await;
}
