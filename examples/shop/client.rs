//! What the script has in place of a browser: JSON over HTTP, and a WebSocket to a room.

use std::net::SocketAddr;
use std::sync::LazyLock;
use std::time::Duration;

use futures_util::stream::SplitSink;
use futures_util::{SinkExt as _, StreamExt as _};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream, connect_async, tungstenite::Message};
use unisono::security::Key;

use crate::fleet::Node;
use crate::{Result, TIMEOUT};

/// Fails with a message unless the condition holds.
macro_rules! ensure {
    ($holds:expr, $($message:tt)+) => {
        if !$holds {
            return Err(format!($($message)+).into());
        }
    };
}
pub(crate) use ensure;

/// Repeats `attempt` until it succeeds. After [`TIMEOUT`], returns its last error.
pub(crate) async fn until<T>(mut attempt: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => sleep(Duration::from_millis(50)).await,
            result => return result,
        }
    }
}

/// An answer with another status than 200.
#[derive(Debug, thiserror::Error)]
#[error("HTTP status {status}: {body}")]
pub(crate) struct HttpError {
    pub(crate) status: u16,
    body: String,
}

/// The token of all inspectors of this run.
pub(crate) static TOKEN: LazyLock<String> =
    LazyLock::new(|| Key::generate().expect("the system has random numbers").expose_base64());

pub(crate) async fn get(at: SocketAddr, path: &str) -> Result<Value> {
    timeout(TIMEOUT, request(at, "GET", path, "")).await?
}

pub(crate) async fn post(at: SocketAddr, path: &str, body: &Value) -> Result<Value> {
    timeout(TIMEOUT, request(at, "POST", path, &body.to_string())).await?
}

/// HTTP/1.0, so that the answer ends with the connection.
async fn request(at: SocketAddr, method: &str, path: &str, body: &str) -> Result<Value> {
    let content = format!("Content-Type: application/json\r\nContent-Length: {}", body.len());
    let headers = format!("Host: {at}\r\nAuthorization: Bearer {}\r\n{content}", *TOKEN);
    let (mut stream, mut answer) = (TcpStream::connect(at).await?, String::new());
    stream.write_all(format!("{method} {path} HTTP/1.0\r\n{headers}\r\n\r\n{body}").as_bytes()).await?;
    stream.read_to_string(&mut answer).await?;
    let (head, body) = answer.split_once("\r\n\r\n").ok_or("the answer has no head")?;
    match head.split(' ').nth(1).ok_or("the answer has no status")?.parse()? {
        200 => Ok(serde_json::from_str(body)?),
        status => Err(HttpError { status, body: body.to_owned() }.into()),
    }
}

/// What a user has received in a room.
#[derive(Default)]
pub(crate) struct Received {
    /// The latest list of users; `None` until the user has joined.
    pub(crate) online: Option<Vec<String>>,
    /// The author and the text of each line.
    pub(crate) lines: Vec<(String, String)>,
    /// How often the node has reported that lines may be missing.
    pub(crate) gaps: usize,
}

impl Received {
    fn add(&mut self, event: &Value) {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        if let Some(users) = event["online"].as_array() {
            self.online = Some(users.iter().map(text).collect());
        } else if let Some(line) = event.get("line") {
            self.lines.push((text(&line["user"]), text(&line["text"])));
        } else {
            self.gaps += 1;
        }
    }
}

/// A user in a room. Dropping it ends the connection.
pub(crate) struct Visitor {
    pub(crate) user: &'static str,
    pub(crate) node: &'static str,
    pub(crate) received: watch::Receiver<Received>,
    socket: SplitSink<WebSocketStream<MaybeTlsStream<TcpStream>>, Message>,
}

impl Visitor {
    /// Returns when the user is in the room, and so gets each later line.
    pub(crate) async fn join(user: &'static str, room: &str, node: Node) -> Result<Self> {
        let url = format!("ws://{}/api/chat?room={room}&user={user}", node.web);
        let (socket, events) = timeout(TIMEOUT, connect_async(url)).await??.0.split();
        let (sender, mut received) = watch::channel(Received::default());
        tokio::spawn(async move {
            let mut events = std::pin::pin!(events.take_until(sender.closed()));
            while let Some(Ok(Message::Text(event))) = events.next().await {
                sender.send_modify(|received| received.add(&serde_json::from_str(&event).unwrap_or_default()));
            }
        });
        timeout(TIMEOUT, received.wait_for(|received| received.online.is_some())).await??;
        Ok(Self { user, node: node.name, received, socket })
    }

    pub(crate) async fn say(&mut self, lines: impl Iterator<Item = String>) -> Result {
        let mut messages = futures_util::stream::iter(lines.map(|line| Ok(Message::text(line))));
        Ok(timeout(TIMEOUT, self.socket.send_all(&mut messages)).await??)
    }
}
