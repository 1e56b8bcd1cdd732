//! The files of the page, which every node serves.

use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;

pub(crate) fn routes() -> Router {
    let file = |kind: &'static str, text: &'static str| get(([(CONTENT_TYPE, kind)], text));
    Router::new()
        .route("/", file("text/html; charset=utf-8", include_str!("index.html")))
        .route("/shop.css", file("text/css; charset=utf-8", include_str!("shop.css")))
        .route("/shop.js", file("text/javascript; charset=utf-8", include_str!("shop.js")))
}
