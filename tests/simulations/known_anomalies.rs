//! The one list of known anomalies: the cases in which a check of a trial may fail, because the manual admits them.
//!
//! A trial asks for a known anomaly only after a check has failed, and counts it. A case that no sentence admits is a fault.

use unisono::internal::testkit::CheckTally;

/// A case that the manual admits.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct KnownAnomaly {
    pub(crate) name: &'static str,
    page: &'static str,
    sentence: &'static str,
}

const GUIDE: &str = "src/facade/guide.rs";
const ENTITIES: &str = "src/facade/entity.rs";
const JOBS: &str = "src/facade/job.rs";
const LEAVE: &str = "src/cluster/handle/error.rs";
const TABLES: &str = "src/facade/table.rs";
const STORAGE: &str = "src/facade/storage.rs";
const MAP: &str = "src/store/DESIGN.md";
const TIME: &str = "docs/time.md";

macro_rules! known_anomalies {
    ($($constant:ident = $name:literal, $page:expr, $sentence:literal;)+) => {
        $(pub(crate) const $constant: KnownAnomaly = KnownAnomaly { name: $name, page: $page, sentence: $sentence };)+
        const ALL: &[KnownAnomaly] = &[$($constant),+];
    };
}

known_anomalies! {
    // The trials of engines, in `src/testkit`, know these by their names.
    EVICTED_MEMBER_RETURNS = "evicted-member-returns", GUIDE,
        "A removed row can reappear when an evicted node rejoins without having restarted.";
    ISLANDS_MEET = "islands-meet", TABLES, "A removed row can reappear when two clusters merge";
    AUTHOR_IS_FORGOTTEN = "author-is-forgotten", MAP, "A departed author is forgotten when no entry carries its dots";

    // Saved states.
    SPLIT = "split", GUIDE, "conflicting versions after a partition, unless its type uses Majority.";
    SEVERAL_FAIL = "several-fail", ENTITIES,
        "several nodes crash at once | their last acknowledged changes may be lost";
    ALONE = "alone", ENTITIES, "sees no other member acknowledges changes without replicating them";
    FRESH_VERSION_LOSES = "fresh-version-loses", ENTITIES,
        "wins, unless an isolated node created that version from scratch (Default).";
    ONLY_COPY_DIES = "only-copy-dies", ENTITIES,
        "survives in the winning or a conflicting version, unless its only replica is lost.";
    POWER_CUT = "power-cut", ENTITIES, "with reply_before_disk or a commit interval, the last writes";
    LATE_DISK = "late-disk", ENTITIES, "states on a disk that misses the rejoin deadline are treated as conflicts.";
    TWO_MAJORITIES = "two-majorities", GUIDE, "can have a majority (split brain) if you add nodes to the minority";
    MEMBERS_CHANGE = "members-change", ENTITIES, "A conflict may be reported even though nothing was lost";

    // Jobs and alarms.
    HOST_FAILS = "host-fails", JOBS,
        "the worker crashes, or freezes until it is declared Down | attempts that had started";
    PAUSED_HOST_GOES_ON = "paused-host-goes-on", JOBS, "a frozen attempt also continues when its process resumes";
    HOST_LEAVES = "host-leaves", JOBS,
        "the worker shuts down gracefully | attempts that exceed the shutdown grace period";
    ABORT_IS_LATE = "abort-is-late", JOBS, "A running attempt is aborted when its worker learns of the cancellation";
    MAJORITY_IS_LOST = "majority-is-lost", JOBS, "with Majority, only attempts that had started";
    ISLANDS_MEET_DURING_ALARM = "islands-meet-during-alarm", ENTITIES,
        "and again if the partition heals while the alarm is running.";
    DELIVERY_IS_LATE = "delivery-is-late", JOBS,
        "from an entity's outbox to a queue, and one is unavailable 25 s longer than the other";
    EVICTED_MEMBER_HAS_JOBS = "evicted-member-has-jobs", JOBS,
        "evicted member rejoins, or a node rejoins after a full-cluster restart's wait_for_disks timeout | the jobs";

    // Tables and disks.
    DISK_FAILS_IN_LEAVE = "disk-fails-in-leave", LEAVE,
        "The node's last changes could not be written to its data directory.";
    NO_MEMBER_TAKES_ROWS = "no-member-takes-rows", LEAVE,
        "Some rows reached no member that stays, although there are such members";
    ROW_WAS_IN_MEMORY = "row-was-in-memory", STORAGE,
        "A removed row can reappear permanently if it was written before its table was durable on all disks";
    STALE_DISK = "stale-disk", STORAGE, "its data file is quarantined, if the cluster ran for ten days without it.";
    CONCURRENT_SHARE = "concurrent-share", GUIDE, "value can reappear with a concurrent update on another node.";

    // Wrong clocks.
    FOUNDER_IS_AHEAD = "founder-is-ahead", TIME, "A bootstrapping node whose clock is ahead expires rows early";
    SIDE_IS_AHEAD = "side-is-ahead", TIME, "can run the other side's jobs and alarms early";
    TTL_BEGINS_ANEW = "ttl-begins-anew", TIME, "A TTL can restart when the bootstrapping node's clock is behind";
    TTL_ROW_RETURNS = "ttl-row-returns", TIME, "written before a clock step, and then removed, can reappear";
    SIDES_HAVE_OTHER_TIMES = "sides-have-other-times", TIME,
        "the sides of a partition, the earlier of two writes to a key can win";
    TIMER_IS_REWOUND = "timer-is-rewound", TIME, "a backward step, a timer emits TimerRewound and repeats slots.";
    TIME_STEPS_DURING_CALL = "time-steps-during-call", TIME, "step during a call to a saved entity can interrupt";
}

/// Prints the tally of a run, and the known anomalies that it has not used.
pub(crate) fn report(tally: &CheckTally) {
    println!("{tally}");
    let used: Vec<_> = tally.excuses().collect();
    let unused: Vec<_> =
        ALL.iter().map(|known_anomaly| known_anomaly.name).filter(|name| !used.contains(name)).collect();
    println!("not used: {}", unused.join(", "));
    for name in used {
        assert!(
            ALL.iter().any(|known_anomaly| known_anomaly.name == name),
            "the known anomaly {name} is not in the list"
        );
    }
}

/// The words of a page, without comment signs and markup.
fn plain_text(page: &str) -> String {
    let text = std::fs::read_to_string(format!("{}/../{page}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    let text = text.replace("//!", " ").replace("///", " ").replace(['*', '`', '[', ']'], "");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn the_manual_admits_each_known_anomaly() {
    for KnownAnomaly { name, page, sentence } in ALL {
        assert!(plain_text(page).contains(sentence), "{page} does not say {sentence:?}, which {name} needs");
    }
}
