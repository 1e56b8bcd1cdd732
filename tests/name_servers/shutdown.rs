//! A lookup that hangs takes no thread from the application, and does not delay the end of its runtime.

use std::sync::mpsc;
use std::time::Duration;

use tokio::net::UdpSocket;
use unisono::Cluster;
use unisono::discovery::{Dns, File, Srv, StaticList, Strategy};

use crate::namespace::Namespace;
use crate::{TIMEOUT, look_up};

/// Runs an application on a runtime with one thread of each kind, and then drops the runtime, as `#[tokio::main]` does.
fn assert_application_ends(application: impl AsyncFnOnce() + Send + 'static) {
    let (progress, steps) = mpsc::channel();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().max_blocking_threads(1).enable_all().build();
        let runtime = runtime.unwrap();
        runtime.block_on(application());
        progress.send(()).unwrap();
        runtime.block_on(runtime.spawn_blocking(|| ())).unwrap();
        progress.send(()).unwrap();
        drop(runtime);
        progress.send(()).unwrap();
    });
    for step in ["the application returns", "its blocking thread is free", "its runtime ends"] {
        steps.recv_timeout(TIMEOUT).expect(step);
    }
}

/// A name server that never answers. The system's resolver waits 150 s for it.
async fn silent_name_server() -> UdpSocket {
    UdpSocket::bind("127.0.0.1:53").await.unwrap()
}

fn enter_patient_namespace() -> Option<Namespace> {
    Namespace::enter().inspect(|it| it.set_resolv_conf("nameserver 127.0.0.1\noptions timeout:30 attempts:5\n"))
}

fn assert_node_ends_during_lookup(strategy: impl Strategy) {
    assert_application_ends(async move || {
        let server = silent_name_server().await;
        let cluster = Cluster::builder().name("dns-shutdown").port(0).discovery(strategy).start().await.unwrap();
        server.recv(&mut [0; 512]).await.unwrap();
        cluster.leave().await.unwrap();
    });
}

#[test]
fn a_name_in_a_static_list() {
    let Some(_namespace) = enter_patient_namespace() else { return };
    assert_node_ends_during_lookup(StaticList::new(["app.example:7".parse().unwrap()]));
}

#[test]
fn a_name_in_a_file() {
    let Some(namespace) = enter_patient_namespace() else { return };
    let path = namespace.directory.join("peers");
    std::fs::write(&path, "app.example:7\n").unwrap();
    assert_node_ends_during_lookup(File::new(path));
}

#[test]
fn address_and_srv_records() {
    let Some(_namespace) = enter_patient_namespace() else { return };
    assert_node_ends_during_lookup(Dns::new("app.example").port(7));
    assert_node_ends_during_lookup(Srv::new("_app._udp.example").timeout(10 * TIMEOUT));
}

#[cfg(feature = "clouds")]
#[test]
fn the_name_of_a_metadata_service() {
    let Some(_namespace) = enter_patient_namespace() else { return };
    assert_application_ends(async || {
        let (server, mut query) = (silent_name_server().await, [0; 512]);
        let provider = unisono::clouds::Preemption::gcp().at("http://mock.example");
        tokio::select! {
            notice = provider.notice() => panic!("{notice:?}"),
            asked = server.recv(&mut query) => assert!(asked.is_ok()),
        }
    });
}

#[test]
fn a_configuration_that_cannot_be_read() {
    let Some(namespace) = enter_patient_namespace() else { return };
    namespace.block_file("/etc/hosts");
    assert_application_ends(async || {
        let found = tokio::time::timeout(Duration::from_millis(500), look_up(Dns::new("app.example").port(7))).await;
        assert!(found.is_err(), "{found:?}");
    });
}

#[cfg(feature = "kubernetes")]
#[test]
fn the_name_of_an_api_server() {
    use unisono::discovery::{Kubernetes, KubernetesConfig};
    let Some(namespace) = enter_patient_namespace() else { return };
    let certificate = rcgen::generate_simple_self_signed(["api.example".to_owned()]).unwrap().cert.pem();
    for (file, text) in [("ca.crt", certificate.as_str()), ("token", "secret"), ("namespace", "default")] {
        std::fs::write(namespace.directory.join(file), text).unwrap();
    }
    assert_node_ends_during_lookup(Kubernetes::new(KubernetesConfig {
        api_server: Some("https://api.example".to_owned()),
        service_account: namespace.directory,
        service: Some("app".to_owned()),
        port: Some(7),
        ..KubernetesConfig::default()
    }));
}
