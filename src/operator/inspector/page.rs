//! The files of the page. They hold no data, so they need no token.

use axum::Router;
use axum::http::header;
use axum::routing::get;

/// Names of members, roles and rows come from other nodes, so the page runs no script but its own.
const CONTENT_SECURITY_POLICY: &str = "default-src 'self'; object-src 'none'; base-uri 'none'; form-action 'none'; \
                      frame-ancestors 'none'; require-trusted-types-for 'script'";

const JAVASCRIPT_MIME_TYPE: &str = "text/javascript; charset=utf-8";

/// The path of each file, its type and its text.
const INSPECTOR_WEB_ASSETS: &[(&str, &str, &str)] = &[
    ("/", "text/html; charset=utf-8", include_str!("page/index.html")),
    ("/icon.svg", "image/svg+xml", include_str!("page/icon.svg")),
    ("/style.css", "text/css; charset=utf-8", include_str!("page/style.css")),
    ("/app.js", JAVASCRIPT_MIME_TYPE, include_str!("page/app.js")),
    ("/commands.js", JAVASCRIPT_MIME_TYPE, include_str!("page/commands.js")),
    ("/dom.js", JAVASCRIPT_MIME_TYPE, include_str!("page/dom.js")),
    ("/entities.js", JAVASCRIPT_MIME_TYPE, include_str!("page/entities.js")),
    ("/lists.js", JAVASCRIPT_MIME_TYPE, include_str!("page/lists.js")),
    ("/load.js", JAVASCRIPT_MIME_TYPE, include_str!("page/load.js")),
    ("/overview.js", JAVASCRIPT_MIME_TYPE, include_str!("page/overview.js")),
    ("/parts.js", JAVASCRIPT_MIME_TYPE, include_str!("page/parts.js")),
    ("/roles.js", JAVASCRIPT_MIME_TYPE, include_str!("page/roles.js")),
    ("/rows.js", JAVASCRIPT_MIME_TYPE, include_str!("page/rows.js")),
    ("/store.js", JAVASCRIPT_MIME_TYPE, include_str!("page/store.js")),
];

pub(super) fn web_page_router() -> Router {
    INSPECTOR_WEB_ASSETS.iter().fold(Router::new(), |router, &(path, kind, text)| {
        let headers = [
            (header::CONTENT_TYPE, kind),
            (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::CACHE_CONTROL, "no-cache"),
        ];
        router.route(path, get((headers, text)))
    })
}
