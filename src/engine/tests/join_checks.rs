//! Two engines, between which addresses are translated. A node that cannot join the other one says why.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::*;

fn address(last: u8) -> SocketAddr {
    ([10, 0, 0, last], 4_871).into()
}

/// The hosts of the joining node and of the seed, a virtual IP of the seed, and an address that leads nowhere.
const JOINER: u8 = 1;
const SEED: u8 = 2;
const VIRTUAL_IP: u8 = 3;
const NOWHERE: u8 = 9;

struct TwoHosts {
    /// The joining node and the seed.
    engines: [Engine; 2],
    /// Whether the seed ignores announcements to its virtual IP, as if they were lost.
    loses_announcements: bool,
    /// The events of the joining node about nodes that it cannot join.
    warnings: Vec<Event>,
    /// The lengths of the datagrams to addresses without a host.
    stray_datagrams: BTreeMap<SocketAddr, Vec<usize>>,
}

impl TwoHosts {
    /// Takes the addresses that the joining node and the seed advertise.
    fn new(joiner: SocketAddr, seed: SocketAddr) -> Self {
        let engines = [Identity { address: joiner, ..larry() }, Identity { address: seed, ..gary() }].map(|own| {
            let store = Arc::new(Store::new(StoreConfig::new(own.replica, 1)));
            let mut engine =
                Engine::new(NOW, EngineConfig::new("parking", own.clone(), Timing::lan(), own.replica.0), store);
            engine.set_subnets(vec!["10.0.0.0/24".parse().unwrap()]);
            engine
        });
        Self { engines, loses_announcements: false, warnings: Vec::new(), stray_datagrams: BTreeMap::new() }
    }

    /// Runs both for some seconds. The joining node's lookup names `peer` once a second.
    fn run(mut self, peer: u8, seconds: u64) -> Self {
        for millis in (0..seconds * 1_000).step_by(50) {
            let now = now_plus_millis(millis);
            if millis % 1_000 == 0 {
                self.engines[0].handle(now, Input::Discovered { address: address(peer) });
            }
            self.engines.iter_mut().for_each(|engine| engine.handle(now, Input::Deadline));
            while self.deliver_outputs(now, 0) | self.deliver_outputs(now, 1) {}
        }
        self
    }

    /// Returns whether the engine had any output.
    fn deliver_outputs(&mut self, now: Now, sender: usize) -> bool {
        let outputs = self.engines[sender].cx.take_outputs();
        let (from, has_outputs) = (address([JOINER, SEED][sender]), !outputs.is_empty());
        for output in outputs {
            match output {
                Output::Datagram { to, bytes } if to == address(JOINER) => {
                    self.engines[0].handle(now, Input::Datagram { from, bytes });
                }
                Output::Datagram { to, bytes } if to == address(SEED) || to == address(VIRTUAL_IP) => {
                    let is_swim = wire::datagram_kind(&bytes) == Ok(kind::SWIM);
                    if !(self.loses_announcements && is_swim && to == address(VIRTUAL_IP)) {
                        self.engines[1].handle(now, Input::Datagram { from, bytes });
                    }
                }
                Output::Datagram { to, bytes } => self.stray_datagrams.entry(to).or_default().push(bytes.len()),
                // The hosts have no streams.
                Output::Event(Event::CannotJoin { why: JoinObstacle::StreamsUnanswered { .. }, .. }) => {}
                Output::Event(event @ (Event::CannotJoin { .. } | Event::Unanswered { .. })) if sender == 0 => {
                    self.warnings.push(event);
                }
                _ => {}
            }
        }
        has_outputs
    }

    fn assert_warns(&self, peer: u8, why: JoinObstacle) {
        assert_eq!(self.warnings, [Event::CannotJoin { address: address(peer), why }]);
    }
}

#[test]
fn a_seed_behind_a_virtual_ip_is_listed_at_its_advertised_address() {
    for (loses_announcements, seconds) in [(false, 1), (true, 2)] {
        let hosts = TwoHosts { loses_announcements, ..TwoHosts::new(address(JOINER), address(SEED)) };
        let hosts = hosts.run(VIRTUAL_IP, seconds);
        let [joiner, seed] = &hosts.engines;
        assert_eq!(joiner.members.address_of(PEER), Some(address(SEED)), "lost: {loses_announcements}");
        assert_eq!(seed.members.address_of(OWN), Some(address(JOINER)));
        assert!(joiner.status().live_addresses().contains(&address(VIRTUAL_IP)));
    }
}

#[test]
fn an_advertised_address_that_does_not_answer_is_reported_and_gets_only_pings() {
    for loses_announcements in [false, true] {
        let hosts = TwoHosts { loses_announcements, ..TwoHosts::new(address(JOINER), address(NOWHERE)) };
        let hosts = hosts.run(VIRTUAL_IP, 5);
        hosts.assert_warns(VIRTUAL_IP, JoinObstacle::PeerUnreachable { advertised: address(NOWHERE) });
        assert_eq!(hosts.engines[0].members.address_of(PEER), None);
        let stray = &hosts.stray_datagrams[&address(NOWHERE)];
        assert!(stray.iter().all(|length| *length <= 37), "{stray:?}");
    }
}

#[test]
fn an_address_outside_the_subnets_that_only_a_report_names_gets_nothing() {
    let advertised = SocketAddr::from(([10, 8, 8, 8], 9));
    let hosts = TwoHosts { loses_announcements: true, ..TwoHosts::new(address(JOINER), advertised) };
    let hosts = hosts.run(VIRTUAL_IP, 5);
    hosts.assert_warns(VIRTUAL_IP, JoinObstacle::PeerUnreachable { advertised });
    assert!(hosts.stray_datagrams.is_empty(), "{:?}", hosts.stray_datagrams);
}

#[test]
fn a_wrong_advertised_address_of_this_node_is_reported_once() {
    let hosts = TwoHosts::new(address(NOWHERE), address(SEED)).run(SEED, 45);
    hosts.assert_warns(SEED, JoinObstacle::SelfUnreachable { advertised: address(NOWHERE), seen_as: address(JOINER) });
    assert!(hosts.warnings[0].to_string().ends_with("probably 10.0.0.1"), "{}", hosts.warnings[0]);
}

#[test]
fn two_nodes_that_advertise_one_address_are_reported() {
    let hosts = TwoHosts::new(address(NOWHERE), address(NOWHERE)).run(SEED, 5);
    hosts.assert_warns(SEED, JoinObstacle::SameAddress { advertised: address(NOWHERE) });
}

#[test]
fn an_address_that_does_not_answer_gets_no_questions() {
    let hosts = TwoHosts::new(address(JOINER), address(SEED)).run(NOWHERE, 10);
    assert!(hosts.stray_datagrams[&address(NOWHERE)].iter().all(|length| *length <= 37));
    assert_eq!(hosts.warnings, []);
}
