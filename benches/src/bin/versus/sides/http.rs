//! As much of HTTP/1.1 as the JSON gateway of etcd needs.

use anyhow::{Context, Result, ensure};
use serde_json::Value as Json;

use super::Connection;
use super::connection::take_line;

pub struct Client {
    connection: Connection,
}

impl Client {
    pub async fn connect(port: u16) -> Result<Self> {
        Ok(Self { connection: Connection::open(port).await? })
    }

    pub async fn post(&mut self, path: &str, request: &Json) -> Result<Json> {
        let mut body = Vec::new();
        match self.begin_post(path, request).await? {
            Some(length) => self.append(&mut body, length).await?,
            None => while self.append_chunk(&mut body).await? {},
        }
        Ok(serde_json::from_slice(&body)?)
    }

    /// Sends a request, and reads the head of the response. Returns the length of the body, or `None` for chunks.
    pub async fn begin_post(&mut self, path: &str, request: &Json) -> Result<Option<usize>> {
        let body = request.to_string();
        let head = format!("POST {path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: {}\r\n\r\n", body.len());
        self.connection.send((head + &body).as_bytes()).await?;
        let status = self.line().await?;
        ensure!(status.starts_with("HTTP/1.1 200"), "{path}: {status}");
        let mut length = None;
        while let Some((name, value)) = self.line().await?.split_once(':') {
            if name.eq_ignore_ascii_case("content-length") {
                length = Some(value.trim().parse()?);
            }
        }
        Ok(length)
    }

    /// Returns `false` at the end of the body.
    pub async fn append_chunk(&mut self, body: &mut Vec<u8>) -> Result<bool> {
        let length = usize::from_str_radix(&self.line().await?, 16).context("no length of a chunk")?;
        self.append(body, length).await?;
        // The last chunk may have trailers before the empty line.
        while !self.line().await?.is_empty() {}
        Ok(length > 0)
    }

    async fn append(&mut self, body: &mut Vec<u8>, length: usize) -> Result<()> {
        self.connection.inbox.take(|rest| rest.split_off(..length).map(|bytes| body.extend_from_slice(bytes))).await
    }

    async fn line(&mut self) -> Result<String> {
        self.connection.inbox.take(|rest| Some(String::from_utf8_lossy(take_line(rest)?).into_owned())).await
    }
}
