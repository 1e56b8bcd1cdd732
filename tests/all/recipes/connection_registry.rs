#[allow(unreachable_pub, reason = "it is written for a library")]
#[path = "../../../examples/recipes/connection_registry.rs"]
mod recipe;

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use recipe::{Gateway, send};
use tokio::task::JoinHandle;
use unisono::Cluster;
use unisono::testkit::TestCluster;

use super::{Hosts, run_on_all_hosts};
use crate::workloads::SECOND;

/// The gateway of each process, in the order of their starts.
#[derive(Clone, Default)]
struct Gateways(Rc<RefCell<Vec<Gateway>>>);

impl Gateways {
    async fn start(&self, cluster: &TestCluster, hosts: Hosts) -> [Cluster; 3] {
        let all = self.clone();
        let set_up = move |builder| {
            let gateway = Gateway::default();
            all.0.borrow_mut().push(gateway.clone());
            gateway.set_up(builder)
        };
        hosts.start_with(cluster, set_up).await
    }

    /// Connects a device to the process with this number. It answers each command with the node's name, after `delay`.
    fn connect(&self, (process, node): (usize, &Cluster), device: &str, delay: Duration) -> JoinHandle<()> {
        let (gateway, node, device) = (self.0.borrow()[process].clone(), node.clone(), device.to_owned());
        tokio::spawn(async move {
            let name = node.node().to_string();
            let served = gateway.serve(&node, &device, |mut commands| async move {
                while let Some((text, reply)) = commands.recv().await {
                    tokio::time::sleep(delay).await;
                    let _ = reply.send(format!("{text} at {name}"));
                }
            });
            served.await.unwrap();
        })
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_new_connection_closes_the_old_one_and_gets_the_commands() {
    run_on_all_hosts(async |cluster, hosts| {
        let gateways = Gateways::default();
        let [a, b, c] = &gateways.start(&cluster, hosts).await;
        assert_eq!(send(b, "lamp", "on").await.unwrap_err().to_string(), "the device is not connected");
        let mut old = gateways.connect((0, a), "lamp", Duration::ZERO);
        cluster.advance(SECOND).await;
        assert_eq!(send(b, "lamp", "on").await.unwrap(), "on at a");
        for (process, node) in [(2, c), (2, c), (0, a)] {
            let new = gateways.connect((process, node), "lamp", Duration::ZERO);
            cluster.advance(SECOND).await;
            assert!(old.is_finished() && !new.is_finished());
            for sender in [a, b, c] {
                assert_eq!(send(sender, "lamp", "off").await.unwrap(), format!("off at {}", node.node()));
            }
            old = new;
        }
    });
}

#[cfg(feature = "slow-tests")]
mod fleets {
    use std::collections::BTreeSet;

    use futures_util::FutureExt as _;
    use unisono::table::Watch;

    use super::recipe::Shadow;
    use super::*;
    use crate::workloads::MINUTE;

    fn devices() -> impl Iterator<Item = String> {
        (0..300).map(|number| format!("device {number}"))
    }

    fn offline(node: &Cluster) -> BTreeSet<String> {
        let shadows = node.watch_saved_states::<Shadow>("shadow").unwrap().0;
        shadows.filter(|(_, shadow)| !shadow.is_online).map(|(device, _)| device).collect()
    }

    fn alerts(watch: &mut Watch<String, Shadow>) -> Vec<String> {
        let changes = std::iter::from_fn(|| watch.next().now_or_never().flatten()).map(Result::unwrap);
        changes.filter(|change| !change.new.as_ref().unwrap().is_online).map(|change| change.key).collect()
    }

    #[test]
    fn slow_devices_delay_no_other_device() {
        TestCluster::run(1, |cluster| async move {
            let gateways = Gateways::default();
            let [a, b, _] = &gateways.start(&cluster, Hosts::Default).await;
            devices().for_each(|device| drop(gateways.connect((0, a), &device, 20 * SECOND)));
            gateways.connect((0, a), "lamp", Duration::ZERO);
            cluster.advance(SECOND).await;
            let slow = futures_util::future::join_all(devices().map(async |device| send(b, &device, "on").await));
            let quick = async {
                cluster.advance(SECOND).await;
                tokio::time::timeout(SECOND, send(b, "lamp", "on")).await.unwrap().unwrap()
            };
            let (slow, quick) = tokio::join!(slow, quick);
            assert!(slow.iter().all(Result::is_ok) && quick == "on at a");
        });
    }

    #[test]
    fn after_a_full_restart_only_devices_that_stay_away_are_offline() {
        TestCluster::run(1, |cluster| async move {
            let gateways = Gateways::default();
            let [a, _, _] = &gateways.start(&cluster, Hosts::Mixed).await;
            let sockets: Vec<_> = devices().map(|device| gateways.connect((0, a), &device, SECOND)).collect();
            cluster.advance(5 * SECOND).await;
            // They have been missing for most of their time when the power fails.
            sockets.iter().for_each(JoinHandle::abort);
            cluster.advance(50 * SECOND).await;
            ["a", "b", "c"].iter().for_each(|name| cluster.unplug(name));
            cluster.advance(10 * MINUTE).await;
            let a = &cluster.restart("a").await.unwrap();
            for name in ["b", "c"] {
                cluster.restart(name).await.unwrap();
            }
            a.wait_ready(MINUTE).await.unwrap();
            let (shadows, mut watch) = a.watch_saved_states::<Shadow>("shadow").unwrap();
            assert_eq!(shadows.filter(|(_, shadow)| shadow.is_online).count(), 300);
            cluster.advance(55 * SECOND).await;
            devices().skip(1).for_each(|device| drop(gateways.connect((3, a), &device, SECOND)));
            cluster.advance(MINUTE).await;
            assert_eq!(alerts(&mut watch), ["device 0"]);
        });
    }

    #[test]
    fn devices_beyond_a_partition_are_offline_until_it_heals() {
        run_on_all_hosts(async |cluster, hosts| {
            let gateways = Gateways::default();
            let [a, b, c] = &gateways.start(&cluster, hosts).await;
            gateways.connect((0, a), "lamp", Duration::ZERO);
            let old = gateways.connect((0, a), "door", Duration::ZERO);
            gateways.connect((2, c), "fan", Duration::ZERO);
            cluster.advance(SECOND).await;
            let partition = cluster.partition(&[&["a"], &["b", "c"]]);
            cluster.advance(20 * SECOND).await;
            gateways.connect((1, b), "door", Duration::ZERO);
            cluster.advance(2 * MINUTE).await;
            assert_eq!([a, b].map(offline), [["fan".to_owned()].into(), ["lamp".to_owned()].into()]);
            partition.heal();
            cluster.advance(MINUTE).await;
            assert!(old.is_finished() && [a, b, c].map(offline).iter().all(BTreeSet::is_empty));
            assert_eq!(send(a, "door", "open").await.unwrap(), "open at b");

            cluster.crash("c");
            cluster.advance(2 * MINUTE).await;
            assert_eq!(offline(a), ["fan".to_owned()].into());
        });
    }
}
