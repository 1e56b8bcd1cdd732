//! Random transfers between the accounts of the example. At rest, their sum is the same.

use tokio::task::JoinSet;

use super::fault_log::{Harm, HurtKind};
use super::hosts::{Host, MS, World};
use super::setup::Disks;
use crate::transfer_workload::{Account, MAX_BALANCE, account, deposit, payment, sum_at_rest};
use crate::workloads::{LONG, SECOND};

/// The last account refuses about half of its credits.
const BALANCES: [u64; 4] = [10_000, 10_000, 100, MAX_BALANCE];

#[derive(Default)]
pub(super) struct Payments(JoinSet<()>);

impl World {
    pub(super) async fn open_accounts(&mut self) {
        for (number, balance) in BALANCES.into_iter().enumerate() {
            deposit(&self.node(0), number, balance).await;
        }
        self.cluster.advance(100 * MS).await;
        self.is_calm_within(LONG).await;
    }

    /// Sometimes the payee pays at the same time.
    pub(super) fn pay_from(&mut self, host: usize) {
        let Some(node) = self.hosts[host].process.as_ref().map(|process| process.node.clone()) else { return };
        let one = self.rng.below(BALANCES.len());
        let other = self.rng.below(BALANCES.len());
        let count = if self.rng.percent(30) { 2 } else { 1 };
        for (payer, payee) in [(one, other), (other, one)].into_iter().take(count) {
            let amount = self.rng.between(1, 99) as u64;
            self.log(format_args!("n{host} lets {payer} pay {amount} to {payee}"));
            let payer = account(&node, payer);
            self.payments.0.spawn(async move { drop(payer.call(payment(payee, amount)).await) });
        }
    }

    /// A host, or the whole cluster, goes away while transfers are at each of their steps.
    pub(super) async fn stay_away_for_ten_minutes(&mut self, host: usize) {
        let stops_all = self.setup.disks != Disks::None && self.rng.percent(25);
        if stops_all {
            self.recover().await;
        }
        let Some(caller) = self.pick_host(Host::is_ready).filter(|_| self.may_lose(host, false)) else { return };
        for _ in 0..8 {
            self.pay_from(caller);
            self.cluster.advance(4 * MS).await;
        }
        match self.rng.below(4) {
            _ if stops_all => self.cut_all_power().await,
            0 => self.kill(host),
            1 if self.setup.needs_majority && self.side.is_empty() => {
                self.split(vec![host]);
                self.faults.note_hurt(host, HurtKind::Pause);
            }
            _ => drop(self.freeze(host)),
        }
        self.pass(10 * LONG).await;
        self.recover().await;
    }

    pub(super) async fn check_sum(&mut self) {
        std::mem::take(&mut self.payments.0).join_all().await;
        let node = self.node(0);
        let is_right = || sum_at_rest(&node) == Some(BALANCES.iter().sum());
        let risk = self.faults.any_risk(Harm::Conflict);
        self.faults.note_check("transfers keep the sum", risk.is_none());
        // An outbox is tried again after at most five minutes.
        for _ in 0..if risk.is_some() { 10 } else { 400 } {
            self.cluster.advance(SECOND).await;
            if is_right() {
                return;
            }
        }
        let queue = node.jobs::<()>("transfers").unwrap().status();
        self.faults
            .require(risk, || format!("the sum is wrong: {:?}, {queue:?}", node.saved_states::<Account>("account")));
    }
}
