//! What an operator does and sees, through the public interface.

use std::path::PathBuf;

use unisono::config::Settings;
use unisono::discovery::{Multicast, MulticastConfig};
use unisono::error::{KeyError, KeyringError};
use unisono::member::Events;
use unisono::security::{NotAuthentic, Protection};
use unisono::testkit::TestCluster;
use unisono::{Cluster, Config, Event};

use super::*;
use crate::workloads::keys::{TIMEOUT, protections};
use crate::workloads::sample;

/// A file that is removed at the end of its test.
pub(super) struct KeyFile(pub(super) PathBuf);

impl KeyFile {
    pub(super) fn new(test: &str, text: &str) -> Self {
        let file = Self(std::env::temp_dir().join(format!("unisono-{}-{test}", std::process::id())));
        file.write(text);
        file
    }

    pub(super) fn write(&self, text: &str) {
        std::fs::write(&self.0, text).unwrap();
    }
}

impl Drop for KeyFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

async fn next_event(events: &mut Events, wanted: impl Fn(&Event) -> bool) -> Option<Event> {
    let search = async {
        loop {
            let event = events.next().await.unwrap().unwrap();
            if wanted(&event) {
                return event;
            }
        }
    };
    tokio::time::timeout(TIMEOUT, search).await.ok()
}

#[test]
fn a_change_that_cuts_a_member_off_is_refused_unless_forced() {
    TestCluster::run(1, |cluster| async move {
        let [larry, gary, harry] = cluster.start_all(NAMES, |builder| builder.key(key(0))).await.unwrap();
        let (ring, [old, new]) = (larry.keyring(), [0, 1].map(|number| key(number).id()));
        assert_eq!(ring.forced().remove(old).await, Err(KeyError::Empty.into()));
        assert_eq!(ring.prefer(new).await, Err(KeyringError::Unknown(new)));
        for node in [&larry, &larry, &gary] {
            node.keyring().add(key(1)).await.unwrap();
        }
        ring.prefer(new).await.unwrap();
        cluster.settle().await.unwrap();
        let cuts_off = Err(KeyringError::CutsOff { members: vec![harry.node().clone()], keys: vec![new] });
        assert_eq!((&ring.remove(old).await, &ring.set([key(1)]).await), (&cuts_off, &cuts_off));
        assert_eq!(ring.ids(), [new, old]);
        ring.forced().remove(old).await.unwrap();
        assert_eq!(protections(&larry).await, [Protection::Sealed(new), Protection::NoCommonKey]);
        gary.keyring().forced().remove(old).await.unwrap();
        assert!(next_event(&mut larry.events(), |event| matches!(event, Event::Down { .. })).await.is_some());
        cluster.crash("larry");
        assert_eq!(ring.add(key(2)).await, Err(KeyringError::Gone(unisono::member::Ended::Stopped)));
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn consul_15325_members_say_what_is_sealed_on_the_way_from_no_key_to_require() {
    TestCluster::run_seeds(sample(0..5), |cluster| async move {
        let nodes = cluster.start_all(NAMES, |builder| builder).await.unwrap();
        cluster.settle().await.unwrap();
        let (mut events, ring, sealed) = (nodes[0].events(), nodes[0].keyring(), Protection::Sealed(key(0).id()));
        assert!(matches!(ring.add(key(0)).await, Err(KeyringError::CutsOff { .. })));
        let steps = [[Protection::Plain; 2], [sealed, Protection::Plain], [sealed; 2]];
        for (node, expected) in nodes.iter().zip(steps) {
            assert!(ring.set_mode(Mode::Require).await.is_err());
            node.keyring().set_mode(Mode::Prefer).await.unwrap();
            node.keyring().add(key(0)).await.unwrap();
            cluster.advance(3 * SECOND).await;
            assert_eq!(protections(&nodes[0]).await, expected);
        }
        for node in &nodes {
            node.keyring().set_mode(Mode::Require).await.unwrap();
        }
        assert_eq!(next_event(&mut events, |event| matches!(event, Event::Suspected { .. })).await, None);
        assert!(nodes[0].stats().await.unwrap().seal.opened > 100);
    });
}

/// Also consul 1299 and 8129.
#[test]
fn consul_719_a_restart_takes_only_the_configuration() {
    TestCluster::run(1, |cluster| async move {
        let larry = cluster.start("larry", |builder| builder.key(key(0))).await.unwrap();
        larry.keyring().set([key(1)]).await.unwrap();
        assert_eq!(cluster.restart("larry").await.unwrap().keyring().ids(), [key(0).id()]);
    });
}

#[cfg(feature = "slow-tests")]
#[test]
fn consul_5059_a_key_file_switches_live_and_a_bad_one_keeps_the_keys() {
    TestCluster::run(1, |cluster| async move {
        let [old, new] = [0, 1].map(|number| key(number).expose_base64());
        let file = KeyFile::new("reload", &old);
        let path = file.0.clone();
        let [larry, ..] = cluster.start_all(NAMES, move |builder| builder.key_file(&path)).await.unwrap();
        let mut events = larry.events();
        let is_news = |event: &Event| {
            matches!(event, Event::KeysChanged { .. } | Event::KeyFileIgnored { .. } | Event::Down { .. })
        };
        for (text, said) in [
            (format!("{old}\n{new}\n"), "this node now holds keys"),
            (String::new(), "the key list is empty"),
            (new[..40].to_owned(), "32 random bytes"),
            (new, &format!("this node now holds {}, and", key(1))),
        ] {
            file.write(&text);
            let event = next_event(&mut events, is_news).await.unwrap();
            assert!(event.to_string().contains(said), "{event}");
            assert_eq!(next_event(&mut events, is_news).await, None);
        }
        assert_eq!(protections(&larry).await, [Protection::Sealed(key(1).id()); 2]);
    });
}

#[tokio::test]
async fn no_mistake_in_the_settings_leaves_a_node_unprotected() {
    let text = key(0).expose_base64();
    let from_env = |name, value| Settings::default().with_env([(name, value)]);
    for wrong in [
        from_env("UNISONO_KEYS", ""),
        from_env("UNISONO_KEY", "secret"),
        from_env("UNISONO_KEY_FILE", ""),
        from_env("UNISONO_KEY_MODE", "require"),
        Settings::from_toml_str("[security]\nkeys = []"),
        Settings::from_toml_str(&format!("[security]\nkeys = ['{text}']\nkey_file = 'keys'")),
    ] {
        assert!(wrong.clone().and_then(|config| config.check()).is_err(), "{wrong:?}");
    }
    let config = from_env("UNISONO_KEYS", &text).unwrap().config;
    assert_eq!(Settings::from_toml_str(&format!("[security]\nkeys = ['{text}']")), Ok(config.clone().into()));
    assert!(serde_json::from_value::<Config>(serde_json::to_value(&config).unwrap()).is_err());
    let node = Cluster::builder().key(key(0)).config(Config::default()).name("test").port(0).start().await.unwrap();
    assert_eq!(node.keyring().ids(), [key(0).id()]);
}

#[tokio::test]
async fn multicast_takes_the_key_as_its_secret() {
    let port = std::net::UdpSocket::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let config = MulticastConfig { port, bind: Some([127, 0, 0, 1].into()), ..MulticastConfig::default() };
    let start = |number| {
        Cluster::builder().name("test").port(0).key(key(number)).discovery(Multicast::new(config.clone())).start()
    };
    let larry = start(0).await.unwrap();
    let mut events = larry.events();
    let (gary, harry) = (start(0).await.unwrap(), start(1).await.unwrap());
    let unknown = NotAuthentic::UnknownKey(key(1).id());
    next_event(&mut events, |event| matches!(event, Event::NotAuthentic { why, .. } if *why == unknown)).await.unwrap();
    gary.wait_until(|status| status.members.len() == 2, TIMEOUT).await.unwrap();
    assert_eq!(harry.stats().await.unwrap().seal.greetings, 0, "it has learned no address");
}
