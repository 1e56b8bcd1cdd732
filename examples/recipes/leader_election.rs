use std::time::{Duration, SystemTime};

use jiff::{Timestamp, tz::TimeZone};
use tokio::time::{sleep, timeout};
use unisono::config::FoundingConfig;
use unisono::member::WallTime;
use unisono::role::{FencingToken, PartitionPolicy, RoleError, RoleResult};
use unisono::{Builder, Cluster, NodeId, RoleContext, RoleSpec};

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

/// The leader, as far as this node knows.
pub fn leader(cluster: &Cluster) -> Option<NodeId> {
    cluster.lookup("leader").into_iter().max_by_key(|host| host.token).map(|host| host.node)
}

async fn lead(context: RoleContext, database: impl Database) -> RoleResult {
    let cron: croner::Cron = "* * * * *".parse()?; // every minute
    let mut ticks = context.ticks("report", move |after: WallTime| {
        let after = Timestamp::try_from(SystemTime::from(after)).ok()?.to_zoned_datetime(TimeZone::UTC);
        SystemTime::try_from(cron.find_next_occurrence(&after, false).ok()?).ok().map(WallTime::from)
    })?;
    while let Some(tick) = ticks.next().await {
        let token = context.token();
        if timeout(Duration::from_secs(30), database.write_report(token, tick.slot())).await?? {
            tick.done()?;
            continue;
        }
        tracing::error!("the database has a higher fencing token than {token}");
        tokio::select! {
            () = context.stopped() => {}
            _ = context.token_changed(token) => {}
            // No instance of this cluster has that token. The restart gets a higher one.
            () = sleep(Duration::from_secs(300)) => return Err("fenced by an unknown token".into()),
        }
    }
    Ok(())
}
