//! The status of each strategy, for the application and for the log.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::fmt;
use std::net::SocketAddr;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep_until};

#[cfg(doc)]
use super::MemberEvent;
use super::member_events::{FollowedAddresses, MemberEvents};
use crate::util::sync::IgnorePoison as _;

/// The status and latest result of one discovery strategy, as returned by
/// [`Cluster::discovery`](crate::Cluster::discovery).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct StrategyStatus {
    /// The name of the strategy.
    pub name: String,
    /// The addresses that the strategy found most recently, at most [`StrategyStatus::MOST`]. A failed lookup does not
    /// clear them.
    pub found: Vec<SocketAddr>,
    /// The time since `found` was last updated; `None` if the strategy has no result yet.
    pub found_ago: Option<Duration>,
    /// The error message of the latest lookup; `None` if that lookup did not fail.
    pub error: Option<String>,
    /// The number of consecutive failed lookups.
    pub failures: u32,
    /// The time until the next lookup. `None` during a lookup, and for a strategy without a schedule.
    pub next_in: Option<Duration>,
    /// The number of successful lookups since the strategy started.
    pub succeeded: u64,
    /// The number of failed lookups since the strategy started.
    pub failed: u64,
    /// How many times a node at a discovered address has [joined](MemberEvent::Joined) since the strategy started.
    pub joined: u64,
    /// How many times a discovered address has [failed to join](MemberEvent::FailedToJoin) since the strategy started.
    pub failed_to_join: u64,
    /// How many times a member at a discovered address has [left or gone Down](MemberEvent::Gone) since the strategy
    /// started.
    pub gone: u64,
}

impl StrategyStatus {
    /// The maximum number of addresses in [`found`](Self::found).
    #[doc(alias = "MAX_ADDRESSES")]
    pub const MOST: usize = 256;
}

/// A finished lookup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct FinishedDiscoveryLookup {
    /// The name of the strategy.
    pub(crate) strategy: String,
    /// How long it took.
    pub(crate) took: Duration,
    /// How many addresses it found, or why it failed.
    pub(crate) outcome: Result<usize, String>,
}

/// How far a lookup has answered. A lookup that has answered once stays answered when it fails later.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) enum LookupAnswerState {
    /// The lookup has no answer for a name, for this reason.
    Failing(String),
    /// The first attempt is under way, or not all addresses were reported yet.
    Pending,
    /// The lookup returned no address, or one of its names does not exist.
    Empty,
    /// The lookup has addresses for all its names, or the strategy is not a lookup.
    #[default]
    Complete,
}

/// Called after each lookup.
pub(crate) type LookupFinishedCallback = Box<dyn Fn(FinishedDiscoveryLookup) + Send + Sync>;

/// The status of all strategies of a node. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct DiscoveryStatus(Arc<DiscoveryStatusInner>);

#[derive(Default)]
struct DiscoveryStatusInner {
    strategies: Mutex<DiscoveryStrategyStates>,
    on_lookup: Option<LookupFinishedCallback>,
    doctor: DoctorBeaconRequests,
    /// Signals that [`DiscoveryStatus::least_complete_lookup`] may have changed.
    answered: Notify,
    /// The addresses of the members that are not Down, this node included.
    members: watch::Sender<BTreeSet<SocketAddr>>,
}

#[derive(Default)]
struct DiscoveryStrategyStates {
    last_id: u64,
    by_id: BTreeMap<u64, DiscoveryStrategyState>,
}

/// What the doctor asks of the strategies that send beacons.
#[derive(Default)]
pub(crate) struct DoctorBeaconRequests {
    /// Makes each such strategy send one doctor beacon.
    pub(crate) send_requested: Notify,
    /// Whether the strategies send only doctor beacons, because this process is not a node.
    pub(crate) is_doctor_only: AtomicBool,
}

/// The recorded state of one strategy.
#[derive(Default)]
struct DiscoveryStrategyState {
    name: String,
    is_permanent: bool,
    found: Vec<SocketAddr>,
    found_at: Option<Instant>,
    error: Option<String>,
    failures: u32,
    next_lookup_at: Option<Instant>,
    succeeded: u64,
    failed: u64,
    followed: FollowedAddresses,
    /// Signals a new address in `followed`.
    has_news: Arc<Notify>,
    answer: LookupAnswerState,
    /// The worst result for a single name in the lookup that is under way.
    worst_name_answer: LookupAnswerState,
}

impl DiscoveryStatus {
    pub(crate) fn new(tell: LookupFinishedCallback) -> Self {
        Self(Arc::new(DiscoveryStatusInner { on_lookup: Some(tell), ..DiscoveryStatusInner::default() }))
    }

    pub(crate) fn doctor_beacons(&self) -> &DoctorBeaconRequests {
        &self.0.doctor
    }

    /// Registers a strategy, and returns its id. `lasts`: the strategy runs as long as the node.
    pub(super) fn register_strategy(&self, name: &str, lasts: bool) -> u64 {
        let mut pages = self.lock_strategies();
        pages.last_id += 1;
        let number = pages.last_id;
        pages.by_id.insert(
            number,
            DiscoveryStrategyState { name: name.to_owned(), is_permanent: lasts, ..DiscoveryStrategyState::default() },
        );
        number
    }

    /// Records how far a lookup has answered.
    pub(super) fn set_lookup_state(&self, page: u64, answer: LookupAnswerState) {
        if let Some(page) = self.lock_strategies().by_id.get_mut(&page) {
            page.answer = answer;
        }
    }

    /// Records the result for one of several names of a lookup.
    pub(super) fn record_host_name_result(&self, page: u64, answer: LookupAnswerState) {
        if let Some(page) = self.lock_strategies().by_id.get_mut(&page) {
            page.worst_name_answer = answer.min(std::mem::take(&mut page.worst_name_answer));
        }
    }

    /// The worst result for a single name since the last call.
    pub(super) fn take_worst_host_name_result(&self, page: u64) -> LookupAnswerState {
        self.lock_strategies()
            .by_id
            .get_mut(&page)
            .map(|page| std::mem::take(&mut page.worst_name_answer))
            .unwrap_or_default()
    }

    /// The strategy that is furthest from an answer, if there is any strategy.
    pub(crate) fn least_complete_lookup(&self) -> Option<(String, LookupAnswerState)> {
        let pages = self.lock_strategies();
        let least = pages.by_id.values().min_by_key(|page| &page.answer)?;
        Some((least.name.clone(), least.answer.clone()))
    }

    /// Signals that [`Self::least_complete_lookup`] may have changed.
    pub(crate) fn lookup_progress_notifier(&self) -> &Notify {
        &self.0.answered
    }

    /// Sets the addresses of the members that are not Down, this node included.
    pub(crate) fn set_member_addresses(&self, members: BTreeSet<SocketAddr>) {
        self.0.members.send_if_modified(|before| std::mem::replace(before, members) != *before);
    }

    pub(super) fn watch_member_addresses(&self) -> watch::Receiver<BTreeSet<SocketAddr>> {
        self.0.members.subscribe()
    }

    pub(super) fn member_events(&self, page: u64) -> MemberEvents {
        MemberEvents(self.lock_strategies().by_id.get_mut(&page).map(|page| page.followed.subscribe()))
    }

    /// Reports what becomes of the addresses of a strategy, until the strategy is replaced.
    pub(super) async fn follow_addresses(&self, page: u64) -> Option<Infallible> {
        let mut members = self.watch_member_addresses();
        // A node is one of its members. Without a node there are none.
        members.wait_for(|members| !members.is_empty()).await.ok()?;
        let has_news = Arc::clone(&self.lock_strategies().by_id.get(&page)?.has_news);
        loop {
            let deadline = self
                .lock_strategies()
                .by_id
                .get_mut(&page)?
                .followed
                .update(&members.borrow_and_update(), Instant::now());
            tokio::select! {
                biased;
                changed = members.changed() => changed.ok()?,
                () = has_news.notified() => {}
                () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {}
            }
        }
    }

    pub(super) fn strategy_name(&self, page: u64) -> String {
        self.lock_strategies().by_id.get(&page).map_or_else(String::new, |page| page.name.clone())
    }

    /// Forgets all strategies except those that run as long as the node, because the others are replaced.
    pub(crate) fn remove_replaceable_strategies(&self) {
        self.lock_strategies().by_id.retain(|_, page| page.is_permanent);
    }

    /// A strategy of any kind reported an address.
    pub(super) fn record_found_address(&self, page: u64, address: SocketAddr) {
        if let Some(page) = self.lock_strategies().by_id.get_mut(&page) {
            page.found_at = Some(Instant::now());
            if page.followed.add(address, Instant::now()) {
                page.has_news.notify_one();
            }
            if !page.found.contains(&address) {
                if page.found.len() >= StrategyStatus::MOST {
                    page.found.remove(0);
                }
                page.found.push(address);
            }
        }
    }

    /// Records the result of a lookup. Returns how many lookups failed in a row before it.
    pub(super) fn record_lookup(&self, page: u64, took: Duration, outcome: Result<&[SocketAddr], String>) -> u32 {
        let mut pages = self.lock_strategies();
        let Some(page) = pages.by_id.get_mut(&page) else { return 0 };
        let before = page.failures;
        match &outcome {
            Ok(found) => {
                page.found = found.iter().copied().take(StrategyStatus::MOST).collect();
                page.found_at = Some(Instant::now());
                (page.failures, page.error) = (0, None);
            }
            Err(why) => (page.failures, page.error) = (before.saturating_add(1), Some(why.clone())),
        }
        *(if outcome.is_ok() { &mut page.succeeded } else { &mut page.failed }) += 1;
        page.next_lookup_at = None;
        let looked = FinishedDiscoveryLookup { strategy: page.name.clone(), took, outcome: outcome.map(<[_]>::len) };
        drop(pages);
        if let Some(tell) = &self.0.on_lookup {
            tell(looked);
        }
        before
    }

    /// The addresses of a strategy whose last attempt failed. `None` if it did not fail.
    pub(super) fn addresses_if_failing(&self, page: u64) -> Option<Vec<SocketAddr>> {
        self.lock_strategies().by_id.get(&page).filter(|page| page.failures > 0).map(|page| page.found.clone())
    }

    pub(super) fn set_next_lookup_time(&self, page: u64, next: Instant) {
        if let Some(page) = self.lock_strategies().by_id.get_mut(&page) {
            page.next_lookup_at = Some(next);
        }
    }

    /// The status of each strategy, in the order in which they were given.
    pub(crate) fn statuses(&self) -> Vec<StrategyStatus> {
        let now = Instant::now();
        let status = |page: &DiscoveryStrategyState| StrategyStatus {
            name: page.name.clone(),
            found: page.found.clone(),
            found_ago: page.found_at.map(|at| now.saturating_duration_since(at)),
            error: page.error.clone(),
            failures: page.failures,
            succeeded: page.succeeded,
            failed: page.failed,
            joined: page.followed.joined,
            failed_to_join: page.followed.failed_to_join,
            gone: page.followed.gone,
            next_in: page.next_lookup_at.and_then(|next| next.checked_duration_since(now)),
        };
        self.lock_strategies().by_id.values().map(status).collect()
    }

    fn lock_strategies(&self) -> MutexGuard<'_, DiscoveryStrategyStates> {
        // Nothing that holds this lock can panic half way through a change.
        self.0.strategies.lock().ignore_poison()
    }
}

impl fmt::Debug for DiscoveryStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Notes").field(&self.statuses()).finish()
    }
}
