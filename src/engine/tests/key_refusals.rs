//! For how long a refusal of its key keeps a node from bootstrapping a cluster.

use std::net::SocketAddr;

use super::*;

/// The first second in which a node at `own` has a cluster. A strategy names the refusing address until `named_until`,
/// and that address refuses in each second.
fn second_of_bootstrap(own: &str, named_until: u64) -> Option<u64> {
    let seed: SocketAddr = "10.0.0.9:4871".parse().unwrap();
    let identity = Identity { address: own.parse().unwrap(), ..larry() };
    let config = EngineConfig { identity, lookups: Some(LookupProgress::Answered), ..config() };
    let mut engine = Engine::new(NOW, config, store());
    (0..300).find(|second| {
        let now = now_plus_millis(second * 1_000);
        if *second <= named_until {
            engine.handle(now, Input::Discovered { address: seed });
        }
        engine.handle(now, Input::KeyRefused { address: seed, keys: Vec::new() });
        for tenth in 0..10 {
            engine.handle(now_plus_millis(second * 1_000 + tenth * 100), Input::Deadline);
        }
        engine.cx.has_joined_or_founded_cluster()
    })
}

#[test]
fn a_networked_node_waits_while_a_strategy_names_an_address_that_refuses_it() {
    assert_eq!(second_of_bootstrap("10.0.0.1:4871", u64::MAX), None);
    assert_eq!(second_of_bootstrap("10.0.0.1:4871", 100), Some(130));
}

#[test]
fn a_node_on_loopback_waits_only_after_its_start() {
    assert_eq!(second_of_bootstrap("127.0.0.1:4871", u64::MAX), Some(30));
}
