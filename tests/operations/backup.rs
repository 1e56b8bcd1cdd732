//! The verbs `export`, `import` and `restore`, and their routes.

use std::io::{Read, Write};
use std::process::{Output, Stdio};

use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

use super::command::{assert_output, command, json, scratch};
use super::routes::{TOKEN_HEADER, http_request};
use super::*;

const BINARY: &str = "Content-Type: application/octet-stream";

async fn alone(cluster: &str) -> Cluster {
    let node = Cluster::builder().name(cluster).port(0).preset(Preset::Lan).start().await.unwrap();
    node.wait_ready(TIMEOUT).await.unwrap();
    node
}

/// A node with 8 MB of rows, which is more than the buffers of a socket hold.
async fn node_with_photos(cluster: &str) -> Cluster {
    let node = alone(cluster).await;
    photos(&node).insert_many((0..200).map(|number| (number, "x".repeat(40_000)))).unwrap();
    cars(&node).insert("XYZ 789", &2).unwrap();
    node
}

fn photos(node: &Cluster) -> Table<u32, Lww<String>> {
    node.table("photos").unwrap()
}

#[tokio::test]
async fn a_backup_goes_from_one_cluster_to_all_members_of_another() {
    let (old, (larry, gary), file) = (node_with_photos("old").await, pair().await, scratch("moved"));
    let (from, to) = (
        serve(Inspector::new(&old).token(TOKEN).show_rows()),
        serve(Inspector::new(&larry).token(TOKEN).allow_changes()),
    );
    assert_output(from.at(), &format!("export {file} --table cars"), 0, "(tables: 1, rows: 1, ").await;
    assert_output(to.at(), &format!("import {file}"), 0, "rows imported: 1, not newer: 0").await;
    let summary = json(from.at(), &format!("export {file} --table cars --table photos")).await;
    let bytes = std::fs::metadata(&file).unwrap().len();
    assert_eq!(
        summary,
        json!({ "cluster": "old", "at_ms": summary["at_ms"], "tables": 2, "rows": 201, "bytes": bytes })
    );
    let counts = json(to.at(), &format!("import {file}")).await;
    assert_eq!([&counts["imported"], &counts["not_newer"], &counts["skipped_counters"]], [200, 1, 0]);
    larry.wait_converged(TIMEOUT).await.unwrap();
    assert_eq!((photos(&gary).len(), cars(&gary).len()), (200, 2));
    assert_output(to.at(), "record", 0, "was asked to import a backup of cluster \"old\"").await;
    assert_output(to.at(), "record", 0, "the import is complete (rows imported: 200").await;
    std::fs::remove_file(file).unwrap();
}

#[tokio::test]
async fn a_refusal_says_why_and_keeps_the_last_backup() {
    let (node, file) = (node_with_photos("refusals").await, scratch("refused"));
    let (open, closed) = (serve(Inspector::new(&node).token(TOKEN).show_rows()), serve(Inspector::new(&node)));
    let locked = serve(Inspector::new(&node).token("another-token-of-this-node").allow_changes());
    assert_output(open.at(), &format!("export {file}"), 0, "rows: 201").await;
    let good = std::fs::read(&file).unwrap();
    assert_output(closed.at(), &format!("export {file}"), 1, "Inspector::show_rows").await;
    assert_output(open.at(), &format!("export {file} --table bikes"), 1, "no replicated table \"bikes\"").await;
    assert_output(open.at(), &format!("export {file}/below"), 1, "check the path").await;
    assert_output(open.at(), &format!("import {file}"), 1, "Inspector::allow_changes").await;
    assert_output(open.at(), &format!("restore {file}"), 1, "Inspector::allow_changes").await;
    assert_output(locked.at(), &format!("import {file}"), 1, "the token is missing or wrong").await;
    assert!(std::fs::read(&file).unwrap() == good);
    std::fs::write(&file, &good[..5_000_000]).unwrap();
    assert_output(open.at(), &format!("import {file}"), 1, "it ends after 5000000 bytes").await;
    std::fs::remove_file(&file).unwrap();
    assert_output(open.at(), &format!("import {file}"), 1, &format!("{file}: the backup cannot be read")).await;
}

#[tokio::test]
async fn an_export_that_breaks_off_keeps_the_last_backup() {
    let (backup, _) = node_with_photos("broken").await.export(Vec::new(), &["cars"]).await.unwrap();
    let (listener, file) = (tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap(), scratch("broken"));
    std::fs::write(&file, &backup).unwrap();
    let (at, words) = (listener.local_addr().unwrap().to_string(), format!("export {file}"));
    let node = async {
        let (mut socket, _) = listener.accept().await.unwrap();
        assert!(socket.read(&mut [0; 1_024]).await.unwrap() > 0);
        socket.write_all(&[b"HTTP/1.1 200 OK\r\n\r\n", &backup[..backup.len() - 12]].concat()).await.unwrap();
    };
    tokio::join!(node, assert_output(&at, &words, 1, "is unchanged: the download from the node was interrupted"));
    assert_eq!(std::fs::read(&file).unwrap(), backup);
    std::fs::remove_file(file).unwrap();
}

#[tokio::test]
async fn the_route_imports_no_row_of_a_truncated_body_and_takes_no_form() {
    let (backup, _) = node_with_photos("truncated").await.export(Vec::new(), &[]).await.unwrap();
    let node = alone("empty").await;
    let server = serve(Inspector::new(&node).token(TOKEN).allow_changes().show_rows());
    assert_eq!(http_request(&server, "POST /api/import", &[TOKEN_HEADER, "Content-Type: text/plain"]).0, 403);
    assert_eq!(http_request(&server, "POST /api/drain", &[TOKEN_HEADER, BINARY]).0, 403);
    assert_eq!(http_request(&server, "GET /api/export?tables=cars", &[TOKEN_HEADER]).0, 400);
    let (mut tcp, body) =
        (std::net::TcpStream::connect(server.at().trim_start_matches("http://")).unwrap(), &backup[..backup.len() - 1]);
    let head = format!("{TOKEN_HEADER}\r\n{BINARY}\r\nConnection: close\r\nContent-Length: {}", body.len());
    tcp.write_all(&[format!("POST /api/import HTTP/1.1\r\n{head}\r\n\r\n").as_bytes(), body].concat()).unwrap();
    let mut answer = String::new();
    tcp.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 400") && answer.contains("the backup is incomplete"), "{answer}");
    assert_eq!((photos(&node).len(), cars(&node).len()), (0, 0));
}

#[tokio::test]
async fn a_million_rows_reach_the_other_member() {
    const ROWS: u32 = 1_000_000;
    let numbers = |node: &Cluster| node.table::<u32, Lww<u32>>("numbers").unwrap();
    let (old, file) = (alone("million").await, scratch("million"));
    for start in (0..ROWS).step_by(1_000) {
        numbers(&old).insert_many((start..start + 1_000).map(|number| (number, !number))).unwrap();
    }
    let from = serve(Inspector::new(&old).token(TOKEN).show_rows());
    assert_eq!(json(from.at(), &format!("export {file}")).await["rows"], ROWS);
    let (larry, gary) = pair().await;
    let to = serve(Inspector::new(&larry).token(TOKEN).allow_changes());
    assert_eq!(json(to.at(), &format!("import {file}")).await["imported"], ROWS);
    std::fs::remove_file(file).unwrap();
    larry.wait_replicated(unisono::member::ReplicateTo::All, 10 * TIMEOUT).await.unwrap();
    assert_eq!((numbers(&gary).len(), numbers(&gary).get(&77)), (ROWS as usize, Some(!77)));
}

#[cfg(feature = "storage")]
#[tokio::test]
async fn a_removed_durable_row_that_is_imported_outlasts_a_restart() {
    let (directory, file) = (scratch("imported-data"), scratch("durable"));
    let start = async || {
        let node = Cluster::builder().name("durable").node("larry").port(0).data_dir(&directory).start().await.unwrap();
        node.wait_ready(TIMEOUT).await.unwrap();
        node
    };
    let node = start().await;
    node.table::<String, Lww<u32>>(unisono::TableConfig::new("cars").durable()).unwrap().insert("ABC 123", &1).unwrap();
    node.export_file(&file, &[]).await.unwrap();
    cars(&node).remove("ABC 123").unwrap();
    let server = serve(Inspector::new(&node).token(TOKEN).allow_changes());
    // The row is skipped until its tombstone is collected.
    let imported = async { while json(server.at(), &format!("import {file}")).await["imported"] != 1 {} };
    tokio::time::timeout(TIMEOUT, imported).await.unwrap();
    node.leave().await.unwrap();
    let node = start().await;
    assert_eq!(cars(&node).get("ABC 123"), Some(1));
    node.leave().await.unwrap();
    std::fs::remove_dir_all(directory).and_then(|()| std::fs::remove_file(file)).unwrap();
}

async fn run_with_input(at: &str, words: &str, input: &[u8]) -> Output {
    let mut command = command(at, words);
    let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    process.stdin.take().unwrap().write_all(input).await.unwrap();
    process.wait_with_output().await.unwrap()
}

#[tokio::test]
async fn a_restore_first_says_what_it_changes() {
    let (larry, gary) = pair().await;
    let server = serve(Inspector::new(&larry).token(TOKEN).allow_changes());
    let file = scratch("restored");
    photos(&larry).insert(&0, &String::new()).unwrap();
    larry.export_file(&file, &[]).await.unwrap();
    photos(&larry).clear().unwrap();
    cars(&larry).clear().unwrap();
    cars(&larry).insert("XYZ 789", &2).unwrap();
    let preview = "TABLE ADD CHANGE REMOVE UNCHANGED EXPIRED cars 1 0 1 0 0 photos 1 0 0 0 0 nothing was changed";
    assert_output(server.at(), &format!("restore {file} --dry-run"), 0, preview).await;
    assert_eq!(json(server.at(), &format!("restore {file} --dry-run")).await["tables"]["cars"]["removed"], 1);
    assert_output(server.at(), &format!("restore {file} --table bikes"), 1, "the backup has no table \"bikes\"").await;
    let headers = [TOKEN_HEADER, BINARY, "Connection: close"];
    let (_, answer) = http_request(&server, "POST /api/restore?dryrun=true", &headers);
    assert!(std::io::read_to_string(answer).unwrap().contains("use `table=NAME` or `dry_run=true`"));
    assert_eq!(http_request(&server, "POST /api/restore", &[TOKEN_HEADER, "Content-Type: text/plain"]).0, 403);
    assert_output(server.at(), &format!("restore {file} --table cars"), 0, "cars 1 0 1 0 0 restored; added: 1,").await;
    larry.wait_replicated(unisono::member::ReplicateTo::All, TIMEOUT).await.unwrap();
    assert_eq!(cars(&gary).iter().collect::<Vec<_>>(), [("ABC 123".to_owned(), 1)]);
    assert_output(server.at(), "record", 0, "the restore is complete (added: 1,").await;
    assert_eq!(gary.restore_file(&file, &[]).await.unwrap().tables["photos"].added, 1);
    std::fs::remove_file(file).unwrap();
}

#[tokio::test]
async fn a_backup_goes_through_pipes() {
    let old = node_with_photos("piped").await;
    let from = serve(Inspector::new(&old).token(TOKEN).show_rows());
    let exported = command(from.at(), "export -").output().await.unwrap();
    assert!(exported.status.success() && String::from_utf8_lossy(&exported.stderr).contains("rows: 201"));
    for words in ["import -", "restore -", "restore /dev/stdin"] {
        let node = alone("from-a-pipe").await;
        let to = serve(Inspector::new(&node).token(TOKEN).allow_changes());
        let refused = run_with_input(to.at(), words, &exported.stdout[..5_000_000]).await;
        assert!(String::from_utf8_lossy(&refused.stderr).contains("the backup is incomplete"), "{refused:?}");
        assert_eq!((refused.status.code(), photos(&node).len()), (Some(1), 0));
        assert!(run_with_input(to.at(), words, &exported.stdout).await.status.success());
        assert_eq!(photos(&node).len(), 200);
    }
    let mut unread = command(from.at(), "export -").stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    drop(unread.stdout.take());
    assert_eq!(unread.wait().await.unwrap().code(), Some(1));
}

/// The process of the next test: a node that serves until its standard input ends. The variables of a node apply.
#[tokio::test]
async fn node_in_a_process() {
    if std::env::var_os("BACKUP_TEST_NODE").is_none() {
        return;
    }
    let config = unisono::Config { port: 0, ..Default::default() };
    let variables = std::env::vars_os();
    let settings = unisono::config::Settings::from(config).with_env(variables).unwrap();
    let node = Cluster::builder().settings(settings).name("test").start().await.unwrap();
    node.wait_ready(TIMEOUT).await.unwrap();
    let server = serve(Inspector::new(&node).token(TOKEN).allow_changes().show_rows());
    println!("\n{}", server.at());
    tokio::task::spawn_blocking(|| std::io::stdin().read_to_end(&mut Vec::new())).await.unwrap().unwrap();
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_backup_that_does_not_fit_into_memory_changes_nothing() {
    let old = node_with_photos("large").await;
    photos(&old).insert_many((0..2_000).map(|number| (number, "x".repeat(60_000)))).unwrap();
    let file = scratch("large");
    old.export_file(&file, &[]).await.unwrap();
    let mut shell = tokio::process::Command::new("/bin/sh");
    shell.args(["-c", "ulimit -d 100000 && exec \"$0\" --exact backup::node_in_a_process --nocapture"]);
    shell.arg(std::env::current_exe().unwrap()).env_clear().env("BACKUP_TEST_NODE", "1");
    let mut node = shell.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(node.stdout.take().unwrap()).lines();
    let mut at = String::new();
    while !at.starts_with("http://") {
        at = lines.next_line().await.unwrap().unwrap();
    }
    for verb in ["import", "restore"] {
        assert_output(&at, &format!("{verb} {file}"), 1, "MiB free, so nothing was changed").await;
    }
    assert_eq!(json(&at, "tables").await, json!([]));
    assert_output(&at, &format!("restore {file} --table cars"), 0, "restored; added: 1,").await;
    std::fs::remove_file(file).unwrap();
}
