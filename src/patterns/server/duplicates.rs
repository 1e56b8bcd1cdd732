//! [`Duplicates`]: keeps a singleton from going on with a memory that lacks what another instance has written.
//!
//! ```text
//!   a rival appears, changes or ends; own token is raised
//!        │ takes no message
//!        ▼
//!   takeover: fetches, under the highest token ── no rows of a rival ──▶ goes on
//!        │ rows of a rival, then or later                  ▲
//!        ▼ refuses writes                                  │
//!   the rivals stop writing ─▶ takeover ─▶ is rebuilt ─────┘
//! ```
//!
//! A *rival* is an instance on another node, other than the partner of a `MakeBeforeBreak` move. An isolated node
//! duplicates every singleton, so a rival alone restarts nothing. But an instance takes no message under a lower token:
//! no witness would confirm its writes, and they could still replace rows that the rival has acknowledged.
//!
//! The same holds for a rival that this node has not heard of yet. So when a member stops responding, the server takes
//! no message until another member has confirmed its token, or it is alone.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use tokio::time::Instant;

use super::replies::ServerReplies;
use crate::cluster::RoleContext;
use crate::cluster::handle::{QueryTiming, WitnessRequest};
use crate::cluster::messaging::CancelGuard;
use crate::driver::{WatchReceiver, WatchSender};
use crate::engine::{Event, Liveness, Quorum, RoleHost, Status, Verdict, WitnessGoal};
use crate::id::ReplicaId;
use crate::roles::{ClaimState, FencingToken};
use crate::sabotage::{Rule, is_broken};
use crate::store::{ChangeSink, Origin, RowChange};
use crate::time::Stamp;
use crate::util::sync::IgnorePoison as _;

/// A row may arrive this long before the claim that explains it.
const ROWS_BEFORE_CLAIM: Duration = Duration::from_secs(1);

/// What one instance of a singleton knows of the others.
pub(super) struct Duplicates {
    role: RoleContext,
    replies: Arc<ServerReplies>,
    /// Whether the server must call [`Self::check`] before its next message.
    is_check_due: WatchSender<bool>,
    state: Mutex<DuplicatesState>,
}

#[derive(Default)]
struct DuplicatesState {
    rivals: BTreeMap<ReplicaId, Rival>,
    /// The rivals whose rows make the memory stale, each with the start of its instance.
    suspects: BTreeMap<ReplicaId, Stamp>,
    /// The last row of each other node since the server was built.
    remote_rows: BTreeMap<ReplicaId, RemoteRow>,
    /// The predecessor or the successor of a planned move.
    partner: Option<ReplicaId>,
    /// The members that do not respond, and are not Down yet.
    silent_members: Vec<ReplicaId>,
    /// When the due check became necessary. `None` if only a silent member requires it.
    first_sign: Option<Instant>,
    /// The author of the rows that the memory lacks.
    stale_by: Option<ReplicaId>,
    is_singleton: bool,
    is_pinned: bool,
    has_resigned: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Rival {
    token: FencingToken,
    may_write: bool,
}

#[derive(Clone, Copy)]
struct RemoteRow {
    stamp: Stamp,
    arrived: Instant,
}

/// Holds no server alive.
struct RemoteRowSink(Weak<Duplicates>);

impl ChangeSink for RemoteRowSink {
    fn on_change(&self, change: &RowChange) -> bool {
        let Origin::Remote(author) = change.origin else { return true };
        self.0.upgrade().inspect(|duplicates| duplicates.on_remote_row(author, &change.key)).is_some()
    }

    fn is_alive(&self) -> bool {
        self.0.strong_count() > 0
    }
}

fn is_active(host: &RoleHost) -> bool {
    host.is_running() || matches!(host.state, ClaimState::Starting | ClaimState::Draining { .. })
}

impl Duplicates {
    /// The statuses are read on the node's thread, so that a busy application misses no rival.
    pub(super) fn watch(role: RoleContext, replies: Arc<ServerReplies>) -> Arc<Self> {
        let node = Arc::clone(&role.cluster().node);
        let watch = Arc::new(Self { role, replies, is_check_due: WatchSender::new(false), state: Mutex::default() });
        watch.set_singleton(&mut watch.lock(), watch.role.spec().count == 1);
        watch.replies.table.watch_rows(Arc::new(RemoteRowSink(Arc::downgrade(&watch))));
        watch.on_status(&node.status());
        let (statuses, weak, ended) = (node.status_receiver(), Arc::downgrade(&watch), watch.is_check_due.subscribe());
        let (role, mut token) = (watch.role.clone(), watch.role.token());
        node.spawner.spawn(async move {
            let follow_token = async {
                loop {
                    token = role.token_changed(token).await;
                    weak.upgrade().inspect(|watch| watch.require_check(&mut watch.lock()));
                }
            };
            tokio::select! {
                biased;
                _ = ended.wait_for(|_| false) => {}
                _ = statuses.wait_for(|status| weak.upgrade().map(|watch| watch.on_status(status)).is_none()) => {}
                () = follow_token => {}
            }
        });
        watch
    }

    fn lock(&self) -> MutexGuard<'_, DuplicatesState> {
        self.state.lock().ignore_poison()
    }

    pub(super) fn due_checks(&self) -> WatchReceiver<bool> {
        self.is_check_due.subscribe()
    }

    pub(super) fn has_rival(&self) -> bool {
        !self.lock().rivals.is_empty()
    }

    pub(super) fn is_stale(&self) -> bool {
        self.lock().stale_by.is_some()
    }

    fn hosts<'a>(&self, status: &'a Status) -> &'a [RoleHost] {
        status.role(self.role.role()).map_or(&[], |role| &role.hosts)
    }

    fn on_status(&self, status: &Status) {
        let hosts = self.hosts(status);
        let own = hosts.iter().find(|host| host.replica == status.replica);
        let mut state = self.lock();
        state.is_pinned = own.is_some_and(|own| own.is_pinned_by_task.0);
        state.has_resigned |= own.is_some_and(|own| own.has_resigned.0);
        self.update_fence(&state);
        // After its count was lowered, the other instances are no duplicates.
        let has_count_one = status.role(self.role.role()).is_none_or(|role| role.spec.count == 1);
        let is_singleton = has_count_one
            && (state.is_singleton || hosts.iter().all(|host| host.replica == status.replica || !is_active(host)));
        self.set_singleton(&mut state, is_singleton);
        let hosts = if is_singleton { hosts } else { &[] };
        self.follow_planned_move(&mut state, status.replica, hosts);
        let partner = state.partner;
        let is_rival =
            |host: &&RoleHost| host.replica != status.replica && Some(host.replica) != partner && is_active(host);
        let mut rivals = BTreeMap::new();
        for host in hosts.iter().filter(is_rival) {
            let rival = Rival { token: host.token, may_write: !host.has_resigned.0 };
            if state.rivals.get(&host.replica) != Some(&rival) {
                state.suspects.entry(host.replica).or_insert(host.started.stamp);
            }
            rivals.insert(host.replica, rival);
        }
        if std::mem::replace(&mut state.rivals, rivals) != state.rivals {
            self.require_check(&mut state);
            self.judge_rows(&mut state, |_| false);
        }
        self.follow_silent_members(&mut state, status);
        if state.first_sign.is_none() && state.remote_rows.len() > 2 * status.members.len() {
            state.remote_rows.retain(|author, _| status.members.iter().any(|member| member.replica == *author));
        }
    }

    fn follow_silent_members(&self, state: &mut DuplicatesState, status: &Status) {
        let silent = status.members.iter().filter(|member| member.liveness == Liveness::Suspect);
        let former = std::mem::replace(&mut state.silent_members, silent.map(|member| member.replica).collect());
        let may_be_cut_off = state.silent_members.iter().any(|member| !former.contains(member));
        if may_be_cut_off && state.is_singleton && self.replies.waits_for_copy && !is_broken(Rule::CutOffServerGoesOn) {
            self.is_check_due.set(true);
        }
    }

    fn set_singleton(&self, state: &mut DuplicatesState, is_singleton: bool) {
        if std::mem::replace(&mut state.is_singleton, is_singleton) == is_singleton {
            return;
        }
        let has_term = is_singleton && !is_broken(Rule::ServerAsksWithoutToken);
        self.replies.hold.set_term(self.role.role(), has_term.then(|| self.role.token()));
        state.suspects.clear();
        state.remote_rows.clear();
    }

    /// Both instances run on purpose, so the old one gets its copies under the token of the new one.
    fn follow_planned_move(&self, state: &mut DuplicatesState, own: ReplicaId, hosts: &[RoleHost]) {
        state.partner.take_if(|partner| hosts.iter().all(|host| host.replica != *partner));
        for host in hosts {
            match host.state {
                ClaimState::Yielding { to } if host.replica == own => state.partner = Some(to),
                ClaimState::Yielding { to } if to == own => state.partner = Some(host.replica),
                _ => {}
            }
        }
        if let Some(partner) = hosts.iter().find(|host| Some(host.replica) == state.partner) {
            self.replies.hold.raise_token(partner.token);
        }
    }

    /// This runs under the store's lock.
    fn on_remote_row(&self, author: ReplicaId, key: &[u8]) {
        let row = RemoteRow { stamp: self.replies.table.stamp_of(key).unwrap_or_default(), arrived: Instant::now() };
        let mut state = self.lock();
        if !state.is_singleton {
            return;
        }
        let last = state.remote_rows.entry(author).or_insert(row);
        *last = RemoteRow { stamp: last.stamp.max(row.stamp), ..row };
        if state.suspects.contains_key(&author) {
            self.judge_rows(&mut state, |_| false);
        }
    }

    /// Finds out whether rows of another instance have arrived. `may_have_hosted` names further suspects.
    fn judge_rows(&self, state: &mut DuplicatesState, may_have_hosted: impl Fn(ReplicaId) -> bool) {
        if state.stale_by.is_some() || state.is_pinned || is_broken(Rule::StaleServerGoesOn) {
            return;
        }
        let first_sign = state.first_sign.unwrap_or_else(Instant::now);
        let is_of_instance = |(author, row): &(&ReplicaId, &RemoteRow)| {
            let is_recent = row.arrived + ROWS_BEFORE_CLAIM >= first_sign;
            match state.suspects.get(author) {
                Some(started) => is_recent || row.stamp >= *started,
                None => is_recent && may_have_hosted(**author),
            }
        };
        state.stale_by = state.remote_rows.iter().find(is_of_instance).map(|(author, _)| *author);
        if state.stale_by.is_some() {
            self.update_fence(state);
            self.require_check(state);
        }
    }

    fn update_fence(&self, state: &DuplicatesState) {
        if let Some(fence) = &self.replies.tracker.fence {
            fence.set_replaced(state.stale_by.is_some() || state.has_resigned);
        }
    }

    fn require_check(&self, state: &mut DuplicatesState) {
        state.first_sign.get_or_insert_with(Instant::now);
        self.is_check_due.set(true);
    }

    /// Waits until the server may go on. Returns whether it must be rebuilt first.
    pub(super) async fn check(&self) -> bool {
        let node = &self.role.cluster().node;
        let waited = node.timeouts.mailbox_hold;
        let still_due = CancelGuard::new(|| self.is_check_due.set(true));
        if self.confirm_unless_rivalled().await {
            still_due.disarm();
            return false;
        }
        let token = tokio::time::timeout(waited, self.take_over()).await.ok();
        still_due.disarm();
        let status = node.status();
        let mut state = self.lock();
        let stale_by = state.stale_by.take();
        let given_up_on = stale_by.or(state.rivals.keys().next().copied()).filter(|_| token.is_none());
        let DuplicatesState { suspects, rivals, remote_rows, .. } = &mut *state;
        suspects.retain(|suspect, _| token.is_some() && rivals.get(suspect).is_some_and(|rival| rival.may_write));
        if stale_by.is_some() {
            remote_rows.clear();
        }
        if token.is_none() {
            self.is_check_due.set(false);
        }
        state.first_sign.take_if(|_| !self.is_check_due.get());
        self.update_fence(&state);
        drop(state);
        if token.is_none() {
            let (role, replica) = (self.role.role().to_owned(), given_up_on.unwrap_or(status.replica));
            node.emit_event(Event::HandoverIncomplete { role, replica, waited });
        }
        if stale_by.is_some() {
            self.replies.hold.fail_replies("another instance of the server has written to its table meanwhile");
        }
        let _state = self.lock();
        self.replies.hold.raise_token(token.unwrap_or_else(|| self.role.token()));
        stale_by.is_some()
    }

    /// Waits until a member has confirmed this instance's token. Returns `false` at the first sign of a rival.
    async fn confirm_unless_rivalled(&self) -> bool {
        let due_checks = self.due_checks();
        loop {
            {
                let state = self.lock();
                if state.first_sign.is_some() {
                    return false;
                }
                self.is_check_due.set(false);
            }
            tokio::select! {
                biased;
                _ = due_checks.wait_for(|is_due| *is_due) => {}
                () = self.replies.hold.confirm_term(self.role.cluster()) => return true,
            }
        }
    }

    /// Returns a token for which this node holds all writes that lower tokens can have acknowledged. If the memory is
    /// stale, it also holds all writes of the rivals, and they write no more.
    async fn take_over(&self) -> FencingToken {
        let cluster = self.role.cluster();
        let due_checks = self.due_checks();
        loop {
            self.is_check_due.set(false);
            let token = self.role.token();
            let (is_singleton, awaits_rival) = {
                let state = self.lock();
                (state.is_singleton, state.stale_by.is_some() && state.rivals.values().any(|rival| rival.may_write))
            };
            if !is_singleton {
                return token;
            }
            if !awaits_rival && self.is_takeover_granted(token).await {
                let status = cluster.status();
                let hosts = self.hosts(&status);
                let mut state = self.lock();
                let partner = state.partner;
                // An instance may have ended, or its node may be Down, while its rows come from another one.
                self.judge_rows(&mut state, |author| {
                    let is_in_view = status.members.iter().any(|member| member.replica == author && member.in_view);
                    Some(author) != partner && (!is_in_view || hosts.iter().any(|host| host.replica == author))
                });
                if !self.is_check_due.get() {
                    return token;
                }
            }
            due_checks.wait_for(|is_due| *is_due).await;
        }
    }

    async fn is_takeover_granted(&self, token: FencingToken) -> bool {
        let (role, goal, quorum) = (self.role.role(), WitnessGoal::Takeover, Quorum::OneUnlessAlone);
        let request = WitnessRequest { role, token, goal, quorum, replies: Vec::new() };
        let verdict = self.role.cluster().ask_witnesses(request, QueryTiming::Immediate).await;
        matches!(verdict, Some((Verdict::Granted(_) | Verdict::GrantedWithoutCopy(_), _)))
    }
}
