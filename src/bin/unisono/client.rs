//! HTTP to an inspector, over TCP or a Unix socket.

use std::time::Duration;

use http_body_util::BodyExt;
use http_body_util::combinators::BoxBody;
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::{Method, Request, Response, StatusCode, header};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use super::arguments::DEFAULT_INSPECTOR_ADDRESS;
use super::output::CliError;

/// How long connecting may take, and how long a response may take. An event stream sends a keep-alive every 15 s.
const INSPECTOR_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
pub(crate) const INSPECTOR_RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);

const HTTP_PORT: u16 = 80;
const INSPECTOR_PORT: u16 = 4869;

/// The names and values of the query string of a URL.
pub(crate) type QueryParameters<'a> = &'a [(&'a str, &'a str)];

type RequestBody = BoxBody<Bytes, std::io::Error>;

pub(crate) struct InspectorClient {
    address: String,
    token: Option<String>,
}

impl InspectorClient {
    pub(crate) fn new(at: &str, token: Option<String>) -> Self {
        // As for the variables of a node: white space around a value does not count, and an empty one is unset.
        let at = Some(at.trim()).filter(|at| !at.is_empty()).unwrap_or(DEFAULT_INSPECTOR_ADDRESS);
        let token = token.map(|token| token.trim().to_owned());
        // The link to a page may hold the token, which messages must not repeat.
        let (at, fragment) = at.split_once('#').unwrap_or((at, ""));
        // As on the page, `+` stands for itself: tokens in base64 have it.
        let fragment = fragment.replace('+', "%2B");
        let linked = form_urlencoded::parse(fragment.as_bytes()).find(|(name, _)| name == "token");
        let token = token.filter(|token| !token.is_empty()).or(linked.map(|(_, token)| token.into_owned()));
        Self { address: at.to_owned(), token }
    }

    pub(crate) async fn get(&self, route: &str, query: QueryParameters<'_>) -> Result<Value, CliError> {
        let answer = async { self.read_json(self.request(Method::GET, route, query).await?).await };
        timeout(INSPECTOR_RESPONSE_TIMEOUT, answer).await.map_err(|_| self.no_response_error())?
    }

    /// Has no timeout, because roles may take long to end.
    pub(crate) async fn post(&self, route: &str, query: QueryParameters<'_>) -> Result<Value, CliError> {
        self.read_json(self.request(Method::POST, route, query).await?).await
    }

    /// Posts a short text.
    pub(crate) async fn post_text(
        &self,
        route: &str,
        query: QueryParameters<'_>,
        text: String,
    ) -> Result<Value, CliError> {
        let body = http_body_util::Full::from(text).map_err(|never| match never {}).boxed();
        let answer = async {
            let response = self.send(Method::POST, route, query, "application/json", body).await?;
            self.read_json(self.body_if_successful(response).await?).await
        };
        timeout(INSPECTOR_RESPONSE_TIMEOUT, answer).await.map_err(|_| self.no_response_error())?
    }

    pub(crate) async fn open_event_stream(
        &self,
        route: &str,
        query: QueryParameters<'_>,
    ) -> Result<SseStream<'_>, CliError> {
        Ok(SseStream { client: self, body: self.open_body(route, query).await?, buffer: Vec::new() })
    }

    /// The body of an answer, before it has arrived.
    pub(crate) async fn open_body(&self, route: &str, query: QueryParameters<'_>) -> Result<Incoming, CliError> {
        timeout(INSPECTOR_RESPONSE_TIMEOUT, self.request(Method::GET, route, query))
            .await
            .map_err(|_| self.no_response_error())?
    }

    /// Posts a file. Has no timeout, because the file may be large.
    pub(crate) async fn upload(
        &self,
        route: &str,
        query: QueryParameters<'_>,
        file: RequestBody,
    ) -> Result<Value, CliError> {
        let send = |body| self.send(Method::POST, route, query, "application/octet-stream", body);
        // A refusal closes the connection, and is lost if the file is still being sent. So an empty body goes first,
        // which is a bad request if uploads are allowed.
        let mut response = timeout(INSPECTOR_RESPONSE_TIMEOUT, send(RequestBody::default()))
            .await
            .map_err(|_| self.no_response_error())??;
        if response.status() == StatusCode::NOT_FOUND {
            let at = &self.address;
            return Err(format!(
                "the server at {at} does not support {route}; connect to a node that runs the same version as this \
                 command"
            )
            .into());
        }
        if response.status() == StatusCode::BAD_REQUEST {
            response = send(file).await.map_err(|_| self.no_response_error())?;
        }
        self.read_json(self.body_if_successful(response).await?).await
    }

    /// The host and the path of the inspector; `None` for a Unix socket.
    fn host_and_path(&self) -> Option<(&str, &str)> {
        let link = self.address.strip_prefix("http://");
        let rest = link.unwrap_or(&self.address).split('#').next()?;
        let (host, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        (link.is_some() || host.contains(':') || !is_socket_path(rest)).then(|| (host, path.trim_end_matches('/')))
    }

    async fn connect(&self) -> Result<SendRequest<RequestBody>, CliError> {
        match self.host_and_path() {
            Some(("https:", _)) => Err("this command does not support TLS, so use port forwarding".into()),
            Some((host, _)) => {
                let has_port = host.contains(':') && !host.ends_with(']');
                let port = if self.address.starts_with("http://") { HTTP_PORT } else { INSPECTOR_PORT };
                let address = if has_port { host.to_owned() } else { format!("{host}:{port}") };
                http_handshake(tokio::net::TcpStream::connect(address).await?).await
            }
            #[cfg(unix)]
            None => http_handshake(tokio::net::UnixStream::connect(&self.address).await?).await,
            #[cfg(not(unix))]
            None => Err("the address has no port".into()),
        }
    }

    async fn request(&self, method: Method, route: &str, query: QueryParameters<'_>) -> Result<Incoming, CliError> {
        self.body_if_successful(self.send(method, route, query, "application/json", RequestBody::default()).await?)
            .await
    }

    async fn send(
        &self,
        method: Method,
        route: &str,
        query: QueryParameters<'_>,
        content_type: &str,
        body: RequestBody,
    ) -> Result<Response<Incoming>, CliError> {
        let connected =
            timeout(INSPECTOR_CONNECT_TIMEOUT, self.connect()).await.unwrap_or_else(|late| Err(late.into()));
        let remedy = "start an inspector in the node's program (see `unisono --help`), or pass its HOST:PORT with --at";
        let mut sender =
            connected.map_err(|why| format!("no inspector answers at {} ({why}); {remedy}", self.address))?;
        let (host, path) = self.host_and_path().unwrap_or(("localhost", ""));
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(query).finish();
        let mut request = Request::builder().method(method).uri(format!("{path}/api/{route}?{query}"));
        request = request.header(header::HOST, host).header(header::CONTENT_TYPE, content_type);
        if let Some(token) = &self.token {
            request = request.header(header::AUTHORIZATION, format!("Bearer {}", token.trim()));
        }
        sender.send_request(request.body(body)?).await.map_err(|_| self.not_an_inspector_error())
    }

    async fn body_if_successful(&self, response: Response<Incoming>) -> Result<Incoming, CliError> {
        if response.status().is_success() {
            return Ok(response.into_body());
        }
        Err(self.read_json(response.into_body()).await?["error"]
            .as_str()
            .map_or_else(|| self.not_an_inspector_error(), CliError::from))
    }

    async fn read_json(&self, body: Incoming) -> Result<Value, CliError> {
        serde_json::from_slice(&body.collect().await?.to_bytes()).map_err(|_| self.not_an_inspector_error())
    }

    fn not_an_inspector_error(&self) -> CliError {
        format!(
            "the server at {} is not a unisono inspector; check the address (the inspector's default port is 4869)",
            self.address
        )
        .into()
    }

    fn no_response_error(&self) -> CliError {
        format!("the inspector at {} stopped responding; check its process, or connect to another node", self.address)
            .into()
    }
}

/// Any other word is the name of a host.
fn is_socket_path(text: &str) -> bool {
    let is_socket = std::fs::metadata(text).is_ok_and(|file| !file.is_file() && !file.is_dir());
    is_socket || text.contains('/') || text.ends_with(".sock")
}

async fn http_handshake(
    socket: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
) -> Result<SendRequest<RequestBody>, CliError> {
    let (sender, connection) = handshake(TokioIo::new(socket)).await?;
    tokio::spawn(connection);
    Ok(sender)
}

/// The server-sent events of an inspector. Each has its data on one line.
pub(crate) struct SseStream<'a> {
    client: &'a InspectorClient,
    body: Incoming,
    buffer: Vec<u8>,
}

impl SseStream<'_> {
    /// The name and the data of the next event. The end of the stream is an error.
    pub(crate) async fn next(&mut self) -> Result<(String, Value), CliError> {
        loop {
            while let Some(end) = self.buffer.windows(2).position(|pair| pair == b"\n\n") {
                let event = String::from_utf8(self.buffer.drain(..end + 2).collect())?;
                let field = |name| event.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
                if let (Some(name), Some(data)) = (field("event:"), field("data:")) {
                    return Ok((name.to_owned(), serde_json::from_str(data)?));
                }
            }
            let Ok(Some(Ok(frame))) = timeout(INSPECTOR_RESPONSE_TIMEOUT, self.body.frame()).await else {
                return Err(self.client.no_response_error());
            };
            self.buffer.extend(frame.data_ref().into_iter().flatten());
        }
    }
}
