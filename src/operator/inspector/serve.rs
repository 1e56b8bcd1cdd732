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

/// The settings of an [inspector](crate::inspector). By default it is read-only, and shows no rows.
///
/// # JSON routes
///
/// | Route | Answer |
/// |---|---|
/// | `/api/state` | the node, its [recording](crate::Cluster::recording), and all lists of the next two lines |
/// | `/api/members`, `roles`, `moves`, `tables`, `load`, `discovery` | one list each; an entity type is one role |
/// | `/api/presences`, `topics`, `entities`, `queues`, `timers` | one list each; at most 200 topics and 200 timers |
/// | `/api/events`, `/api/load/history?after=AT_MS&limit=100` | what is kept |
/// | `/api/live`, `/api/events/live` | server-sent events: `state` and `event`, or only `event` |
/// | `/api/explain?role=ROLE` | why a role runs where it does |
/// | `/api/what-if?without=NODE&with=NODE&count=ROLE=3` | the moves after up to 256 such changes |
/// | `/api/doctor`, `/api/rtt?from=NODE&to=NODE`, `/api/story` | findings, a round trip, the flight recorder |
/// | `/api/entries?table=NAME&search=TEXT&limit=100&from=NEXT` | a page of [rows](#rows) |
/// | `/api/get?table=NAME&key=KEY` | one row, or 404 |
/// | `/api/watch?table=NAME&key=KEY`, `/api/watch?table=NAME&readable=true` | server-sent events: `change`, with key and value in `entry` |
/// | `/api/rows?table=NAME&limit=100`, `/api/watch?table=NAME` | the rows of the store and their changes, as escaped bytes |
/// | `POST /api/set?table=NAME&key=KEY`, `POST /api/remove?table=NAME&key=KEY` | the value is the body |
/// | `POST /api/remove-role?role=NAME` | [removes](crate::Cluster::remove_role) a role |
/// | `POST /api/cordon`, `POST /api/uncordon` | [cordons](crate::Cluster::cordon) this node; ends its cordon |
/// | `POST /api/drain`, `POST /api/forget?node=NODE` | lets this node [leave](crate::Cluster::leave); [forgets](crate::Cluster::forget) another one |
/// | `/api/failed-jobs?queue=NAME&limit=100` | the jobs that have failed for good |
/// | `/api/job?queue=NAME&id=ID` | whether it waits, runs or has failed |
/// | `POST /api/retry-failed-jobs?queue=NAME`, `POST /api/discard-failed-jobs?queue=NAME`, `POST /api/pause-queue?queue=NAME`, `POST /api/resume-queue?queue=NAME` | what was done |
/// | `/api/entity-type?type=NAME` | its ten busiest entities, ten that are stuck, and ten whose alarm or outbox fails |
/// | `/api/entity?type=NAME&key=KEY` | the shard, host, activity, alarm and conflicts of one; its state if rows are shown |
/// | `POST /api/end-entity?type=NAME&key=KEY` | ends it, also if it hangs |
/// | `POST /api/retry-job?queue=NAME&id=ID`, `POST /api/discard-job?queue=NAME&id=ID`, `POST /api/remove-entity-type?type=NAME`, `POST /api/reset-role?role=NAME` | what was done |
/// | `/api/export?table=NAME&table=NAME` | a [backup](crate::Cluster::export) of these tables or of all |
/// | `POST /api/import` | [imports](crate::Cluster::import) the body |
/// | `POST /api/restore?table=NAME&dry_run=true` | [restores](crate::Cluster::restore) these tables of the body or all, or only counts the changes |
///
/// A `POST` needs `Content-Type: application/json`, or `application/octet-stream` for a backup.
/// A request that fails gets `{"error": "…"}`, which says what to do.
///
/// # Rows
///
/// A row has the fields of [`ReadableRow`](crate::table::ReadableRow), with its times as `at_ms` and `expires_at_ms`.
/// With `text=true`, keys and values come as JSON within a string, for readers that round large numbers. An answer has
/// at most 10,000 rows, and the body of `set` at most 2 MiB.
///
/// If rows are shown, `set` and `remove` answer with the previous row as `former`. You can give its value to `set`
/// again, unless [JSON cannot hold it](crate::Table::readable). In a job, `set` refuses only an edit of the part that
/// JSON cannot hold, such as a `Uuid`.
///
/// `search` finds the keys that contain a text, in any case; a key that equals it comes first. Each page is sorted, but
/// the pages have no order. Pass `next` as `from` until it is null: a page can be short or empty before that. The pages
/// are no snapshot, so while the table is written, a row can appear twice or, rarely, not at all.
#[must_use = "an inspector does nothing until `serve` or `router` is called"]
pub struct Inspector {
    cluster: Cluster,
    options: InspectorOptions,
}

/// Why an inspector did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum InspectorError {
    /// Other hosts could reach the address, and there is no token.
    #[error("other hosts can reach {0}; give the inspector a token, or bind it to 127.0.0.1")]
    NeedsToken(SocketAddr),
    /// [`Inspector::router`] was called, and there is no token.
    #[error("other hosts may reach this router; give the inspector a token, or use `Inspector::router_without_token`")]
    RouterNeedsToken,
    /// The token could be guessed, or does not fit a header.
    #[error(
        "a token needs at least {MIN_TOKEN_BYTES} visible ASCII characters; generate one with `openssl rand -hex 16`"
    )]
    Token,
    /// The socket or the thread could not be made.
    #[error("the inspector cannot listen on {at}: {why}; choose another address")]
    Listen {
        /// The address or the path.
        at: String,
        /// What the operating system said.
        why: io::Error,
    },
    /// There is no tokio runtime.
    #[error("no tokio runtime is running on this thread; create the router from within a runtime")]
    NoRuntime,
    /// The [metrics token](Inspector::metrics_token) would open more than the metrics.
    #[error("a metrics token requires a separate main token; give the inspector two different tokens")]
    MetricsToken,
}

/// A running inspector. It stops when this is dropped, and does not keep its node alive.
#[derive(Debug)]
#[must_use = "the inspector stops when this is dropped"]
pub struct InspectorServer {
    at: String,
    _thread: NodeThread,
}

impl InspectorServer {
    /// Where it listens: `http://127.0.0.1:4869`, or the path of its socket. The command `unisono` takes this as
    /// `--at`.
    pub fn at(&self) -> &str {
        &self.at
    }
}

impl Inspector {
    /// Where the command `unisono` looks by default: port 4869 on loopback.
    pub const ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 4_869);

    /// An inspector of this node.
    pub fn new(cluster: &Cluster) -> Self {
        Self { cluster: cluster.clone_non_owning(), options: InspectorOptions::default() }
    }

    /// Requires this token for everything except the probes and the empty page. It travels in clear, so use a proxy
    /// with TLS on a network that others can read. Never use a key of the cluster for it.
    pub fn token(mut self, token: impl Into<String>) -> Self {
        self.options.token = Some(token.into());
        self
    }

    /// Adds a second token, which opens only `/metrics`. Give this one to Prometheus. It needs a [token](Self::token)
    /// beside it, and must differ from that.
    pub fn metrics_token(mut self, token: impl Into<String>) -> Self {
        self.options.metrics_token = Some(token.into());
        self
    }

    /// Also shows the keys and values of rows, and allows an [export](Cluster::export). They are JSON if their
    /// table is [readable](crate::Table::readable), and encoded bytes otherwise.
    ///
    /// **Without this, the holder of the token can still see personal data.** The doctor names the keys of entities
    /// that hang or fail. It, the events and the story quote the errors of your roles, entities and jobs. The names
    /// of roles, tables and topics are always shown.
    pub fn show_rows(mut self) -> Self {
        self.options.shows_rows = true;
        self
    }

    /// Allows [all changes](crate::inspector#who-can-do-what): the commands `set`, `remove`, `import`, `restore`,
    /// `cordon`, `uncordon`, `drain`, `forget`, `retry`, `discard`, `pause`, `resume`, `end-entity`, `remove-role`,
    /// `reset-role` and `remove-entity-type`.
    ///
    /// `import` and `restore` store the backup in the temporary directory while they read it.
    pub fn allow_changes(mut self) -> Self {
        self.options.allows_changes = true;
        self
    }

    /// Adds the metrics of the application at each scrape.
    pub fn metrics(mut self, add: impl Fn(&mut Metrics) + Send + Sync + 'static) -> Self {
        self.options.metrics = Some(Box::new(add));
        self
    }

    /// Adds a link to the page, for example to a page of the application.
    ///
    /// The address begins with `http://` or `https://`, or is relative to the host of the page, as `/shop` is. It has
    /// no backslash, no control character and no leading blank. Any other link is left out, with a warning.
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

    /// All routes, to nest in a router of your own under a path that ends with `/`. This needs a [token](Self::token),
    /// because the inspector cannot know which hosts reach that server.
    ///
    /// # Errors
    ///
    /// [`InspectorError::RouterNeedsToken`], and those of [`router_without_token`](Self::router_without_token).
    pub fn router(self) -> Result<Router, InspectorError> {
        if self.options.token.is_none() {
            return Err(InspectorError::RouterNeedsToken);
        }
        self.router_without_token()
    }

    /// Like [`router`](Self::router), but a token is optional. If one is set, requests still need it.
    ///
    /// **Use this only for a server that listens on loopback.** Without a token, only the headers `Host` and
    /// `Sec-Fetch-Site` are checked, which keeps the scripts of other sites out and no other client.
    ///
    /// # Errors
    ///
    /// [`InspectorError::Token`], [`InspectorError::MetricsToken`], [`InspectorError::NoRuntime`].
    pub fn router_without_token(self) -> Result<Router, InspectorError> {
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

    /// Listens at an address; port 0 is any free one. The server has a thread of its own, so it also answers while the
    /// application is blocked.
    ///
    /// # Errors
    ///
    /// [`InspectorError`].
    pub fn serve(self, address: SocketAddr) -> Result<InspectorServer, InspectorError> {
        if !address.ip().is_loopback() && self.options.token.is_none() {
            return Err(InspectorError::NeedsToken(address));
        }
        self.spawn_server(&address.to_string(), || {
            let listener = std::net::TcpListener::bind(address)?;
            listener.set_nonblocking(true)?;
            Ok((format!("http://{}", listener.local_addr()?), tokio::net::TcpListener::from_std(listener)?))
        })
    }

    /// Serves on a Unix socket that only the user of this process may use. A socket that a former process left at the
    /// path is replaced.
    ///
    /// # Errors
    ///
    /// [`InspectorError`].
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
        let router = self.router_without_token()?;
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
