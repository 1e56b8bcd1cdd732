//! Rules that tests break on purpose, to prove that a broken rule is noticed.
//!
//! Each [`Rule`] can be broken at the place in the product where it is followed. The code there calls
//! `is_broken(Rule::…)`, and nothing else. A test breaks rules for its own thread with [`break_rules`]: all
//! nodes that it simulates there then break them. Without the feature `sabotage`, which only this crate's own tests
//! enable, `is_broken` is a constant, and nothing of this is left in the build.
//!
//! The first line of each variant says what happens while the rule is broken. Where that does not imply the rule, the
//! rule follows, or its number in a `DESIGN.md`. `tests/simulations/canaries/mod.rs` names the test that notices each
//! variant.

#[cfg(feature = "sabotage")]
pub use switches::{Broken, UnknownRule, break_rules, is_broken};

macro_rules! rules {
    ($($(#[doc = $doc:literal])+ $rule:ident = $name:literal, $file:literal;)+) => {
        /// A rule that can be broken. Each variant says what happens instead, and which file checks the rule.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
        #[cfg_attr(not(feature = "sabotage"), expect(unreachable_pub, dead_code, reason = "some only the feature asks for"))]
        pub enum Rule {
            $($(#[doc = $doc])+ #[doc = concat!("\n\nAsked for in `", $file, "`.")] $rule,)+
        }

        #[cfg(feature = "sabotage")]
        impl Rule {
            /// All rules.
            pub const ALL: &[Self] = &[$(Self::$rule,)+];

            /// The name of the broken variant.
            pub fn name(self) -> &'static str {
                match self { $(Self::$rule => $name,)+ }
            }

            /// The file below `src/` that asks whether the rule is broken.
            pub fn file(self) -> &'static str {
                match self { $(Self::$rule => $file,)+ }
            }
        }
    };
}

rules! {
    /// A part of a repair session claims the whole context of the snapshot.
    ///
    /// Breaks rule 7 of `src/store/DESIGN.md`.
    ChunkContext = "chunk-context", "engine/sync/sessions.rs";
    /// A session commits although some of its rows were refused.
    ///
    /// Breaks rule 8 of `src/store/DESIGN.md`.
    CommitPastRefused = "commit-past-refused", "engine/sync/sessions.rs";
    /// A process that lost its memory comes back under its former replica id.
    ///
    /// Breaks rule 1 of `src/store/DESIGN.md`.
    ReuseId = "reuse-id", "testkit/host.rs";
    /// A node founds a cluster without waiting for its lookups, or for members to find it.
    ///
    /// The rule: no answer does not mean that there is no cluster. A node founds one only after its lookups have
    /// answered, and after members had time to find it. Members look for a departed seed every second.
    HastyFounding = "hasty-founding", "engine/founding.rs";
    /// A newcomer merges and writes rows by the clock of its host.
    ///
    /// Breaks rule 3 of `src/store/DESIGN.md`.
    UncalibratedClock = "uncalibrated-clock", "engine/sync/gossip.rs";
    /// The last holder of rows leaves without looking for another cluster.
    ///
    /// The rule: the last holder of rows tries the addresses that it knows before it leaves, and a cluster there pulls
    /// its rows.
    LastHolderGoes = "last-holder-goes", "engine/lifecycle/saving_rows.rs";
    /// A node keeps a replica id that another process uses, too.
    ///
    /// Breaks rule 23 of `src/store/DESIGN.md`.
    SharedIdKept = "shared-id-kept", "engine/admission/duplicate_id.rs";
    /// A session does not begin with the responder's roster.
    ///
    /// Breaks rule 8 of `src/store/DESIGN.md`.
    BareSession = "bare-session", "engine/sync/sessions.rs";
    /// Tombstones are collected by age, at 300 ms.
    ///
    /// Breaks rule 11 of `src/store/DESIGN.md`.
    AgeGc = "age-gc", "store/collection/collect.rs";
    /// Tombstones are collected once every member has seen their dot, without a promise of time.
    ///
    /// Breaks rule 11 of `src/store/DESIGN.md`.
    DotGc = "dot-gc", "store/collection/collect.rs";
    /// Reports made under an earlier roster still count.
    ///
    /// Breaks rule 12 of `src/store/DESIGN.md`.
    StaleReports = "stale-reports", "store/state/stability.rs";
    /// A promise is made outside the lock of the writes: its clock is current, its sequence number is from before.
    ///
    /// Breaks rule 12 of `src/store/DESIGN.md`.
    UnlockedPromise = "unlocked-promise", "store/state/stability.rs";
    /// The row that arrives last wins, whatever its rank.
    ///
    /// Breaks rule 4 of `src/store/DESIGN.md`.
    ArrivalWins = "arrival-wins", "store/repair/merge.rs";
    /// A removal ranks at its own stamp.
    ///
    /// Breaks rule 6 of `src/store/DESIGN.md`.
    OwnStampRemoval = "own-stamp-removal", "store/writes/write.rs";
    /// A put ranks at its own stamp, whatever it replaces.
    ///
    /// Breaks rule 5 of `src/store/DESIGN.md`.
    OwnStampPut = "own-stamp-put", "store/writes/write.rs";
    /// Stamps are drawn from the wall clock alone.
    ///
    /// Breaks rule 2 of `src/store/DESIGN.md`.
    WallClockOnly = "wall-clock-only", "store/state/core.rs";
    /// A row of a disk is merged although the cluster has removed it.
    ///
    /// Breaks rule 25 of `src/store/DESIGN.md`.
    DiskRowsReturn = "disk-rows-return", "store/disk/restore.rs";
    /// A row of the sponsor stays although the disk knows that it was removed.
    ///
    /// Breaks rule 25 of `src/store/DESIGN.md`.
    DiskRemovalsLost = "disk-removals-lost", "store/disk/restore.rs";
    /// A disk judges no row of a sponsor that knows all of its writes.
    ///
    /// Breaks rule 25 of `src/store/DESIGN.md`.
    KnownDiskIgnored = "known-disk-ignored", "store/disk/restore.rs";
    /// The removals of a disk are sent before its newer rows.
    ///
    /// Breaks rule 25 of `src/store/DESIGN.md`.
    DiskRemovalsFirst = "disk-removals-first", "store/disk/restore.rs";
    /// A share stays at a restart although another share on the disk replaces it.
    ///
    /// Breaks rule 25 of `src/store/DESIGN.md`.
    DiskKeepsReplacedShares = "disk-keeps-replaced-shares", "store/disk/restore.rs";
    /// An author is recorded as forgotten although a disk has brought rows of it.
    ///
    /// Breaks rule 26 of `src/store/DESIGN.md`.
    ForgottenWithRows = "forgotten-with-rows", "store/disk/durable_rows.rs";
    /// A removed row of a durable table comes back from an island.
    ///
    /// Breaks rule 25 of `src/store/DESIGN.md`.
    DurableRowsReturn = "durable-rows-return", "store/repair/merge.rs";
    /// The writes of an author count as unknown once the context has dropped it.
    ///
    /// Breaks rule 26 of `src/store/DESIGN.md`.
    ForgottenIsUnknown = "forgotten-is-unknown", "store/state/durable.rs";
    /// The context of a disk also judges tables that were not on that disk.
    ///
    /// Breaks rule 27 of `src/store/DESIGN.md`.
    MemoryTablesJudged = "memory-tables-judged", "store/state/durable.rs";
    /// The digest does not cover the rows.
    ///
    /// Breaks rule 17 of `src/store/DESIGN.md`.
    BlindDigest = "blind-digest", "store/state/core.rs";
    /// Sessions are started although nothing differs.
    ///
    /// Breaks rule 20 of `src/store/DESIGN.md`.
    RestlessRepair = "restless-repair", "engine/sync/gossip.rs";
    /// Each Down record is accepted as proof, whatever this node received from the member itself.
    ///
    /// The rule: a Down report about a live member counts at once only if that member was suspected and did not answer,
    /// or if watchers proved its death. Otherwise the member is asked first, because a node that returns from a
    /// netsplit holds all others as Down.
    HearsayTaken = "hearsay-taken", "membership/swim/down_confirmation.rs";
    /// The return of a member that was Down is ignored.
    ForgetDown = "forget-down", "membership/swim/foca_output.rs";
    /// A newcomer asks one member only, and founds a cluster of its own although it did not ask the others.
    ///
    /// The rule: no node founds a cluster beside one that it can join. It also waits beside a cluster that has no free
    /// slots for its streams.
    OneSponsorAtATime = "one-sponsor-at-a-time", "engine/lifecycle/join.rs";
    /// A former process with this node's name, which the roster remembers, is taken for a live one.
    ///
    /// The rule: a live node that was superseded gives up its name only if its successor answers, directly or over
    /// another member.
    NamesOfTheDead = "names-of-the-dead", "engine/admission/name_conflict.rs";
    /// Agreement needs only this node's own fingerprint, whatever the others report.
    ///
    /// The rule: agreed means that every member of the view reports the same fingerprint.
    SelfAgreement = "self-agreement", "convergence/agreement.rs";
    /// A role starts, stops and moves only by the fingerprint of all roles.
    ///
    /// The rule: no role waits for other roles. While the fingerprint keeps changing, a node proposes its steps, and
    /// each member votes on the input of each role alone.
    AllRolesWait = "all-roles-wait", "engine/scheduling/permits.rs";
    /// A saved entity answers before another member holds its version.
    ///
    /// Breaks rule 1 of `src/patterns/entity/saved/DESIGN.md`.
    AnswerBeforeCopy = "answer-before-copy", "engine/witnesses/round.rs";
    /// A member confirms the writes of an instance although it knows a higher token.
    ///
    /// Breaks rule 2 of `src/patterns/entity/saved/DESIGN.md`.
    WitnessNeverRefuses = "witness-never-refuses", "engine/witnesses/knowledge.rs";
    /// A host sends a guarded reply although it knows a higher token.
    ///
    /// Breaks rule 19 of `src/patterns/entity/saved/DESIGN.md`.
    ReplacedHostGuardsReply = "replaced-host-guards-reply", "engine/witnesses/round.rs";
    /// The caller's node releases a guarded reply before it holds the version.
    ///
    /// Breaks rule 19 of `src/patterns/entity/saved/DESIGN.md`.
    GuardedReplyBeforeCopy = "guarded-reply-before-copy", "engine/witnesses/answering.rs";
    /// The caller's node releases a guarded reply although it knows a higher token.
    ///
    /// Breaks rule 19 of `src/patterns/entity/saved/DESIGN.md`.
    CallerIgnoresToken = "caller-ignores-token", "engine/witnesses/answering.rs";
    /// A takeover is granted although this node lacks writes that a witness holds.
    ///
    /// Breaks rule 3 of `src/patterns/entity/saved/DESIGN.md`.
    TakeoverWithoutFetch = "takeover-without-fetch", "engine/witnesses/round.rs";
    /// A pull from before the answer of a witness counts for a takeover.
    ///
    /// Breaks rule 3 of `src/patterns/entity/saved/DESIGN.md`.
    EarlierPullCounts = "earlier-pull-counts", "engine/witnesses/round.rs";
    /// A takeover is granted although no witness holds the versions that this node holds.
    ///
    /// Breaks rule 18 of `src/patterns/entity/saved/DESIGN.md`.
    TakeoverWithoutCopy = "takeover-without-copy", "engine/witnesses/round.rs";
    /// A term begins although no witness holds the last save of the previous term on this node.
    ///
    /// Breaks rule 18 of `src/patterns/entity/saved/DESIGN.md`.
    OwnSavesNotCopied = "own-saves-not-copied", "patterns/entity/saved/terms.rs";
    /// A witness says what it holds before it has the token of the successor.
    ///
    /// Breaks rule 4 of `src/patterns/entity/saved/DESIGN.md`.
    ReportBeforePromise = "report-before-promise", "engine/witnesses/answering.rs";
    /// A save replaces all versions that the node holds, also those that the entity has not read.
    ///
    /// Breaks rule 5 of `src/patterns/entity/saved/DESIGN.md`.
    SaveReplacesUnread = "save-replaces-unread", "cluster/table/saved.rs";
    /// Of two versions of a saved state, the one with the later stamp wins.
    ///
    /// Breaks rule 6 of `src/patterns/entity/saved/DESIGN.md`.
    LaterVersionWins = "later-version-wins", "typed/saved.rs";
    /// A saved entity carries out a repeated call again.
    ///
    /// Breaks rule 7 of `src/patterns/entity/saved/DESIGN.md`.
    RepeatedCallRunsAgain = "repeated-call-runs-again", "patterns/entity/saved/call_log.rs";
    /// A process confirms copies before it has fetched the promises that its predecessor made.
    ///
    /// Breaks rule 8 of `src/patterns/entity/saved/DESIGN.md`.
    NewWitnessConfirms = "new-witness-confirms", "engine/witnesses/answering.rs";
    /// Each version with a lower token counts as never acknowledged, and is dropped.
    ///
    /// Breaks rule 9 of `src/patterns/entity/saved/DESIGN.md`.
    LowerTokensDropped = "lower-tokens-dropped", "typed/saved.rs";
    /// After a stop of all, a takeover does not wait for the other disks.
    ///
    /// Breaks rule 10 of `src/patterns/entity/saved/DESIGN.md`.
    TakeoverBeforeDisks = "takeover-before-disks", "engine/scheduling/disk_wait.rs";
    /// The wait ends when the disks of the own list are here, whatever their lists name.
    ///
    /// Breaks rule 10 of `src/patterns/entity/saved/DESIGN.md`.
    ListsNotFetched = "lists-not-fetched", "engine/scheduling/disk_wait.rs";
    /// What needs a majority does not wait for further disks if the bound has passed before the majority was there.
    ///
    /// Breaks rule 10 of `src/patterns/entity/saved/DESIGN.md`.
    MajorityBoundUsedUp = "majority-bound-used-up", "engine/scheduling/disk_wait.rs";
    /// A newcomer saves before the disks of the others list it.
    ///
    /// Breaks rule 11 of `src/patterns/entity/saved/DESIGN.md`.
    NewcomerSavesUnlisted = "newcomer-saves-unlisted", "engine/witnesses/own_disk.rs";
    /// A node that waits removes disks from the list.
    ///
    /// Breaks rule 12 of `src/patterns/entity/saved/DESIGN.md`.
    WaitingNodeUnlists = "waiting-node-unlists", "engine/scheduling/disk_list.rs";
    /// A majority of the members is enough, whatever disks are missing.
    ///
    /// Breaks rule 13 of `src/patterns/entity/saved/DESIGN.md`.
    MajorityIgnoresDisks = "majority-ignores-disks", "engine/scheduling/disk_census.rs";
    /// Once most disks are here, the missing ones no longer count against a majority.
    ///
    /// Breaks rule 13 of `src/patterns/entity/saved/DESIGN.md`.
    MissingDisksNotCounted = "missing-disks-not-counted", "engine/scheduling/disk_census.rs";
    /// A disk whose node had left counts towards a majority.
    ///
    /// Breaks rule 13 of `src/patterns/entity/saved/DESIGN.md`.
    LeftDiskVotes = "left-disk-votes", "engine/scheduling/disk_census.rs";
    /// An empty disk under a listed name counts towards a majority.
    ///
    /// Breaks rule 13 of `src/patterns/entity/saved/DESIGN.md`.
    EmptyDiskVotes = "empty-disk-votes", "engine/scheduling/disk_census.rs";
    /// The version of a lone newcomer wins by its token.
    ///
    /// Breaks rule 14 of `src/patterns/entity/saved/DESIGN.md`.
    FreshVersionWins = "fresh-version-wins", "typed/saved.rs";
    /// A version that another one rules out can win.
    ///
    /// Breaks rule 14 of `src/patterns/entity/saved/DESIGN.md`.
    RuledOutVersionRanks = "ruled-out-version-ranks", "typed/saved.rs";
    /// The first version of a node that is alone because members are Down counts as fresh.
    ///
    /// Breaks rule 14 of `src/patterns/entity/saved/DESIGN.md`.
    SurvivorIsFresh = "survivor-is-fresh", "typed/saved.rs";
    /// A takeover does not wait until islands that have met have compared their rows.
    ///
    /// Breaks rule 15 of `src/patterns/entity/saved/DESIGN.md`.
    TakeoverBeforeIslandsCompared = "takeover-before-islands-compared", "engine/witnesses/mod.rs";
    /// A takeover does not wait for the writes that only the disk of a witness knows.
    ///
    /// Breaks rule 16 of `src/patterns/entity/saved/DESIGN.md`.
    TakeoverBeforePastContext = "takeover-before-past-context", "engine/witnesses/own_disk.rs";
    /// A host writes a version although its term was last confirmed long ago.
    ///
    /// Breaks rule 17 of `src/patterns/entity/saved/DESIGN.md`.
    OldGrantCounts = "old-grant-counts", "patterns/entity/saved/terms.rs";
    /// A node tries the addresses on its disk only at its start.
    StoredAddressesTriedOnce = "stored-addresses-tried-once", "engine/dispatch/restore.rs";
    /// The address of a new member reaches the disk only with the next housekeeping.
    AddressesStoredLate = "addresses-stored-late", "engine/dispatch/members.rs";
    /// Members whose digests never match do not compare their buckets. Rule 30 of the map.
    NoAudits = "no-audits", "engine/sync/audits.rs";
    /// A newcomer counts the silence of a member from its own start. Rule 31 of the map.
    AgesBeginAnew = "ages-begin-anew", "engine/sync/ages.rs";
    /// An evicted member brings back the rows that were removed meanwhile. Rule 32 of the map.
    RemovalsNotNoted = "removals-not-noted", "store/repair/merge.rs";
    /// Also in memory, a row that is known but not held counts as removed. Rule 32 of the map.
    RemovalsInferred = "removals-inferred", "store/repair/merge.rs";
    /// The initial rows of a server rank as ordinary writes. Rule 33 of the map.
    InitialRowsWin = "initial-rows-win", "store/writes/initial_rows.rs";
    /// The initial rows of a second creation stay where the table has no row. Rule 33 of the map.
    LateInitialRowsStay = "late-initial-rows-stay", "store/state/creations.rs";
    /// A process uses one actor for all its operations on a value. Rule 34 of the map.
    ActorsReused = "actors-reused", "typed/share_index.rs";
    /// A durable row counts as removed although its dot is known from another write. Rule 23 of the map.
    ReusedDotsJudge = "reused-dots-judge", "store/repair/reused_dots.rs";
    /// A fencing token is not above the tokens that were seen.
    ///
    /// The rule: every start takes a fencing token above all tokens of the role that its node knows.
    TokenNotAbove = "token-not-above", "roles/supervisor/token_issuing.rs";
    /// The instance that stays after a netsplit keeps its token, although others had higher ones.
    ///
    /// The rule: after a netsplit the longest-running instance stays, and its token is raised above those of the
    /// instances that ended.
    SurvivorNotRaised = "survivor-not-raised", "roles/supervisor/mod.rs";
    /// Placement depends on the node that computes it, and the fingerprint does not cover the result.
    ///
    /// The rule: placement is a pure function of the view and of rows that all members hold.
    UnsortedOrphans = "unsorted-orphans", "roles/sabotaged_assignment.rs";
    /// Of two specs of a role, the one with the lower revision wins.
    ///
    /// The rule: of several specs of a role, the highest revision wins, then a change at run time, then the later
    /// write.
    LowerRevisionStands = "lower-revision-stands", "engine/scheduling/role_rows.rs";
    /// A superfluous instance is not stopped.
    NeverStopExtra = "never-stop-extra", "roles/supervisor/mod.rs";
    /// A role is placed anew each time, whichever node has it.
    ///
    /// The rule: a role that runs well stays where it is when another node dies.
    NoStickiness = "no-stickiness", "roles/sabotaged_assignment.rs";
    /// A node keeps all instances that it has, however many they are.
    NoBound = "no-bound", "roles/sabotaged_assignment.rs";
    /// A role runs on every side, whatever its policy.
    NoPolicy = "no-policy", "roles/sabotaged_assignment.rs";
    /// A role runs anywhere, whatever its constraints.
    NoConstraints = "no-constraints", "roles/sabotaged_assignment.rs";
    /// Stamp time stays behind the stamps of a disk or an island.
    StampsStayAhead = "stamps-stay-ahead", "store/corrections.rs";
    /// The clock at the boot is the time, also if it is before that of the disk.
    BootClockDecides = "boot-clock-decides", "store/disk/time.rs";
    /// The time in which all nodes were off counts for the grace.
    OutageCountsAsRunning = "outage-counts-as-running", "store/disk/time.rs";
    /// The time of the cluster only slews towards the clocks of its members.
    TimeNeverCorrected = "time-never-corrected", "engine/sync/timekeeping.rs";
    /// A timer waits until the time has reached its last slot again.
    TimerStaysAhead = "timer-stays-ahead", "patterns/timer/ticks.rs";
    /// The writes of a forgotten author are remembered only for the grace.
    ForgottenExpires = "forgotten-expires", "store/disk/durable_rows.rs";
    /// A disk that was off for longer than the grace folds its counters at once.
    StaleDiskFolds = "stale-disk-folds", "store/collection/grace.rs";
    /// A cluster that is founded with `min_nodes` is ready with the disk of its founder.
    ReadyBeforeDisksMerge = "ready-before-disks-merge", "engine/lifecycle/gathering.rs";
    /// A copy of a data directory joins beside its original.
    CopyJoins = "copy-joins", "engine/lifecycle/past.rs";
    /// A disk is merged although the cluster ran for longer than the grace without it.
    StaleDiskMerges = "stale-disk-merges", "engine/lifecycle/past.rs";
    /// A disk without a table counts as having lost its older rows, also those of authors that it never knew.
    AnyDiskMayHaveLost = "any-disk-may-have-lost", "store/state/durable.rs";
    /// A host runs an alarm without asking whether it was replaced.
    ///
    /// Breaks rule 1 of `src/patterns/job/DESIGN.md`.
    ReplacedHostRunsAlarm = "replaced-host-runs-alarm", "patterns/entity/saved/task.rs";
    /// An alarm that fails is cleared.
    ///
    /// Breaks rule 2 of `src/patterns/job/DESIGN.md`.
    FailedAlarmDropped = "failed-alarm-dropped", "patterns/entity/saved/draft.rs";
    /// An attempt of a job runs before its beginning is safe.
    ///
    /// Breaks rule 3 of `src/patterns/job/DESIGN.md`.
    JobRunsBeforeSafe = "job-runs-before-safe", "patterns/entity/saved/task.rs";
    /// A job has no alarm while it runs.
    ///
    /// Breaks rule 4 of `src/patterns/job/DESIGN.md`.
    RunningJobNotDue = "running-job-not-due", "patterns/job/record.rs";
    /// The keeper of a job that runs gives it to another worker.
    ///
    /// Breaks rule 5 of `src/patterns/job/DESIGN.md`.
    SecondWorkerAccepted = "second-worker-accepted", "patterns/job/record.rs";
    /// A queue takes a job from an outbox again, if another node delivers it.
    ///
    /// Breaks rule 6 of `src/patterns/job/DESIGN.md`.
    OutboxEntryNotRecognized = "outbox-entry-not-recognized", "patterns/entity/saved/saved_ref.rs";
    /// A shard forgets expired calls as soon as it starts.
    ///
    /// Breaks rule 7 of `src/patterns/job/DESIGN.md`.
    NewShardForgetsCalls = "new-shard-forgets-calls", "patterns/entity/saved/terms.rs";
    /// Mailboxes start every call whose caller still waits, and `enqueue` has no concurrency limit.
    NoShedding = "no-shedding", "cluster/messaging/shedding.rs";
    /// Counters begin again when the keys change.
    ///
    /// Breaks rule 2 of `src/seal/DESIGN.md`.
    CounterRepeats = "counter-repeats", "seal/peer_ciphers.rs";
    /// A key that was removed still seals and opens datagrams.
    ///
    /// Breaks rule 7 of `src/seal/DESIGN.md`.
    RemovedKeyStays = "removed-key-stays", "seal/peer_ciphers.rs";
    /// A datagram to an address without a member is not sealed.
    ///
    /// Breaks rule 4 of `src/seal/DESIGN.md`.
    UnsealedReply = "unsealed-reply", "seal/endpoint/mod.rs";
}

/// Whether this rule is broken: never, without the feature `sabotage`.
#[cfg(not(feature = "sabotage"))]
pub(crate) const fn is_broken(_rule: Rule) -> bool {
    false
}

#[cfg(feature = "sabotage")]
mod switches {
    use std::cell::RefCell;
    use std::marker::PhantomData;

    use super::Rule;

    /// Whether each rule is broken.
    type Switches = [bool; Rule::ALL.len()];

    thread_local! {
        static BROKEN: RefCell<Switches> = const { RefCell::new([false; Rule::ALL.len()]) };
    }

    /// Whether this rule is broken on this thread.
    pub fn is_broken(rule: Rule) -> bool {
        BROKEN.with_borrow(|broken| broken[rule as usize])
    }

    /// Breaks more rules on this thread, until the returned value is dropped.
    pub fn break_rules(rules: &[Rule]) -> Broken {
        let before = BROKEN.with_borrow(|broken| *broken);
        for rule in rules {
            BROKEN.with_borrow_mut(|broken| broken[*rule as usize] = true);
        }
        Broken { before, of_this_thread: PhantomData }
    }

    /// Keeps rules broken until it is dropped.
    #[must_use = "the rules hold again once this is dropped"]
    #[derive(Debug)]
    pub struct Broken {
        before: Switches,
        of_this_thread: PhantomData<*const ()>,
    }

    impl Drop for Broken {
        fn drop(&mut self) {
            BROKEN.set(self.before);
        }
    }

    /// The error for a name that no broken variant has.
    #[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
    #[error("there is no broken variant {name:?}; choose one of {}", names())]
    pub struct UnknownRule {
        name: String,
    }

    fn names() -> String {
        Rule::ALL.iter().map(|rule| rule.name()).collect::<Vec<_>>().join(", ")
    }

    impl std::str::FromStr for Rule {
        type Err = UnknownRule;

        fn from_str(name: &str) -> Result<Self, UnknownRule> {
            let found = Self::ALL.iter().find(|rule| rule.name() == name);
            found.copied().ok_or_else(|| UnknownRule { name: name.to_owned() })
        }
    }
}

#[cfg(all(test, feature = "sabotage"))]
mod tests {
    use super::*;

    fn broken() -> Vec<Rule> {
        Rule::ALL.iter().copied().filter(|rule| is_broken(*rule)).collect()
    }

    #[test]
    fn rules_are_broken_on_one_thread_until_the_guard_is_dropped() {
        for rule in Rule::ALL {
            let _guard = break_rules(&[*rule]);
            assert_eq!(broken(), [*rule]);
            assert_eq!(rule.name().parse(), Ok(*rule));
        }
        let outer = break_rules(&[Rule::AgeGc]);
        let inner = break_rules(&[Rule::DotGc, Rule::AgeGc]);
        assert_eq!(broken(), [Rule::AgeGc, Rule::DotGc]);
        assert_eq!(std::thread::scope(|scope| scope.spawn(broken).join().unwrap()), []);
        drop(inner);
        assert_eq!(broken(), [Rule::AgeGc]);
        drop(outer);
        assert_eq!(broken(), []);
        assert!("rules".parse::<Rule>().is_err());
    }
}
