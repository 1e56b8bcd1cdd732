//! An HTTPS server in place of the API server of Kubernetes. The test gives each answer.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming};
use hyper::http::response::Builder;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};

use crate::support::scratch::ScratchDir;
use crate::support::views::TIMEOUT;

/// A server on the loopback network, and a service account that trusts it. Dropping it removes both.
pub(super) struct Server {
    pub(super) address: SocketAddr,
    pub(super) account: ScratchDir,
    requests: mpsc::UnboundedReceiver<PendingRequest>,
    _task: JoinSet<()>,
}

/// A request that waits for its answer.
pub(super) struct PendingRequest {
    pub(super) uri: String,
    answer: oneshot::Sender<Response<StreamedBody>>,
}

/// The body of an answer. It ends when this is dropped.
pub(super) struct OpenBody(mpsc::UnboundedSender<Bytes>);

impl Server {
    pub(super) async fn start(name: &str) -> Self {
        let key = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).unwrap();
        let account = ScratchDir::new(&format!("kubernetes-{name}"));
        for (file, text) in [("ca.crt", key.cert.pem().as_str()), ("namespace", "parking\n"), ("token", "secret")] {
            std::fs::write(account.join(file), text).unwrap();
        }
        let private = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(key.signing_key.serialize_der()));
        #[allow(deprecated, reason = "what the client is built with too")]
        let provider = Arc::new(tokio_rustls::rustls::crypto::ring::default_provider());
        let config = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
        let config = config.with_no_client_auth().with_single_cert(vec![key.cert.der().clone()], private).unwrap();
        let acceptor = TlsAcceptor::from(Arc::new(config));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let ((sender, requests), mut task) = (mpsc::unbounded_channel(), JoinSet::new());
        task.spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let (acceptor, sender) = (acceptor.clone(), sender.clone());
                tokio::spawn(async move {
                    // A client that does not trust the certificate closes the connection.
                    let Ok(stream) = acceptor.accept(stream).await else { return };
                    let service = service_fn(move |request: Request<Incoming>| {
                        let (answer, answered) = oneshot::channel();
                        let _ = sender.send(PendingRequest { uri: request.uri().to_string(), answer });
                        answered
                    });
                    let connection = hyper::server::conn::http1::Builder::new();
                    let _ = connection.serve_connection(TokioIo::new(stream), service).await;
                });
            }
        });
        Self { address, account, requests, _task: task }
    }

    pub(super) async fn next_request(&mut self) -> PendingRequest {
        tokio::time::timeout(TIMEOUT, self.requests.recv()).await.expect("a request").unwrap()
    }

    pub(super) fn has_request(&self) -> bool {
        !self.requests.is_empty()
    }
}

impl PendingRequest {
    /// Sends the head of the answer.
    pub(super) fn respond(self, status: u16) -> OpenBody {
        self.respond_with(Response::builder().status(status))
    }

    pub(super) fn respond_with(self, head: Builder) -> OpenBody {
        let (sender, parts) = mpsc::unbounded_channel();
        let _ = self.answer.send(head.body(StreamedBody(parts)).unwrap());
        OpenBody(sender)
    }
}

impl OpenBody {
    pub(super) fn send_line(&self, line: impl std::fmt::Display) {
        let _ = self.0.send(format!("{line}\n").into());
    }
}

struct StreamedBody(mpsc::UnboundedReceiver<Bytes>);

impl Body for StreamedBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        self.0.poll_recv(context).map(|part| part.map(|part| Ok(Frame::data(part))))
    }
}
