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
    ($($(#[doc = $doc:literal])+ $rule:ident = $name:literal;)+) => {
        /// A rule that can be broken. Each variant says what happens instead.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
        #[cfg_attr(not(feature = "sabotage"), expect(unreachable_pub, dead_code, reason = "some only the feature asks for"))]
        pub enum Rule {
            $($(#[doc = $doc])+ $rule,)+
        }

        #[cfg(feature = "sabotage")]
        impl Rule {
            /// All rules.
            pub const ALL: &[Self] = &[$(Self::$rule,)+];

            /// The name of the broken variant.
            pub fn name(self) -> &'static str {
                match self { $(Self::$rule => $name,)+ }
            }
        }
    };
}

rules! {
    /// A part of a repair session claims the whole context of the snapshot.
    ///
    /// Breaks rule 7 of `src/store/DESIGN.md`.
    ChunkContext = "chunk-context";
    /// A session commits although some of its rows were refused.
    ///
    /// Breaks rule 8 of `src/store/DESIGN.md`.
    CommitPastRefused = "commit-past-refused";
    /// A process that lost its memory comes back under its former replica id.
    ///
    /// Breaks rule 1 of `src/store/DESIGN.md`.
    ReuseId = "reuse-id";
    /// A node founds a cluster without waiting for its lookups, or for members to find it.
    ///
    /// The rule: no answer does not mean that there is no cluster. A node founds one only after its lookups have
    /// answered, and after members had time to find it. Members look for a departed seed every second.
    HastyFounding = "hasty-founding";
    /// A joining node merges and writes rows by the clock of its host.
    ///
    /// Breaks rule 3 of `src/store/DESIGN.md`.
    UncalibratedClock = "uncalibrated-clock";
    /// The last holder of rows leaves without looking for another cluster.
    ///
    /// The rule: the last holder of rows tries the addresses that it knows before it leaves, and a cluster there pulls
    /// its rows.
    LastHolderGoes = "last-holder-goes";
    /// A leaving node waits only until a staying member holds its own writes.
    OnlyOwnRowsHandedOver = "only-own-rows-handed-over";
    /// A node keeps a replica id that another process uses, too.
    ///
    /// Breaks rule 23 of `src/store/DESIGN.md`.
    SharedIdKept = "shared-id-kept";
    /// A session does not begin with the responder's roster.
    ///
    /// Breaks rule 8 of `src/store/DESIGN.md`.
    BareSession = "bare-session";
    /// Tombstones are collected by age, at 300 ms.
    ///
    /// Breaks rule 11 of `src/store/DESIGN.md`.
    AgeGc = "age-gc";
    /// Tombstones are collected once every member has seen their dot, without a promise of time.
    ///
    /// Breaks rule 11 of `src/store/DESIGN.md`.
    DotGc = "dot-gc";
    /// Reports made under an earlier roster still count.
    ///
    /// Breaks rule 12 of `src/store/DESIGN.md`.
    StaleReports = "stale-reports";
    /// A promise is made outside the lock of the writes: its clock is current, its sequence number is from before.
    ///
    /// Breaks rule 12 of `src/store/DESIGN.md`.
    UnlockedPromise = "unlocked-promise";
    /// The row that arrives last wins, whatever its rank.
    ///
    /// Breaks rule 4 of `src/store/DESIGN.md`.
    ArrivalWins = "arrival-wins";
    /// A removal ranks at its own stamp.
    ///
    /// Breaks rule 6 of `src/store/DESIGN.md`.
    OwnStampRemoval = "own-stamp-removal";
    /// A put ranks at its own stamp, whatever it replaces.
    ///
    /// Breaks rule 5 of `src/store/DESIGN.md`.
    OwnStampPut = "own-stamp-put";
    /// Stamps are drawn from the wall clock alone.
    ///
    /// Breaks rule 2 of `src/store/DESIGN.md`.
    WallClockOnly = "wall-clock-only";
    /// A row of a disk is merged although the cluster has removed it.
    ///
    /// Breaks rule 25 of `src/store/DESIGN.md`.
    DiskRowsReturn = "disk-rows-return";
    /// A row of the contact node stays although the disk knows that it was removed.
    ///
    /// Breaks rule 25 of `src/store/DESIGN.md`.
    DiskRemovalsLost = "disk-removals-lost";
    /// A disk judges no row of a contact node that knows all of its writes.
    ///
    /// Breaks rule 25 of `src/store/DESIGN.md`.
    KnownDiskIgnored = "known-disk-ignored";
    /// The removals of a disk are sent before its newer rows.
    ///
    /// Breaks rule 25 of `src/store/DESIGN.md`.
    DiskRemovalsFirst = "disk-removals-first";
    /// A share stays at a restart although another share on the disk replaces it.
    ///
    /// Breaks rule 25 of `src/store/DESIGN.md`.
    DiskKeepsReplacedShares = "disk-keeps-replaced-shares";
    /// An author is recorded as forgotten although a disk has brought rows of it.
    ///
    /// Breaks rule 26 of `src/store/DESIGN.md`.
    ForgottenWithRows = "forgotten-with-rows";
    /// A removed row of a durable table comes back from an island.
    ///
    /// Breaks rule 25 of `src/store/DESIGN.md`.
    DurableRowsReturn = "durable-rows-return";
    /// The writes of an author count as unknown once the context has dropped it.
    ///
    /// Breaks rule 26 of `src/store/DESIGN.md`.
    ForgottenIsUnknown = "forgotten-is-unknown";
    /// The context of a disk also judges tables that were not on that disk.
    ///
    /// Breaks rule 27 of `src/store/DESIGN.md`.
    MemoryTablesJudged = "memory-tables-judged";
    /// The digest does not cover the rows.
    ///
    /// Breaks rule 17 of `src/store/DESIGN.md`.
    BlindDigest = "blind-digest";
    /// Sessions are started although nothing differs.
    ///
    /// Breaks rule 20 of `src/store/DESIGN.md`.
    RestlessRepair = "restless-repair";
    /// Each Down record is accepted as proof, whatever this node received from the member itself.
    ///
    /// The rule: a Down report about a live member counts at once only if that member was suspected and did not answer,
    /// or if watchers proved its death. Otherwise the member is asked first, because a node that returns from a
    /// netsplit holds all others as Down.
    HearsayTaken = "hearsay-taken";
    /// The return of a member that was Down is ignored.
    ForgetDown = "forget-down";
    /// A joining node asks one member only, and founds a cluster of its own although it did not ask the others.
    ///
    /// The rule: no node founds a cluster beside one that it can join. It also waits beside a cluster that has no free
    /// slots for its streams.
    OneSponsorAtATime = "one-sponsor-at-a-time";
    /// A former process with this node's name, which the roster remembers, is taken for a live one.
    ///
    /// The rule: a live node that was superseded gives up its name only if its successor answers, directly or over
    /// another member.
    NamesOfTheDead = "names-of-the-dead";
    /// Agreement needs only this node's own fingerprint, whatever the others report.
    ///
    /// The rule: agreed means that every member of the view reports the same fingerprint.
    SelfAgreement = "self-agreement";
    /// A role starts, stops and moves only by the fingerprint of all roles.
    ///
    /// The rule: no role waits for other roles. While the fingerprint keeps changing, a node proposes its steps, and
    /// each member votes on the input of each role alone.
    AllRolesWait = "all-roles-wait";
    /// No instance moves to make room for one that `apart_from` blocks.
    NoRoomMade = "no-room-made";
    /// Events and task starts do not wait for the status that shows them.
    EventsBeforeStatus = "events-before-status";
    /// After a partition, a node adopts all evictions of the other side at once.
    ///
    /// The rule: a live member readmits itself, and the eviction of a Down one follows the rows that keep it counted.
    ForeignEvictionsAdopted = "foreign-evictions-adopted";
    /// A saved entity answers before another member holds its version.
    ///
    /// Breaks rule 1 of `src/patterns/entity/saved/DESIGN.md`.
    AnswerBeforeCopy = "answer-before-copy";
    /// A member confirms the writes of an instance although it knows a higher token.
    ///
    /// Breaks rule 2 of `src/patterns/entity/saved/DESIGN.md`.
    WitnessNeverRefuses = "witness-never-refuses";
    /// A host sends a guarded reply although it knows a higher token.
    ///
    /// Breaks rule 19 of `src/patterns/entity/saved/DESIGN.md`.
    ReplacedHostGuardsReply = "replaced-host-guards-reply";
    /// A host sends a guarded reply before its disk has the version.
    ///
    /// Breaks rule 19 of `src/patterns/entity/saved/DESIGN.md`.
    GuardedReplyBeforeDisk = "guarded-reply-before-disk";
    /// The caller's node releases a guarded reply before it holds the version.
    ///
    /// Breaks rule 19 of `src/patterns/entity/saved/DESIGN.md`.
    GuardedReplyBeforeCopy = "guarded-reply-before-copy";
    /// The caller's node releases a guarded reply although it knows a higher token.
    ///
    /// Breaks rule 19 of `src/patterns/entity/saved/DESIGN.md`.
    CallerIgnoresToken = "caller-ignores-token";
    /// A takeover is granted although this node lacks writes that a witness holds.
    ///
    /// Breaks rule 3 of `src/patterns/entity/saved/DESIGN.md`.
    TakeoverWithoutFetch = "takeover-without-fetch";
    /// A pull from before the answer of a witness counts for a takeover.
    ///
    /// Breaks rule 3 of `src/patterns/entity/saved/DESIGN.md`.
    EarlierPullCounts = "earlier-pull-counts";
    /// A takeover is granted although no witness holds the versions that this node holds.
    ///
    /// Breaks rule 18 of `src/patterns/entity/saved/DESIGN.md`.
    TakeoverWithoutCopy = "takeover-without-copy";
    /// A term begins although no witness holds the last save of the previous term on this node.
    ///
    /// Breaks rule 18 of `src/patterns/entity/saved/DESIGN.md`.
    OwnSavesNotCopied = "own-saves-not-copied";
    /// A witness says what it holds before it has the token of the successor.
    ///
    /// Breaks rule 4 of `src/patterns/entity/saved/DESIGN.md`.
    ReportBeforePromise = "report-before-promise";
    /// A save replaces all versions that the node holds, also those that the entity has not read.
    ///
    /// Breaks rule 5 of `src/patterns/entity/saved/DESIGN.md`.
    SaveReplacesUnread = "save-replaces-unread";
    /// Of two versions of a saved state, the one with the later stamp wins.
    ///
    /// Breaks rule 6 of `src/patterns/entity/saved/DESIGN.md`.
    LaterVersionWins = "later-version-wins";
    /// A saved entity carries out a repeated call again.
    ///
    /// Breaks rule 7 of `src/patterns/entity/saved/DESIGN.md`.
    RepeatedCallRunsAgain = "repeated-call-runs-again";
    /// A process confirms copies before it has fetched the promises that its predecessor made.
    ///
    /// Breaks rule 8 of `src/patterns/entity/saved/DESIGN.md`.
    NewWitnessConfirms = "new-witness-confirms";
    /// Each version with a lower token counts as never acknowledged, and is dropped.
    ///
    /// Breaks rule 9 of `src/patterns/entity/saved/DESIGN.md`.
    LowerTokensDropped = "lower-tokens-dropped";
    /// After a stop of all, a takeover does not wait for the other disks.
    ///
    /// Breaks rule 10 of `src/patterns/entity/saved/DESIGN.md`.
    TakeoverBeforeDisks = "takeover-before-disks";
    /// The wait ends when the disks of the own list are here, whatever their lists name.
    ///
    /// Breaks rule 10 of `src/patterns/entity/saved/DESIGN.md`.
    ListsNotFetched = "lists-not-fetched";
    /// What needs a majority does not wait for further disks if the bound has passed before the majority was there.
    ///
    /// Breaks rule 10 of `src/patterns/entity/saved/DESIGN.md`.
    MajorityBoundUsedUp = "majority-bound-used-up";
    /// A joining node saves before the disks of the others list it.
    ///
    /// Breaks rule 11 of `src/patterns/entity/saved/DESIGN.md`.
    NewcomerSavesUnlisted = "newcomer-saves-unlisted";
    /// A node that waits removes disks from the list.
    ///
    /// Breaks rule 12 of `src/patterns/entity/saved/DESIGN.md`.
    WaitingNodeUnlists = "waiting-node-unlists";
    /// A majority of the members is enough, whatever disks are missing.
    ///
    /// Breaks rule 13 of `src/patterns/entity/saved/DESIGN.md`.
    MajorityIgnoresDisks = "majority-ignores-disks";
    /// Once most disks are here, the missing ones no longer count against a majority.
    ///
    /// Breaks rule 13 of `src/patterns/entity/saved/DESIGN.md`.
    MissingDisksNotCounted = "missing-disks-not-counted";
    /// A disk whose node had left counts towards a majority.
    ///
    /// Breaks rule 13 of `src/patterns/entity/saved/DESIGN.md`.
    LeftDiskVotes = "left-disk-votes";
    /// An empty disk under a listed name counts towards a majority.
    ///
    /// Breaks rule 13 of `src/patterns/entity/saved/DESIGN.md`.
    EmptyDiskVotes = "empty-disk-votes";
    /// The version of a lone joining node wins by its token.
    ///
    /// Breaks rule 14 of `src/patterns/entity/saved/DESIGN.md`.
    FreshVersionWins = "fresh-version-wins";
    /// A version that another one rules out can win.
    ///
    /// Breaks rule 14 of `src/patterns/entity/saved/DESIGN.md`.
    RuledOutVersionRanks = "ruled-out-version-ranks";
    /// The first version of a node that is alone because members are Down counts as fresh.
    ///
    /// Breaks rule 14 of `src/patterns/entity/saved/DESIGN.md`.
    SurvivorIsFresh = "survivor-is-fresh";
    /// A takeover does not wait until islands that have met have compared their rows.
    ///
    /// Breaks rule 15 of `src/patterns/entity/saved/DESIGN.md`.
    TakeoverBeforeIslandsCompared = "takeover-before-islands-compared";
    /// A takeover does not wait for the writes that only the disk of a witness knows.
    ///
    /// Breaks rule 16 of `src/patterns/entity/saved/DESIGN.md`.
    TakeoverBeforePastContext = "takeover-before-past-context";
    /// A host writes a version although its term was last confirmed long ago.
    ///
    /// Breaks rule 17 of `src/patterns/entity/saved/DESIGN.md`.
    OldGrantCounts = "old-grant-counts";
    /// A node tries the addresses on its disk only at its start.
    StoredAddressesTriedOnce = "stored-addresses-tried-once";
    /// The address of a new member reaches the disk only with the next housekeeping.
    AddressesStoredLate = "addresses-stored-late";
    /// Members whose digests never match do not compare their buckets. Rule 30 of the map.
    NoAudits = "no-audits";
    /// A joining node counts the silence of a member from its own start. Rule 31 of the map.
    AgesBeginAnew = "ages-begin-anew";
    /// An evicted member brings back the rows that were removed meanwhile. Rule 32 of the map.
    RemovalsNotNoted = "removals-not-noted";
    /// Also in memory, a row that is known but not held counts as removed. Rule 32 of the map.
    RemovalsInferred = "removals-inferred";
    /// The initial rows of a server rank as ordinary writes. Rule 33 of the map.
    InitialRowsWin = "initial-rows-win";
    /// The initial rows of a second creation stay where the table has no row. Rule 33 of the map.
    LateInitialRowsStay = "late-initial-rows-stay";
    /// A process uses one actor for all its operations on a value. Rule 34 of the map.
    ActorsReused = "actors-reused";
    /// A durable row counts as removed although its dot is known from another write. Rule 23 of the map.
    ReusedDotsJudge = "reused-dots-judge";
    /// A fencing token is not above the tokens that were seen.
    ///
    /// The rule: every start takes a fencing token above all tokens of the role that its node knows.
    TokenNotAbove = "token-not-above";
    /// The instance that stays after a netsplit keeps its token, although others had higher ones.
    ///
    /// The rule: after a netsplit the longest-running instance stays, and its token is raised above those of the
    /// instances that ended.
    SurvivorNotRaised = "survivor-not-raised";
    /// Placement depends on the node that computes it, and the fingerprint does not cover the result.
    ///
    /// The rule: placement is a pure function of the view and of rows that all members hold.
    UnsortedOrphans = "unsorted-orphans";
    /// Of two specs of a role, the one with the lower revision wins.
    ///
    /// The rule: of several specs of a role, the highest revision wins, then a change at run time, then the later
    /// write.
    LowerRevisionStands = "lower-revision-stands";
    /// A superfluous instance is not stopped.
    NeverStopExtra = "never-stop-extra";
    /// A role is placed anew each time, whichever node has it.
    ///
    /// The rule: a role that runs well stays where it is when another node dies.
    NoStickiness = "no-stickiness";
    /// A node keeps all instances that it has, however many they are.
    NoBound = "no-bound";
    /// A role runs on every side, whatever its policy.
    NoPolicy = "no-policy";
    /// A role runs anywhere, whatever its constraints.
    NoConstraints = "no-constraints";
    /// Stamp time stays behind the stamps of a disk or an island.
    StampsStayAhead = "stamps-stay-ahead";
    /// The clock at the boot is the time, also if it is before that of the disk.
    BootClockDecides = "boot-clock-decides";
    /// The time in which all nodes were off counts for the grace.
    OutageCountsAsRunning = "outage-counts-as-running";
    /// The time of the cluster only slews towards the clocks of its members.
    TimeNeverCorrected = "time-never-corrected";
    /// A timer waits until the time has reached its last slot again.
    TimerStaysAhead = "timer-stays-ahead";
    /// The writes of a forgotten author are remembered only for the grace.
    ForgottenExpires = "forgotten-expires";
    /// A disk that was off for longer than the grace folds its counters at once.
    StaleDiskFolds = "stale-disk-folds";
    /// A cluster that is founded with `min_nodes` is ready with the disk of its founder.
    ReadyBeforeDisksMerge = "ready-before-disks-merge";
    /// After a stop of all, a node is ready without a quorum of the listed disks.
    RestartWithoutQuorum = "restart-without-quorum";
    /// After a stop of all, the time goes on from the clock of the founder, and not from the median.
    FounderClockDecides = "founder-clock-decides";
    /// After a pause of its process, a node neither holds its mailboxes nor refuses the writes of its servers.
    PausedServerGoesOn = "paused-server-goes-on";
    /// A singleton that was replaced during a pause goes on from its old memory.
    PausedSingletonStays = "paused-singleton-stays";
    /// A server replies before another member holds its writes.
    ServerRepliesBeforeCopy = "server-replies-before-copy";
    /// A durable server replies before its disk has its writes.
    ServerRepliesBeforeDisk = "server-replies-before-disk";
    /// A server asks for a copy without its fencing token.
    ServerAsksWithoutToken = "server-asks-without-token";
    /// A server's reply reaches a node that lacks the writes, once another member has confirmed them.
    CallerLacksRows = "caller-lacks-rows";
    /// A server goes on from its old memory after a duplicate has written to its table.
    StaleServerGoesOn = "stale-server-goes-on";
    /// A singleton server takes messages while no member confirms its token.
    CutOffServerGoesOn = "cut-off-server-goes-on";
    /// A server runs the calls of a member that does not respond.
    LateCallsRun = "late-calls-run";
    /// When a partition heals, callers take turns between the instances of a singleton.
    CallersChangeSides = "callers-change-sides";
    /// A copy of a data directory joins beside its original.
    CopyJoins = "copy-joins";
    /// A disk is merged although the cluster ran for longer than the grace without it.
    StaleDiskMerges = "stale-disk-merges";
    /// A disk without a table counts as having lost its older rows, also those of authors that it never knew.
    AnyDiskMayHaveLost = "any-disk-may-have-lost";
    /// A host runs an alarm without asking whether it was replaced.
    ///
    /// Breaks rule 1 of `src/patterns/job/DESIGN.md`.
    ReplacedHostRunsAlarm = "replaced-host-runs-alarm";
    /// An alarm that fails is cleared.
    ///
    /// Breaks rule 2 of `src/patterns/job/DESIGN.md`.
    FailedAlarmDropped = "failed-alarm-dropped";
    /// An attempt of a job runs before its beginning is safe.
    ///
    /// Breaks rule 3 of `src/patterns/job/DESIGN.md`.
    JobRunsBeforeSafe = "job-runs-before-safe";
    /// A job has no alarm while it runs.
    ///
    /// Breaks rule 4 of `src/patterns/job/DESIGN.md`.
    RunningJobNotDue = "running-job-not-due";
    /// The shard owner of a job that runs gives it to another worker.
    ///
    /// Breaks rule 5 of `src/patterns/job/DESIGN.md`.
    SecondWorkerAccepted = "second-worker-accepted";
    /// A queue takes a job from an outbox again, if another node delivers it.
    ///
    /// Breaks rule 6 of `src/patterns/job/DESIGN.md`.
    OutboxEntryNotRecognized = "outbox-entry-not-recognized";
    /// A shard forgets expired calls as soon as it starts.
    ///
    /// Breaks rule 7 of `src/patterns/job/DESIGN.md`.
    NewShardForgetsCalls = "new-shard-forgets-calls";
    /// Mailboxes start every call whose caller still waits, and `enqueue` has no concurrency limit.
    NoShedding = "no-shedding";
    /// Counters begin again when the keys change.
    ///
    /// Breaks rule 2 of `src/encryption/DESIGN.md`.
    CounterRepeats = "counter-repeats";
    /// A key that was removed still seals and opens datagrams.
    ///
    /// Breaks rule 7 of `src/encryption/DESIGN.md`.
    RemovedKeyStays = "removed-key-stays";
    /// A datagram to an address without a member is not sealed.
    ///
    /// Breaks rule 4 of `src/encryption/DESIGN.md`.
    UnsealedReply = "unsealed-reply";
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
