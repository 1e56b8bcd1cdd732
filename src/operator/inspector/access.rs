//! Which requests are answered.
//!
//! A browser on the same host runs scripts of any site. Such a script can send a form to loopback, and can read answers
//! if its own name resolves to loopback (DNS rebinding). So without a token the `Host` must be local, and the browser
//! must not say that another site asks. A change always needs a content type that no form can send. The files of the
//! page are not checked here, so other sites can link to it.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::extract::Request;
use axum::http::uri::Authority;
use axum::http::{Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::Response;

use super::state::{InspectorApiError, InspectorStateExtractor};

/// Minimum length of a token, in bytes.
pub(super) const MIN_TOKEN_BYTES: usize = 16;

/// The content type of a backup. No form can send it.
pub(super) const BACKUP_CONTENT_TYPE: &str = "application/octet-stream";

/// Whether a connection has had an authorized request. `accept_http_connections` adds the flag to the extensions of
/// each request.
#[derive(Clone, Default)]
pub(super) struct ConnectionAuthorizedFlag(Arc<AtomicBool>);

impl ConnectionAuthorizedFlag {
    pub(super) fn get(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

pub(super) async fn auth_middleware(
    shared: InspectorStateExtractor,
    request: Request,
    next: Next,
) -> Result<Response, InspectorApiError> {
    authorize_request(&shared, &request)?;
    if let Some(ConnectionAuthorizedFlag(admitted)) = request.extensions().get() {
        admitted.store(true, Ordering::Relaxed);
    }
    Ok(answer_uncached(request, next).await)
}

/// The connection of a monitor does not count as authorized, so it cannot displace that of an operator.
pub(super) async fn metrics_auth_middleware(
    shared: InspectorStateExtractor,
    request: Request,
    next: Next,
) -> Result<Response, InspectorApiError> {
    if has_token(&request, shared.options.metrics_token.as_deref()) {
        return Ok(answer_uncached(request, next).await);
    }
    auth_middleware(shared, request, next).await
}

async fn answer_uncached(request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    response.headers_mut().insert(header::CACHE_CONTROL, header::HeaderValue::from_static("no-store"));
    response
}

fn has_token(request: &Request, token: Option<&str>) -> bool {
    bearer_token(request).zip(token).is_some_and(|(given, token)| constant_time_eq(given, token))
}

/// The scheme may be in any case, and several spaces may follow it (RFC 9110, 11.1 and 11.4).
fn bearer_token(request: &Request) -> Option<&str> {
    let credentials = request.headers().get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, token) = credentials.split_once(' ')?;
    scheme.eq_ignore_ascii_case("Bearer").then_some(token.trim_start_matches(' '))
}

fn authorize_request(shared: &InspectorStateExtractor, request: &Request) -> Result<(), InspectorApiError> {
    let header = |name| request.headers().get(name).and_then(|value| value.to_str().ok());
    match &shared.options.token {
        Some(token) if has_token(request, Some(token)) => {}
        Some(_) if has_token(request, shared.options.metrics_token.as_deref()) => {
            let why = "this token only grants access to the metrics; use the inspector's main token";
            return Err(InspectorApiError(StatusCode::UNAUTHORIZED, why.to_owned()));
        }
        Some(_) => {
            let why = "the token is missing or wrong; send `Authorization: Bearer TOKEN`, or set UNISONO_TOKEN";
            return Err(InspectorApiError(StatusCode::UNAUTHORIZED, why.to_owned()));
        }
        None if request.headers().get("sec-fetch-site").is_some_and(|site| site != "same-origin" && site != "none") => {
            return Err(InspectorApiError::forbidden(
                "cross-site requests are rejected; open the inspector's own page",
            ));
        }
        None if header(header::HOST).or_else(|| request.uri().host()).is_some_and(is_loopback_host) => {}
        None => {
            return Err(InspectorApiError::forbidden(
                "only requests to localhost are accepted; configure an inspector token to allow other host names",
            ));
        }
    }
    if request.method() == Method::POST {
        if !shared.options.allows_changes {
            return Err(InspectorApiError::forbidden(
                "this inspector is read-only; start it with `Inspector::allow_changes`",
            ));
        }
        let path = request.uri().path();
        let takes_backup = path.ends_with("/api/import") || path.ends_with("/api/restore");
        let needed = if takes_backup { BACKUP_CONTENT_TYPE } else { "application/json" };
        let media_type = header(header::CONTENT_TYPE).and_then(|value| value.split(';').next());
        if !media_type.is_some_and(|given| given.trim().eq_ignore_ascii_case(needed)) {
            return Err(InspectorApiError::forbidden(&format!(
                "a request that changes data requires the header `Content-Type: {needed}`"
            )));
        }
    }
    Ok(())
}

fn is_loopback_host(host: &str) -> bool {
    let Ok(authority) = host.parse::<Authority>() else { return false };
    let host = authority.host().trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Compares in constant time, so that timing does not reveal where the first difference is.
fn constant_time_eq(given: &str, token: &str) -> bool {
    let differs =
        given.bytes().zip(token.bytes()).fold(0, |all, (one, other)| std::hint::black_box(all | (one ^ other)));
    given.len() == token.len() && differs == 0
}
