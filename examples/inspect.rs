//! Shows the inspector: a node with roles, a table and a signal, and a link to its web page.
//!
//! ```text
//! UNISONO_NODE=larry cargo run --features inspector --example inspect
//! ```
//!
//! Start more nodes with other names, kill one, and watch its roles move. All variables of `Settings::with_env` apply.
//! With `UNISONO_STORAGE_DATA_DIR` and the feature `storage`, the table is durable.
//! The printed link signs in, with the token of `UNISONO_TOKEN` or a new one. An argument such as `127.0.0.1:4869` is
//! the address of the inspector; the default is a free port on loopback. A second argument such as `1000000` adds a
//! table with that many articles, small tables of other forms, and a queue with a job that fails; the inspector then
//! allows changes. A third one adds that many carts, which are entities, besides a busy one and one that hangs. The
//! alarm of the first fails.

#![allow(clippy::print_stdout, reason = "a program for a terminal")]

use std::env;
use std::error::Error;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;
use unisono::config::Settings;
use unisono::entity::{EntitySpec, SavedContext, SavedEntity};
use unisono::inspector::Inspector;
use unisono::job::{JobContext, JobOptions, QueueSpec};
use unisono::role::RoleError;
use unisono::security::Key;
use unisono::{Cluster, Counter, Lww, RoleContext, RoleSpec, Set, TableConfig};

unisono::signals! {
    /// What makes a node of this program busy, besides its CPU and its memory.
    struct Load {
        /// How full its queue is.
        percent queue: 0.5,
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let work = |context: RoleContext| async move {
        context.stopped().await;
        Ok(())
    };
    let mut builder = Cluster::builder().settings(settings()?).role_kind("worker", work);
    if env::args().nth(2).is_some() {
        let send = |to: String, _: JobContext| async move { Err(format!("<u>{to} has no mailbox").into()) };
        builder = builder.job_queue(QueueSpec::new("mails").shards(2).max_attempts(1), send);
    }
    if env::args().nth(3).is_some() {
        let carts = EntitySpec::new("cart").shards(16).max_active(1_000_000).idle(Duration::from_secs(3_600));
        builder = builder.saved_entity::<Cart>(carts);
    }
    let cluster = builder.start().await?;

    let token = env::var("UNISONO_TOKEN").or_else(|_| Key::generate().map(|random| random.expose_base64()))?;
    let mut inspector = Inspector::new(&cluster).token(&token).show_rows();
    if env::args().nth(2).is_some() {
        inspector = inspector.allow_changes();
    }
    let inspector = inspector.serve(env::args().nth(1).as_deref().unwrap_or("127.0.0.1:0").parse()?)?;
    // A browser does not send the part after `#` to the server.
    println!("open {}/#token={token}", inspector.at());

    tokio::select! {
        biased;
        _ = cluster.wait_ended() => {}
        failed = take_orders(&cluster) => if cluster.status().phase != unisono::member::Phase::Left { failed? },
        () = unisono::shutdown_signal()? => {}
    }
    cluster.leave().await?;
    Ok(cluster.wait_ended().await?)
}

/// The environment replaces these settings.
fn settings() -> Result<Settings, Box<dyn Error>> {
    let mut settings = Settings::from_toml_str("cluster = 'shop'\nlabels = { zone = 'a' }")?;
    let role = |name| RoleSpec::new(name).kind("worker");
    settings.config.roles = ["billing", "indexer", "mailer", "reports", "scheduler", "thumbnails"].map(role).into();
    settings.config.roles.extend([role("cache").count(2), role("checkout").count(2).spread_over("zone")]);
    Ok(settings.with_env(env::vars_os())?)
}

/// Writes a row and changes the load once a second, so that there is something to see.
async fn take_orders(cluster: &Cluster) -> Result<(), Box<dyn Error>> {
    cluster.wait_ready(Duration::from_secs(60)).await?;
    if let Some(articles) = env::args().nth(2) {
        let options = JobOptions::new().key(" ann ");
        cluster.jobs::<String>("mails")?.enqueue_with(&"ann@example.org".to_owned(), options).await?;
        fill_tables(cluster, articles.parse()?).await?;
    }
    if let Some(carts) = env::args().nth(3) {
        fill_carts(cluster, carts.parse()?).await?;
    }
    let table = TableConfig::new("orders");
    let table = if cluster.storage().is_some() { table.durable() } else { table };
    let (orders, load) = (cluster.table::<String, Lww<String>>(table)?.readable(), cluster.signals::<Load>()?);
    let began = Instant::now();
    for (place, item) in ["tea", "coffee", "cocoa"].into_iter().enumerate().cycle() {
        orders.insert(&format!("{}/{place}", cluster.node()), &item.to_owned())?;
        let wave = (began.elapsed().as_secs_f64() / 8.0 + f64::from(std::process::id())).sin();
        load.percent_queue(50.0 + 40.0 * wave)?;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct Article {
    name: String,
    code: u64,
}

async fn fill_tables(cluster: &Cluster, count: u64) -> Result<(), Box<dyn Error>> {
    let articles = cluster.table::<u64, Lww<Article>>("articles")?.readable();
    for key in 0..count {
        articles.insert(&key, &Article { name: format!("Tee aus München <u>{key}"), code: u64::MAX - key })?;
        tokio::task::consume_budget().await;
    }
    let shelves = cluster.table::<String, Set<u64>>("shelves")?.readable();
    (0..500).try_for_each(|article| shelves.insert("north", &article))?;
    // A counter with such keys is readable by itself.
    cluster.table::<String, Counter>("visits")?.add_for("front page", 1_200, Duration::from_secs(3_600))?;
    // Without `readable`, the inspector shows bytes.
    cluster.table::<String, Lww<String>>("notes")?.insert("city", &"München".into())?;
    Ok(())
}

#[derive(Default, Serialize, Deserialize)]
struct Cart {
    items: Vec<String>,
}

impl SavedEntity for Cart {
    type Key = String;
    /// An item to add. Without one, the call hangs.
    type Call = Option<String>;
    type Reply = ();

    async fn call(&mut self, item: Option<String>, context: &mut SavedContext<Self>) -> Result<(), RoleError> {
        let Some(item) = item else { return std::future::pending().await };
        self.items.push(item);
        context.set_alarm(Duration::from_secs(if context.key() == "user 0" { 0 } else { 86_400 }));
        Ok(())
    }

    async fn alarm(&mut self, _: &mut SavedContext<Self>) -> Result<(), RoleError> {
        Err("<u>the reminder was not sent".into())
    }
}

async fn fill_carts(cluster: &Cluster, count: u64) -> Result<(), Box<dyn Error>> {
    let cart = |user: &str| cluster.saved_entity::<Cart>("cart", user);
    let tea = || Some("tea".to_owned());
    for user in 0..count {
        cart(&format!("user {user}"))?.call(tea()).await?;
    }
    for _ in 0..100 {
        cart("busy")?.call(tea()).await?;
    }
    for call in [tea(), None, tea()] {
        cart("<u>stuck")?.cast(call)?;
    }
    Ok(())
}
