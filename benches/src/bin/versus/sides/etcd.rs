//! A client of one etcd server, through its JSON gateway. A copy of the rows is a map that a watch keeps up to date.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex};

use anyhow::{Context, Result, ensure};
use base64ct::{Base64, Encoding};
use serde_json::{Value as Json, json};
use unisono_benches::{Bytes, Key, Value};

use super::http::Client;
use super::{Reader, Replica, Side, Writer};

/// The most that etcd takes in one transaction by default.
const MAX_BATCH_PUTS: usize = 128;

type Rows = Arc<Mutex<BTreeMap<Key, Value>>>;

fn all_keys() -> Json {
    json!({ "key": "AA==", "range_end": "AA==" })
}

fn encode_row(key: Key, value: Value) -> Json {
    json!({ "key": Base64::encode_string(&key.0), "value": Base64::encode_string(&value.0) })
}

fn decode_row(row: &Json) -> Result<(Key, Value)> {
    fn decode<const N: usize>(text: &Json) -> Option<Bytes<N>> {
        Base64::decode_vec(text.as_str()?).ok()?.try_into().ok().map(Bytes)
    }
    decode(&row["key"]).zip(decode(&row["value"])).with_context(|| format!("{row} is no row"))
}

struct Watch {
    client: Client,
    /// The part of the body that is not parsed yet. Each response is a line.
    body: Vec<u8>,
    rows: VecDeque<(Key, Value)>,
}

impl Watch {
    async fn create(port: u16) -> Result<Self> {
        let mut watch = Self { client: Client::connect(port).await?, body: Vec::new(), rows: VecDeque::new() };
        watch.client.begin_post("/v3/watch", &json!({ "create_request": all_keys() })).await?;
        ensure!(watch.response().await?["result"]["created"] == true, "the watch is refused");
        Ok(watch)
    }

    async fn response(&mut self) -> Result<Json> {
        loop {
            if let Some(end) = self.body.iter().position(|byte| *byte == b'\n') {
                return Ok(serde_json::from_slice(self.body.drain(..=end).as_slice())?);
            }
            ensure!(self.client.append_chunk(&mut self.body).await?, "the watch has ended");
        }
    }

    async fn next_row(&mut self) -> Result<(Key, Value)> {
        loop {
            if let Some(row) = self.rows.pop_front() {
                return Ok(row);
            }
            for event in self.response().await?["result"]["events"].as_array().into_iter().flatten() {
                self.rows.push_back(decode_row(&event["kv"])?);
            }
        }
    }

    async fn apply_to(mut self, rows: Rows) {
        while let Ok((key, value)) = self.next_row().await {
            rows.lock().expect("no panic").insert(key, value);
        }
    }
}

impl Reader for Watch {
    async fn next(&mut self) -> Result<Value> {
        Ok(self.next_row().await?.1)
    }
}

pub struct Etcd {
    port: u16,
    client: Client,
    batch: Vec<Json>,
    copy: Rows,
}

impl Writer for Etcd {
    async fn write(&mut self, key: Key, value: Value) -> Result<()> {
        self.client.post("/v3/kv/put", &encode_row(key, value)).await.map(drop)
    }

    async fn write_buffered(&mut self, key: Key, value: Value) -> Result<()> {
        self.batch.push(json!({ "request_put": encode_row(key, value) }));
        if self.batch.len() == MAX_BATCH_PUTS { self.flush().await } else { Ok(()) }
    }

    async fn flush(&mut self) -> Result<()> {
        self.client.post("/v3/kv/txn", &json!({ "success": std::mem::take(&mut self.batch) })).await.map(drop)
    }
}

impl Replica for Etcd {
    async fn start(_: Side, ports: &[u16]) -> Result<Self> {
        let port = *ports.first().context("no server")?;
        let (mut client, mut copy) = (Client::connect(port).await?, Rows::default());
        if ports.len() > 1 {
            // The watch is older than the range, so that no write falls between them.
            let (watch, range) = (Watch::create(port).await?, client.post("/v3/kv/range", &all_keys()).await?);
            let rows = range["kvs"].as_array().into_iter().flatten().map(decode_row).collect::<Result<_>>()?;
            copy = Arc::new(Mutex::new(rows));
            tokio::spawn(watch.apply_to(copy.clone()));
        } else {
            // The server answers when it has elected itself.
            client.post("/v3/kv/range", &json!({ "key": "AA==" })).await?;
        }
        Ok(Self { port, client, batch: Vec::new(), copy })
    }

    fn port(&self) -> u16 {
        self.port
    }

    async fn watch(&self) -> Result<impl Reader> {
        Watch::create(self.port).await
    }

    async fn read(&mut self, keys: &[Key]) -> Result<Vec<Option<Value>>> {
        let rows = self.copy.lock().expect("no panic");
        Ok(keys.iter().map(|key| rows.get(key).copied()).collect())
    }

    async fn count_rows(&mut self) -> Result<usize> {
        Ok(self.copy.lock().expect("no panic").len())
    }
}
