//! A node that begins alone beside a cluster.

use unisono::config::FoundingConfig;

use super::hosts::World;
use super::ledgers::KEYS;
use super::setup::Program;
use crate::workloads::saved::{FIRST_MERGING_KEY, Order, kept_deposits, ledger, read};
use crate::workloads::{LONG, SECOND};

const LONE_NODE: &str = "stranger";
const DEPOSIT_OF_LONE_NODE: u32 = u32::MAX;

impl World {
    /// A node with no history answers alone: behind a firewall, or as the first after a stop of all. Then it joins
    /// under calls.
    pub(super) async fn meet_lone_node_sometimes(&mut self) {
        let is_due = !self.tables.history.has_had_wrong_time() && self.rng.percent(20);
        self.faults.note_check("a long history outranks that of a lone node", is_due);
        if !is_due {
            return;
        }
        let mut histories = Vec::new();
        for key in KEYS.into_iter().filter(|key| *key < FIRST_MERGING_KEY) {
            histories.push((key, read(&self.node(0), key).await));
        }
        histories.retain(|(_, deposits)| !deposits.is_empty());
        self.recover().await;
        if self.setup.waits_for_disk() && self.rng.percent(50) {
            self.cluster.advance(SECOND).await;
            self.cut_all_power().await;
        }
        self.log(format_args!("a lone node starts"));
        let builder =
            self.setup.configure(self.cluster.builder(LONE_NODE), 0, Program::Whole, FoundingConfig::default());
        let lone_node = builder.start().await.unwrap();
        self.follow_events(&lone_node);
        let firewall = self.cluster.partition(&[&[LONE_NODE]]);
        for (key, _) in &histories {
            ledger(&lone_node, *key).call_within(Order::Deposit(DEPOSIT_OF_LONE_NODE), LONG).await.unwrap();
        }
        firewall.heal();
        for host in self.shuffled_hosts() {
            self.start(host).await;
            self.wait().await;
        }
        self.recover().await;
        let calls = std::mem::take(&mut self.ledgers.calls).join_all().await;
        for (key, before) in histories {
            let held = read(&lone_node, key).await;
            lone_node.wait_tables(LONG).await.unwrap();
            let kept = kept_deposits(&lone_node, key);
            assert!(held.starts_with(&before), "the long history of {key} is lost: {before:?}, {held:?}");
            assert!(kept.contains(&DEPOSIT_OF_LONE_NODE), "the deposit of the lone node at {key} is lost");
            for call in calls.iter().filter(|call| call.key == key) {
                self.check_nothing_vanished(call, &held, &kept);
            }
        }
        lone_node.leave().await.unwrap();
    }
}
