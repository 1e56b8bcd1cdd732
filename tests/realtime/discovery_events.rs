//! A strategy learns what became of the addresses that it has found.

use std::net::{SocketAddr, UdpSocket};

use tokio::sync::mpsc;
use unisono::discovery::{Lookup, LookupResult, MemberEvent, Strategy, StrategyContext, StrategyRun};
use unisono::{Builder, Cluster};

use crate::support::views::TIMEOUT;

/// Finds its addresses, and passes on what it learns.
struct Inventory(Vec<SocketAddr>, mpsc::UnboundedSender<MemberEvent>);

impl Lookup for Inventory {
    fn kind(&self) -> &str {
        "inventory"
    }

    fn look_up<'a>(&'a self, _: &'a StrategyContext) -> LookupResult<'a> {
        Box::pin(async { Ok(self.0.clone()) })
    }

    fn on_member_event(&self, event: MemberEvent) {
        let _ = self.1.send(event);
    }
}

/// The same as a strategy of its own, which reports each address once.
struct Registry(Inventory);

impl Strategy for Registry {
    fn name(&self) -> &str {
        "registry"
    }

    fn run(&mut self, context: StrategyContext) -> StrategyRun<'_> {
        Box::pin(async move {
            let mut events = context.member_events();
            for address in &self.0.0 {
                context.found(*address).await;
            }
            loop {
                self.0.on_member_event(events.next().await);
            }
        })
    }
}

fn node(name: &str) -> Builder {
    Cluster::builder().name("member-events").node(name).bind("127.0.0.1").port(0).broadcast(false)
}

#[tokio::test]
async fn each_strategy_learns_of_its_own_addresses_and_the_metrics_count_them() {
    let gary = node("gary").start().await.unwrap();
    let member = gary.address();
    let silent_socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let silent = silent_socket.local_addr().unwrap();
    let (to_lookup, mut of_lookup) = mpsc::unbounded_channel();
    let (to_registry, mut of_registry) = mpsc::unbounded_channel();
    let lookup = Inventory(vec![member, silent], to_lookup).named("eu");
    let larry = node("larry").discovery(lookup).discovery(Registry(Inventory(vec![member], to_registry)));
    let larry = larry.start().await.unwrap();
    let next =
        async |events: &mut mpsc::UnboundedReceiver<_>| tokio::time::timeout(TIMEOUT, events.recv()).await.unwrap();

    let mut first = [next(&mut of_lookup).await.unwrap(), next(&mut of_lookup).await.unwrap()];
    first.sort_by_key(|event| !matches!(event, MemberEvent::Joined(_)));
    assert_eq!(first, [MemberEvent::Joined(member), MemberEvent::FailedToJoin(silent)]);
    assert_eq!(next(&mut of_registry).await, Some(MemberEvent::Joined(member)));
    gary.leave().await.unwrap();
    assert_eq!(next(&mut of_lookup).await, Some(MemberEvent::Gone(member)));
    assert_eq!(next(&mut of_registry).await, Some(MemberEvent::Gone(member)));

    let registry = larry.discovery().into_iter().find(|strategy| strategy.name == "registry").unwrap();
    assert_eq!([registry.joined, registry.failed_to_join, registry.gone], [1, 0, 1]);
    #[cfg(feature = "inspector")]
    for event in ["joined", "failed_to_join", "gone"] {
        assert_eq!(larry.metrics().await.unwrap().get("unisono_discovery_members_total", &["eu", event]), Some(1.0));
    }
}
