//! A web server that serves a subscription as server-sent events, and shuts down gracefully.

use axum::response::sse::{Event, Sse};
use axum::{Router, routing::get};
use futures_util::StreamExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::*;

#[test]
fn a_leave_ends_the_subscriptions_that_a_server_waits_for() {
    in_own_process(|| {
        single_threaded().block_on(async {
            let cluster = start(node("web")).await;
            let topic = cluster.topic::<String>("news").unwrap();
            let news =
                async move || Sse::new(topic.subscribe().unwrap().map(|it| it.map(|it| Event::default().data(it))));
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let mut visitor = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let (stop, stopped) = tokio::sync::oneshot::channel();
            let server = axum::serve(listener, Router::new().route("/", get(news)));
            let mut server =
                tokio::spawn(server.with_graceful_shutdown(async { stopped.await.unwrap() }).into_future());
            visitor.write_all(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
            visitor.read_exact(&mut [0; 12]).await.unwrap();
            stop.send(()).unwrap();
            assert!(tokio::time::timeout(SECOND / 5, &mut server).await.is_err(), "the server waits for its visitor");
            cluster.leave().await.unwrap();
            tokio::time::timeout(LONG, server).await.unwrap().unwrap().unwrap();
        });
    });
}
