use std::time::SystemTime;

use chrono::{DateTime, Utc};
use unisono::config::FoundingConfig;
use unisono::member::WallTime;
use unisono::role::{FencingToken, PartitionPolicy, RoleError, RoleResult};
use unisono::{Builder, RoleContext, RoleSpec};

pub trait Database: Clone + Send + Sync + 'static {
    /// In one transaction: returns `false` if a higher token is stored.
    /// Otherwise stores the token, and the report unless this slot has one.
    fn write_report(&self, token: FencingToken, slot: WallTime)
    -> impl Future<Output = Result<bool, RoleError>> + Send;
}

pub fn with_leader(builder: Builder, database: impl Database) -> Builder {
    let mut founding = FoundingConfig::default();
    founding.min_nodes = 2; // a majority of three nodes
    builder
        .founding(founding)
        .role_kind("leader", move |context| lead(context, database.clone()))
        .role(RoleSpec::new("leader").partition(PartitionPolicy::Majority))
}

async fn lead(context: RoleContext, database: impl Database) -> RoleResult {
    let cron: croner::Cron = "* * * * *".parse()?; // every minute
    let mut ticks = context.ticks("report", move |after: WallTime| {
        let next = cron.find_next_occurrence(&DateTime::<Utc>::from(SystemTime::from(after)), false).ok()?;
        Some(WallTime::from(SystemTime::from(next)))
    })?;
    while let Some(tick) = ticks.next().await {
        let token = context.token();
        if database.write_report(token, tick.slot()).await? {
            tick.done()?;
        } else {
            // Fenced. The cluster will stop this instance, or raise its token.
            tokio::select! { () = context.stopped() => {}, _ = context.token_changed(token) => {} }
        }
    }
    Ok(())
}
