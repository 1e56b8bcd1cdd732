//! An HTTP client for metadata services.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1;
use hyper::{Method, Request, Uri, header};
use hyper_util::rt::TokioIo;
use serde::de::DeserializeOwned;
use tokio::net::TcpStream;

use super::backoff::jittered_pause;
use crate::util::blocking::resolve_host;
use crate::util::no_sigpipe::NoSigpipe;

pub(super) const HTTP_NOT_FOUND: u16 = 404;
const HTTP_TOO_MANY_REQUESTS: u16 = 429;

/// How often a request is repeated while the service throttles it.
const MAX_THROTTLED_RETRIES: u32 = 4;

/// Maximum size of an answer in bytes. A longer one fails the lookup.
const MAX_METADATA_RESPONSE_BYTES: usize = 1 << 20;

/// A client for one metadata service, over plain HTTP.
#[derive(Clone, Debug)]
pub(crate) struct CloudMetadataClient {
    /// For example `http://169.254.169.254`.
    base: String,
    timeout: Duration,
}

/// The answer of the server.
#[derive(Debug)]
pub(crate) struct HttpResponse {
    pub(crate) status: u16,
    pub(crate) etag: Option<String>,
    pub(crate) body: Bytes,
    url: String,
}

/// The error returned when a request to a cloud metadata service fails.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MetadataError {
    /// The metadata service is unreachable, or did not respond in time.
    #[doc(alias = "Unreachable")]
    #[error(
        "the metadata service at {url} did not respond: {why}; check that this machine runs on that cloud provider"
    )]
    Silent {
        /// The URL of the request.
        url: String,
        /// The connection error or timeout message.
        why: String,
    },
    /// The metadata service responded with an HTTP status other than 200.
    #[error("the metadata service at {url} returned {status}: {body}")]
    Refused {
        /// The URL of the request.
        url: String,
        /// The HTTP status code.
        status: u16,
        /// The first 200 characters of the response body.
        body: String,
    },
    /// The metadata service's response does not have the documented format.
    #[doc(alias = "InvalidResponse")]
    #[error("the metadata service at {url} returned an invalid response: {why}")]
    Strange {
        /// The URL of the request.
        url: String,
        /// A description of what is invalid in the response.
        why: String,
    },
}

impl CloudMetadataClient {
    pub(crate) fn new(base: &str, timeout: Duration) -> Self {
        Self { base: base.trim_end_matches('/').to_owned(), timeout }
    }

    /// A copy of this client with another timeout.
    pub(crate) fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout, ..self.clone() }
    }

    pub(crate) async fn get(&self, path: &str, headers: &[(&str, &str)]) -> Result<HttpResponse, MetadataError> {
        self.request(Method::GET, path, headers, Bytes::new()).await
    }

    /// Repeats the request for up to 12 s while the service throttles it. For callers that have no loop of their own.
    pub(super) async fn request_with_retries(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<HttpResponse, MetadataError> {
        let mut retries = 0;
        loop {
            let answer = self.request(method.clone(), path, headers, body.clone()).await?;
            if answer.status != HTTP_TOO_MANY_REQUESTS || retries == MAX_THROTTLED_RETRIES {
                return Ok(answer);
            }
            tokio::time::sleep(jittered_pause(retries)).await;
            retries += 1;
        }
    }

    pub(crate) async fn request(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<HttpResponse, MetadataError> {
        let url = format!("{}{path}", self.base);
        let answer = tokio::time::timeout(self.timeout, send_http_request(&url, method, headers, body)).await;
        let answer = answer.unwrap_or_else(|_| Err(format!("timed out after {:?}", self.timeout).into()));
        answer.map_err(|why| MetadataError::Silent { url, why: why.to_string() })
    }
}

impl HttpResponse {
    /// The answer, or an error if the service refused.
    pub(crate) fn error_for_status(self) -> Result<Self, MetadataError> {
        if self.status == 200 {
            return Ok(self);
        }
        let body = String::from_utf8_lossy(&self.body).chars().take(200).collect();
        Err(MetadataError::Refused { url: self.url, status: self.status, body })
    }

    pub(crate) fn json<T: DeserializeOwned>(&self) -> Result<T, MetadataError> {
        serde_json::from_slice(&self.body).map_err(|why| self.invalid_body_error(why))
    }

    pub(crate) fn invalid_body_error(&self, why: impl ToString) -> MetadataError {
        MetadataError::Strange { url: self.url.clone(), why: why.to_string() }
    }
}

type BoxedHttpError = Box<dyn std::error::Error + Send + Sync>;

async fn send_http_request(
    url: &str,
    method: Method,
    headers: &[(&str, &str)],
    body: Bytes,
) -> Result<HttpResponse, BoxedHttpError> {
    let uri: Uri = url.parse()?;
    let host = uri.host().filter(|_| uri.scheme_str() == Some("http")).ok_or("the URL does not begin with http://")?;
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let stream = TcpStream::connect(&resolve_host(host, uri.port_u16().unwrap_or(80)).await?[..]).await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(NoSigpipe(stream))).await?;
    let path = uri.path_and_query().map_or("/", |path| path.as_str());
    let mut request = Request::builder().method(method).uri(path);
    request = request.header(header::HOST, uri.authority().map_or("", |authority| authority.as_str()));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let request = request.body(Full::new(body))?;
    let answer = async {
        let response = sender.send_request(request).await?;
        let (parts, body) = response.into_parts();
        let etag = parts.headers.get(header::ETAG).and_then(|etag| etag.to_str().ok()).map(str::to_owned);
        let body = Limited::new(body, MAX_METADATA_RESPONSE_BYTES).collect().await?.to_bytes();
        Ok(HttpResponse { status: parts.status.as_u16(), etag, body, url: url.to_owned() })
    };
    // The connection works only while it is polled. Its errors appear in the exchange.
    let carry = async {
        let _ = connection.await;
        std::future::pending::<Infallible>().await
    };
    tokio::select! {
        answer = answer => answer,
        never = carry => match never {},
    }
}
