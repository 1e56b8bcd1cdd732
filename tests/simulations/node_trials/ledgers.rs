//! The calls to saved entities, what their callers were told, and what must follow from that.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::Cursor;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;
use unisono::Cluster;
use unisono::error::MessageError;
use unisono::member::ReplicateTo;

use super::fault_log::{Harm, HurtKind, MIN_STEP};
use super::hosts::{Host, MS, World};
use crate::known_anomalies;
use crate::workloads::backups::export;
use crate::workloads::saved::{FIRST_MERGING_KEY, Order, kept_deposits, ledger, read};
use crate::workloads::{LONG, SECOND};

pub(super) const KEYS: [u32; 4] = [1, 2, 3, FIRST_MERGING_KEY];

/// No slow call holds it up.
const PROBED_KEY: u32 = 4;

/// A shard that moves waits for its slow calls.
const MAX_TIME_TO_ANSWER: Duration = Duration::from_secs(25);

const TIME_TO_FOLLOW_STEP: Duration = Duration::from_secs(5);

/// Within this time, a node skips past stamps that are ahead. No event reports that.
const MAX_TIME_TO_SKIP: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct Ledgers {
    pub(super) calls: JoinSet<Call>,
    /// Counts the beginnings and ends of calls.
    clock: Arc<AtomicU64>,
    /// The acknowledged deposits that a restore has removed.
    undone: BTreeSet<u32>,
    restores: Vec<Instant>,
    /// The deposits that were behind a split when a host with a faulty disk returned from a stop of all, and when.
    pub(super) out_of_reach: BTreeMap<u32, Instant>,
    /// The lines for `tests/histories`.
    pub(super) histories: String,
    was_restored: bool,
}

/// A call that has ended.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) key: u32,
    /// `None` for a read.
    deposit: Option<u32>,
    began: Instant,
    ended: Instant,
    /// Its beginning and its end among those of all calls.
    order: (u64, u64),
    answer: Result<Vec<u32>, MessageError>,
}

impl Ledgers {
    /// Whether a kept version has a save of this call that was out of reach and unconfirmed. The call has then failed,
    /// or its caller has repeated it at the next host.
    fn is_unconfirmed_save_kept(&self, call: &Call, held: &[u32], kept: &BTreeSet<u32>) -> bool {
        let Some(id) = call.deposit.filter(|id| kept.contains(id)) else { return false };
        let Some(cut_off_at) = self.out_of_reach.get(&id) else { return false };
        if held.contains(&id) { call.ended > *cut_off_at } else { call.answer.is_err() }
    }
}

impl World {
    pub(super) fn call_ledger(&mut self, host: usize, id: u32) {
        let key = *self.rng.pick(&KEYS);
        let order = match self.rng.below(100) {
            0..20 => Order::Read,
            20..30 => Order::Slow(id, 20 * MS),
            30 => Order::Slow(id, 6 * SECOND),
            _ => Order::Deposit(id),
        };
        // A caller that gives up at once leaves a save that no one repeats.
        let timeout = if self.rng.percent(15) { 2 * MS } else { 15 * SECOND };
        self.call_ledger_with(host, key, order, timeout);
    }

    pub(super) fn call_ledger_with(&mut self, host: usize, key: u32, order: Order, timeout: Duration) {
        if let Some(process) = &self.hosts[host].process {
            self.call_ledger_from(&process.node.clone(), key, order, timeout);
        }
    }

    pub(super) fn call_ledger_from(&mut self, node: &Cluster, key: u32, order: Order, timeout: Duration) {
        self.log(format_args!("{} calls {key}: {order:?}", node.node()));
        let ledger = ledger(node, key);
        let clock = Arc::clone(&self.ledgers.clock);
        self.ledgers.calls.spawn(async move {
            let began = Instant::now();
            let first = clock.fetch_add(1, Ordering::Relaxed);
            let answer = match order {
                // These callers drop their futures, and the shard is not told of their timeout.
                Order::Slow(..) if key.is_multiple_of(2) => {
                    let call = tokio::time::timeout(timeout, ledger.call_within(order, timeout + SECOND));
                    call.await.unwrap_or(Err(MessageError::Timeout { after: timeout }))
                }
                _ => ledger.call_within(order, timeout).await,
            };
            let deposit = if let Order::Deposit(id) | Order::Slow(id, _) = order { Some(id) } else { None };
            let order = (first, clock.fetch_add(1, Ordering::Relaxed));
            Call { key, deposit, began, ended: Instant::now(), order, answer }
        });
    }

    /// Nodes that have converged take calls, also while others are dead.
    pub(super) async fn check_that_calls_are_answered(&mut self) {
        if !self.checks_entities || !self.is_calm_within(10 * SECOND).await {
            return;
        }
        let running = self.hosts_where(Host::runs);
        let is_sick = |host: &Host| host.has_disk_fault || host.process.as_ref().is_some_and(|it| it.pause.is_some());
        let lacks_majority = self.setup.needs_majority && 2 * running.len() <= self.hosts.len();
        let host = running.into_iter().find(|host| self.hosts_entities(*host));
        let Some(host) = host.filter(|_| !lacks_majority && !self.hosts.iter().any(is_sick)) else { return };
        self.faults.note_check("a calm cluster answers", true);
        let id = self.next_id();
        let answer = ledger(&self.node(host), PROBED_KEY).call_within(Order::Deposit(id), MAX_TIME_TO_ANSWER).await;
        let is_late = answer.as_ref().is_err_and(|error| !matches!(error, MessageError::Interrupted { .. }));
        assert!(!is_late, "a calm cluster does not answer: {answer:?}");
    }

    /// Checks all calls since the last check. Returns the deposits of each key. All nodes must have converged.
    pub(super) async fn check_ledgers(&mut self) -> Vec<Vec<u32>> {
        let calls = std::mem::take(&mut self.ledgers.calls).join_all().await;
        let node = self.node(0);
        let mut states = Vec::new();
        for key in KEYS {
            let held = read(&node, key).await;
            node.wait_tables(LONG).await.unwrap();
            let kept = kept_deposits(&node, key);
            self.log(format_args!("{key} has {held:?}, and keeps {kept:?}"));
            let calls: Vec<_> = calls.iter().filter(|call| call.key == key).collect();
            let is_only_kept = |call: &Call| call.deposit.is_some_and(|id| kept.contains(&id) && !held.contains(&id));
            for call in &calls {
                let first = call.answer.iter().flatten().next();
                if first.is_some_and(|first| kept.contains(first) && held.first() != Some(first)) {
                    self.faults.note_fresh_version(call.began, call.ended);
                }
                if call.answer.is_err() && is_only_kept(call) {
                    self.faults.note_unanswered_version(call.began, call.ended);
                }
                if self.ledgers.is_unconfirmed_save_kept(call, &held, &kept) {
                    self.faults.note_late_save(call.began, call.ended);
                }
                self.check_nothing_vanished(call, &held, &kept);
                self.check_answer(call, &held);
                self.check_counts_once(call, &held);
            }
            if held.iter().any(|id| self.ledgers.undone.contains(id)) {
                // Like any write, a restore is lost if the power fails before its commit.
                let mut risks = self.ledgers.restores.iter().filter_map(|at| self.faults.risk(Harm::Loss, *at, *at));
                let known_anomaly = risks.find(|known_anomaly| *known_anomaly == known_anomalies::POWER_CUT);
                self.faults.require(known_anomaly, || format!("a restore is undone: {held:?}"));
            }
            let risk = self.faults.any_risk(Harm::Conflict);
            let conflict = risk.or(self.faults.any_risk(Harm::FalseConflict));
            self.faults.note_check("no conflict is reported", conflict.is_none());
            let failure = || format!("{key} has a conflict: {held:?}, {kept:?}");
            if !kept.is_empty() {
                self.faults.require(conflict, failure);
            }
            for call in &calls {
                if risk.is_none() && is_only_kept(call) {
                    self.faults.require(self.faults.risk(Harm::FalseConflict, call.began, call.ended), failure);
                }
            }
            let is_linearizable = risk.is_none() && !self.ledgers.was_restored && key < FIRST_MERGING_KEY;
            self.faults.note_check("a whole history is linearizable", is_linearizable);
            if is_linearizable {
                self.ledgers.histories += &describe(&format!("{} {key}", self.cluster.seed()), &calls, &held);
            }
            states.push(held);
        }
        states
    }

    fn describe_call(&self, call: &Call) -> String {
        let Call { key, deposit, answer, .. } = call;
        let (began, ended) = (self.time_of(call.began), self.time_of(call.ended));
        format!("the call {deposit:?} to {key} from {began:.3} to {ended:.3}, with {answer:?},")
    }

    /// Where a conflict is allowed, it must not be silent.
    pub(super) fn check_nothing_vanished(&self, call: &Call, held: &[u32], kept: &BTreeSet<u32>) {
        let Some(id) = call.deposit else { return };
        let is_there = held.contains(&id) || kept.contains(&id);
        let Err(error) = &call.answer else {
            let risk = self.faults.risk(Harm::Loss, call.began, call.ended);
            self.faults.note_check("an answered change is in some version", risk.is_none());
            if !is_there {
                self.faults.require(risk, || format!("{} is lost: {held:?}, {kept:?}", self.describe_call(call)));
            }
            return;
        };
        if matches!(error, MessageError::Full { .. }) {
            self.faults.note_check("a call that was shed has no effect", true);
        }
        assert!(!(is_there && error.is_safe_to_retry()), "{} was carried out", self.describe_call(call));
    }

    /// `resolve` makes one state of versions that may both have a repeated call.
    fn check_counts_once(&self, call: &Call, held: &[u32]) {
        if held.iter().filter(|id| Some(**id) == call.deposit).count() > 1 {
            let known_anomaly = self.faults.risk(Harm::FalseConflict, call.began, call.ended);
            let known_anomaly = known_anomaly.filter(|_| call.key >= FIRST_MERGING_KEY);
            self.faults.require(known_anomaly, || format!("{} counts twice: {held:?}", self.describe_call(call)));
        }
    }

    /// Each answer shows a beginning of the final state. A state that resolves conflicts has them in another order.
    fn check_answer(&self, call: &Call, held: &[u32]) {
        let failure = || format!("{} is lost: {held:?}", self.describe_call(call));
        match &call.answer {
            Ok(answer) => {
                assert!(call.deposit.is_none() || answer.last() == call.deposit.as_ref(), "{}", failure());
                let risk = self.faults.risk(Harm::Conflict, call.began, call.ended);
                self.faults.note_check("an answer shows a beginning of the final state", risk.is_none());
                let is_there = if call.key < FIRST_MERGING_KEY {
                    held.starts_with(answer)
                } else {
                    answer.iter().all(|id| held.contains(id))
                };
                if !is_there {
                    self.faults.require(risk, failure);
                }
            }
            Err(MessageError::Interrupted { .. }) => {
                let is_during_call = |step: &Instant| call.began <= *step + SECOND && *step <= call.ended + SECOND;
                let has_stepped =
                    self.faults.time_steps.iter().any(|it| is_during_call(it) || self.has_missed(*it, call));
                let is_skipped_during_call = |(at, lead): &(Instant, Duration)| {
                    *lead >= MIN_STEP && *at <= call.ended && call.began <= *at + MAX_TIME_TO_SKIP
                };
                let has_skipped = self.faults.clock_leads.iter().any(is_skipped_during_call);
                let known_anomaly = (has_stepped || has_skipped).then_some(known_anomalies::TIME_STEPS_DURING_CALL);
                self.faults.require(known_anomaly, || format!("{} is interrupted", self.describe_call(call)));
            }
            Err(_) => {}
        }
    }

    /// Whether a node was paused at this step, and may not have followed it yet when the call began.
    fn has_missed(&self, step: Instant, call: &Call) -> bool {
        self.faults.hurts.iter().any(|hurt| {
            let is_behind = hurt.ended.is_none_or(|woke| step <= woke && call.began <= woke + TIME_TO_FOLLOW_STEP);
            hurt.kind == HurtKind::Pause && hurt.began <= step && step <= call.ended && is_behind
        })
    }

    /// Takes a backup, lets calls go on, and restores the ledgers. The next faults meet the restored versions.
    pub(super) async fn restore_ledgers(&mut self) {
        self.recover().await;
        self.ledgers.was_restored = true;
        let mut saved = self.check_ledgers().await;
        // A call that has timed out may still arrive.
        let backup = loop {
            let backup = export(&self.node(0)).await;
            let before = std::mem::replace(&mut saved, self.check_ledgers().await);
            if saved == before {
                break backup;
            }
        };
        self.wait().await;
        self.recover().await;
        let later = self.check_ledgers().await.concat();
        self.ledgers.undone.extend(later.into_iter().filter(|id| !saved.concat().contains(id)));
        let host = self.rng.below(self.hosts.len());
        self.log(format_args!("n{host} restores the ledgers"));
        let node = self.node(host);
        if saved.concat().is_empty() {
            return self.ledgers.undone.clear();
        }
        node.restore(Cursor::new(backup), &["entity:ledger"]).await.unwrap();
        node.wait_replicated(ReplicateTo::All, LONG).await.unwrap();
        self.ledgers.restores.push(Instant::now());
        self.faults.note_check("a restore of entities holds", true);
        for (key, deposits) in KEYS.into_iter().zip(saved) {
            let now = Instant::now();
            let call = Call { key, deposit: None, began: now, ended: now, order: (0, 0), answer: Ok(deposits) };
            self.ledgers.calls.spawn(async { call });
        }
    }
}

/// The name of the history, then for each deposit its id, its times, and the number of deposits and the last one before
/// it. A call that failed may take effect at any later time, or never.
fn describe(name: &str, calls: &[&Call], held: &[u32]) -> String {
    let mut text = format!("# {name}\n");
    for call in calls {
        let Some(id) = call.deposit else { continue };
        let (seen, ended) = match &call.answer {
            Ok(answer) => (answer.as_slice(), call.order.1),
            Err(_) => (held, u64::from(u32::MAX)),
        };
        let Some(count) = seen.iter().position(|other| *other == id) else { continue };
        let previous = seen[..count].last().copied().unwrap_or(0);
        writeln!(text, "{id} {} {ended} {count} {previous}", call.order.0).unwrap();
    }
    text
}
