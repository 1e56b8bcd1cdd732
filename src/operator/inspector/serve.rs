//! [`Inspector`]: its settings, and the server that runs it.

use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use axum::Router;
use axum::serve::Listener;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::sync::Semaphore;
use tokio::task::AbortHandle;

use super::access::{ConnectionAuthorizedFlag, MIN_TOKEN_BYTES};
use super::history::InspectorHistory;
use super::state::{InspectorOptions, InspectorState, MAX_ROW_THREADS};
use super::{api, sse};
use crate::cluster::handle::Cluster;
use crate::driver::NodeThread;
use crate::operator::metrics::Metrics;
use crate::util::log::log;
use crate::util::no_sigpipe::NoSigpipe;
use crate::util::text::is_control_or_direction;

/// Maximum number of connections, so that they cannot use up the file descriptors of the node. Beyond it, a new
/// connection closes an old one. If the new one waited instead, idle connections would fail the probes, and have the
/// process restarted.
const MAX_INSPECTOR_CONNECTIONS: usize = 128;

/// While more connections than this have had no authorized request, the oldest of them is the one that is closed. So a
/// client without the token cannot close an event stream or a drain, and probes and first requests always get a slot.
const MAX_UNAUTHORIZED_CONNECTIONS: usize = 32;

/// How long a connection may take to send the complete head of a request.
const HTTP_REQUEST_READ_TIMEOUT: Duration = Duration::from_secs(5);

/// A builder for a node's [inspector](crate::inspector): an HTTP server with a web UI, health probes, metrics and a
/// JSON API.
///
/// By default, the inspector is read-only, and hides table contents and the arguments of roles.
///
/// # Examples
///
/// ```
/// # unisono::internal::example::with_node(async |cluster| {
/// use unisono::inspector::Inspector;
///
/// let token = unisono::security::Key::generate()?.expose_base64(); // or one from your secrets
/// let server = Inspector::new(&cluster).token(token).show_rows().serve("127.0.0.1:0".parse()?)?;
/// assert!(server.at().starts_with("http://127.0.0.1:"));
/// # Ok(()) }).unwrap();
/// ```
///
/// # JSON routes
///
/// | Route | Response or effect |
/// |---|---|
/// | `/api/state` | the node, its [recording](crate::Cluster::recording), and all lists of the next two lines |
/// | `/api/members`, `roles`, `moves`, `tables`, `load`, `discovery` | one list each; an entity type is one role |
/// | `/api/presences`, `topics`, `entities`, `queues`, `timers` | one list each; at most 200 topics and 200 timers |
/// | `/api/events`, `/api/load/history?after=AT_MS&limit=100` | the retained events; the retained load samples |
/// | `/api/live`, `/api/events/live` | server-sent events: `state` and `event`, or only `event` |
/// | `/api/explain?role=ROLE` | why a role is placed on its current nodes |
/// | `/api/what-if?without=NODE&with=NODE&count=ROLE=3` | the role moves that up to 256 such changes would cause |
/// | `/api/doctor`, `/api/rtt?from=NODE&to=NODE`, `/api/story` | the doctor's findings; a round-trip time; the event log |
/// | `/api/entries?table=NAME&search=TEXT&limit=100&from=NEXT` | a page of [rows](#rows) |
/// | `/api/get?table=NAME&key=KEY` | one row, or 404 |
/// | `/api/watch?table=NAME&key=KEY`, `/api/watch?table=NAME&readable=true` | server-sent events: `change`, with key and value in `entry` |
/// | `/api/rows?table=NAME&limit=100`, `/api/watch?table=NAME` | the raw stored rows and their changes, as escaped bytes |
/// | `POST /api/set?table=NAME&key=KEY`, `POST /api/remove?table=NAME&key=KEY` | sets a row to the value in the request body; removes a row |
/// | `POST /api/remove-role?role=NAME` | [removes](crate::Cluster::remove_role) a role |
/// | `POST /api/cordon`, `POST /api/uncordon` | [cordons](crate::Cluster::cordon) this node; lifts its cordon |
/// | `POST /api/drain`, `POST /api/forget?node=NODE` | makes this node [leave](crate::Cluster::leave); [evicts](crate::Cluster::forget) a Down member |
/// | `/api/failed-jobs?queue=NAME&limit=100` | the permanently failed (dead-lettered) jobs |
/// | `/api/job?queue=NAME&id=ID` | whether the job is waiting, is running or has failed |
/// | `POST /api/retry-failed-jobs?queue=NAME`, `POST /api/discard-failed-jobs?queue=NAME`, `POST /api/pause-queue?queue=NAME`, `POST /api/resume-queue?queue=NAME` | performs the action, and reports the outcome |
/// | `/api/entity-type?type=NAME` | the type's ten busiest entities, ten that are stuck, and ten whose alarm or outbox is failing |
/// | `/api/entity?type=NAME&key=KEY` | one entity's shard, host, activity, alarm and conflicts; also its state if rows are shown |
/// | `POST /api/end-entity?type=NAME&key=KEY` | stops the entity, even if it hangs |
/// | `POST /api/retry-job?queue=NAME&id=ID`, `POST /api/discard-job?queue=NAME&id=ID`, `POST /api/remove-entity-type?type=NAME`, `POST /api/reset-role?role=NAME` | performs the action, and reports the outcome |
/// | `/api/export?table=NAME&table=NAME` | a [backup](crate::Cluster::export) of the named tables, or of all tables |
/// | `POST /api/import` | [imports](crate::Cluster::import) the backup in the request body |
/// | `POST /api/restore?table=NAME&dry_run=true` | [restores](crate::Cluster::restore) the named tables, or all, from the backup in the request body; a dry run only counts the changes |
///
/// A `POST` request needs `Content-Type: application/json`, or `application/octet-stream` for a backup. A failed
/// request gets the response `{"error": "…"}`, which names the remedy.
///
/// # Rows
///
/// A row has the fields of [`ReadableRow`](crate::table::ReadableRow), with its times as `at_ms` and `expires_at_ms`.
/// With `text=true`, keys and values are returned as strings that contain JSON, for clients that would round large
/// numbers. A response has at most 10,000 rows, and the request body of `set` at most 2 MiB.
///
/// If rows are shown, `set` and `remove` return the previous row as `former`. You can pass that row's value to `set`
/// again, unless [JSON cannot represent it](crate::Table::readable). For a job, `set` rejects only edits to a part that
/// JSON cannot represent, such as a `Uuid`.
///
/// `search` finds the keys that contain a text, ignoring case; an exact match comes first. Each page is sorted, but
/// there is no order across pages. Pass `next` as `from` until `next` is null; earlier pages can be short or empty. The
/// pages are not a snapshot, so under concurrent writes a row can appear twice or, rarely, not at all.
#[must_use = "an inspector does nothing until `serve` or `router` is called"]
pub struct Inspector {
    cluster: Cluster,
    options: InspectorOptions,
}

/// The error returned when an [`Inspector`] fails to start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum InspectorError {
    /// The address is not a loopback address, so other hosts could reach it, and no token is set.
    #[error("other hosts can reach {0}; give the inspector a token, or bind it to 127.0.0.1")]
    NeedsToken(SocketAddr),
    /// [`Inspector::router`] was called without a token being set.
    #[error("other hosts may reach this router; give the inspector a token, or use `Inspector::router_without_token`")]
    RouterNeedsToken,
    /// A token is too short to be safe, or contains characters other than visible ASCII.
    #[error(
        "a token needs at least {MIN_TOKEN_BYTES} visible ASCII characters; generate one with `openssl rand -hex 16`"
    )]
    Token,
    /// The listening socket or the server thread could not be created.
    #[error("the inspector cannot listen on {at}: {why}; choose another address")]
    Listen {
        /// The requested address or Unix socket path.
        at: String,
        /// The operating system's error.
        why: io::Error,
    },
    /// The router was created outside a tokio runtime.
    #[error("no tokio runtime is running on this thread; create the router from within a runtime")]
    NoRuntime,
    /// The [metrics token](Inspector::metrics_token) would grant access to more than the metrics, because the main
    /// token is missing or identical.
    #[error("a metrics token requires a separate main token; give the inspector two different tokens")]
    MetricsToken,
    /// This option, [`show_rows`](Inspector::show_rows) or [`allow_changes`](Inspector::allow_changes), is enabled, and
    /// no token is set.
    #[error(
        "with `{0}` and no token, every user of this host could access the cluster's data; generate a token with \
         `openssl rand -hex 16`, and pass it to `Inspector::token`"
    )]
    OptionNeedsToken(&'static str),
}

/// A running inspector, returned by [`Inspector::serve`]. Dropping this value stops the server. It does not keep the
/// node running.
#[derive(Debug)]
#[must_use = "the inspector stops when this is dropped"]
pub struct InspectorServer {
    at: String,
    _thread: NodeThread,
}

impl InspectorServer {
    /// Returns the server's URL, such as `http://127.0.0.1:4869`, or the path of its Unix socket. The `unisono` CLI
    /// accepts this value as `--at`.
    pub fn at(&self) -> &str {
        &self.at
    }
}

impl Inspector {
    /// The address that the `unisono` CLI connects to by default: `127.0.0.1:4869`.
    pub const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 4_869);

    /// Creates a read-only inspector for this node. Call [`serve`](Self::serve) or [`router`](Self::router) to run it.
    pub fn new(cluster: &Cluster) -> Self {
        Self { cluster: cluster.clone_non_owning(), options: InspectorOptions::default() }
    }

    /// Requires this access token for every route except the health probes and the web UI's static page, which has no
    /// data.
    ///
    /// The token is sent unencrypted, so use a TLS proxy on untrusted networks. Never use a cluster key as the token.
    pub fn token(mut self, token: impl Into<String>) -> Self {
        self.options.token = Some(token.into());
        self
    }

    /// Adds a second token, which grants access only to `/metrics`. Give this token to Prometheus.
    ///
    /// A different main [token](Self::token) must also be set.
    pub fn metrics_token(mut self, token: impl Into<String>) -> Self {
        self.options.metrics_token = Some(token.into());
        self
    }

    /// Exposes the keys and values of table rows and the arguments of roles, and allows [exports](Cluster::export).
    /// Needs a [token](Self::token), also on loopback.
    ///
    /// Rows are shown as JSON if the application has made their table [readable](crate::Table::readable), and as
    /// encoded bytes otherwise.
    ///
    /// **Even without this option, a token holder can see personal data.** The doctor reports the keys of entities that
    /// hang or fail. Findings, events and the event log quote the errors of your roles, entities and jobs. The names of
    /// roles, tables and topics are always shown.
    pub fn show_rows(mut self) -> Self {
        self.options.shows_rows = true;
        self
    }

    /// Enables [all commands that change the cluster](crate::inspector#who-can-do-what): `set`, `remove`, `import`,
    /// `restore`, `cordon`, `uncordon`, `drain`, `forget`, `retry`, `discard`, `pause`, `resume`, `end-entity`,
    /// `remove-role`, `reset-role` and `remove-entity-type`. Needs a [token](Self::token), also on loopback.
    ///
    /// `import` and `restore` store the uploaded backup in the system's temporary directory while they read it.
    pub fn allow_changes(mut self) -> Self {
        self.options.allows_changes = true;
        self
    }

    /// Sets a function that adds your application's metrics to `/metrics`. The function is called on each scrape.
    pub fn metrics(mut self, add: impl Fn(&mut Metrics) + Send + Sync + 'static) -> Self {
        self.options.metrics = Some(Box::new(add));
        self
    }

    /// Adds a link to the web UI, for example to a page of your application.
    ///
    /// The URL must start with `http://` or `https://`, or be relative to the UI's host, such as `/shop`. It must not
    /// contain a backslash or a control character, or start with whitespace. An invalid link is ignored, and a warning
    /// is logged.
    pub fn link(mut self, name: impl Into<String>, url: impl Into<String>) -> Self {
        let (name, url) = (name.into(), url.into());
        if is_http_or_relative(&url) {
            self.options.links.push((name, url));
        } else {
            log!(
                warn,
                ?name,
                ?url,
                "ignoring an invalid inspector link; use a URL that starts with http:// or https://, or a path"
            );
        }
        self
    }

    /// Returns a router with all inspector routes, to nest in your own router under a path that ends with `/`.
    ///
    /// A [token](Self::token) is required, because the inspector cannot know which hosts can reach your server.
    ///
    /// # Errors
    ///
    /// Returns [`InspectorError::RouterNeedsToken`] if no token is set, and the errors of
    /// [`router_without_token`](Self::router_without_token).
    pub fn router(self) -> Result<Router, InspectorError> {
        if self.options.token.is_none() {
            return Err(InspectorError::RouterNeedsToken);
        }
        self.router_without_token()
    }

    /// Returns a router like [`router`](Self::router), but does not require a token for a read-only inspector that
    /// hides rows. If a token is set, requests still need it.
    ///
    /// **Use this method only for a server that listens on loopback.** Without a token, only the `Host` and
    /// `Sec-Fetch-Site` headers are checked. That blocks scripts of other websites, but no other client.
    ///
    /// # Errors
    ///
    /// - [`InspectorError::OptionNeedsToken`] if rows are shown or changes allowed, and no token is set.
    /// - [`InspectorError::Token`] if a token is too short or has invalid characters.
    /// - [`InspectorError::MetricsToken`] if a metrics token is set without a different main token.
    /// - [`InspectorError::NoRuntime`] if called outside a tokio runtime.
    pub fn router_without_token(self) -> Result<Router, InspectorError> {
        self.check_options_have_token()?;
        self.into_router()
    }

    fn check_options_have_token(&self) -> Result<(), InspectorError> {
        match self.options {
            InspectorOptions { token: None, allows_changes: true, .. } => Err("allow_changes"),
            InspectorOptions { token: None, shows_rows: true, .. } => Err("show_rows"),
            _ => Ok(()),
        }
        .map_err(InspectorError::OptionNeedsToken)
    }

    fn into_router(self) -> Result<Router, InspectorError> {
        let Self { cluster, options } = self;
        let is_good = |token: &String| token.len() >= MIN_TOKEN_BYTES && token.bytes().all(|it| it.is_ascii_graphic());
        if !options.token.iter().chain(&options.metrics_token).all(is_good) {
            return Err(InspectorError::Token);
        }
        if options.metrics_token.is_some() && (options.token.is_none() || options.token == options.metrics_token) {
            return Err(InspectorError::MetricsToken);
        }
        let (history, fill) = InspectorHistory::new_with_collector_task(cluster.clone());
        tokio::runtime::Handle::try_current().map_err(|_| InspectorError::NoRuntime)?.spawn(fill);
        let [stream_slots, row_slots] = [sse::MAX_SSE_STREAMS, MAX_ROW_THREADS].map(Semaphore::new).map(Arc::new);
        Ok(api::inspector_api_router(Arc::new(InspectorState { cluster, options, history, stream_slots, row_slots })))
    }

    /// Starts the inspector's HTTP server on `address`. Port 0 picks a free port.
    ///
    /// The server runs on its own thread, so it responds even while the application is blocked.
    ///
    /// # Errors
    ///
    /// Returns an [`InspectorError`] if a token is invalid, or if the address cannot be bound. A token must be set if
    /// the address is not a loopback address, if rows are shown, or if changes are allowed.
    pub fn serve(self, address: SocketAddr) -> Result<InspectorServer, InspectorError> {
        if !address.ip().is_loopback() && self.options.token.is_none() {
            return Err(InspectorError::NeedsToken(address));
        }
        self.check_options_have_token()?;
        self.spawn_server(&address.to_string(), || {
            let listener = std::net::TcpListener::bind(address)?;
            listener.set_nonblocking(true)?;
            Ok((format!("http://{}", listener.local_addr()?), tokio::net::TcpListener::from_std(listener)?))
        })
    }

    /// Starts the inspector's HTTP server on a Unix socket that only this process's user can access. So no option needs
    /// a token.
    ///
    /// A stale socket that an earlier process left at `path` is replaced.
    ///
    /// # Errors
    ///
    /// Returns an [`InspectorError`] if a token is invalid, or if the socket cannot be created.
    #[cfg(unix)]
    pub fn serve_unix(self, path: impl AsRef<std::path::Path>) -> Result<InspectorServer, InspectorError> {
        use std::os::unix::fs::{FileTypeExt, PermissionsExt};

        let (path, at) = (path.as_ref(), path.as_ref().display().to_string());
        self.spawn_server(&at, || {
            let is_socket = path.symlink_metadata().is_ok_and(|file| file.file_type().is_socket());
            let is_dead = |why: io::Error| why.kind() == io::ErrorKind::ConnectionRefused;
            if is_socket && std::os::unix::net::UnixStream::connect(path).is_err_and(is_dead) {
                std::fs::remove_file(path)?;
            }
            let socket = tokio::net::UnixSocket::new_stream()?;
            socket.bind(path)?;
            std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600))?;
            Ok((at.clone(), socket.listen(128)?))
        })
    }

    fn spawn_server<L: Listener>(
        self,
        asked: &str,
        bind: impl FnOnce() -> io::Result<(String, L)>,
    ) -> Result<InspectorServer, InspectorError> {
        let error = |why| InspectorError::Listen { at: asked.to_owned(), why };
        let thread = NodeThread::start().map_err(error)?;
        let runtime = thread.runtime().clone();
        let _entered = runtime.enter();
        let router = self.into_router()?;
        let (at, listener) = bind().map_err(error)?;
        runtime.spawn(accept_http_connections(listener, router));
        Ok(InspectorServer { at, _thread: thread })
    }
}

/// Browsers drop leading blanks, tabs and line ends, read a backslash as a slash, and `//name` as another host.
fn is_http_or_relative(url: &str) -> bool {
    if url.starts_with(char::is_whitespace) || url.contains(|it| it == '\\' || is_control_or_direction(it)) {
        return false;
    }
    match url.split_once(':').filter(|(scheme, _)| !scheme.contains(['/', '?', '#'])) {
        Some((scheme, rest)) => matches!(&*scheme.to_ascii_lowercase(), "http" | "https") && rest.starts_with("//"),
        None => !url.starts_with("//"),
    }
}

/// `axum::serve` would limit neither the number of connections nor the time for a request.
async fn accept_http_connections(mut listener: impl Listener, router: Router) {
    let mut open = VecDeque::<(AbortHandle, ConnectionAuthorizedFlag)>::new();
    let mut http = hyper::server::conn::http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HTTP_REQUEST_READ_TIMEOUT).max_buf_size(64 << 10);
    loop {
        let (socket, _) = listener.accept().await;
        let (routes, admitted) = (TowerToHyperService::new(router.clone()), ConnectionAuthorizedFlag::default());
        let meta = admitted.clone();
        let service = service_fn(move |mut request: hyper::Request<hyper::body::Incoming>| {
            request.extensions_mut().insert(meta.clone());
            routes.call(request)
        });
        open.retain(|(task, _)| !task.is_finished());
        open.push_back((
            tokio::spawn(http.serve_connection(TokioIo::new(NoSigpipe(socket)), service)).abort_handle(),
            admitted,
        ));
        if open.len() > MAX_INSPECTOR_CONNECTIONS {
            let unadmitted: Vec<_> = (0..open.len()).filter(|at| !open[*at].1.get()).collect();
            if let Some((task, _)) =
                open.remove(if unadmitted.len() > MAX_UNAUTHORIZED_CONNECTIONS { unadmitted[0] } else { 0 })
            {
                task.abort();
            }
        }
    }
}

impl fmt::Debug for Inspector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Inspector").field("cluster", &self.cluster).finish_non_exhaustive()
    }
}
