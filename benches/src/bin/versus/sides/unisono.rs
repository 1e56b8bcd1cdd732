//! A node of unisono with default settings, on loopback and without broadcasts.

use anyhow::{Context, Result};
use serde::de::DeserializeOwned;
use unisono::table::Watch;
use unisono::{Builder, Cluster, Lww, Status, Table};
use unisono_benches::{Key, Value};

use super::{DATAGRAM_HEADER_BYTES, LOOPBACK, Reader, Replica, Side, Writer};
use crate::TIMEOUT;

/// The variable in which the nodes of one round get their key.
pub const KEY_VARIABLE: &str = "VERSUS_KEY";

pub type Rows = Table<Key, Lww<Value>>;

/// `peers` are ports.
pub fn builder(side: Side, peers: &[u16]) -> Result<Builder> {
    let builder = Cluster::builder().name("versus").bind(LOOPBACK).port(0);
    let builder = peers.iter().fold(builder, |builder, port| builder.peer(format!("{LOOPBACK}:{port}")));
    Ok(match side {
        Side::NoThread => builder.own_thread(false),
        Side::Spinning => builder.spin(std::time::Duration::from_micros(100)),
        Side::Keyed => builder.key(std::env::var(KEY_VARIABLE)?.parse()?),
        _ => builder,
    })
}

pub async fn start(builder: Builder) -> Result<Cluster> {
    let cluster = builder.start().await?;
    cluster.wait_ready(TIMEOUT).await?;
    Ok(cluster)
}

pub fn view_size(status: &Status) -> usize {
    status.members.iter().filter(|member| member.in_view).count()
}

/// Waits until `count` members are in the view and agree.
pub async fn converge(cluster: &Cluster, count: u64) -> Result<()> {
    cluster.wait_until(|status| view_size(status) as u64 == count, TIMEOUT).await?;
    Ok(cluster.wait_converged(TIMEOUT).await?)
}

pub async fn sent_bytes(cluster: &Cluster) -> Result<u64> {
    let stats = cluster.stats().await?;
    Ok(stats.datagram_bytes + stats.datagrams_sent * DATAGRAM_HEADER_BYTES + stats.stream_bytes)
}

impl Writer for Rows {
    async fn write(&mut self, key: Key, value: Value) -> Result<()> {
        Ok(self.insert(&key, &value)?)
    }
}

impl<K: DeserializeOwned + Send> Reader for Watch<K, Value> {
    async fn next(&mut self) -> Result<Value> {
        Watch::next(self).await.context("the node has ended")??.new.context("a removal")
    }
}

pub struct Unisono {
    cluster: Cluster,
    table: Rows,
}

impl Writer for Unisono {
    async fn write(&mut self, key: Key, value: Value) -> Result<()> {
        Ok(self.table.insert(&key, &value)?)
    }
}

impl Replica for Unisono {
    async fn start(side: Side, ports: &[u16]) -> Result<Self> {
        let cluster = start(builder(side, ports)?).await?;
        Ok(Self { table: cluster.table("rows")?, cluster })
    }

    fn port(&self) -> u16 {
        self.cluster.address().port()
    }

    async fn await_members(&self, count: usize) -> Result<()> {
        Ok(self.cluster.wait_until(|status| view_size(status) == count, TIMEOUT).await.map(drop)?)
    }

    async fn converge(&self) -> Result<()> {
        Ok(self.cluster.wait_converged(TIMEOUT).await?)
    }

    async fn watch(&self) -> Result<impl Reader> {
        Ok(self.table.watch())
    }

    async fn read(&mut self, keys: &[Key]) -> Result<Vec<Option<Value>>> {
        Ok(keys.iter().map(|key| self.table.get(key)).collect())
    }

    async fn count_rows(&mut self) -> Result<usize> {
        Ok(self.table.len())
    }

    async fn sent_bytes(&self) -> Result<u64> {
        sent_bytes(&self.cluster).await
    }
}
