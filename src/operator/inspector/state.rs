//! What all requests share, and how they fail.

use std::sync::{Arc, Mutex};

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use tokio::sync::Semaphore;

use super::history::InspectorHistory;
use crate::cluster::handle::Cluster;
use crate::operator::metrics::Metrics;

/// Maximum number of threads that work on rows. Further requests wait.
pub(super) const MAX_ROW_THREADS: usize = 2;

/// Adds the metrics of the application.
pub(super) type AppMetricsHook = Box<dyn Fn(&mut Metrics) + Send + Sync>;

/// What an inspector allows.
#[derive(Default)]
pub(super) struct InspectorOptions {
    pub(super) token: Option<String>,
    pub(super) metrics_token: Option<String>,
    pub(super) shows_rows: bool,
    pub(super) allows_changes: bool,
    pub(super) metrics: Option<AppMetricsHook>,
    /// Names and addresses of the pages of the application.
    pub(super) links: Vec<(String, String)>,
}

pub(super) struct InspectorState {
    pub(super) cluster: Cluster,
    pub(super) options: InspectorOptions,
    pub(super) history: Arc<Mutex<InspectorHistory>>,
    /// One permit for each stream of server-sent events that may be open.
    pub(super) stream_slots: Arc<Semaphore>,
    /// One permit for each thread that may work on rows.
    pub(super) row_slots: Arc<Semaphore>,
}

impl InspectorState {
    /// Logs that this node was asked to do `what`. The event log is shown without `show_rows` and is dumped to files.
    /// So it never gets a value, and gets the name and text of a `key` only if rows are shown.
    pub(super) fn log_request(&self, what: &str, key: Option<(&str, &str)>) {
        let key = key.filter(|_| self.options.shows_rows).map(|(name, text)| format!(": {name} {text:?}"));
        let what = format!("this node was asked to {what}{}", key.unwrap_or_default());
        self.cluster.node.event_log.log_request(&what, Some("a request to the inspector"));
    }
}

pub(super) type InspectorStateExtractor = axum::extract::State<Arc<InspectorState>>;

/// A request that failed: `{"error": "what is wrong; what to do"}`.
pub(super) struct InspectorApiError(pub(super) StatusCode, pub(super) String);

impl InspectorApiError {
    pub(super) fn bad_request(why: impl ToString) -> Self {
        Self(StatusCode::BAD_REQUEST, why.to_string())
    }

    pub(super) fn missing_parameter(name: &str) -> Self {
        Self::bad_request(format!("the parameter `{name}` is missing; add `?{name}=…`"))
    }

    pub(super) fn forbidden(why: &str) -> Self {
        Self(StatusCode::FORBIDDEN, why.to_owned())
    }

    pub(super) fn unavailable(why: impl ToString) -> Self {
        Self(StatusCode::SERVICE_UNAVAILABLE, why.to_string())
    }
}

impl IntoResponse for InspectorApiError {
    fn into_response(self) -> Response {
        let challenge = [(axum::http::header::WWW_AUTHENTICATE, "Bearer realm=\"unisono\"")];
        let challenge = (self.0 == StatusCode::UNAUTHORIZED).then_some(challenge);
        (self.0, challenge, axum::Json(serde_json::json!({ "error": self.1 }))).into_response()
    }
}
