//! Rolling updates and rollbacks, with messages under way.

use std::collections::BTreeMap;

use unisono::testkit::NetworkRule;

use super::app::{INTERRUPTED, SharedLog};
use super::*;

const NAMES: [&str; 3] = ["larry", "gary", "harry"];

#[derive(Default)]
struct Deployment {
    apps: BTreeMap<&'static str, App>,
    log: SharedLog,
    /// The last number that was sent.
    sent: std::cell::Cell<u32>,
}

impl Deployment {
    async fn start<V: Version>(cluster: &TestCluster) -> Self {
        let mut deployment = Self::default();
        for name in NAMES {
            deployment.apps.insert(name, App::start::<V>(cluster, name, &deployment.log).await);
        }
        cluster.settle().await.unwrap();
        deployment
    }

    /// Replaces each node, while the others send.
    async fn update<V: Version>(&mut self, cluster: &TestCluster) {
        for name in NAMES {
            let former = self.apps.remove(name).unwrap();
            let replace = async {
                former.cluster.leave().await.unwrap();
                App::start::<V>(cluster, name, &self.log).await
            };
            let (app, ()) = tokio::join!(replace, self.send_rounds(5));
            self.apps.insert(name, app);
            cluster.settle().await.unwrap();
            self.check_all_directions(cluster).await;
        }
    }

    async fn send_rounds(&self, rounds: u32) {
        let nodes: Vec<_> = self.apps.values().map(|app| app.cluster.node().clone()).collect();
        for _ in 0..rounds {
            for app in self.apps.values() {
                self.sent.set(self.sent.get() + 1);
                let faults = (app.send)(self.sent.get(), nodes.clone()).await;
                self.log.lock().unwrap().faults.extend(faults);
            }
        }
    }

    async fn check_all_directions(&self, cluster: &TestCluster) {
        let before = self.sent.get();
        self.send_rounds(1).await;
        cluster.advance(3 * SECOND).await;
        let mut log = self.log.lock().unwrap();
        if log.published.iter().filter(|number| **number > before).count() != NAMES.len() * NAMES.len() {
            log.faults.push("topic: messages are missing".to_owned());
        }
        if self.apps.values().any(|app| (app.count_online)() != NAMES.len()) {
            log.faults.push("presence: entries are missing".to_owned());
        }
    }

    async fn assert_all_was_decoded(&self) {
        for app in self.apps.values() {
            assert_eq!(undecodable(&app.cluster).await, []);
        }
        assert_eq!(self.log.lock().unwrap().faults, [""; 0]);
    }

    async fn assert_nothing_failed(&self) {
        self.assert_all_was_decoded().await;
        let mut log = self.log.lock().unwrap();
        log.casts.sort_unstable();
        assert_eq!(log.casts, Vec::from_iter(1..=self.sent.get()));
        assert!(!log.handed_over.is_empty() && log.handed_over.iter().all(|state| *state == 7));
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn a_cluster_gets_names_and_then_a_field_and_rolls_back_without_a_failed_message() {
    for seed in sample(0..12) {
        TestCluster::run(seed, |cluster| async move {
            let is_lossy = seed % 2 == 1;
            let _loss = cluster.network().add(NetworkRule::loss(if is_lossy { 0.03 } else { 0.0 }));
            let mut deployment = Deployment::start::<Unnamed>(&cluster).await;
            deployment.update::<Named>(&cluster).await;
            deployment.update::<NamedWithField>(&cluster).await;
            deployment.update::<Named>(&cluster).await;
            deployment.update::<Unnamed>(&cluster).await;
            if is_lossy {
                deployment.log.lock().unwrap().faults.retain(|fault| fault != INTERRUPTED);
                deployment.assert_all_was_decoded().await;
            } else {
                deployment.assert_nothing_failed().await;
            }
        });
    }
}

#[cfg(feature = "slow-tests")]
#[test]
fn without_names_a_new_field_breaks_every_way() {
    TestCluster::run(1, |cluster| async move {
        let mut deployment = Deployment::start::<Unnamed>(&cluster).await;
        deployment.update::<UnnamedWithField>(&cluster).await;
        let log = deployment.log.lock().unwrap();
        for way in ["role", "entity", "handler", "topic", "presence", "state"] {
            assert!(log.faults.iter().any(|fault| fault.starts_with(way)), "{way}");
        }
        assert!(log.casts.len() < deployment.sent.get() as usize);
    });
}
