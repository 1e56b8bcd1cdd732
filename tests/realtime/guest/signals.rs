//! A program that does not ignore SIGPIPE. It has a handler here, since the default action cannot be set safely.

use tokio::signal::unix::{SignalKind, signal};

use super::*;

/// Fails if the process gets SIGPIPE while `work` runs.
async fn assert_no_sigpipe(work: impl Future<Output = ()>) {
    let mut pipe = signal(SignalKind::pipe()).unwrap();
    let mut marker = signal(SignalKind::user_defined1()).unwrap();
    work.await;
    // An earlier signal is delivered no later than this one.
    let own_id = std::process::id().to_string();
    assert!(std::process::Command::new("sh").args(["-c", "kill -USR1 $0", &own_id]).status().unwrap().success());
    marker.recv().await;
    assert!(tokio::time::timeout(Duration::ZERO, pipe.recv()).await.is_err(), "SIGPIPE was raised");
}

#[test]
fn a_peer_that_is_killed_raises_no_signal() {
    in_own_process(|| {
        single_threaded().block_on(assert_no_sigpipe(async {
            for _ in 0..20 {
                let peer = PeerProcess::start();
                let cluster = join_echo("caller", peer.address).await;
                for number in 0..50 {
                    echo(&cluster).call_within(number, LONG).await.unwrap();
                }
                let killing = std::thread::spawn(move || drop(peer));
                while cluster.active_nodes().len() > 1 {
                    let _ = echo(&cluster).cast(1);
                    std::thread::sleep(Duration::from_micros(20));
                }
                killing.join().unwrap();
            }
        }));
    });
}

#[cfg(feature = "inspector")]
#[test]
fn a_visitor_that_hangs_up_raises_no_signal() {
    use std::io::{Read as _, Write as _};
    use std::net::{Shutdown, TcpStream};
    use std::os::unix::net::UnixStream;

    const REQUEST: &[u8] = b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n";
    in_own_process(|| {
        single_threaded().block_on(assert_no_sigpipe(async {
            let cluster = start(node("larry")).await;
            let scratch = crate::support::scratch::ScratchDir::new("sigpipe");
            let socket = scratch.join("inspector");
            let inspector = || unisono::inspector::Inspector::new(&cluster);
            let _on_socket = inspector().serve_unix(&socket).unwrap();
            let on_port = inspector().serve("127.0.0.1:0".parse().unwrap()).unwrap();
            let address = on_port.at().strip_prefix("http://").unwrap();
            for _ in 0..20 {
                let mut deaf = UnixStream::connect(&socket).unwrap();
                deaf.shutdown(Shutdown::Read).unwrap();
                deaf.write_all(REQUEST).unwrap();
                TcpStream::connect(address).unwrap().write_all(&REQUEST.repeat(20)).unwrap();
                let mut patient = UnixStream::connect(&socket).unwrap();
                patient.write_all(REQUEST).unwrap();
                patient.read_exact(&mut [0; 12]).unwrap();
            }
        }));
    });
}

#[test]
fn a_request_to_stop_counts_from_the_call_on() {
    in_own_process(|| {
        single_threaded().block_on(async {
            for name in ["TERM", "INT"] {
                let mut stop = unisono::shutdown_signal().unwrap();
                let unpolled = unisono::shutdown_signal().unwrap();
                assert!(tokio::time::timeout(Duration::ZERO, &mut stop).await.is_err());
                let kill = format!("kill -{name} {}", std::process::id());
                assert!(std::process::Command::new("sh").args(["-c", &kill]).status().unwrap().success());
                tokio::time::timeout(LONG, stop).await.unwrap();
                tokio::time::timeout(LONG, unpolled).await.unwrap();
            }
        });
    });
}
