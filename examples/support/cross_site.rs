//! Middleware of axum for a page that is served on loopback, without a login.

use std::net::IpAddr;

use axum::extract::Request;
use axum::http::{HeaderValue, Method, StatusCode, header, uri::Authority};
use axum::middleware::Next;
use axum::response::Response;

const CSP_HEADER_VALUE: &str = "default-src 'self'; img-src 'self' data:; base-uri 'none'; frame-ancestors 'none'";

/// Keeps other sites out. They can let their own name resolve to loopback, so the `Host` must be local. They can send
/// forms, so a change needs a content type that no form has. They can frame the page, so the policy forbids that.
/// They can open a WebSocket, so an `Origin` must be this site.
pub(crate) async fn reject_cross_site(request: Request, next: Next) -> Result<Response, (StatusCode, &'static str)> {
    let headers = request.headers();
    let given = |name| headers.get(name).and_then(|value| value.to_str().ok());
    if !given(header::HOST).is_some_and(is_local) {
        return Err((StatusCode::FORBIDDEN, "only localhost is answered"));
    }
    if given(header::ORIGIN).is_some_and(|origin| origin.strip_prefix("http://") != given(header::HOST)) {
        return Err((StatusCode::FORBIDDEN, "only pages of this site are answered"));
    }
    if request.method() == Method::POST && given(header::CONTENT_TYPE) != Some("application/json") {
        return Err((StatusCode::FORBIDDEN, "a change needs the header `Content-Type: application/json`"));
    }
    let mut response = next.run(request).await;
    response.headers_mut().extend([
        (header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(CSP_HEADER_VALUE)),
        (header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff")),
        (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
    ]);
    Ok(response)
}

fn is_local(host: &str) -> bool {
    let Ok(authority) = host.parse::<Authority>() else { return false };
    let host = authority.host().trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}
