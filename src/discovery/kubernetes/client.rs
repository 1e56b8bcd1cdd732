//! The HTTP client for the API server. It is that of kube, except for its streams and its resolver: the default one
//! runs on the blocking threads of the application, whose runtime then waits at its end for a silent name server.

use hyper_timeout::TimeoutConnector;
use hyper_util::client::legacy::Builder;
use hyper_util::client::legacy::connect::dns::Name;
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::rt::{TokioExecutor, TokioIo};
use kube::client::{Body, ConfigExt};
use kube::{Client, Config};
use tokio::net::TcpStream;
use tower::{BoxError, ServiceBuilder, ServiceExt as _, service_fn};

use super::retry_after::RetryAfter;
use crate::util::blocking::resolve_host;
use crate::util::no_sigpipe::NoSigpipe;

impl Connection for NoSigpipe<TcpStream> {
    fn connected(&self) -> Connected {
        self.0.connected()
    }
}

/// The client uses no proxy, because the API server is inside the cluster.
pub(super) fn build_kube_client(config: Config, retry_after: RetryAfter) -> Result<Client, kube::Error> {
    // The connector replaces the port.
    let resolver = service_fn(|name: Name| async move { resolve_host(name.as_str(), 0).await.map(Vec::into_iter) });
    let mut tcp = HttpConnector::new_with_resolver(resolver);
    tcp.enforce_http(false);
    let tcp = tcp.map_response(|stream: TokioIo<TcpStream>| TokioIo::new(NoSigpipe(stream.into_inner())));
    let mut connector = TimeoutConnector::new(config.rustls_https_connector_with_connector(tcp)?);
    connector.set_connect_timeout(config.connect_timeout);
    connector.set_read_timeout(config.read_timeout);
    connector.set_write_timeout(config.write_timeout);
    let http = Builder::new(TokioExecutor::new()).build::<_, Body>(connector).map_response(move |response| {
        if let Some(Ok(header)) = response.headers().get("retry-after").map(|value| value.to_str()) {
            retry_after.record(header);
        }
        response
    });
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .map_err(BoxError::from)
        .service(http);
    Ok(Client::new(service, config.default_namespace))
}
